"""Records whether the work queues of this process are behind, which means that items wait long for a worker.

Informers read this state. While the queues are behind, an informer may delay its events briefly to save CPU time,
because the items for these events would have to wait in a queue anyway.
"""

import math
import time

_LONG_WAIT = 0.25  # seconds; much longer than the delay of an informer, so that this delay cannot cause a long wait
_VALID_FOR = 0.1  # seconds

_behind_until = -math.inf


def record_wait(seconds: float) -> None:
    """Record how long an item has waited for a worker. A queue calls this function when the item is done."""
    global _behind_until
    if seconds >= _LONG_WAIT:
        _behind_until = time.monotonic() + _VALID_FOR


def is_behind() -> bool:
    """Return whether a queue has recorded a long wait within the last tenth of a second."""
    return time.monotonic() < _behind_until
