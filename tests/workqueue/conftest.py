"""Helpers for the tests of the work queue."""

import sys
from collections.abc import Iterator

import pytest

from tests.workqueue.background import LONG, Background
from workqueue.testing import FakeClock


@pytest.fixture
def clock() -> FakeClock:
    return FakeClock()


@pytest.fixture
def background() -> Iterator[Background]:
    helper = Background()
    yield helper
    for thread in helper.threads:
        thread.join(LONG)
        assert not thread.is_alive()


@pytest.fixture
def hectic() -> Iterator[None]:
    """Switch threads far more often than usual."""
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    yield
    sys.setswitchinterval(interval)
