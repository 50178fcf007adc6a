"""Tracks whether the work queues of this process are *behind*: every recent item has waited long for a worker.

Informers read this state. While the queues are behind, an informer may delay its events briefly to save CPU time,
because the items for these events would have to wait in a queue anyway. A single item that is served promptly ends that
state, so that a slow queue does not delay the controllers that keep up.
"""

import math
import time

_LONG_WAIT = 0.25  # seconds; much longer than the delay of an informer, so that this delay cannot cause a long wait
_RECENT = 0.2  # seconds

_long_wait_at = _short_wait_at = -math.inf


def record_wait(seconds: float) -> None:
    """Record how long an item has waited for a worker. A queue calls this function when the item is done."""
    global _long_wait_at, _short_wait_at
    if seconds >= _LONG_WAIT:
        _long_wait_at = time.monotonic()
    else:
        _short_wait_at = time.monotonic()


def is_behind() -> bool:
    """Return whether the queues have recently recorded long waits, and no short wait."""
    return _short_wait_at < time.monotonic() - _RECENT < _long_wait_at
