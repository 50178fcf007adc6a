"""`AsyncWorkQueue`: the work queue for asyncio. Its rules are in `workqueue.core`.

It needs no background task: one of the tasks that wait in `get` wakes up when the next delayed item is due.
`_timer_at` is the due time for which one does so; a task that leaves `get` passes this on to another one.

A waiting task is only woken, and takes an item itself once it runs. So a task that is cancelled has taken nothing, and
wakes the next one instead.
"""

from __future__ import annotations

import asyncio
import math
from collections import OrderedDict
from collections.abc import AsyncIterator, Hashable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import TypeVar

from workqueue.core import QueueEntry
from workqueue.errors import GetTimeout, ShutDown
from workqueue.shell import QueueShell, deadline, validate_limit

T = TypeVar("T", bound=Hashable)


class _Sleeper:
    """A waiting task and its event loop. Created by that task; all else happens with the queue's lock held."""

    __slots__ = ("due", "event", "loop")

    def __init__(self) -> None:
        self.loop = asyncio.get_running_loop()
        self.event = asyncio.Event()
        self.due = math.inf  # the due time of an item for which it wakes up

    def wake(self) -> bool:
        """Wake the task, from any thread. Returns False if its loop is closed, so that it can never run."""
        try:
            if asyncio.get_running_loop() is self.loop:
                self.event.set()
                return True
        except RuntimeError:
            pass  # a thread without a loop
        try:
            self.loop.call_soon_threadsafe(self.event.set)
        except RuntimeError:
            return False
        return True

    def is_collected(self) -> bool:
        """Called by the task when it ends: return True if the garbage collector ended it, after its loop had stopped.

        This may happen in a thread that holds the queue's lock.
        """
        return not self.loop.is_running()


class AsyncWorkQueue(QueueShell[T]):
    """`WorkQueue` for asyncio, with the same rules and methods; those that wait are coroutines.

    Use `get`, `get_batch`, `processing` and `shut_down_with_drain` in a running event loop. All other methods, such as
    `add` and `done`, are plain calls that may be made from any thread, including the loop's: they hold a lock for
    microseconds.

    If a task is cancelled in `get`, also by `asyncio.timeout`, no item is lost or left in process. `get` does not yield
    to the event loop while items are ready, so a worker that awaits nothing else starves other tasks.

    A queue can be created without an event loop and shared by tasks of several loops in different threads. Cancel
    waiting tasks before you close their loop, as `asyncio.run` does: otherwise no item is lost, but other tasks may not
    be woken when a delayed item is due.

    :param name: name for error messages and the label of the metrics
    :param rate_limiter: returns the delays of `add_rate_limited`; by default exponential per item, from 5 ms to 1000 s
    :param clock: measures delays and timeouts; by default a `MonotonicClock`, in tests a `FakeClock`
    :param metrics: exports the metrics of a queue that has a name; None disables them
    :param max_priority_age: seconds; None orders strictly by priority
    """

    def _init_waiting(self) -> None:
        self._available: OrderedDict[_Sleeper, None] = OrderedDict()  # the `_getters`, longest waiting first
        self._drained: list[_Sleeper] = []

    async def get(self, timeout: float | None = None) -> T:
        """Return the next item, and wait until there is one. Call `done` when it is processed.

        :param timeout: seconds; None waits without limit, 0 or less does not wait
        :raises ShutDown: the queue was shut down and no item is ready, even if one is pending: the worker that calls
            `done` for it is expected to get it
        :raises GetTimeout: no item became ready in time
        """
        self._acquire()
        try:
            entry = self._core.take(self._now())
        finally:
            self._release()
        if entry is None:
            entry = (await self._wait(1, timeout))[0]
        if self._metrics is not None:
            self._observe_queueing(self._metrics, entry)
        return entry.item

    async def get_batch(self, limit: int, timeout: float | None = None) -> list[T]:
        """Return up to `limit` items in the order of `get`. Waits for the first one like `get`, never for more.

        :param limit: the largest number of items to return, at least 1
        :param timeout: seconds to wait for an item; None waits without limit
        """
        limit = validate_limit(limit)
        entries = await self._wait(limit, timeout)
        if self._metrics is not None:
            for entry in entries:
                self._observe_queueing(self._metrics, entry)
        return [entry.item for entry in entries]

    @asynccontextmanager
    async def _process(self, timeout: float | None) -> AsyncIterator[T]:
        item = await self.get(timeout)
        try:
            yield item
        finally:
            self.done(item)

    def processing(self, timeout: float | None = None) -> AbstractAsyncContextManager[T]:
        """Return an async context manager: calls `get` on entry, yields the item, and always calls `done` on exit.

        :param timeout: seconds to wait for an item; None waits without limit
        """
        return self._process(timeout)

    async def _wait(self, limit: int, timeout: float | None) -> list[QueueEntry[T]]:
        """Wait for a ready entry, then take up to `limit`."""
        me = _Sleeper()
        until: float | None = None
        try:
            while True:
                with self._lock:
                    now = self._now()
                    self._leave(me)
                    entries = self._core.take_batch(limit, now)
                    if entries:
                        return entries
                    if self._core.shutting_down:
                        raise ShutDown(f"work queue {self.name!r} is shut down")
                    if until is None:
                        until = deadline(now, timeout)
                    if now >= until:
                        raise GetTimeout(f"no item became ready in work queue {self.name!r} within {timeout} seconds")
                    self._enter(me)
                    wake_at = min(me.due, until)
                await self._clock.wait_async(me.event, None if wake_at == math.inf else wake_at - now)
        finally:
            if not me.is_collected():
                with self._lock:
                    self._leave(me)
                    self._wake_next_getter()

    def _enter(self, me: _Sleeper) -> None:
        me.event.clear()
        self._available[me] = None
        self._getters += 1
        due = self._core.next_due()
        if due < self._timer_at:
            self._timer_at = me.due = due

    def _leave(self, me: _Sleeper) -> None:
        if me in self._available:  # it was not woken by the queue
            del self._available[me]
            self._getters -= 1
        self._clear_timer(me)

    def _clear_timer(self, sleeper: _Sleeper) -> None:
        if self._timer_at == sleeper.due:
            self._timer_at = math.inf
        sleeper.due = math.inf

    async def shut_down_with_drain(self, timeout: float | None = None) -> bool:
        """Shut down like `shut_down`, then wait until all ready, pending and running items are done.

        The workers must continue to call `get` and `done`. Returns True when all items are done, False if `timeout`
        seconds have passed or `shut_down` was called in the meantime.

        :param timeout: seconds to wait for the workers; None waits without limit
        """
        me = _Sleeper()
        with self._lock:
            until = deadline(self._now(), timeout)
            self._close()
            shut_downs = self._shut_downs
            self._drained.append(me)
        try:
            while True:
                with self._lock:
                    now = self._now()
                    if self._core.idle:
                        return True
                    if self._shut_downs != shut_downs or now >= until:
                        return False
                await self._clock.wait_async(me.event, None if until == math.inf else until - now)
        finally:
            if not me.is_collected():
                with self._lock:
                    if me in self._drained:  # it was not woken by the queue
                        self._drained.remove(me)

    def _wake_getter(self) -> None:
        while self._available:
            sleeper, _ = self._available.popitem(False)
            self._getters -= 1
            if sleeper.wake():
                return
            self._clear_timer(sleeper)

    def _wake_getters(self) -> None:
        for sleeper in self._available:
            sleeper.wake()
        self._available.clear()
        self._getters = 0

    def _wake_drainers(self) -> None:
        for sleeper in self._drained:
            sleeper.wake()
        self._drained.clear()
