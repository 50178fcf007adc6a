"""`WorkQueue`: the work queue for threads. Its rules are in `workqueue.core`.

It needs no background thread: one of the threads that wait in `get` wakes up when the next delayed item is due.
`_timer_at` is the due time for which one does so; a thread that leaves `get` passes the task on to another one.
"""

from __future__ import annotations

import math
import threading
from collections.abc import Hashable, Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import TypeVar

from workqueue.core import QueueEntry
from workqueue.errors import GetTimeout, ShutDown
from workqueue.shell import QueueShell, deadline, validate_limit

T = TypeVar("T", bound=Hashable)


class WorkQueue(QueueShell[T]):
    """A thread-safe work queue with deduplication, delays, rate limits and priorities.

    Items can be any hashable objects. Equal items are queued only once and never processed by two threads at once: each
    `get` must be followed by `done`, and an item that is added in between becomes ready again after that.
    Items with higher priority come first, and items with the same priority in the order in which they became ready. So
    that none starves, at most one in `AGEING_INTERVAL` (8) calls returns the item that has been ready longest, if that
    is more than `max_priority_age` seconds.

    With its lock held, the queue calls no code of its users except the items' `__hash__` and `__eq__` and the clock. Do
    not call its methods from a signal handler or a finalizer.

    >>> queue = WorkQueue()
    >>> queue.add("default/web")
    >>> queue.add("default/web")
    >>> with queue.processing() as key:
    ...     print(key, len(queue))
    default/web 0

    :param name: name for error messages and the label of the metrics
    :param rate_limiter: returns the delays of `add_rate_limited`; by default exponential per item, from 5 ms to 1000 s
    :param clock: measures delays and timeouts; by default a `MonotonicClock`, in tests a `FakeClock`
    :param metrics: exports the metrics of a queue that has a name; None disables them
    :param max_priority_age: seconds; None orders strictly by priority
    """

    def _init_waiting(self) -> None:
        self._available = threading.Condition(self._lock)
        self._drained = threading.Condition(self._lock)
        self._woken = 0  # number of getters that were notified but have not run yet

    def get(self, timeout: float | None = None) -> T:
        """Return the next item, and block until there is one. Call `done` when it is processed.

        :param timeout: seconds; None waits without limit, 0 or less does not wait
        :raises ShutDown: the queue was shut down and no item is ready, even if one is pending: the worker that calls
            `done` for it is expected to get it
        :raises GetTimeout: no item became ready in time
        """
        self._acquire()
        try:
            now = self._now()
            entry = self._core.take(now) or self._wait(now, timeout)
        finally:
            self._release()
        if self._metrics is not None:
            self._observe_queueing(self._metrics, entry)
        return entry.item

    def get_batch(self, limit: int, timeout: float | None = None) -> list[T]:
        """Return up to `limit` items in the order of `get`. Blocks for the first one like `get`, never for more.

        :param limit: the largest number of items to return, at least 1
        :param timeout: seconds to wait for an item; None waits without limit
        """
        limit = validate_limit(limit)
        with self._lock:
            now = self._now()
            entries = self._core.take_batch(limit, now)
            if not entries:
                first = self._wait(now, timeout)
                entries = [first, *self._core.take_batch(limit - 1, first.started_at)]
        if self._metrics is not None:
            for entry in entries:
                self._observe_queueing(self._metrics, entry)
        return [entry.item for entry in entries]

    @contextmanager
    def _process(self, timeout: float | None) -> Iterator[T]:
        item = self.get(timeout)
        try:
            yield item
        finally:
            self.done(item)

    def processing(self, timeout: float | None = None) -> AbstractContextManager[T]:
        """Return a context manager that calls `get` on entry, yields the item, and always calls `done` on exit.

        :param timeout: seconds to wait for an item; None waits without limit
        """
        return self._process(timeout)

    def _wait(self, now: float, timeout: float | None) -> QueueEntry[T]:
        """Wait for an entry, with the lock held."""
        until = deadline(now, timeout)
        try:
            while True:
                if self._core.shutting_down:
                    raise ShutDown(f"work queue {self.name!r} is shut down")
                if now >= until:
                    raise GetTimeout(f"no item became ready in work queue {self.name!r} within {timeout} seconds")
                self._sleep(now, until)
                now = self._now()
                # Also after a timeout: a notification may have arrived at the same moment and must not be lost.
                entry = self._core.take(now)
                if entry is not None:
                    return entry
        finally:
            self._wake_next_getter(self._woken)

    def _sleep(self, now: float, until: float) -> None:
        due = self._core.next_due()
        keeps_time = due < self._timer_at
        if keeps_time:
            self._timer_at = due
            until = min(due, until)
        self._getters += 1
        try:
            self._clock.wait(self._available, None if until == math.inf else until - now)
        finally:
            # It is unknown which getter was notified, since a clock may wake others. So the first to run counts as
            # notified: at least `_woken` getters are then on their way, and they pass on any further ready item.
            if self._woken:
                self._woken -= 1
            else:
                self._getters -= 1
            if keeps_time and self._timer_at == due:
                self._timer_at = math.inf

    def shut_down_with_drain(self, timeout: float | None = None) -> bool:
        """Shut down like `shut_down`, then wait until all ready, pending and running items are done.

        The workers must continue to call `get` and `done`. Returns True when all items are done, False if `timeout`
        seconds have passed or `shut_down` was called in the meantime.

        :param timeout: seconds to wait for the workers; None waits without limit
        """
        with self._lock:
            now = self._now()
            until = deadline(now, timeout)
            self._close()
            shut_downs = self._shut_downs
            while not self._core.idle:
                if self._shut_downs != shut_downs or now >= until:
                    return False
                self._clock.wait(self._drained, None if until == math.inf else until - now)
                now = self._now()
            return True

    def _wake_getter(self) -> None:
        self._getters -= 1
        self._woken += 1
        self._available.notify()

    def _wake_getters(self) -> None:
        self._available.notify_all()

    def _wake_drainers(self) -> None:
        self._drained.notify_all()
