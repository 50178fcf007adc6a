"""A process is behind only while all items that its workers finish have waited long."""

from unittest.mock import Mock

import pytest

from workqueue import WorkQueue, lag
from workqueue.testing import FakeClock


@pytest.fixture
def clock(monkeypatch):
    clock = FakeClock()
    monkeypatch.setattr(lag, "time", Mock(monotonic=clock.now))
    for name in ("_long_wait_at", "_short_wait_at"):
        monkeypatch.setattr(lag, name, -1.0)
    return clock


@pytest.mark.parametrize(("delay", "waited", "is_behind"), [(0, 0.1, False), (60, 0.1, False), (0, 0.3, True)])
def test_only_a_long_wait_for_a_worker_counts_and_only_briefly(clock, delay, waited, is_behind):
    queue = WorkQueue(clock=clock)
    queue.add_after("a", delay)
    clock.advance(delay + waited)
    with queue.processing(0):
        clock.advance(5)
    assert lag.is_behind() is is_behind
    clock.advance(0.3)
    assert not lag.is_behind()


def test_a_slow_queue_does_not_count_beside_a_queue_that_keeps_up(clock):
    slow, prompt = WorkQueue(clock=clock), WorkQueue(clock=clock)
    slow.add("a")
    clock.advance(1)
    prompt.add("b")
    for queue in (prompt, slow):
        queue.done(queue.get(0))
    assert not lag.is_behind()
