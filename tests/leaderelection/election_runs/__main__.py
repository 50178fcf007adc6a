"""Plays elections with faults: ``make soak SOAK_ARGS=17`` for one seed, ``1-1000`` for many, by default 20 new ones."""

import os
import random
import shutil
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

from examples.network_partition.network import Network
from tests.leaderelection.election_runs.play import play_seeds


def main(seeds: Sequence[int]) -> int:
    """Print the seeds that broke a rule, and how to repeat them. Logs of the others are removed."""
    started = time.monotonic()
    folder = Path(tempfile.mkdtemp(prefix="election-runs-"))
    failed = 0
    print(f"playing seeds {seeds[0]} to {seeds[-1]}", flush=True)
    for outcome in play_seeds(seeds, folder, side_by_side=2 * len(os.sched_getaffinity(0))):
        log = folder / str(outcome.seed)
        if outcome.broken:
            failed += 1
            print(f"\nFAILED {outcome}\nlog: {log}/log\nto repeat it: make soak SOAK_ARGS={outcome.seed}", flush=True)
        else:
            print(".", end="", flush=True)
            shutil.rmtree(log)
    if not failed:
        folder.rmdir()
    print(f"\n{len(seeds)} run(s) in {time.monotonic() - started:.0f} s, {failed} failed")
    return 1 if failed else 0


def _seeds(argument: str) -> Sequence[int]:
    if not argument:
        first = random.randrange(10**6)
        return range(first, first + 20)
    start, _, end = argument.partition("-")
    return range(int(start), int(end or start) + 1)


if __name__ == "__main__":
    try:
        with Network([]):
            pass
    except PermissionError as error:
        sys.exit(f"needs root: {error}")
    sys.exit(main(_seeds(" ".join(sys.argv[1:]))))
