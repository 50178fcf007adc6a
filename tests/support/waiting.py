"""Waiting for what another thread or process does."""

import time
from collections.abc import Callable

TIMEOUT = 120.0
"""Seconds to wait for something that must happen. Generous, because only a failing test waits so long."""


def eventually[T](
    probe: Callable[[], T | None],
    what: str = "the condition holds",
    *,
    timeout: float = TIMEOUT,
    interval: float | None = None,
    retry_on: tuple[type[Exception], ...] = (),
) -> T:
    """Call `probe` until it returns something true, and return that.

    :param what: what is expected, for the message of a failure.
    :param timeout: in seconds.
    :param interval: seconds between the calls of an expensive probe.
    :param retry_on: exceptions of `probe` that mean "not yet". Others are not caught.
    :raises AssertionError: if the time is up.
    """
    __tracebackhide__ = True
    deadline = time.monotonic() + timeout
    pause = 0.001
    while True:
        try:
            if result := probe():
                return result
            last: object = result
        except retry_on as error:
            last = error
        if time.monotonic() >= deadline:
            raise AssertionError(f"expected within {timeout:g} s: {what}; the last result was {last!r}")
        time.sleep(interval or pause)
        pause = min(pause * 1.5, 0.05)  # a probe may be a request
