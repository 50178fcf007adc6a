"""Shortens Python's thread switch interval while a thread is CPU-bound, so that informers and requests stay fast.

A thread releases the GIL for each TLS record that it reads. If another thread is running Python code, getting the GIL
back takes one switch interval. So the default interval of 5 ms limits the rate of a watch. A permanently short interval
would cost an ordinary operator more CPU time, so the short interval is used only while measurements show long waits for
the GIL.

`pysedna run` and `pysedna manager` use this module. It does nothing if the program has changed the interval itself, or
if the process has more than 200 threads. It can miss a CPU-bound thread that pauses often.
"""

import logging
import math
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Self

_log = logging.getLogger(__name__)
_DEFAULT, _SHORT = 0.005, 0.00005
_LONG_WAIT = _DEFAULT / 2
# We assume that a thread is CPU-bound if this many waits for the GIL in a row are long. A single long wait proves
# nothing, because ordinary busy worker threads can make half of the waits long.
_PROBES = 12
# The seconds until the wait for the GIL is first measured, and the seconds between later measurements. The first
# measurement is delayed, because filling the informer caches at startup keeps the interpreter busy.
_FIRST_PROBE, _BETWEEN_PROBES = 1.0, 0.1
# The seconds for which the short switch interval stays in effect. With the short interval, all waits for the GIL are
# short, so we cannot tell whether a thread is still CPU-bound. After this time, we therefore restore Python's default
# interval and measure again.
_HOLD = 2.0
# Each thread that waits for the GIL wakes up once per interval. With the short interval, a crowd of them, such as the
# threads of a hub's members, would leave no CPU time for the thread that has the GIL.
_MOST_THREADS = 200


def _gil_wait() -> float:
    """Let another thread take the GIL, and return how many seconds the calling thread took to get it back."""
    started = time.monotonic()
    time.sleep(0.0002)
    return time.monotonic() - started


def _core_wait() -> float:
    """Return the seconds that this thread has spent waiting for a core, or 0 if the system does not report them."""
    try:
        with open("/proc/thread-self/schedstat", "rb", buffering=0) as file:
            return int(file.read(100).split()[1]) / 1e9
    except OSError, IndexError, ValueError:
        return 0.0


class SwitchInterval:
    """Adjusts `sys.setswitchinterval`. As a context manager, it restores the default interval on exit.

    The interval applies to the whole process, so this class does nothing if the program has set an interval itself.
    """

    def __init__(self, gil_wait: Callable[[], float] = _gil_wait, core_wait: Callable[[], float] = _core_wait) -> None:
        self._gil_wait, self._core_wait = gil_wait, core_wait
        self._short_until: float | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._restore()

    def adjust(self, now: float) -> None:
        """Measure how long this thread waits for the GIL, and set the switch interval accordingly.

        Call this method several times per second with a monotonic time. It blocks briefly while it measures.
        """
        is_crowded = threading.active_count() > _MOST_THREADS
        if self._short_until is not None and now < self._short_until and not is_crowded:
            return
        self._restore()
        if is_crowded or not _has_switch_interval(_DEFAULT):
            return
        if self._is_thread_computing():
            _log.debug("a thread is computing: the switch interval is %g s for the next %g s", _SHORT, _HOLD)
            sys.setswitchinterval(_SHORT)
            self._short_until = now + _HOLD

    def _is_thread_computing(self) -> bool:
        before, total = self._core_wait(), 0.0
        for _ in range(_PROBES):
            if (wait := self._gil_wait()) < _LONG_WAIT:
                return False
            total += wait
        # On an overloaded node, a measured wait can be long because this thread had no CPU core, and not because
        # another thread had the GIL. A short switch interval would only add to that load. So subtract the time that
        # this thread has spent waiting for a core.
        return total - (self._core_wait() - before) >= _PROBES * _LONG_WAIT

    def _restore(self) -> None:
        if self._short_until is not None and _has_switch_interval(_SHORT):
            sys.setswitchinterval(_DEFAULT)
        self._short_until = None


@contextmanager
def adjusting_switch_interval() -> Iterator[None]:
    """Adjust Python's thread switch interval in the background during the block. Restore the default afterwards."""
    stop = threading.Event()

    def adjust_until_stopped() -> None:
        with SwitchInterval() as interval:
            stop.wait(_FIRST_PROBE)
            while not stop.wait(_BETWEEN_PROBES):
                interval.adjust(time.monotonic())

    thread = threading.Thread(target=adjust_until_stopped, name="switch-interval", daemon=True)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def _has_switch_interval(seconds: float) -> bool:
    return math.isclose(sys.getswitchinterval(), seconds)
