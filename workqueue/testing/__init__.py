"""Tools to test code that uses work queues, and work queues themselves.

`FakeClock` is a clock that the test advances. `workqueue.testing.machine` compares a queue with `QueueModel` through a
`QueueAdapter`; import it separately, since it needs hypothesis.
"""

from __future__ import annotations

from workqueue.testing.adapter import Call, QueueAdapter, QueueCapabilities
from workqueue.testing.adapters import WorkQueueAdapter
from workqueue.testing.clock import FakeClock
from workqueue.testing.model import QueueModel

__all__ = [
    "Call",
    "QueueCapabilities",
    "FakeClock",
    "QueueAdapter",
    "QueueModel",
    "WorkQueueAdapter",
]
