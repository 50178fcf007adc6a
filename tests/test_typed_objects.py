"""A helper that takes an object also takes the models that clients and listers return, and gives the same answer."""

from typing import Any

import msgspec
import pytest
from kubernetes.client import V1ConfigMap
from lightkube.resources.core_v1 import ConfigMap, Pod

from informers import Object, SharedInformerFactory, field_index, to_json
from pysedna.controller import (
    add_finalizer,
    create_or_update,
    is_paused,
    owner_reference,
    owners,
    readiness,
    remove_finalizer,
    set_controller_reference,
)
from pysedna.testing import FakeClient

MAP = ("v1", "ConfigMap")
METADATA = {"namespace": "default", "name": "a", "annotations": {"pysedna.io/paused": "true"}, "finalizers": ["b/c"]}


class Identity(msgspec.Struct, rename="camel"):
    namespace: str
    name: str
    resource_version: str = ""


class Phase(msgspec.Struct):
    phase: str = ""


class Sparse(msgspec.Struct):
    """A model that lacks most fields of its kind."""

    api_version = "example.com/v1"
    metadata: Identity
    status: Phase


@pytest.fixture
def client() -> FakeClient:
    return FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": METADATA, "data": {"k": "v"}})


@pytest.fixture(params=[ConfigMap, V1ConfigMap], ids=["lightkube", "official"])
def model(request: pytest.FixtureRequest) -> Any:
    return request.param


def test_a_model_gives_the_same_answers_as_the_untyped_object(client: FakeClient, model: Any) -> None:
    typed, untyped = client.resource(model).get("default/a"), client.resource(MAP).get("default/a")
    helpers: list[Any] = [owner_reference, is_paused, readiness, owners(MAP), field_index("data.k")]
    assert [helper(typed) for helper in helpers] == [helper(untyped) for helper in helpers]


def test_a_change_of_finalizers_returns_a_model_and_keeps_those_of_others(client: FakeClient, model: Any) -> None:
    resource = client.resource(model)
    added = add_finalizer(resource, resource.get("default/a"), "example.com/ours")
    assert added.metadata.finalizers == ["b/c", "example.com/ours"]
    assert remove_finalizer(resource, added, "example.com/ours").metadata.finalizers == ["b/c"]


def test_a_model_can_be_an_owner_and_a_child(client: FakeClient, model: Any) -> None:
    resource = client.resource(model)
    owner = resource.get("default/a")
    child = Object.from_dict({"metadata": {"namespace": "default", "name": "child"}}).decode(model)
    stored, outcome = create_or_update(resource, child, lambda draft: None, owner=owner)
    assert (type(stored), outcome) == (model, "created")
    set_controller_reference(child, owner)
    for each in (stored, child):
        assert to_json(each)["metadata"]["ownerReferences"] == [owner_reference(owner)]


@pytest.mark.parametrize(
    ("helper", "field"),
    [
        (is_paused, "metadata.annotations"),
        (readiness, "status.conditions"),
        (owners(MAP), "metadata.ownerReferences"),
        (lambda obj: add_finalizer(FakeClient().resource(MAP), obj, "example.com/ours"), "metadata.finalizers"),
    ],
)
def test_a_model_that_lacks_the_deciding_field_is_refused(helper: Any, field: str) -> None:
    with pytest.raises(TypeError, match=f"obj: expected a model with a field for {field}"):
        helper(Sparse(Identity("default", "a", "1"), Phase()))


@pytest.mark.parametrize(
    "other",
    [
        Sparse(Identity("default", "a"), Phase()),
        {"apiVersion": "v1", "kind": "Pod", "metadata": METADATA},
        Object.from_dict({"apiVersion": "v1", "kind": "Pod", "metadata": METADATA}),
    ],
)
def test_an_object_of_another_kind_does_not_stand_for_its_namesake_in_a_write(client: FakeClient, other: Any) -> None:
    with pytest.raises(ValueError, match="key: expected a key or a ConfigMap, got a"):
        client.resource(MAP).delete(other)
    with pytest.raises(ValueError, match="key: expected a key or a ConfigMap, got a"):
        client.resource(MAP).patch(other, {"data": None})
    assert not client.writes


def test_a_lister_does_not_decode_its_objects_as_another_kind(client: FakeClient) -> None:
    with SharedInformerFactory(client) as factory:
        pods = factory.informer(MAP).lister.typed(Pod)
        factory.start()
        factory.wait_for_sync(60)
        for read in (pods.list, lambda: pods.get("default/a")):
            with pytest.raises(TypeError, match="model: expected a class for ConfigMap, got one for Pod"):
                read()
