"""Common base of `WorkQueue` and `AsyncWorkQueue`: the methods that never wait.

It adds a lock, the clock, the rate limiter and the metrics to `workqueue.core.QueueState`. The two queues implement
waiting, with one protocol: `_getters` counts the waiting calls of `get` that have not been woken yet, and any method
that makes an item ready wakes one of them while it holds the lock.
"""

from __future__ import annotations

import logging
import math
import threading
from abc import ABC, abstractmethod
from collections.abc import Hashable
from operator import index
from typing import Generic, TypeVar

from workqueue.arguments import checked
from workqueue.clock import Clock, MonotonicClock, validate_seconds
from workqueue.core import QueueEntry, QueueState, Statistics, require_hashable
from workqueue.metrics import QueueMetrics, QueueMetricsProvider
from workqueue.rate_limiters import ItemExponentialFailureRateLimiter, RateLimiter, UsageAware

_log = logging.getLogger(__name__)

T = TypeVar("T", bound=Hashable)


class QueueShell(ABC, Generic[T]):
    """A work queue without `get` and the other methods that wait. All methods here may be called from any thread.

    With its lock held, the queue calls no code of its users except the items' `__hash__` and `__eq__` and the clock. Do
    not call its methods from a signal handler or a finalizer. See `WorkQueue` for the arguments.
    """

    @checked
    def __init__(
        self,
        name: str = "",
        *,
        rate_limiter: RateLimiter[T] | None = None,
        clock: Clock | None = None,
        metrics: QueueMetricsProvider | None = None,
        max_priority_age: float | None = 30.0,
    ) -> None:
        self.name = name
        self._clock: Clock = MonotonicClock() if clock is None else clock
        self._now = self._clock.now
        self._core: QueueState[T] = QueueState(max_priority_age=max_priority_age, name=name)
        if rate_limiter is None:
            rate_limiter = ItemExponentialFailureRateLimiter(0.005, 1000.0, clock=self._clock)
        self._limiter: RateLimiter[T] = rate_limiter
        self._lock = threading.Lock()
        # Used for every item instead of `with self._lock`, which takes twice as long.
        self._acquire = self._lock.acquire
        self._release = self._lock.release
        self._getters = 0  # number of waiting `get` calls that have not been woken
        self._timer_at = math.inf  # the earliest due time at which one of them wakes up
        self._shut_downs = 0
        self._init_waiting()
        if isinstance(self._limiter, UsageAware):
            self._limiter.watch_usage(self._in_use)
        self._metrics: QueueMetrics | None = None
        if metrics is not None and name:
            self._metrics = metrics.queue(name, self.statistics)

    # -- adding ------------------------------------------------------------------------------------------------------

    def add(self, item: T, *, priority: int | None = None) -> None:
        """Add `item` to the queue, unless it is queued already. Never blocks; after shutdown it is ignored and counted.

        A waiting item becomes ready now; one in process becomes ready again after `done`. The higher of the old and the
        new priority counts; if it rises, the item moves to the end of its new priority.

        :param item: any hashable value, usually the key of an object; equal values are one item
        :param priority: an int; None means the priority of the current run if the item is in process, otherwise 0
        """
        self._acquire()
        try:
            if self._core.add(item, priority, self._now()) and self._getters:
                self._wake_getter()
        finally:
            self._release()

    def add_after(self, item: T, delay: float, *, priority: int | None = None) -> None:
        """Add `item` after `delay` seconds, or at once if that is 0 or less. Otherwise like `add`.

        If the item is already queued, the earlier due time and the higher priority count.

        :param item: any hashable value, usually the key of an object; equal values are one item
        :param delay: seconds on the queue's clock
        :param priority: as in `add`; higher priorities are handed out first
        """
        with self._lock:
            if self._core.add_after(item, delay, priority, self._now()) and self._getters:
                self._wake_getter()

    def add_rate_limited(self, item: T, *, priority: int | None = None) -> None:
        """Add `item` after the delay that the rate limiter returns, and count a failure. Otherwise like `add`.

        :param item: any hashable value, usually the key of an object; equal values are one item
        :param priority: as in `add`; higher priorities are handed out first
        """
        require_hashable(item, self.name)
        delay = 0.0 if self.shutting_down else self._limiter.when(item)
        self.add_after(item, delay, priority=priority)

    def cancel(self, item: T) -> bool:
        """Remove the item's queued entry, whether waiting, ready or pending. Returns True if there was one.

        This does not affect a run in process, nor the failures that the rate limiter has counted.

        :param item: equal to the value that was added
        """
        with self._lock:
            found = self._core.cancel(item, self._now())
            self._wake_drainers_if_idle()
            return found

    def done(self, item: T) -> None:
        """Mark an item that `get` returned as processed. It becomes ready again if it was added in the meantime.

        :param item: equal to the item that `get` returned
        :raises NotProcessing: the item is not in process
        """
        self._acquire()
        try:
            now = self._now()
            entry, again = self._core.done(item, now)
            if again:
                if self._getters:
                    self._wake_getter()
            elif self._core.shutting_down:
                self._wake_drainers_if_idle()
        finally:
            self._release()
        if self._metrics is not None:
            try:
                self._metrics.observe_work_duration(now - entry.started_at)
            except Exception:  # noqa: BLE001 - see below
                _log.exception("work queue %s: could not report metrics", self.name)

    def _observe_queueing(self, metrics: QueueMetrics, entry: QueueEntry[T]) -> None:
        try:
            metrics.observe_queue_duration(entry.started_at - entry.queued_at)
        except Exception:  # noqa: BLE001 - the item is in process, so the worker must get it whatever the metrics raise
            _log.exception("work queue %s: could not report metrics", self.name)

    # -- retries -----------------------------------------------------------------------------------------------------

    def forget(self, item: T) -> None:
        """Reset the item's failures in the rate limiter, because it succeeded or will not be retried.

        :param item: equal to the value that was added
        """
        self._limiter.forget(item)

    def num_requeues(self, item: T) -> int:
        """Return the number of failures that the rate limiter has counted for the item.

        :param item: equal to the value that was added
        """
        return self._limiter.num_requeues(item)

    # -- shutdown ----------------------------------------------------------------------------------------------------

    def shut_down(self) -> None:
        """Ignore further adds and drop waiting items; `get` still returns ready ones. Never blocks.

        May be called again, which ends a waiting `shut_down_with_drain`.
        """
        with self._lock:
            self._shut_downs += 1
            self._close()
            self._wake_drainers()

    def _close(self) -> None:
        self._core.shut_down(self._now())
        self._wake_getters()

    def _wake_next_getter(self, woken: int = 0) -> None:
        """Called when a `get` returns: wake another one if more items are ready, or to wake up for the next due time.

        `woken` calls have been woken already, each for one item.
        """
        if self._getters and (self._core.ready_count() > woken or self._core.next_due() < self._timer_at):
            self._wake_getter()

    def _wake_drainers_if_idle(self) -> None:
        if self._core.shutting_down and self._core.idle:
            self._wake_drainers()

    # -- waking up waiting calls, with the lock held -------------------------------------------------------------------

    @abstractmethod
    def _init_waiting(self) -> None:
        """Create the conditions or lists on which calls wait."""

    @abstractmethod
    def _wake_getter(self) -> None:
        """Wake one of the `_getters`, of which there is at least one."""

    @abstractmethod
    def _wake_getters(self) -> None:
        """Wake all `_getters`."""

    @abstractmethod
    def _wake_drainers(self) -> None:
        """Wake all calls of `shut_down_with_drain`."""

    # -- status ------------------------------------------------------------------------------------------------------

    @property
    def shutting_down(self) -> bool:
        """True once `shut_down` or `shut_down_with_drain` was called."""
        return self._core.shutting_down

    def __len__(self) -> int:
        """Return the number of ready items, without those that are waiting, in process or pending."""
        with self._lock:
            self._core.promote(self._now())
            return self._core.ready_count()

    def priority(self, item: T) -> int:
        """Return the priority of an item's current run or, if it is not in process, of its queued entry.

        :param item: equal to the value that was added
        :raises UnknownItem: the item is neither queued nor in process
        """
        with self._lock:
            return self._core.priority(item)

    def next_due(self) -> float:
        """Return when the first waiting item becomes ready, by the queue's clock; infinity if none is waiting."""
        with self._lock:
            return self._core.next_due()

    def statistics(self) -> Statistics:
        """Return a snapshot of the queue's counters and ages."""
        with self._lock:
            return self._core.statistics(self._now())

    def _in_use(self, item: object) -> bool:
        with self._lock:
            return self._core.contains(item)  # type: ignore[arg-type]  # any hashable is allowed here


def deadline(now: float, timeout: float | None) -> float:
    """Return when a wait that starts at `now` times out. Raises ValueError if `timeout` is NaN."""
    return math.inf if timeout is None else now + validate_seconds(timeout)


def validate_limit(limit: int) -> int:
    """Return `limit` as an int. Raises ValueError if it is below 1, TypeError if it is not an integer."""
    limit = index(limit)
    if limit < 1:
        raise ValueError(f"limit must be at least 1, not {limit!r}")
    return limit
