"""The ReplicaSet controller, without a cluster: what it does when pods are refused, and which pods it adopts."""

from __future__ import annotations

from typing import Any

import pytest

from informers import Indexer, Lister, ObjectKey
from informers.errors import ForbiddenError
from pysedna.controller import Context
from pysedna.localcluster.controllers.replicasets import CONTROLLER_INDEX, ReplicaSets, controller_uid
from pysedna.testing import FakeClient, FakeRecorder
from tests.support import objects

KEY = ObjectKey("ns", "rs")
REPLICA_SET: dict[str, Any] = {
    "apiVersion": "apps/v1",
    "kind": "ReplicaSet",
    "metadata": {"name": "rs", "namespace": "ns", "uid": "u", "generation": 1},
    "spec": {
        "replicas": 2,
        "selector": {"matchLabels": {"app": "web"}},
        "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}},
    },
}


class World:
    def __init__(self) -> None:
        self.client = FakeClient(REPLICA_SET)
        self._sets, self._pods = Indexer(), Indexer()
        self._pods.add_index(CONTROLLER_INDEX, controller_uid)
        self.recorder = FakeRecorder()
        self.reconciler = ReplicaSets(Lister(self._sets), Lister(self._pods), self.recorder)
        self._context = Context(self.client)

    def reconcile(self) -> None:
        self._sets.replace(self.client.stored("apps/v1", "ReplicaSet"))
        self._pods.replace(self.client.stored("v1", "Pod"))
        self.reconciler.reconcile(KEY, self._context)

    def pods(self) -> list[str]:
        return [pod.name for pod in self.client.stored("v1", "Pod")]


def test_a_refused_creation_ends_the_run_and_shows_in_the_status_until_it_works() -> None:
    world = World()
    world.client.fail_next("create", "Pod", ForbiddenError("exceeded quota"))
    with pytest.raises(ForbiddenError):
        world.reconcile()
    assert world.pods() == []
    (stored,) = world.client.stored("apps/v1", "ReplicaSet")
    (condition,) = stored["status"]["conditions"]
    assert (condition["type"], condition["status"], condition["message"]) == (
        "ReplicaFailure",
        "True",
        "exceeded quota",
    )
    assert [str(event) for event in world.recorder.events] == ["Warning FailedCreate Error creating: exceeded quota"]
    world.reconcile()
    (stored,) = world.client.stored("apps/v1", "ReplicaSet")
    assert "conditions" not in stored["status"]


def test_refusals_with_changing_messages_do_not_change_the_status_again() -> None:
    """Else each status update would cause an event, and each event another attempt, without any back-off."""
    world = World()
    for number in range(3):
        world.client.fail_next("create", "Pod", ForbiddenError(f"refused, request {number}"))
        with pytest.raises(ForbiddenError):
            world.reconcile()
    assert [action.kind for action in world.client.writes] == ["Pod", "ReplicaSet", "Pod", "Pod"]
    (stored,) = world.client.stored("apps/v1", "ReplicaSet")
    assert stored["status"]["conditions"][0]["message"] == "refused, request 0"


def test_a_terminating_namespace_is_skipped_silently() -> None:
    world = World()
    causes = {"causes": [{"reason": "NamespaceTerminating", "message": "namespace ns is being terminated"}]}
    world.client.fail_next("create", "Pod", ForbiddenError("being terminated", details=causes))
    world.reconcile()
    assert world.pods() == []
    assert world.recorder.events == []


def pod(name: str, **labels: str) -> dict[str, Any]:
    return objects.pod(name, namespace="ns", labels=labels)


def test_pods_without_a_controller_count_if_they_match() -> None:
    world = World()
    pods = world.client.resource("v1", "Pod")
    pods.create(pod("mine", app="web"))
    pods.create(pod("other", app="db"))
    world.reconcile()
    owners = {pod.name: pod.controller.name if pod.controller else "" for pod in world.client.stored("v1", "Pod")}
    assert (len(owners), owners["mine"], owners["other"]) == (3, "rs", "")


def test_a_pod_that_no_longer_matches_is_released_and_replaced() -> None:
    world = World()
    world.reconcile()
    released, kept = world.pods()
    world.client.resource("v1", "Pod").patch(f"ns/{released}", {"metadata": {"labels": {"app": "debug"}}})
    world.reconcile()
    controlled = {pod.name for pod in world.client.stored("v1", "Pod") if pod.controller}
    assert released not in controlled
    assert kept in controlled
    assert len(controlled) == 2
