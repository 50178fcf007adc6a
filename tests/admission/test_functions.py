"""What the functions of a webhook get, and what the API server is told about what they did."""

import base64
import json
from collections.abc import Callable
from typing import Any

import jsonpatch
import msgspec
import pytest
from kubernetes.client import V1Pod
from lightkube.resources.core_v1 import Pod as LightkubePod

from informers.kinds import POD
from informers.objects.models import Kind
from informers.objects.views import Json
from pysedna.admission.functions import handler
from pysedna.admission.review import decode, encode
from pysedna.controller import AdmissionRequest, CustomResource, Webhook

type Function = Callable[[Any, AdmissionRequest[Any]], Any]


class Container(msgspec.Struct, rename="camel"):
    name: str
    image: str = ""
    image_pull_policy: str = "a default of the class"


class PodSpec(msgspec.Struct, rename="camel"):
    containers: list[Container]
    priority: int = 7
    node_selector: dict[str, str] = {}


class Pod(CustomResource):
    api_version = "v1"
    spec: PodSpec


def pod(*, image: object = "web", **metadata: Any) -> Json:
    """A pod with fields that no class knows."""
    containers = [{"name": "a", "image": image, "future": 1}, {"name": "b", "image": "log", "future": 2}]
    spec = {"containers": containers, "future": {"x": None}}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web", "future": 3, **metadata}, "spec": spec}


def ask(webhook: Webhook, new: Json | None, old: Json | None = None) -> Json:
    """Return the response in the AdmissionReview, with its patch decoded."""
    request = {
        "uid": "1",
        "operation": "CREATE" if old is None else "DELETE" if new is None else "UPDATE",
        "kind": {"group": "", "version": "v1", "kind": "Pod"},
        "resource": {"group": "", "version": "v1", "resource": "pods"},
        "namespace": "shop",
        "userInfo": {"username": "ann", "groups": ["staff"]},
        "dryRun": True,
    }
    body = json.dumps({"request": {**request, "object": new, "oldObject": old}}).encode()
    response: Json = json.loads(encode(body, "1", handler(webhook)(decode(body))))["response"]
    return response | {"patch": json.loads(base64.b64decode(response.get("patch", "")) or "[]")}


def patch_of(default: Function, kind: Kind = Pod) -> Any:
    return ask(Webhook(kind, default, mutating=True), pod())["patch"]


def deny(obj: object, request: AdmissionRequest[Any]) -> None:
    request.deny("not today")


@pytest.mark.parametrize("kind", [Pod, LightkubePod, V1Pod, POD])
def test_the_patch_has_only_what_the_function_changed(kind: Kind) -> None:
    def pin(obj: Any, request: object) -> None:
        if isinstance(obj, dict):
            obj["spec"]["containers"][1]["image"] += ":1"
        else:
            obj.spec.containers[1].image += ":1"

    assert patch_of(lambda obj, request: None, kind) == []
    assert patch_of(pin, kind) == [{"op": "replace", "path": "/spec/containers/1/image", "value": "log:1"}]


@pytest.mark.parametrize(
    ("default", "expected"),
    [
        pytest.param(
            lambda obj, _: obj.metadata.labels.update({"a/b": "c"}),
            {"op": "add", "path": "/metadata/labels", "value": {"a/b": "c"}},
            id="a map that the class omits",
        ),
        pytest.param(
            lambda obj, _: obj.spec.node_selector.update(disk="ssd"),
            {"op": "add", "path": "/spec/nodeSelector", "value": {"disk": "ssd"}},
            id="a map that the class adds",
        ),
        pytest.param(
            lambda obj, _: setattr(obj.spec, "priority", 0),
            {"op": "add", "path": "/spec/priority", "value": 0},
            id="another value than the default of the class",
        ),
        pytest.param(
            lambda obj, _: setattr(obj.spec.containers[0], "image", None),
            {"op": "remove", "path": "/spec/containers/0/image"},
            id="None removes a field",
        ),
        pytest.param(
            lambda obj, _: obj.spec.containers.insert(0, Container("c", "proxy", "Never")),
            {
                "op": "add",
                "path": "/spec/containers/0",
                "value": {"name": "c", "image": "proxy", "imagePullPolicy": "Never"},
            },
            id="items keep their unknown fields when they move",
        ),
    ],
)
def test_a_change_leaves_the_rest_of_the_object_as_it_is(default: Function, expected: Json) -> None:
    def patched(operations: list[Json]) -> str:
        return json.dumps(jsonpatch.apply_patch(pod(), operations), sort_keys=True)

    assert patched(patch_of(default)) == patched([expected])


