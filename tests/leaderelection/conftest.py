"""Helpers for the tests of the election."""

from __future__ import annotations

import threading
from collections.abc import Iterator

import pytest

from leaderelection import MemoryLock
from tests.leaderelection.arena import LONG, Arena
from workqueue.testing import FakeClock


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock(start=1000.0)


@pytest.fixture
def lock() -> MemoryLock:
    return MemoryLock()


@pytest.fixture
def arena(lock: MemoryLock, clock: FakeClock) -> Iterator[Arena]:
    arena = Arena(lock, clock)
    yield arena
    lock.hook = None
    for candidate in arena.candidates:
        candidate.stop.set()
        candidate.finish.set()
    for candidate in arena.candidates:
        if candidate.thread is not None:
            for _ in range(400):
                if candidate.ended.wait(0.05):
                    break
                clock.advance(0.5)
            candidate.thread.join(LONG)
            assert not candidate.thread.is_alive()
    for thread in threading.enumerate():
        if thread.name.startswith(("leader ", "renewer ")):
            thread.join(LONG)  # a stuck worker, which may return now
            assert not thread.is_alive()
