"""The garbage collector while kinds are added and removed."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from informers import Event, EventType, Object, Reason, ResourceInfo
from informers.kinds import CRD
from pysedna.localcluster.controllers.garbage_collector import GarbageCollector
from pysedna.localcluster.controllers.metadata_caches import KindCaches
from pysedna.testing import FakeClient

VERBS = ("delete", "list", "watch")
CONFIG_MAPS = ResourceInfo("v1", "ConfigMap", "configmaps", verbs=VERBS)
DEFINITIONS = ResourceInfo(*CRD, "customresourcedefinitions", namespaced=False, verbs=VERBS)
PARTS = ResourceInfo("example.com/v1", "Part", "parts", verbs=VERBS)
PART_DEFINITION: dict[str, Any] = {
    "apiVersion": CRD[0],
    "kind": CRD[1],
    "metadata": {"name": "parts.example.com"},
    "spec": {
        "group": "example.com",
        "scope": "Namespaced",
        "names": {"plural": "parts", "singular": "part", "kind": "Part", "listKind": "PartList"},
        "versions": [{"name": "v1", "served": True, "storage": True}],
    },
}


def owned_by(api_version: str, kind: str) -> dict[str, Any]:
    """A ConfigMap whose owner does not exist."""
    owner = {"apiVersion": api_version, "kind": kind, "name": "gone", "uid": "gone"}
    metadata = {"name": "a", "namespace": "ns", "ownerReferences": [owner]}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}


class Discovered(FakeClient):
    """Discovery returns one list of kinds after the other; the last one stays."""

    def __init__(self, *objects: Any, lists: list[list[ResourceInfo]], **options: Any) -> None:
        super().__init__(*objects, **options)
        self._lists = lists

    def resources(self, *, timeout: float | None = None) -> list[ResourceInfo]:
        return self._lists.pop(0) if len(self._lists) > 1 else self._lists[0]


@contextmanager
def collecting(client: FakeClient) -> Iterator[GarbageCollector]:
    collector, stop = GarbageCollector(client), threading.Event()
    running = threading.Thread(target=collector.run, args=(stop,))
    running.start()
    try:
        yield collector
    finally:
        stop.set()
        running.join()


def until(holds: Callable[[], object]) -> None:
    while not holds():
        time.sleep(0.001)


def test_a_kind_that_is_removed_before_its_cache_syncs_does_not_delay_the_collection() -> None:
    client = Discovered(owned_by("v1", "ConfigMap"), lists=[[CONFIG_MAPS, PARTS], [CONFIG_MAPS]])
    with collecting(client):
        client.resource("v1", "ConfigMap").wait_until("ns/a", lambda obj: obj is None, 30)


def test_dependents_are_deleted_with_a_kind_that_discovery_never_listed() -> None:
    """The definition is created and deleted between two requests for discovery."""
    client = Discovered(lists=[[CONFIG_MAPS, DEFINITIONS]])
    config_maps, definitions = client.resource("v1", "ConfigMap"), client.resource(CRD)
    with collecting(client) as collector:
        definition = definitions.create(PART_DEFINITION)
        until(lambda: collector._caches.by_uid(definition.uid))
        config_maps.create(owned_by("example.com/v1", "Part"))
        definitions.delete(definition.key)
        config_maps.wait_until("ns/a", lambda obj: obj is None, 30)


def test_objects_of_a_definition_that_was_replaced_are_not_taken_for_gone() -> None:
    """The cache may have the objects of the new definition before it hears of the deletion of the old one."""
    client = Discovered(kinds=[PART_DEFINITION], lists=[[PARTS]])
    events: list[Event] = []
    caches = KindCaches(client, lambda kind, event: events.append(event))
    caches.refresh()
    part = client.resource("example.com/v1", "Part").create({"metadata": {"name": "new", "namespace": "ns"}})
    until(lambda: caches.by_uid(part.uid))
    caches.observe_definition(Event(EventType.DELETE, Object.from_dict(PART_DEFINITION), None, Reason.WATCH))
    caches.refresh()
    caches.stop(1.0)
    assert [event.final_state_unknown for event in events if event.new is None] == [True]


def test_deletions_that_are_still_on_their_way_are_told_when_the_kind_goes() -> None:
    client = Discovered(kinds=[PART_DEFINITION], lists=[[PARTS], []])
    told: list[str] = []
    reached, go_on = threading.Event(), threading.Event()

    def on_event(kind: Any, event: Event) -> None:
        if event.type is EventType.DELETE:
            reached.set()
            go_on.wait(30)
            told.append(event.object.name)

    caches = KindCaches(client, on_event)
    caches.refresh()
    parts = client.resource("example.com/v1", "Part")
    made = [parts.create({"metadata": {"name": name, "namespace": "ns"}}) for name in "ab"]
    until(lambda: all(caches.by_uid(part.uid) for part in made))
    for part in made:
        parts.delete(part.key)
    until(lambda: not any(caches.by_uid(part.uid) for part in made))
    assert reached.wait(30)
    definition = Object.from_dict(PART_DEFINITION)
    caches.observe_definition(Event(EventType.DELETE, definition, None, Reason.WATCH))
    refreshing = threading.Thread(target=caches.refresh)
    refreshing.start()
    refreshing.join(0.1)
    go_on.set()
    refreshing.join()
    assert told == ["a", "b"]
