"""Runs many histories of any kind: reads the seeds from the command line, plays them, and counts the endings."""

import argparse
import multiprocessing
import os
import random
import tempfile
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ProcessPoolExecutor, as_completed
from dataclasses import dataclass
from multiprocessing.queues import SimpleQueue
from pathlib import Path

from tests.support.waiting import TIMEOUT

_WORKER = "HISTORIES_WORKER"  # the variable with the number of a worker process


@dataclass(frozen=True, slots=True)
class Ending:
    """How a history has ended. It is right if there are no `problems`."""

    seed: int
    scenario: object
    problems: Sequence[str]
    log: Sequence[str]
    counts: Mapping[str, int]

    def report(self) -> str:
        return "\n".join([str(self.scenario), "", *self.problems, "", *self.log, ""])


def argument_parser(package: str | None, description: str | None) -> argparse.ArgumentParser:
    """Return a parser with the arguments that all kinds of histories take. Pass its result to `chosen_seeds`."""
    parser = argparse.ArgumentParser(prog=f"python -m {package}", description=description)
    parser.add_argument("seeds", nargs="*", type=_seeds, help="such as 17 or 1-500; by default 100 new ones")
    parser.add_argument("--side-by-side", type=int, default=5 * len(os.sched_getaffinity(0)), metavar="HISTORIES")
    parser.add_argument("--patience", type=float, default=TIMEOUT, metavar="SECONDS", help="for the right ending")
    return parser


def chosen_seeds(options: argparse.Namespace) -> list[int]:
    first = random.randrange(10**6)
    return [seed for each in options.seeds or [range(first, first + 100)] for seed in each]


def play_in_processes(play: Callable[[int], Ending], seeds: Sequence[int], workers: int) -> Iterator[Ending]:
    """Yield the endings as they come. Each worker process plays one history at a time, so that logs do not mix."""
    context = multiprocessing.get_context("spawn")
    free_numbers = context.SimpleQueue()
    for number in range(workers):
        free_numbers.put(number)
    pool = ProcessPoolExecutor(workers, context, initializer=_take_number, initargs=(free_numbers,))
    try:
        for future in as_completed(pool.submit(play, seed) for seed in seeds):
            yield future.result()
    finally:
        pool.shutdown(cancel_futures=True)
        free_numbers.close()


def worker_number() -> int:
    """Return the number of this worker process of `play_in_processes`, counted from 0."""
    return int(os.environ[_WORKER])


def tally(endings: Iterable[Ending]) -> Counter[str]:
    """Show each ending, and save the log of a wrong one. Return the sums of the counts, and the number of "wrong"."""
    folder = Path(tempfile.mkdtemp(prefix="histories-"))
    totals: Counter[str] = Counter()
    for ending in endings:
        totals.update(ending.counts)
        if ending.problems:
            totals["wrong"] += 1
            path = folder / f"{totals['wrong']}-seed-{ending.seed}.log"
            path.write_text(ending.report())
            print(f"\nWRONG seed {ending.seed}, see {path}", *ending.problems, sep="\n  ", flush=True)
        else:
            print(".", end="", flush=True)
    if not totals["wrong"]:
        folder.rmdir()
    return totals


def _take_number(free_numbers: SimpleQueue[int]) -> None:
    os.environ[_WORKER] = str(free_numbers.get())


def _seeds(argument: str) -> range:
    first, _, last = argument.partition("-")
    return range(int(first), int(last or first) + 1)
