"""Tells informers whether the work queues of the process are behind. A short delay of events then costs nothing."""

import math
import time

_LONG_WAIT = 0.25  # seconds; far more than informers delay events, so that the delay cannot cause such a wait
_VALID_FOR = 0.1  # seconds

_behind_until = -math.inf


def record_wait(seconds: float) -> None:
    """Note that a worker has finished an item that had been ready for this long before the worker took it."""
    global _behind_until
    if seconds >= _LONG_WAIT:
        _behind_until = time.monotonic() + _VALID_FOR


def is_behind() -> bool:
    """Return whether a worker has just finished an item that had waited long."""
    return time.monotonic() < _behind_until
