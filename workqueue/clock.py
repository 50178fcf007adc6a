"""The `Clock` protocol, its real implementation `MonotonicClock`, and `Deadline`.

Pure state machines such as `workqueue.core` take the current time as an argument. All other code reads the time from a
clock that is passed in, so that tests can substitute `workqueue.testing.FakeClock`. Waiting also goes through the
`Clock` protocol, because a fake clock must wake up the waiting threads when a test advances it.
"""

from __future__ import annotations  # lets `inspect.signature` work although asyncio is imported late

import math
import threading
import time
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    import asyncio

_SIGNAL_INTERVAL = 1.0  # seconds; the longest wait of the main thread


class Clock(Protocol):
    """A monotonic clock that measures seconds, and on which threads and tasks can wait.

    The clock starts at an arbitrary value, so only differences between two readings are meaningful. All methods may be
    called from any thread.
    """

    def now(self) -> float:
        """Return the current time in seconds. Never goes backwards."""

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        """Wait until `condition` is notified or `timeout` seconds pass. Returns False if the wait timed out.

        If the caller called `now()` just before, the timeout counts from that call. A timeout of NaN raises ValueError.
        Like any wait on a condition variable, this method might return early. So call it in a loop, and check each time
        whether the awaited state has been reached.

        :param condition: must be held by the caller. It is released during the wait, and held again on return
        :param timeout: seconds on this clock; None waits without limit
        """

    async def wait_async(self, event: asyncio.Event, timeout: float | None) -> bool:
        """Wait in the running event loop until `event` is set or `timeout` seconds pass. Returns False on a timeout.

        :param event: the event to wait for; this method does not clear it
        :param timeout: seconds on this clock; None waits without limit
        """


def validate_seconds(seconds: float, argument: str = "timeout") -> float:
    """Check that `seconds` is a number, and return it.

    Raises TypeError for a value such as a timedelta or "30s". Raises ValueError for NaN, because a timeout of NaN would
    never expire.
    """
    try:
        if math.isnan(seconds):
            raise ValueError(f"{argument} must be a number, not NaN")
    except TypeError:
        raise TypeError(f"{argument}: expected a number of seconds, got {seconds!r}") from None
    return seconds


def validate_delay(seconds: float, argument: str) -> float:
    """Check and return `seconds` like `validate_seconds`, but also raise ValueError if it is negative or infinite."""
    if not 0 <= validate_seconds(seconds, argument) < math.inf:
        raise ValueError(f"{argument} must be at least 0 and finite, not {seconds!r}")
    return seconds


def validate_time_limit(seconds: float | None, argument: str) -> None:
    """Raise ValueError unless `seconds` is above 0 or is None, which means no limit.

    A limit of 0 is rejected because every attempt would time out.
    """
    if seconds is not None and not seconds > 0:
        raise ValueError(f"{argument} must be above 0, not {seconds!r}")


class MonotonicClock(Clock):
    """The machine's monotonic clock (`time.monotonic`). It stops while the machine is suspended.

    If a signal arrives just before the main thread blocks, Python runs the signal's handler only when the wait has
    ended. So on the main thread, `wait` returns early after one second, and Ctrl-C always ends a long wait.
    """

    # Queues read the clock in every operation, so `now` is `time.monotonic` itself, which saves a method call.
    now = staticmethod(time.monotonic)

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        if timeout is not None:
            timeout = min(max(validate_seconds(timeout), 0.0), threading.TIMEOUT_MAX)
        if (timeout is None or timeout > _SIGNAL_INTERVAL) and threading.get_ident() == threading.main_thread().ident:
            condition.wait(_SIGNAL_INTERVAL)
            return True  # the caller's timeout has not passed
        return condition.wait(timeout)

    async def wait_async(self, event: asyncio.Event, timeout: float | None) -> bool:
        import asyncio  # imported lazily, because asyncio is slow to import and most users never need it

        if timeout is None:
            return await event.wait()
        try:
            async with asyncio.timeout(validate_seconds(timeout)):
                return await event.wait()
        except TimeoutError:
            return event.is_set()


class Deadline:
    """A deadline `timeout` seconds from now, for a call that may wait several times but has one overall timeout.

    A `timeout` of None means no limit. The deadline is measured in real time unless you pass a `clock`.
    """

    def __init__(self, timeout: float | None, clock: Clock | None = None) -> None:
        self._now = time.monotonic if clock is None else clock.now
        self._at = None if timeout is None else self._now() + validate_seconds(timeout)

    def left(self) -> float | None:
        """Return the seconds until the deadline, at least 0, or None if there is no limit."""
        return None if self._at is None else max(0.0, self._at - self._now())
