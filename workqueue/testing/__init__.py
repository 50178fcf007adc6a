"""Tools to test code that uses work queues, and work queues themselves.

`FakeClock` is a clock that the test advances. `WorkLog` records the calls of concurrent workers, and `check_log` checks
that the queue kept its rules. `workqueue.testing.machine` compares a queue with `QueueModel` through a `QueueAdapter`;
import it separately, since it needs hypothesis.
"""

from __future__ import annotations

from workqueue.testing.adapter import Call, QueueAdapter, QueueCapabilities
from workqueue.testing.adapters import WorkQueueAdapter
from workqueue.testing.clock import FakeClock
from workqueue.testing.log_checker import LogRefused, LogSummary, check_log
from workqueue.testing.model import QueueModel
from workqueue.testing.work_log import WorkLog

__all__ = [
    "Call",
    "QueueCapabilities",
    "FakeClock",
    "LogRefused",
    "LogSummary",
    "QueueAdapter",
    "QueueModel",
    "WorkLog",
    "WorkQueueAdapter",
    "check_log",
]
