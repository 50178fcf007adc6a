"""Times the ways to read a cache of pods, for the listers in Python. See ../lists.py."""

import json
import statistics
import time
from collections.abc import Callable, Mapping, Sized
from itertools import count

EVERY, STRUCT, INDEX, SELECTOR = "every pod, ms", "small struct, ms", "one node, ms", "label selector, ms"
AGAIN = "every pod again, ms"
PASSES = 5

Way = Callable[[int], Sized]
"""Gets the number of the pass, and returns its finds."""


def report(ways: Mapping[str, Way], again: Way | None = None) -> None:
    """Print the median milliseconds of each way. Then time one more scan for each line of input.

    :param again: the way for these further scans, between which some pods change; by default the way `EVERY`
    """
    medians = {name: statistics.median(_time(way, number) for number in range(PASSES)) for name, way in ways.items()}
    again = again or ways[EVERY]
    again(0)
    input(json.dumps(medians) + "\n")
    for number in count():
        input(f"{number} {_time(again, number)}\n")


def _time(way: Way, number: int) -> float:
    began = time.perf_counter()
    if not way(number):
        raise SystemExit("a way to read the cache found no pod")
    return 1000 * (time.perf_counter() - began)
