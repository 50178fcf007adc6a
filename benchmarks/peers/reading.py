"""Times the ways to read a cache of pods, for the listers in Python. See ../lists.py."""

import json
import statistics
import time
from collections.abc import Callable, Mapping, Sized

EVERY, STRUCT, INDEX, SELECTOR = "every pod, ms", "small struct, ms", "one node, ms", "label selector, ms"
PASSES = 5


def report(ways: Mapping[str, Callable[[int], Sized]]) -> None:
    """Print the median milliseconds of each way, and wait. A way gets the number of the pass, and returns its finds."""

    def milliseconds(name: str, number: int) -> float:
        began = time.perf_counter()
        if not ways[name](number):
            raise SystemExit(f"{name}: found no pod")
        return 1000 * (time.perf_counter() - began)

    medians = {name: statistics.median(milliseconds(name, number) for number in range(PASSES)) for name in ways}
    input(json.dumps(medians) + "\n")
