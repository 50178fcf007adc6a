"""A controller that starts serves the changed objects first, and reconciles each object only once."""

import threading
from queue import SimpleQueue

from informers import Event, Object, ObjectKey
from pysedna.controller import Manager, Watch
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, MAP, definition
from tests.support.managers import RunningManager
from tests.support.waiting import TIMEOUT, eventually

NAMES = ("unchanged-1", "edited", "unchanged-2")


def cluster() -> FakeClient:
    client = FakeClient(kinds=[definition()])
    for name in NAMES:
        metadata = {"metadata": {"name": name, "namespace": "default"}}
        key = client.resource(APP).create(metadata).key
        client.resource(APP).patch(key, {"status": {"observedGeneration": 1}}, subresource="status")
        client.resource(MAP).create(metadata)
    client.resource(APP).patch("default/edited", {"spec": {"size": 2}})
    return client


def test_an_edit_does_not_wait_for_the_initial_events_of_other_watches() -> None:
    def map_slowly(obj: Object) -> list[ObjectKey]:
        assert may_go_on.wait(TIMEOUT)
        return [obj.key]

    may_go_on, calls, manager = threading.Event(), SimpleQueue[str](), Manager(cluster(), name="test", http=None)
    controller = manager.controller("apps", APP, lambda key, _: calls.put(key.name), watches=[Watch(MAP, map_slowly)])
    with RunningManager(manager):
        try:
            assert calls.get(timeout=TIMEOUT) == "edited"
            assert len(controller.queue) == 0
        finally:
            may_go_on.set()
        assert {calls.get(timeout=TIMEOUT) for _ in range(2)} == {"unchanged-1", "unchanged-2"}
        eventually(lambda: not len(controller.queue) and not controller.status().active)
    assert calls.empty()


def test_no_reconcile_starts_before_the_observers_have_seen_the_initial_events() -> None:
    def observe(event: Event) -> None:
        observed.append(event.object.name)

    observed, calls, manager = list[str](), SimpleQueue[int](), Manager(cluster(), name="test", http=None)
    watch = Watch(MAP, lambda obj: [], observers=[observe])
    manager.controller("apps", APP, lambda key, _: calls.put(len(observed)), watches=[watch])
    with RunningManager(manager):
        assert calls.get(timeout=TIMEOUT) == len(NAMES)
