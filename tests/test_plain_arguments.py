"""The plain values that a user would pass either work, or raise an error that names the argument and the value."""

from typing import Any

import msgspec
import pytest
from kubernetes.client import V1LabelSelector, V1LabelSelectorRequirement
from lightkube.models.meta_v1 import LabelSelector, LabelSelectorRequirement, ObjectMeta
from lightkube.resources.core_v1 import ConfigMap

from informers import SelectorError, SharedInformerFactory
from informers.objects.object import Object
from pysedna import CacheOptions, Context, CustomResource, Manager
from pysedna.testing import FakeClient, reconcile_once

MAP = ("v1", "ConfigMap")
IS_RED = {"key": "team", "operator": "In", "values": ["red"]}


class Selector(msgspec.Struct, rename="camel"):
    match_labels: dict[str, str] | None = None


class App(CustomResource):
    api_version = "example.com/v1"
    spec: dict[str, str]


def manifest(team: str) -> dict[str, Any]:
    metadata = {"name": team, "namespace": "default", "labels": {"team": team}}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}


@pytest.fixture
def client() -> FakeClient:
    return FakeClient(manifest("red"), manifest("blue"))


@pytest.mark.parametrize(
    ("selector", "expected"),
    [
        ({"matchLabels": {"team": "red"}}, {"red"}),
        ({"matchLabels": None, "matchExpressions": [IS_RED]}, {"red"}),
        ({"team": "red"}, {"red"}),
        (Object.from_dict({"metadata": {}, "spec": {"matchExpressions": [IS_RED]}})["spec"], {"red"}),
        (LabelSelector(matchExpressions=[LabelSelectorRequirement("team", "NotIn", ["blue"])]), {"red"}),
        (V1LabelSelector(match_expressions=[V1LabelSelectorRequirement(**IS_RED)]), {"red"}),
        (Selector({"team": "red"}), {"red"}),
        (Selector(), {"red", "blue"}),
        ({}, {"red", "blue"}),
    ],
)
def test_every_reader_takes_the_selector_of_a_spec(client: FakeClient, selector: Any, expected: set[str]) -> None:
    found = [list(client.resource(MAP).list(label_selector=selector))]
    with SharedInformerFactory(client) as factory:
        selected, whole = factory.informer(MAP, label_selector=selector), factory.informer(MAP)
        factory.start()
        factory.wait_for_sync(30)
        found += [selected.lister.list(), whole.lister.list(label_selector=selector)]

    def reconcile(key: object, context: Context) -> None:
        found.extend([context.lister(MAP).list(), list(context.list(MAP, label_selector=selector))])

    def setup(manager: Manager) -> None:
        manager.controller("teams", MAP, reconcile, cache=CacheOptions(label_selector=selector))

    reconcile_once(setup, client, "default/red")
    assert [{obj.name for obj in objects} for objects in found] == [expected] * 5


@pytest.mark.parametrize("selector", [{"matchLabel": {"team": "red"}}, {"matchLabels": "team=red"}, ["team=red"]])
def test_a_malformed_selector_deletes_nothing(client: FakeClient, selector: Any) -> None:
    with pytest.raises((TypeError, SelectorError), match=r"^label_selector: "):
        client.resource(MAP).delete_collection(namespace="default", label_selector=selector)
    assert not client.writes


@pytest.mark.parametrize(
    "key",
    [
        ["default", "red"],
        manifest("red"),
        Object.from_dict(manifest("red")),
        ConfigMap(metadata=ObjectMeta(name="red", namespace="default")),
    ],
)
def test_an_object_stands_for_its_key(client: FakeClient, key: Any) -> None:
    assert client.resource(MAP).get(key).name == "red"
