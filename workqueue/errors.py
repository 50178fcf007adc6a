"""Exceptions of work queues.

WorkQueueError
├── ShutDown         the queue was shut down and has no ready items left (get, get_batch)
├── GetTimeout       no item became ready in time (also the builtin TimeoutError)
├── NotProcessing    `done` was called for an item that is not being processed (also ValueError)
├── UnhashableItem   the item is not hashable (also TypeError)
└── UnknownItem      the item is neither queued nor being processed (also KeyError)
"""

__all__ = ["NotProcessing", "ShutDown", "GetTimeout", "UnhashableItem", "UnknownItem", "WorkQueueError"]


class WorkQueueError(Exception):
    """Base class of the exceptions of this package."""


class ShutDown(WorkQueueError):
    """The queue was shut down and has no ready items left."""


class GetTimeout(WorkQueueError, TimeoutError):
    """No item became ready in time."""


class _ItemError(WorkQueueError):
    """An error about `item` in the queue named `queue`."""

    _problem = "item {} is invalid"

    def __init__(self, item: object, queue: str = "") -> None:
        super().__init__(item, queue)
        self.item = item
        self.queue = queue

    # The message is formatted lazily. A queue raises this error with its lock held, and must not run user code such as
    # the item's `__repr__` while it holds the lock.
    def __str__(self) -> str:
        where = f"work queue {self.queue!r}: " if self.queue else ""
        return where + self._problem.format(repr(self.item))


class NotProcessing(_ItemError, ValueError):
    """`done` was called for an item that is not being processed, either a second time or without a preceding `get`."""

    _problem = "item {} is not being processed"


class UnhashableItem(_ItemError, TypeError):
    """The item is not hashable, so the queue cannot detect duplicates of it."""

    _problem = "items must be hashable, got {}"


class UnknownItem(_ItemError, KeyError):
    """The item is neither queued nor being processed."""

    _problem = "item {} is neither queued nor being processed"
