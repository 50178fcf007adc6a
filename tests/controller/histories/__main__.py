"""Plays random histories of a reconciler on a real control plane, and counts those that end right."""

import sys
import time

from pysedna.testing import ControlPlane
from tests.controller.histories.play import CONTROLLERS, play_seeds
from tests.controller.histories.runs import argument_parser, chosen_seeds, tally
from tests.controller.histories.scenario import MODES, draw


def main() -> int:
    parser = argument_parser(__package__, __doc__)
    parser.add_argument("--mode", choices=sorted(set(MODES)), help="skip the seeds that have another mode")
    options = parser.parse_args()
    seeds = [seed for seed in chosen_seeds(options) if options.mode in (None, draw(seed).mode)]
    if not seeds:
        parser.error(f"none of the seeds has the mode {options.mode}")
    started = time.monotonic()
    with ControlPlane(controllers=CONTROLLERS) as plane:
        totals = tally(play_seeds(plane, seeds, side_by_side=options.side_by_side, patience=options.patience))
    print(
        f"\n{len(seeds) - totals['wrong']} of {len(seeds)} histories ended right, in {time.monotonic() - started:.0f} s"
        f" ({totals['operations']} operations, {totals['faults']} faults, {totals['restarts']} restarts)."
        f" In {totals['doubts']} of them, the operator was in doubt and kept {totals['kept']} children with a warning"
    )
    return 1 if totals["wrong"] else 0


if __name__ == "__main__":
    sys.exit(main())
