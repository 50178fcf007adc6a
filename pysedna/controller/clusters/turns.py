"""`Turns`: lets only a few members connect at once. No I/O, no clock and no threads.

Connecting is mostly computation. If hundreds of threads compute at once, each of them is too slow for its timeouts, and
so is the thread that renews the Lease. But a member that only waits for the network costs nothing, and must not keep
the others waiting. So a turn also ends after a while, and that while is short only if the process has time to spare.

A thread that sleeps for `TICK` shows whether it has: the busier the process, the later that thread gets to run again.
Unlike the used CPU time, this also shows a CPU limit, and other processes on the same core.
"""

import threading
from collections import OrderedDict
from collections.abc import Hashable

AT_ONCE = 8
TICK = 0.02  # seconds
_TICKS_PER_TURN = 5.5  # in an idle process


class Turns[T: Hashable]:
    """A waiting line. The methods that return items have given them their turn. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._line: OrderedDict[T, None] = OrderedDict()
        self._ticks_left: dict[T, float] = {}

    def __len__(self) -> int:
        """Return how many items wait for their turn."""
        return len(self._line)

    def ask(self, item: T) -> list[T]:
        """Put an item at the end of the line."""
        with self._lock:
            self._line[item] = None
            return self._admit()

    def end(self, item: T) -> list[T]:
        """End the turn of an item, or take it out of the line. Idempotent."""
        with self._lock:
            self._line.pop(item, None)
            self._ticks_left.pop(item, None)
            return self._admit()

    def tick(self, took: float) -> list[T]:
        """Report that a sleep of `TICK` has taken `took` seconds. A tick that is twice as long counts half."""
        used = TICK / max(took, TICK)
        with self._lock:
            self._ticks_left = {item: left - used for item, left in self._ticks_left.items() if left > used}
            return self._admit()

    def _admit(self) -> list[T]:
        admitted = []
        while self._line and len(self._ticks_left) < AT_ONCE:
            item, _ = self._line.popitem(last=False)
            self._ticks_left[item] = _TICKS_PER_TURN
            admitted.append(item)
        return admitted
