"""The `Clock` protocol, which lets tests replace time, the real monotonic clock, and `Deadline`.

Pure code takes the time as an argument; everything else reads a clock that is passed in, which tests replace with
`workqueue.testing.FakeClock`. Waiting is part of the protocol, since a fake clock must wake up the threads that wait.
"""

from __future__ import annotations

import math
import threading
import time
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    import asyncio


class Clock(Protocol):
    """A monotonic clock in seconds, with which threads and tasks can wait.

    Its zero is arbitrary: only differences are meaningful. All methods may be called from any thread.
    """

    def now(self) -> float:
        """Return the current time in seconds. Never goes backwards."""

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        """Wait on `condition`, which the caller holds, until it is notified (True) or `timeout` seconds pass (False).

        None waits without limit; NaN raises ValueError. The timeout counts from the caller's last call of `now()`, if
        it made one just before. Like any wait on a condition it may return early, so call it in a loop that checks the
        condition.

        :param condition: released during the wait, and held again on return
        :param timeout: seconds on this clock; None waits without limit
        """

    async def wait_async(self, event: asyncio.Event, timeout: float | None) -> bool:
        """Wait until `event` is set (True) or `timeout` seconds pass (False), in the running asyncio loop.

        :param event: is left set
        :param timeout: seconds on this clock; None waits without limit
        """


def validate_seconds(seconds: float, argument: str = "timeout") -> float:
    """Return `seconds`. Raises TypeError for a timedelta or "30s", and ValueError for NaN, which would never expire."""
    try:
        if math.isnan(seconds):
            raise ValueError(f"{argument} must be a number, not NaN")
    except TypeError:
        raise TypeError(f"{argument}: expected a number of seconds, got {seconds!r}") from None
    return seconds


def validate_delay(seconds: float, argument: str) -> float:
    """Like `validate_seconds`, but also raises ValueError if `seconds` is negative or infinite."""
    if not 0 <= validate_seconds(seconds, argument) < math.inf:
        raise ValueError(f"{argument} must be at least 0 and finite, not {seconds!r}")
    return seconds


def validate_time_limit(seconds: float | None, argument: str) -> None:
    """Raise ValueError unless `seconds` is above 0, or None for no limit. With 0, every attempt would time out."""
    if seconds is not None and not seconds > 0:
        raise ValueError(f"{argument} must be above 0, not {seconds!r}")


class MonotonicClock(Clock):
    """The machine's monotonic clock (`time.monotonic`). It stops while the machine is suspended."""

    # The builtin itself, without a method around it, since queues read the clock on every operation.
    now = staticmethod(time.monotonic)

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        if timeout is None:
            return condition.wait()
        return condition.wait(min(max(validate_seconds(timeout), 0.0), threading.TIMEOUT_MAX))

    async def wait_async(self, event: asyncio.Event, timeout: float | None) -> bool:
        import asyncio  # here, because most users never need asyncio, which is slow to import

        if timeout is None:
            return await event.wait()
        try:
            async with asyncio.timeout(validate_seconds(timeout)):
                return await event.wait()
        except TimeoutError:
            return event.is_set()


class Deadline:
    """The end of a call that may wait several times, `timeout` seconds from now. None means no limit.

    Measures real time unless it gets another clock.
    """

    def __init__(self, timeout: float | None, clock: Clock | None = None) -> None:
        self._now = time.monotonic if clock is None else clock.now
        self._at = None if timeout is None else self._now() + validate_seconds(timeout)

    def left(self) -> float | None:
        """Return the seconds until the deadline, at least 0, or None if there is no limit."""
        return None if self._at is None else max(0.0, self._at - self._now())
