"""Work queues for controllers, with deduplication, delays, rate limits, priorities and fair sharing.

Use `WorkQueue` with threads and `AsyncWorkQueue` with asyncio. Both queues follow the same rules, which
`workqueue.core` implements as a pure state machine. `workqueue.metrics` exports Prometheus metrics. `workqueue.testing`
has a fake clock, and a state machine that can test any work queue. The queues need only the standard library.

.. code-block:: python

    from workqueue import WorkQueue

    queue = WorkQueue()
    for key in ("shop/web", "shop/db", "shop/web"):
        queue.add(key)  # a key that is already queued is not added again

    while len(queue):
        with queue.processing() as key:  # no other worker gets this key meanwhile
            print(key)
"""

from typing import TYPE_CHECKING

from workqueue.clock import Clock, MonotonicClock
from workqueue.core import Statistics
from workqueue.errors import GetTimeout, NotProcessing, ShutDown, UnhashableItem, UnknownItem, WorkQueueError
from workqueue.parallelize import parallelize
from workqueue.queue import WorkQueue
from workqueue.rate_limiters import (
    BucketRateLimiter,
    ItemExponentialFailureRateLimiter,
    ItemFastSlowRateLimiter,
    MaxOfRateLimiter,
    RateLimiter,
    WithMaxWaitRateLimiter,
    default_controller_rate_limiter,
    default_item_based_rate_limiter,
)

if TYPE_CHECKING:
    from workqueue.aio import AsyncWorkQueue

_MARKER = "This package is part of the distribution pysedna."  # see pysedna/hiding.py

__all__ = [
    "AsyncWorkQueue",
    "BucketRateLimiter",
    "Clock",
    "ItemExponentialFailureRateLimiter",
    "ItemFastSlowRateLimiter",
    "MaxOfRateLimiter",
    "MonotonicClock",
    "NotProcessing",
    "RateLimiter",
    "ShutDown",
    "Statistics",
    "GetTimeout",
    "UnhashableItem",
    "UnknownItem",
    "WithMaxWaitRateLimiter",
    "WorkQueue",
    "WorkQueueError",
    "default_controller_rate_limiter",
    "default_item_based_rate_limiter",
    "parallelize",
]


def __getattr__(name: str) -> object:
    """Import `AsyncWorkQueue` on first access, because asyncio is slow to import and most users never need it."""
    if name == "AsyncWorkQueue":
        from workqueue.aio import AsyncWorkQueue

        return AsyncWorkQueue
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


def __dir__() -> list[str]:
    return [*globals(), "AsyncWorkQueue"]
