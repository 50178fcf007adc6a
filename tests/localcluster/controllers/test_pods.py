"""`PodControl`, and which pods are deleted first."""

from __future__ import annotations

from typing import Any

import pytest

from informers import Object
from informers.errors import ForbiddenError, InternalError
from informers.objects.views import Json
from pysedna.localcluster.controllers.pods import PodControl, rank_for_deletion
from pysedna.testing import FakeClient, FakeRecorder
from tests.controller.builders import make_object

NOW = 1_800_000_000.0
COST = "controller.kubernetes.io/pod-deletion-cost"
TEMPLATE = {
    "metadata": {"labels": {"app": "web"}, "finalizers": ["example.com/log"], "name": "ignored"},
    "spec": {"containers": [{"name": "c", "image": "i"}]},
}


def pod(name: str = "p", *, ready: str | None = "2027-01-15T07:00:00Z", **more: Any) -> Json:
    conditions = [{"type": "Ready", "status": "True", "lastTransitionTime": ready}] if ready else []
    metadata = {"name": name, "creationTimestamp": "2027-01-15T06:00:00Z"}
    return {
        "metadata": {**metadata, **more.get("metadata", {})},
        "spec": {"nodeName": "n", **more.get("spec", {})},
        "status": {"phase": "Running", "conditions": conditions, **more.get("status", {})},
    }


CHEAP, CHEAPER = ({"annotations": {COST: cost}} for cost in ("-1", "-9"))
FIRST = [
    ("not on a node", pod("x", spec={"nodeName": ""}), pod("a", status={"phase": "Pending"})),
    ("pending", pod("x", status={"phase": "Pending"}, ready=None), pod("a", ready=None)),
    ("not ready", pod("x", ready=None), pod("a", metadata=CHEAPER)),
    ("cheaper", pod("x", metadata=CHEAP), pod("a", ready="2027-01-15T07:59:59Z")),
    ("ready for a shorter time", pod("x", ready="2027-01-15T07:59:30Z"), pod("a")),
    ("restarted more", pod("x", status={"containerStatuses": [{"restartCount": 2}]}), pod("a")),
    ("younger", pod("x", metadata={"creationTimestamp": "2027-01-15T07:59:00Z"}), pod("a")),
    ("by name, if all else is equal", pod("a"), pod("b")),
]


@pytest.mark.parametrize(("rule", "first", "second"), FIRST, ids=[row[0] for row in FIRST])
def test_the_pods_that_matter_least_are_deleted_first(rule: str, first: Json, second: Json) -> None:
    assert rank_for_deletion([second, first], now=NOW) == [first, second]


def test_pods_are_deleted_first_where_most_of_them_are() -> None:
    alone = pod("alone", spec={"nodeName": "m"}, ready="2027-01-15T07:59:59Z")
    assert rank_for_deletion([alone, pod("a"), pod("b")], now=NOW)[-1] is alone
    others = [pod(f"other-{number}", spec={"nodeName": "m"}) for number in range(2)]
    assert rank_for_deletion([alone, pod("a")], now=NOW, related=others)[0] is alone


class World:
    def __init__(self, owner: Object) -> None:
        self.client, self.recorder = FakeClient(), FakeRecorder()
        self.control = PodControl(self.client, self.recorder, owner)

    @property
    def events(self) -> list[str]:
        return [str(event) for event in self.recorder.events]


@pytest.fixture
def world() -> World:
    return World(make_object("web"))


def test_a_pod_is_created_from_the_template_and_owned(world: World) -> None:
    created = world.control.create(TEMPLATE)
    assert created.name.startswith("web-")
    assert (created.namespace, created.labels, created.finalizers) == ("ns", {"app": "web"}, ("example.com/log",))
    assert created.controller is not None
    assert (created.controller.kind, created.controller.uid) == ("ConfigMap", "uid-web")
    assert world.events == [f"Normal SuccessfulCreate Created pod: {created.name}"]


def test_a_refused_pod_is_an_event_and_an_error(world: World) -> None:
    world.client.fail_next("create", "Pod", ForbiddenError("exceeded quota"))
    with pytest.raises(ForbiddenError):
        world.control.create(TEMPLATE)
    assert world.events == ["Warning FailedCreate Error creating: exceeded quota"]


def test_a_namespace_that_is_being_deleted_gets_no_events(world: World) -> None:
    causes = {"causes": [{"reason": "NamespaceTerminating", "message": "namespace ns is being terminated"}]}
    world.client.fail_next("create", "Pod", ForbiddenError("being terminated", details=causes))
    with pytest.raises(ForbiddenError):
        world.control.create(TEMPLATE)
    assert world.events == []


def test_a_pod_that_was_replaced_is_neither_changed_nor_deleted(world: World) -> None:
    created = world.control.create({"spec": TEMPLATE["spec"]})
    old = created.to_dict()
    old["metadata"]["uid"] = "old"
    with pytest.raises(Exception, match=r"uid.*immutable"):
        world.control.patch(old, {"metadata": {"labels": {"a": "b"}}})
    world.control.delete(old)
    assert world.control.patch(created, {"metadata": {"labels": {"a": "b"}}}).labels == {"a": "b"}
    world.control.delete(created)
    world.control.delete(created)
    assert world.client.stored("v1", "Pod") == ()
    assert [event.split()[1] for event in world.events] == ["SuccessfulCreate", "SuccessfulDelete"]


def test_a_pod_that_cannot_be_deleted_is_an_event_and_an_error(world: World) -> None:
    created = world.control.create(TEMPLATE)
    world.client.fail_next("delete", "Pod", InternalError("etcd is away"))
    with pytest.raises(InternalError):
        world.control.delete(created)
    assert world.events[1:] == ["Warning FailedDelete Error deleting: etcd is away"]
