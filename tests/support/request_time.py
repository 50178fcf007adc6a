"""Stops the time in which the deadlines of the client are measured."""

import time
from typing import Any

import pytest

from tests.support.threads import Threads

MODULES = (
    "informers.rest.wait_until",
    "informers.transport.exchange",
    "informers.transport.pool",
    "informers.transport.transport",
    "workqueue.clock",
)


class RequestTime:
    """Replaces the module `time` in the client. For the test's threads, time passes only by `advance` and `sleep`.

    A read from a socket still waits, in real time, for as long as is left until the deadline. So choose a timeout of
    minutes if the server answers, and a short one only if it never does.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch, threads: Threads) -> None:
        self._now, self._threads = time.monotonic(), threads
        for module in MODULES:
            monkeypatch.setattr(f"{module}.time", self)

    def __getattr__(self, name: str) -> Any:
        return getattr(time, name)

    def advance(self, seconds: float) -> None:
        self._now += seconds

    def monotonic(self) -> float:
        return self._now if self._threads.includes_current() else time.monotonic()

    def sleep(self, seconds: float) -> None:
        (self.advance if self._threads.includes_current() else time.sleep)(seconds)
