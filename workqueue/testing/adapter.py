"""`QueueAdapter`, through which the test tools use a queue, and `QueueCapabilities`, which describes what it supports.

Adapters return plain values instead of raising, since every queue has its own exceptions. `workqueue.testing.adapters`
has the adapters for the queues of this package.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Protocol, TypeVar

T_co = TypeVar("T_co", covariant=True)


class Call(Protocol[T_co]):
    """A call to the queue that may wait, and therefore runs in another thread or task."""

    def finished(self, timeout: float) -> bool:
        """Wait up to `timeout` real seconds for the call to end. Returns True if it has.

        :param timeout: seconds of real time, regardless of the fake clock
        """

    def result(self) -> T_co:
        """Return the result of the finished call, or raise its exception."""


@dataclass(frozen=True, slots=True)
class QueueCapabilities:
    """The features that a queue supports. The others are neither called nor expected."""

    order: bool = True
    """`get` returns items in the order of `WorkQueue`. If False, any ready item may be next."""
    priorities: bool = True
    """Items have priorities (`priority`). If False, each add has the priority None."""
    delays: bool = True
    """`add_after`."""
    rate_limits: bool = True
    """`add_rate_limited`, `forget` and `num_requeues`."""
    cancel: bool = True
    """`cancel`."""
    batches: bool = True
    """`get` and `start_get` can return more than one item. If False, the limit is always 1."""
    misuse: bool = True
    """`done` rejects an item that is not in process. If False, this is not tested."""
    blocking: bool = True
    """`start_get`."""
    drain: bool = True
    """`start_drain`."""


class QueueAdapter(ABC):
    """Creates a new queue for one example and calls it. Items are small ints.

    `add`, `get`, `done` and `shut_down` are required, the others if `QueueCapabilities` has them. All are called from
    the test's thread and must return at once.

    The rules are those of `WorkQueue`. In short: items with the highest priority come first, and items with the same
    priority in the order in which they became ready; delayed items become ready when they are due.
    """

    @abstractmethod
    def add(self, item: int, priority: int | None) -> None:
        """Add `item`. Ignored after shutdown.

        :param item: a small integer that the test chose
        :param priority: higher goes first; None means the item's priority if it is in process, otherwise 0
        """

    @abstractmethod
    def get(self, limit: int) -> list[int] | None:
        """Return up to `limit` items without waiting: [] if none is ready, None if the queue was also shut down.

        :param limit: the largest number of items to return, at least 1
        """

    @abstractmethod
    def done(self, item: int) -> bool:
        """End the processing of `item`. Returns False if the queue rejects it, because it is not in process.

        :param item: a small integer that the test chose
        """

    @abstractmethod
    def shut_down(self) -> None:
        """Ignore further adds and drop waiting items. `get` still returns ready ones."""

    def add_after(self, item: int, delay: float, priority: int | None) -> None:
        """Add `item` after `delay` seconds, or at once if that is 0 or less.

        :param item: a small integer that the test chose
        :param delay: seconds on the queue's clock
        :param priority: higher goes first; None means the item's priority if it is in process, otherwise 0
        """
        raise _lacks(self, "add_after")

    def add_rate_limited(self, item: int, priority: int | None) -> None:
        """Add `item` after the delay that the rate limiter returns.

        :param item: a small integer that the test chose
        :param priority: higher goes first; None means the item's priority if it is in process, otherwise 0
        """
        raise _lacks(self, "add_rate_limited")

    def forget(self, item: int) -> None:
        """Reset the failures of `item` in the rate limiter.

        :param item: a small integer that the test chose
        """
        raise _lacks(self, "forget")

    def num_requeues(self, item: int) -> int:
        """Return the number of failures that the rate limiter has counted for `item`.

        :param item: a small integer that the test chose
        """
        raise _lacks(self, "num_requeues")

    def priority(self, item: int) -> int | None:
        """Return the priority of `item` in process or else queued, or None if it is neither.

        :param item: a small integer that the test chose
        """
        raise _lacks(self, "priority")

    def cancel(self, item: int) -> bool:
        """Remove the item's queued entry, whether waiting, ready or pending. Returns True if there was one.

        :param item: a small integer that the test chose
        """
        raise _lacks(self, "cancel")

    def advance(self, seconds: float) -> None:
        """Advance the queue's clock. Required for delays, rate limits and ageing.

        :param seconds: how far to move the clock forward
        """
        raise _lacks(self, "advance")

    def start_get(self, limit: int, timeout: float | None) -> Call[list[int] | None]:
        """Start a `get` that waits for an item. Returns when that call waits or has finished.

        The call's result is that of `get`, or [] after `timeout` seconds on the queue's clock. With a limit above 1 it
        waits for the first item, never for more.

        :param limit: the largest number of items to return, at least 1
        :param timeout: seconds to wait for an item; None waits without limit
        """
        raise _lacks(self, "start_get")

    def start_drain(self, timeout: float | None) -> Call[bool]:
        """Shut down and start to wait until all ready and running items are done. Returns when that call waits.

        The call's result is False if `timeout` seconds passed on the queue's clock first, or `shut_down` was called.

        :param timeout: seconds to wait for the workers; None waits without limit
        """
        raise _lacks(self, "start_drain")

    def numbers(self) -> Mapping[str, float]:
        """Return the queue's own statistics, which are compared with the expected values. By default there are none.

        A key is a field of `workqueue.Statistics`, such as ``"ready"``, or the name of one of client-go's metrics, such
        as ``"workqueue_depth"``.
        """
        return {}

    def close(self) -> None:  # noqa: B027 - most adapters have nothing to free
        """Free the adapter's resources after an example. No call is running then, unless the example failed."""


_NEEDED_BY = {
    "priorities": ("priority",),
    "delays": ("add_after",),
    "rate_limits": ("add_rate_limited", "forget", "num_requeues"),
    "cancel": ("cancel",),
    "blocking": ("start_get",),
    "drain": ("start_drain",),
}


def check_adapter(adapter: QueueAdapter, capabilities: QueueCapabilities, *, timed: bool) -> None:
    """Raise TypeError if the adapter lacks a method that a capability needs, or `advance` if the queue is `timed`."""
    needed = [(name, what) for what, names in _NEEDED_BY.items() if getattr(capabilities, what) for name in names]
    if timed:
        needed.append(("advance", "delays, rate_limits and ageing"))
    for name, what in needed:
        if _is_inherited(adapter, name):
            raise TypeError(f"{type(adapter).__name__} has no {name}(): implement it or disable {what}")


def _is_inherited(adapter: QueueAdapter, name: str) -> bool:
    inherited: Callable[..., object] = getattr(QueueAdapter, name)
    return getattr(type(adapter), name, inherited) is inherited


def _lacks(adapter: QueueAdapter, name: str) -> TypeError:
    return TypeError(f"{type(adapter).__name__} has no {name}()")
