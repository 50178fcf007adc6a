"""How soon an object is reconciled again, however often it changes."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers import Event, ObjectKey
from pysedna.controller import Context, Manager
from pysedna.controller.loop.processor import Throttle
from pysedna.testing import FakeClient
from tests.support.managers import RunManager
from tests.support.waiting import eventually
from workqueue.testing import FakeClock

CONFIG_MAP = ("v1", "ConfigMap")


@given(
    interval=st.integers(0, 5),
    attempts=st.lists(st.tuples(st.sampled_from("ab"), st.integers(0, 3)), max_size=30),
)
def test_the_runs_of_an_object_are_an_interval_apart(interval: int, attempts: list[tuple[str, int]]) -> None:
    now, last = 0, dict[str, int]()
    throttle = Throttle(interval, lambda: now)
    for name, passed in attempts:
        now += passed
        due = last.get(name, -interval) + interval
        assert throttle.start(ObjectKey("ns", name)) == max(0, due - now)
        if due <= now:
            last[name] = now


def test_changes_within_the_interval_cause_one_run(run: RunManager) -> None:
    clock, client = FakeClock(), FakeClient()
    maps = client.resource(CONFIG_MAP)
    created = maps.create({"metadata": {"name": "one", "namespace": "ns"}})
    manager = Manager(client, name="m", http=None, clock=clock)
    cached, seen = manager.informers.informer(CONFIG_MAP).lister, list[str]()

    def reconcile(key: ObjectKey, context: Context) -> None:
        seen.append(cached.get(key).get("data", {}).get("n", ""))

    controller = manager.controller("maps", CONFIG_MAP, reconcile, min_interval=10)
    run(manager)
    eventually(lambda: seen)
    for number in range(3):
        changed = maps.patch(created.key, {"data": {"n": str(number)}})
        manager.informers.informer(CONFIG_MAP).wait_for(changed, 20)
    eventually(lambda: controller.queue.statistics().waiting == 1)
    assert seen == [""]
    eventually(lambda: clock.advance(1) or len(seen) > 1)
    assert seen[:2] == ["", "2"]
    assert clock.now() >= 10


def test_a_delayed_event_waits_for_its_time_or_for_an_event_without_delay(run: RunManager) -> None:
    clock, client = FakeClock(), FakeClient()
    maps, seen = client.resource(CONFIG_MAP), list[str]()
    manager = Manager(client, name="m", http=None, clock=clock)

    def delay(key: ObjectKey, event: Event) -> float:
        return float(event.object["data"]["delay"])

    controller = manager.controller("maps", CONFIG_MAP, lambda key, context: seen.append(key.name), event_delay=delay)
    run(manager)
    for name in ("patient", "urgent"):
        maps.create({"metadata": {"name": name, "namespace": "ns"}, "data": {"delay": "10"}})
    eventually(lambda: controller.queue.statistics().waiting == 2)
    maps.patch(ObjectKey("ns", "urgent"), {"data": {"delay": "0"}})
    eventually(lambda: seen)
    assert seen == ["urgent"]
    clock.advance(10)
    eventually(lambda: "patient" in seen)


@pytest.mark.parametrize("value", [-1, float("inf"), float("nan")])
def test_an_invalid_interval_is_refused(value: float) -> None:
    with pytest.raises(ValueError, match="min_interval must be"):
        Manager(FakeClient(), name="m").controller("x", CONFIG_MAP, lambda key, context: None, min_interval=value)
