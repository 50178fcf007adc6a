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


def validate_timeout(timeout: float) -> float:
    """Return `timeout`. Raises ValueError for NaN, which would never expire and make a waiting loop spin."""
    if math.isnan(timeout):
        raise ValueError("timeout must not be NaN")
    return timeout


class MonotonicClock(Clock):
    """The machine's monotonic clock (`time.monotonic`). It stops while the machine is suspended."""

    # The builtin itself, without a method around it, since queues read the clock on every operation.
    now = staticmethod(time.monotonic)

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        if timeout is None:
            return condition.wait()
        return condition.wait(min(max(validate_timeout(timeout), 0.0), threading.TIMEOUT_MAX))

    async def wait_async(self, event: asyncio.Event, timeout: float | None) -> bool:
        import asyncio  # here, because most users never need asyncio, which is slow to import

        if timeout is None:
            return await event.wait()
        try:
            async with asyncio.timeout(validate_timeout(timeout)):
                return await event.wait()
        except TimeoutError:
            return event.is_set()


class Deadline:
    """The end of a call that may wait several times, `timeout` seconds from now. None means no limit.

    Measures real time unless it gets another clock.
    """

    def __init__(self, timeout: float | None, clock: Clock | None = None) -> None:
        self._now = time.monotonic if clock is None else clock.now
        self._at = None if timeout is None else self._now() + validate_timeout(timeout)

    def left(self) -> float | None:
        """Return the seconds until the deadline, at least 0, or None if there is no limit."""
        return None if self._at is None else max(0.0, self._at - self._now())
