"""Waiting for what another thread or process does."""

import time
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")

TIMEOUT = 60.0
"""Seconds to wait for something that must happen. Generous, because only a failing test waits so long."""


def eventually(probe: Callable[[], T | None], what: str = "the condition", *, timeout: float = TIMEOUT) -> T:
    """Call `probe` until it returns something true, and return that. Its exceptions are not caught.

    :param what: completes the message "waited 60 s for ...".
    :param timeout: in seconds.
    :raises AssertionError: if the time is up.
    """
    __tracebackhide__ = True
    deadline = time.monotonic() + timeout
    pause = 0.001
    while not (result := probe()):
        if time.monotonic() >= deadline:
            raise AssertionError(f"waited {timeout:g} s for {what}; the last result was {result!r}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.05)  # a probe may be a request
    return result
