"""`FakeClock`: a clock that moves only when a test advances it. It can stand in for any `workqueue.Clock`."""

import asyncio
import contextlib
import math
import threading
from collections.abc import Callable

from workqueue.arguments import checked
from workqueue.clock import Clock, validate_delay, validate_seconds


class _Sleeper:
    def __init__(self, since: float, timeout: float, wake: Callable[[], None]) -> None:
        self._since = since
        self._timeout = timeout
        self.wake = wake

    def is_due(self, now: float) -> bool:
        # The two comparisons below are mathematically equal, but floating-point rounding can make them disagree, so
        # accept either. The first comparison is exact for callers that wait for a duration. The second comparison is
        # exact for callers that computed the timeout as a deadline minus `now()`.
        return now >= self._since + self._timeout or now - self._since >= self._timeout


class FakeClock(Clock):
    """A `workqueue.Clock` whose time changes only by `advance`. Thread-safe.

    The timeout of a wait counts from the waiting thread's last call of `now()`. So if a test advances the clock after a
    thread has read the time but before it has begun to wait, the thread still wakes up on time.

    >>> from workqueue import WorkQueue
    >>> clock = FakeClock()
    >>> queue = WorkQueue(clock=clock)
    >>> queue.add_after("default/web", 3600)
    >>> clock.advance(3600)
    >>> queue.get(timeout=0)
    'default/web'

    :param start: the initial time in seconds
    :raises ValueError: `start` is not finite
    """

    @checked
    def __init__(self, start: float = 0.0) -> None:
        if not math.isfinite(start):
            raise ValueError(f"start must be finite, not {start!r}")
        self._now = float(start)
        self._changed = threading.Condition(threading.Lock())
        self._sleepers: list[_Sleeper] = []
        self._last_read = threading.local()

    def now(self) -> float:
        with self._changed:
            self._last_read.value = self._now
            return self._now

    @checked
    def advance(self, seconds: float) -> None:
        """Advance the clock and wake the threads and tasks whose timeout has passed.

        This method returns as soon as the waiters have been notified, so they might not have run yet. The caller must
        not hold the lock of a condition on which another thread waits.

        :param seconds: how far to move the clock forward
        :raises ValueError: `seconds` is negative or not finite
        """
        validate_delay(seconds, "seconds")
        with self._changed:
            self._now += seconds
            due = [sleeper for sleeper in self._sleepers if sleeper.is_due(self._now)]
        # Release the clock's lock before waking the threads, to avoid a deadlock. To wake a thread, we acquire the
        # condition on which it waits. That thread might hold the condition and read the clock, which takes the clock's
        # lock. If we still held the clock's lock, each side would wait for the other.
        for sleeper in due:
            sleeper.wake()

    def sleepers(self) -> int:
        """Return how many threads and tasks are waiting with a timeout that has not yet expired."""
        with self._changed:
            return self._count_sleeping()

    @checked
    def wait_for_sleepers(self, count: int, timeout: float = 10.0) -> None:
        """Block, in real time, until `sleepers()` is at least `count`.

        :param count: how many threads and tasks must be waiting on this clock
        :param timeout: seconds of real time, regardless of the fake clock
        :raises TimeoutError: fewer than `count` threads and tasks were waiting after `timeout` real seconds
        """
        with self._changed:
            if not self._changed.wait_for(lambda: self._count_sleeping() >= count, timeout):
                raise TimeoutError(
                    f"expected {count} sleepers within {timeout} seconds, found {self._count_sleeping()}"
                )

    def _count_sleeping(self) -> int:
        return sum(not sleeper.is_due(self._now) for sleeper in self._sleepers)

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        if timeout is None:
            return condition.wait()

        def wake() -> None:
            with condition:
                condition.notify_all()

        sleeper = self._enter(timeout, wake)
        if sleeper is None:
            return False
        try:
            condition.wait()
        finally:
            reached = self._leave(sleeper)
        return not reached

    async def wait_async(self, event: asyncio.Event, timeout: float | None) -> bool:
        if timeout is None:
            return await event.wait()
        loop = asyncio.get_running_loop()
        waiting = True

        def expire() -> None:
            # End the wait by making the `asyncio.timeout` below expire now, unless the wait is over or already expired.
            if waiting and not limit.expired():
                limit.reschedule(loop.time())

        def wake() -> None:
            with contextlib.suppress(RuntimeError):  # the loop is closed, so no task waits in it
                loop.call_soon_threadsafe(expire)

        try:
            async with asyncio.timeout(None) as limit:
                sleeper = self._enter(timeout, wake)
                if sleeper is None:
                    return event.is_set()
                try:
                    return await event.wait()
                finally:
                    waiting = False
                    self._leave(sleeper)
        except TimeoutError:
            return event.is_set()

    def _enter(self, timeout: float, wake: Callable[[], None]) -> _Sleeper | None:
        """Register a thread or task that begins to wait, or return None if its timeout has already passed."""
        with self._changed:
            # The timeout counts from this thread's last call of `now()`, whose result is saved in `_last_read`. Remove
            # the saved result, because it must apply to this wait only.
            read_at = self._last_read.__dict__.pop("value", self._now)
            sleeper = _Sleeper(read_at, validate_seconds(timeout), wake)
            if sleeper.is_due(self._now):
                return None
            self._sleepers.append(sleeper)
            self._changed.notify_all()
            return sleeper

    def _leave(self, sleeper: _Sleeper) -> bool:
        """Unregister a thread or task that has stopped waiting. Returns True if its timeout has passed."""
        with self._changed:
            self._sleepers.remove(sleeper)
            return sleeper.is_due(self._now)