def test_a_change_that_would_lose_unknown_fields_fails() -> None:
    with pytest.raises(ValueError, match=r"cannot tell whether .spec.containers\[0] was changed or removed"):
        patch_of(lambda obj, _: setattr(obj.spec.containers[0], "name", "renamed"))


def test_the_function_gets_both_objects_and_the_user() -> None:
    calls = []
    webhook = Webhook(Pod, lambda *arguments: calls.append(arguments), operations=["CREATE", "UPDATE", "DELETE"])
    for new, old in ((pod(image="1"), None), (pod(image="2"), pod(image="1")), (None, pod(image="2"))):
        assert ask(webhook, new, old)["allowed"]
    assert [
        (request.operation, obj.spec.containers[0].image, request.old and request.old.spec.containers[0].image)
        for obj, request in calls
    ] == [("CREATE", "1", None), ("UPDATE", "2", "1"), ("DELETE", "2", None)]
    request = calls[0][1]
    assert (request.namespace, request.user, request.groups, request.dry_run) == ("shop", "ann", ("staff",), True)


def test_denials_with_fields_are_invalid_and_others_forbidden() -> None:
    def validate(obj: Pod, request: AdmissionRequest[Pod]) -> None:
        request.deny("too low", field="spec.priority")
        request.warn("deprecated")
        request.deny("taken", field="metadata.name")

    response = ask(Webhook(Pod, validate), pod())
    status = response["status"]
    assert (response["allowed"], response["warnings"], status["code"]) == (False, ["deprecated"], 422)
    assert status["message"] == 'Pod "web" is invalid: [spec.priority: too low, metadata.name: taken]'
    assert [cause["field"] for cause in status["details"]["causes"]] == ["spec.priority", "metadata.name"]
    for mutating in (False, True):
        status = ask(Webhook(Pod, deny, mutating), pod())["status"]
        assert status == {"code": 403, "reason": "Forbidden", "message": "not today"}


@pytest.mark.parametrize(("mutating", "advice"), [(False, "call request.deny"), (True, "change the object in place")])
def test_a_return_value_is_a_mistake_and_does_not_admit_the_object(mutating: bool, advice: str) -> None:
    function: Function = lambda obj, request: False  # noqa: E731
    with pytest.raises(TypeError, match=advice):
        ask(Webhook(Pod, function, mutating), pod())


def test_an_object_that_does_not_match_the_class_is_denied_but_can_be_repaired() -> None:
    webhook = Webhook(Pod, lambda obj, request: None)
    message = ask(webhook, pod(image=5))["status"]["message"]
    assert message == 'Pod "web" is invalid: spec.containers[0].image: Expected `str`, got `int`'
    repair = ask(webhook, pod(), pod(image=5))
    assert repair["allowed"]
    assert repair["warnings"][0].startswith("the stored object is invalid")


DELETING: Json = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


@pytest.mark.parametrize("mutating", [False, True])
@pytest.mark.parametrize(
    ("old", "new", "allowed"),
    [
        pytest.param(pod(**DELETING, finalizers=["a"]), pod(**DELETING, managedFields=[{}]), True, id="the last one"),
        pytest.param(pod(**DELETING, finalizers=["a", "b"]), pod(**DELETING, finalizers=["b"]), True, id="one of two"),
        pytest.param(pod(**DELETING, image=5, finalizers=["a"]), pod(**DELETING, image=5), True, id="undecodable"),
        pytest.param(pod(**DELETING, finalizers=["a"]), pod(**DELETING, image="x"), False, id="also the spec"),
        pytest.param(pod(**DELETING, finalizers=["a"]), pod(**DELETING, labels={"a": "b"}), False, id="also a label"),
        pytest.param(pod(finalizers=["a"]), pod(**DELETING), False, id="a forged timestamp"),
        pytest.param(pod(finalizers=["a"]), pod(), True, id="not being deleted"),
        pytest.param(pod(finalizers=["a"]), pod(image="x"), False, id="not being deleted, also the spec"),
        pytest.param(pod(finalizers=["a"]), pod(finalizers=["b"]), False, id="replaced"),
        pytest.param(pod(finalizers=["a"]), pod(finalizers=["a"]), False, id="no change"),
    ],
)
def test_an_object_can_always_lose_its_finalizers(old: Json, new: Json, allowed: bool, mutating: bool) -> None:
    assert ask(Webhook(Pod, deny, mutating), new, old)["allowed"] is allowed
