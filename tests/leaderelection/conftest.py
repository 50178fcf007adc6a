"""Helpers for the tests of the election."""

from collections.abc import Iterator

import pytest

from tests.leaderelection.arena import Arena
from tests.leaderelection.faulty_lock import FaultyLock
from tests.support.threads import Threads
from workqueue.testing import FakeClock


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock(start=1000.0)


@pytest.fixture
def lock() -> FaultyLock:
    return FaultyLock()


@pytest.fixture
def arena(lock: FaultyLock, clock: FakeClock, own_threads: Threads) -> Iterator[Arena]:
    arena = Arena(lock, clock, own_threads)
    yield arena
    lock.hook = None
    for candidate in arena.candidates:
        candidate.stop.set()
        candidate.finish.set()
    arena.until(lambda: not own_threads.living(), within=10)
