"""A reflector rests only if many events would wait anyway, and never makes a caller wait for its cache."""

import math
import queue
import threading

import pytest

from informers import ReflectorConfig, SharedInformer
from informers.cache import reflector
from informers.cache.batching import PERIOD, Batching
from informers.testing import FakeListWatch
from tests.support.waiting import TIMEOUT

BEHIND = {"has_backlog": False, "is_behind": True}


class Simulation:
    """A reflector whose process uses `cores`, and whose reads take no time."""

    def __init__(self, cores):
        self.now, self.cpu, self.cores = 1000.0, 0.0, cores
        self.batching = Batching(lambda: self.cpu)

    def advance(self, seconds):
        self.now += seconds
        self.cpu += self.cores * seconds

    def stream(self, rate, seconds=10, has_backlog=False, is_behind=True):
        """Read events that arrive at a fixed rate, and return the share of the time that was spent resting."""
        began, read, rested = self.now, 0, 0.0
        while self.now < began + seconds:
            self.advance(max(0.0, began + (read + 1) / rate - self.now))
            arrived = math.floor((self.now - began) * rate + 1e-6)
            rest = self.batching.rest(self.now, arrived - read, has_backlog=has_backlog, is_behind=is_behind)
            assert 0 <= rest <= PERIOD
            self.advance(rest and rest + 0.0001)  # a thread wakes up a little late
            read, rested = arrived, rested + rest
        return rested / seconds

    def chain(self, events_per_step, steps=2000, step=0.005):
        """Read events of which each batch causes the next, and return by which factor the rests have slowed them."""
        began = self.now
        for _ in range(steps):
            self.advance(max(step, self.batching.rest(self.now, events_per_step, **BEHIND)))
        return (self.now - began) / (steps * step)


@pytest.mark.parametrize(
    ("rate", "cores", "state", "rests"),
    [
        pytest.param(1, 1.0, {}, False, id="a quiet watch"),
        pytest.param(45, 1.0, {}, False, id="almost busy"),
        pytest.param(5000, 1.0, {"is_behind": False}, False, id="a loaded process that keeps up"),
        pytest.param(200, 0.05, {}, False, id="workers that only wait"),
        pytest.param(5000, 1.0, {"has_backlog": True}, False, id="unread events"),
        pytest.param(100, 0.2, {}, True, id="busy and behind"),
        pytest.param(5000, 1.0, {}, True, id="very busy"),
    ],
)
def test_a_reflector_rests_only_if_its_watch_is_busy_and_the_events_would_wait_anyway(rate, cores, state, rests):
    share = Simulation(cores).stream(rate, **state)
    assert share > 0.9 if rests else share == 0


@pytest.mark.parametrize(("rate", "cores"), [(10, 1.0), (200, 0.05)], ids=["fewer events", "less load"])
def test_the_rests_end_soon_after_their_reason(rate, cores):
    simulation = Simulation(1.0)
    simulation.stream(200)
    simulation.cores = cores
    simulation.stream(rate, seconds=0.3)
    assert simulation.stream(rate) == 0


@pytest.mark.parametrize("events_per_step", [1, 2])
def test_a_chain_of_events_is_hardly_slowed_and_a_stream_after_it_is_batched(events_per_step):
    simulation = Simulation(1.0)
    assert simulation.chain(events_per_step) < 1.06
    assert simulation.stream(1000, seconds=30) > 0.9


def test_the_rests_of_all_reflectors_end_together():
    ends = set()
    for start in (0.001, 0.02, 0.04):
        batching = Batching(iter([0.0, 1.0]).__next__)
        batching.rest(start - 0.1, 20, **BEHIND)
        ends.add(round(start + batching.rest(start, 20, **BEHIND), 6))
    assert ends == {PERIOD}


def test_a_rest_that_a_caller_has_cut_short_is_not_in_vain():
    batching = Batching(iter([0.0, 1.0]).__next__)
    batching.rest(0.0, 20, **BEHIND)
    assert batching.rest(0.1, 20, **BEHIND)
    batching.on_cut_short()
    assert batching.rest(0.14, 1, **BEHIND)


@pytest.fixture
def rests(monkeypatch):
    """Makes every rest last an hour. The semaphore counts the rests that have begun."""
    begun = threading.Semaphore(0)

    def rest(self, now, events, **state):
        begun.release()
        return 3600.0

    monkeypatch.setattr(Batching, "rest", rest)
    return begun


def config_map(name):
    return {"metadata": {"namespace": "ns", "name": name}}


def test_waiting_for_the_cache_and_stopping_both_end_a_rest(rests):
    source = FakeListWatch()
    informer = SharedInformer(source)
    informer.start()
    informer.wait_for_sync(TIMEOUT)
    for name in "abc":
        informer.wait_for(source.add(config_map(name)), TIMEOUT)
        assert rests.acquire(timeout=TIMEOUT)
    assert informer.stop(TIMEOUT)


def test_the_config_turns_the_rests_off(rests):
    source, seen = FakeListWatch(), threading.Semaphore(0)
    informer = SharedInformer(source, reflector_config=ReflectorConfig(batch_when_busy=False))
    informer.add_event_handler(on_event=lambda event: seen.release())
    informer.start()
    informer.wait_for_sync(TIMEOUT)
    for name in "abc":
        source.add(config_map(name))
        assert seen.acquire(timeout=TIMEOUT)
    assert informer.stop(TIMEOUT)
    assert not rests.acquire(blocking=False)


@pytest.mark.parametrize("is_behind", [False, True])
def test_the_reflector_asks_whether_the_work_queues_are_behind(monkeypatch, is_behind):
    states = queue.SimpleQueue()
    monkeypatch.setattr(Batching, "rest", lambda self, now, events, **state: states.put(state))
    monkeypatch.setattr(reflector, "is_behind", lambda: is_behind)
    source = FakeListWatch()
    informer = SharedInformer(source)
    informer.start()
    informer.wait_for_sync(TIMEOUT)
    source.add(config_map("a"))
    assert states.get(timeout=TIMEOUT)["is_behind"] is is_behind
    assert informer.stop(TIMEOUT)
