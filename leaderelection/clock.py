"""`BootClock`: keeps running while the machine is suspended, so a leader that wakes up notices that its lease expired.

The timeout of a wait does not include the time for which the machine is suspended. So wait in short steps
(`WAKE_INTERVAL`), and read the clock after each.
"""

from __future__ import annotations

import sys
import time

from workqueue.clock import MonotonicClock

WAKE_INTERVAL = 0.25
"""The longest timeout, in seconds, to use for one wait on this clock before reading it again."""


def _now() -> float:
    """Return the seconds since an arbitrary moment, including the time for which the machine was suspended."""
    if sys.platform == "win32":
        return time.monotonic()
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class BootClock(MonotonicClock):
    """Uses `CLOCK_BOOTTIME` on Linux, `CLOCK_MONOTONIC` on macOS, and `time.monotonic` on Windows.

    On macOS, `time.monotonic` reads another clock, which stops during sleep.
    """

    now = staticmethod(_now)
