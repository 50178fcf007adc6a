"""Managers that split the objects by namespace leave each other's objects alone."""

from informers import ObjectKey
from pysedna.controller import Manager, Watch
from pysedna.testing import FakeClient
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

APP, MAP = ("example.com/v1", "App"), ("v1", "ConfigMap")


def test_a_watch_does_not_queue_an_object_in_the_namespace_of_another_manager() -> None:
    keys: list[ObjectKey] = []
    ours, theirs = ObjectKey("shop", "app"), ObjectKey("blog", "app")
    client = FakeClient(kinds=[APP])
    client.resource(MAP).create({"metadata": {"name": "settings", "namespace": "shared"}})
    manager = Manager(client, name="test", namespaces=["shop"], http=None)
    watch = Watch(MAP, lambda settings: [theirs, ours], namespaces=["shared"])
    manager.controller("apps", APP, lambda key, context: keys.append(key), watches=[watch])
    with RunningManager(manager):
        eventually(lambda: keys)
    assert keys == [ours]
