"""Random trials with real kills, which show whether the kernel of this machine follows the priorities.

`python -m tests.qrm.oom.trials` needs root. Four programs with random sizes and priorities share a memory limit, and
one of them grows until it is killed itself.
"""

import argparse
import contextlib
import os
import random
from collections.abc import Iterator
from dataclasses import dataclass

from qrm.demo.sandbox import MIB, Sandbox
from qrm.errors import QrmError
from qrm.oom.score_adj import ScoreAdjuster

_LIMIT = 160
_GROWTH = 250.0
"""MiB per second."""


@dataclass(frozen=True, slots=True)
class Trial:
    """What happened in a trial. The programs are numbered from 0."""

    priorities: tuple[int, ...]
    sizes: tuple[int, ...]
    """MiB at the beginning."""
    grower: int
    killed: tuple[int, ...]

    @property
    def in_order(self) -> bool:
        """Whether each victim had the lowest priority of those that were left."""
        left = set(range(len(self.priorities)))
        for victim in self.killed:
            if self.priorities[victim] != min(self.priorities[name] for name in left):
                return False
            left.remove(victim)
        return True


def trial(seed: int, *, native: bool = False) -> Trial:
    """Run the trial with this number.

    :param native: leave the choice to the kernel
    :raises QrmError: this process may not create a cgroup with a memory limit
    """
    rng = random.Random(seed)
    priorities = rng.choices((-50, 50, 150), k=4) if rng.random() < 0.5 else rng.sample(range(-100, 301), 4)
    sizes = [rng.randint(10, 30) for _ in priorities]
    grower = priorities.index(max(priorities)) if rng.random() < 0.5 else rng.randrange(4)
    names = [f"program-{number}" for number in range(4)]
    killed: list[int] = []
    with Sandbox(_LIMIT * MIB) as box:
        pods = [box.start(*spec) for spec in zip(names, sizes, priorities, strict=True)]
        adjuster = ScoreAdjuster(box.root)
        with _high_priority():
            if not native:
                adjuster.sync(pods)
            box.grow(names[grower], 2 * _LIMIT, 2 * _LIMIT / _GROWTH)
            while grower not in killed:
                victims = box.wait(timeout=60)
                if not victims:
                    raise QrmError(f"trial {seed}: {names[grower]} was not killed within a minute")
                adjuster.on_kills(map(box.pid, victims))
                killed += map(names.index, victims)
    return Trial(tuple(priorities), tuple(sizes), grower, tuple(killed))


@contextlib.contextmanager
def _high_priority() -> Iterator[None]:
    """Run with the priority that the agent should have, so that a busy machine does not delay it."""
    usual = os.getpriority(os.PRIO_PROCESS, 0)
    with contextlib.suppress(PermissionError):
        os.setpriority(os.PRIO_PROCESS, 0, -10)
    try:
        yield
    finally:
        os.setpriority(os.PRIO_PROCESS, 0, usual)


def main() -> int:
    """Run trials, and print those that were not in order. Returns 0 if at most one of 40 was not."""
    parser = argparse.ArgumentParser(prog="python -m tests.qrm.oom.trials", description=__doc__.partition("\n")[0])
    parser.add_argument("--trials", type=int, default=40)
    parser.add_argument("--seed", type=int, default=0, help="the number of the first trial")
    parser.add_argument("--native", action="store_true", help="ignore the priorities, to compare")
    options = parser.parse_args()
    right = 0
    for seed in range(options.seed, options.seed + options.trials):
        result = trial(seed, native=options.native)
        right += result.in_order
        if not result.in_order:
            print(f"{seed}: {result}", flush=True)
    print(f"{right} of {options.trials} in the order of the priorities")
    return 0 if right * 40 >= options.trials * 39 else 1


if __name__ == "__main__":
    raise SystemExit(main())
