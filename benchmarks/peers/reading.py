"""Times the ways to read a cache of pods, for the listers in Python. See ../lists.py."""

import json
import statistics
import time
from collections.abc import Callable, Mapping, Sized
from itertools import count

EVERY, AGAIN = "every pod, first scan, ms", "every pod again, ms"
STRUCT, INDEX, SELECTOR = "small struct, ms", "one node, ms", "label selector, ms"
PASSES = 5

Way = Callable[[int], Sized]
"""Gets the number of the pass, and returns its finds."""


def report(scan: Way, other_ways: Callable[[], Mapping[str, Way]] = dict) -> None:
    """Time the first scan, then the other ways, and then further scans. Each step waits for a line of input.

    :param scan: the way to read every pod
    :param other_ways: is called after the first scan, so that its preparations cannot make that scan faster
    """
    input(f"0 {_time(scan, 0)}\n")
    medians = {name: statistics.median(_time(way, n) for n in range(PASSES)) for name, way in other_ways().items()}
    input(json.dumps(medians) + "\n")
    for number in count(1):
        input(f"{number} {_time(scan, number)}\n")


def _time(way: Way, number: int) -> float:
    began = time.perf_counter()
    if not way(number):
        raise SystemExit("a way to read the cache found no pod")
    return 1000 * (time.perf_counter() - began)
