"""Tools for testing work queues and the code that uses them.

`~pysedna.testing.FakeClock` is a clock that moves only when the test advances it. `queue_machine` checks that a queue
behaves like `~workqueue.WorkQueue`, and calls the queue through a `QueueAdapter`. Only `queue_machine` and `RuleBroken`
need Hypothesis, which is imported when one of them is first used.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from workqueue.testing.adapter import Call, QueueAdapter, QueueCapabilities
from workqueue.testing.adapters import AsyncWorkQueueAdapter, WorkQueueAdapter
from workqueue.testing.clock import FakeClock

if TYPE_CHECKING:
    from workqueue.testing.machine import RuleBroken, queue_machine

__all__ = [
    "AsyncWorkQueueAdapter",
    "Call",
    "FakeClock",
    "QueueAdapter",
    "QueueCapabilities",
    "RuleBroken",
    "WorkQueueAdapter",
    "queue_machine",
]

_NEED_HYPOTHESIS = ("RuleBroken", "queue_machine")


def __getattr__(name: str) -> object:
    """Import the state machine on first access, so that the other names work without Hypothesis."""
    if name not in _NEED_HYPOTHESIS:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    try:
        from workqueue.testing import machine
    except ModuleNotFoundError as error:
        raise ModuleNotFoundError(f"{name} needs hypothesis: run pip install hypothesis", name=error.name) from error
    return getattr(machine, name)


def __dir__() -> list[str]:
    return [*globals(), *_NEED_HYPOTHESIS]
