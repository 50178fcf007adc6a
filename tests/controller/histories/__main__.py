"""Plays random histories of a reconciler on a real control plane, and counts those that end right."""

from __future__ import annotations

import argparse
import os
import random
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

from pysedna.testing import ControlPlane
from tests.controller.histories.play import CONTROLLERS, Ending, play_seeds
from tests.controller.histories.scenario import MODES, draw
from tests.support.waiting import TIMEOUT


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.controller.histories", description=__doc__)
    parser.add_argument("seeds", nargs="*", type=_seeds, help="such as 17 or 1-500; by default 100 new ones")
    parser.add_argument("--side-by-side", type=int, default=5 * len(os.sched_getaffinity(0)), metavar="HISTORIES")
    parser.add_argument("--patience", type=float, default=TIMEOUT, metavar="SECONDS", help="for the right ending")
    parser.add_argument("--mode", choices=sorted(set(MODES)), help="skip the seeds that have another mode")
    options = parser.parse_args()
    first = random.randrange(10**6)
    seeds = [seed for each in options.seeds or [range(first, first + 100)] for seed in each]
    seeds = [seed for seed in seeds if options.mode in (None, draw(seed).mode)]
    if not seeds:
        parser.error(f"none of the seeds has the mode {options.mode}")
    started, folder = time.monotonic(), Path(tempfile.mkdtemp(prefix="histories-"))
    totals: Counter[str] = Counter()
    with ControlPlane(controllers=CONTROLLERS) as plane:
        for ending in play_seeds(plane, seeds, side_by_side=options.side_by_side, patience=options.patience):
            totals.update(operations=ending.operations, faults=ending.faults, restarts=ending.restarts)
            totals.update(kept=ending.kept_children, doubts=bool(ending.kept_children))
            if ending.problems:
                totals["wrong"] += 1
                _show(ending, folder / f"{totals['wrong']}-seed-{ending.scenario.seed}.log")
            else:
                print(".", end="", flush=True)
    if not totals["wrong"]:
        folder.rmdir()
    print(
        f"\n{len(seeds) - totals['wrong']} of {len(seeds)} histories ended right, in {time.monotonic() - started:.0f} s"
        f" ({totals['operations']} operations, {totals['faults']} faults, {totals['restarts']} restarts)."
        f" In {totals['doubts']} of them, the operator was in doubt and kept {totals['kept']} children with a warning"
    )
    return 1 if totals["wrong"] else 0


def _show(ending: Ending, path: Path) -> None:
    path.write_text(ending.report())
    print(f"\nWRONG seed {ending.scenario.seed}, see {path}", *ending.problems, sep="\n  ", flush=True)


def _seeds(argument: str) -> range:
    first, _, last = argument.partition("-")
    return range(int(first), int(last or first) + 1)


if __name__ == "__main__":
    sys.exit(main())
