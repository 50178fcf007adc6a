"""Plays random histories of a StatefulSet on a real control plane, and counts those that end right."""

import sys
import time

from tests.controller.histories.runs import argument_parser, chosen_seeds, tally
from tests.controller.stateful_set_histories.cluster import start_cluster
from tests.controller.stateful_set_histories.play import play_seeds


def main() -> int:
    options = argument_parser(__package__, __doc__).parse_args()
    seeds, started = chosen_seeds(options), time.monotonic()
    with start_cluster() as cluster:
        totals = tally(play_seeds(cluster, seeds, side_by_side=options.side_by_side, patience=options.patience))
    wrong = totals.pop("wrong", 0)
    print(f"\n{len(seeds) - wrong} of {len(seeds)} histories ended right, in {time.monotonic() - started:.0f} s")
    for name, count in sorted(totals.items()):
        print(f"{count:7} {name}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())
