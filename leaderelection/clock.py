"""`BootClock`: a clock that keeps running while the machine is suspended.

A leader's lease can expire while its machine is suspended. With this clock, the leader notices the expiry when the
machine resumes.

The timeout of a blocking call, such as `threading.Event.wait`, does not count the time of a suspension. A leader that
is in one long wait would therefore wake up after its deadline. To avoid that, callers must wait for at most
`WAKE_INTERVAL` seconds at a time, and read this clock after each wait.
"""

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
    """A monotonic clock that includes the time for which the machine was suspended.

    The clock uses `CLOCK_BOOTTIME` on Linux, `CLOCK_MONOTONIC` on macOS, and `time.monotonic` on Windows. On macOS,
    `time.monotonic` is not suitable, because it reads a different clock, which stops while the machine sleeps.
    """

    now = staticmethod(_now)
