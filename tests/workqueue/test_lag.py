"""A process is behind only while its workers finish items that have waited long."""

from unittest.mock import Mock

import pytest

from workqueue import WorkQueue, lag
from workqueue.testing import FakeClock


@pytest.mark.parametrize(("delay", "waited", "is_behind"), [(0, 0.1, False), (60, 0.1, False), (0, 0.3, True)])
def test_only_a_long_wait_for_a_worker_counts_and_only_briefly(monkeypatch, delay, waited, is_behind):
    clock = FakeClock()
    monkeypatch.setattr(lag, "time", Mock(monotonic=clock.now))
    monkeypatch.setattr(lag, "_behind_until", -1.0)
    queue = WorkQueue(clock=clock)
    queue.add_after("a", delay)
    clock.advance(delay + waited)
    with queue.processing(0):
        clock.advance(5)
    assert lag.is_behind() is is_behind
    clock.advance(0.2)
    assert not lag.is_behind()
