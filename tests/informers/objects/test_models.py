"""A class stands for its kind: what is read has that type, and writes accept it."""

import asyncio
import dataclasses
import importlib
import pkgutil
from datetime import UTC, datetime
from importlib.metadata import version
from typing import Any, ClassVar

import kubernetes.client as official
import lightkube.resources
import msgspec
import pydantic
import pytest
from lightkube.models import coordination_v1, core_v1, meta_v1
from lightkube.resources.core_v1 import Pod

from informers import ConflictError, MalformedObjectError, Object, SharedInformerFactory, kind_of, to_json
from informers.objects.client_models import official_kind
from informers.objects.models import from_object
from pysedna.controller import Context
from pysedna.testing import FakeClient

KEY = "default/web"
POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"namespace": "default", "name": "web", "labels": {"app": "web"}},
    "spec": {"hostname": "h", "containers": [{"name": name, "image": "old", "args": [name]} for name in "ab"]},
}


@dataclasses.dataclass
class Container:
    name: str
    image: str
    stdin: bool | None = None


@dataclasses.dataclass
class Spec:
    containers: list[Container]


class StructPod(msgspec.Struct):
    api_version, kind = "v1", "Pod"
    metadata: dict[str, Any]
    spec: Spec


@dataclasses.dataclass
class DataclassPod:
    api_version, kind = "v1", "Pod"
    metadata: dict[str, Any]
    spec: Spec


class PydanticPod(pydantic.BaseModel):
    api_version: ClassVar[str] = "v1"
    kind: ClassVar[str] = "Pod"
    metadata: dict[str, Any]
    spec: Spec


@pytest.fixture(params=[core_v1.Pod, Pod, official.V1Pod, StructPod, DataclassPod, PydanticPod])
def model(request):
    return request.param


def test_every_read_and_write_returns_the_model(model):
    client = FakeClient()
    pods = client.resource(model)
    results = [
        pods.create(from_object(POD, model)),
        pods.apply(from_object(POD, model), field_manager="test"),
        pods.replace(pods.get(KEY), subresource="status"),
        pods.patch(KEY, {}),
        *pods.list(),
        *pods.iterate(),
        pods.wait_until(KEY, lambda pod: isinstance(pod, model), timeout=10),
        asyncio.run(Context(client).async_client.resource(model).get(KEY)),
        pods.delete(KEY),
    ]
    assert [type(result) for result in results] == [model] * 9


def test_a_typed_lister_shares_the_cache_and_returns_copies():
    with SharedInformerFactory(FakeClient(from_object(POD, Pod))) as factory:
        pods = factory.lister(Pod)
        factory.wait_for_sync(10)
        pods.get(KEY).spec.hostname = "changed"
        assert [pod.spec.hostname for pod in pods.list(namespace="default", label_selector="app=web")] == ["h"]
        assert pods.get("default/other") is None
        assert isinstance(factory.informer("v1", "Pod").lister.get(KEY), Object)
        assert len(factory.informers()) == 1


@pytest.mark.parametrize("unconditional", [False, True])
def test_replace_keeps_the_fields_that_the_model_does_not_know(model, unconditional):
    client = FakeClient()
    expected = client.resource("v1", "Pod").apply(POD, field_manager="test").to_dict()["spec"]
    pod = client.resource(model).get(KEY)
    pod.spec.containers[1].image = expected["containers"][1]["image"] = "new"
    client.resource(model).replace(pod, unconditional=unconditional)
    assert client.stored("v1", "Pod")[0]["spec"] == expected


def test_apply_rejects_an_object_that_was_read_from_the_server(model):
    client = FakeClient(POD)
    for pods in (client.resource(model), client.resource("v1", "Pod")):
        with pytest.raises(ValueError, match="Use replace or patch"):
            pods.apply(pods.get(KEY), field_manager="test")
    assert not client.writes


def test_a_stale_model_conflicts_unless_the_write_is_unconditional():
    client = FakeClient(POD)
    pods = client.resource(StructPod)
    stale = pods.get(KEY)
    pods.patch(KEY, {"spec": {"activeDeadlineSeconds": 5}})
    with pytest.raises(ConflictError):
        pods.replace(stale)
    pods.replace(stale, unconditional=True)
    assert client.stored("v1", "Pod")[0]["spec"]["activeDeadlineSeconds"] == 5


def test_fields_of_a_newer_server_are_skipped_and_none_is_omitted(model):
    container = {"name": "a", "image": "old"}
    newer = POD | {"future": 1, "spec": {"containers": [container | {"future": 1}]}}
    assert to_json(from_object(newer, model)) == POD | {"spec": {"containers": [container]}}


def test_a_mapping_may_contain_models_and_keeps_its_none():
    mixed = {"a": None, "b": (Container("c", "i"), official.V1Container(name="c", working_dir="/"))}
    assert to_json(mixed) == {"a": None, "b": [{"name": "c", "image": "i"}, {"name": "c", "workingDir": "/"}]}


def test_a_micro_time_always_has_six_digits():
    lease = coordination_v1.Lease(spec=coordination_v1.LeaseSpec(renewTime=datetime(2025, 1, 1, tzinfo=UTC)))
    assert to_json(lease)["spec"] == {"renewTime": "2025-01-01T00:00:00.000000Z"}


def test_the_error_about_a_secret_quotes_no_value():
    class Secret(pydantic.BaseModel):
        data: dict[str, int]

    with pytest.raises(MalformedObjectError) as raised:
        from_object({"kind": "Secret", "metadata": {"name": "a"}, "data": {"password": "aHVudGVy"}}, Secret)
    assert "aHVudGVy" not in str(raised.value)


def test_a_request_that_would_return_another_type_is_not_sent():
    client = FakeClient(POD)
    with pytest.raises(ValueError, match=r"'eviction' does not return a Pod: use client.resource\(kind_of\(Pod\)\)"):
        client.resource(Pod).create({"metadata": POD["metadata"]}, subresource="eviction")
    with pytest.raises(ValueError, match="metadata_only does not return a Pod"):
        client.resource(Pod).list(metadata_only=True)
    assert not client.actions


def test_a_fake_client_serves_the_kind_of_a_class():
    class Widget(msgspec.Struct):
        api_version = "example.com/v1"
        metadata: meta_v1.ObjectMeta

    widgets = FakeClient(kinds=[Widget]).resource(Widget)
    assert widgets.create(Widget(meta_v1.ObjectMeta(namespace="default", name="a"))).metadata.uid


@pytest.mark.parametrize("other", [core_v1.PodSpec, official.V1PodSpec, official.V1OwnerReference, Spec, Object, "v1"])
def test_other_classes_stand_for_no_kind(other):
    with pytest.raises(TypeError, match="needs a class attribute api_version"):
        kind_of(other)


def test_the_kinds_of_both_libraries_agree_with_the_resources_of_lightkube():
    modules = pkgutil.iter_modules(lightkube.resources.__path__, "lightkube.resources.")
    members = [member for module in modules for member in vars(importlib.import_module(module.name)).values()]
    resources = [member for member in members if hasattr(member, "_api_info") and hasattr(member, "metadata")]
    official_kinds = {official_kind(name) for name in dir(official)}
    # Version N of the official client has the kinds of Kubernetes 1.N.
    official_is_older = int(version("kubernetes").split(".")[0]) < int(version("lightkube-models").split(".")[1])
    assert len(resources) > 50
    for resource in resources:
        expected = resource._api_info.resource.api_version, resource._api_info.resource.kind
        assert kind_of(resource) == expected
        assert expected in official_kinds or not expected[0].endswith("v1") or official_is_older
