"""How many pods a ReplicaSet creates and deletes, and its status."""

from __future__ import annotations

from typing import Any

import pytest

from informers.objects.views import Json
from pysedna.localcluster.controllers.replica_set_plan import plan

NOW = 1_800_000_000.0


def replica_set(replicas: int = 2, **more: Any) -> Json:
    spec = {"replicas": replicas, "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": []}}}
    metadata = {"name": "web-abc", "namespace": "ns", "uid": "rs", "generation": 3, **more.pop("metadata", {})}
    return {"metadata": metadata, "spec": {**spec, **more}, "status": {"replicas": 0}}


def pod(name: str = "p", *, ready: str | None = "2027-01-15T07:00:00Z", **more: Any) -> Json:
    status: Json = {"phase": "Running", "conditions": []}
    if ready:
        status["conditions"] = [{"type": "Ready", "status": "True", "lastTransitionTime": ready}]
    metadata = {"name": name, "labels": {"app": "web"}, "creationTimestamp": "2027-01-15T06:00:00Z"}
    return {
        "metadata": {**metadata, **more.get("metadata", {})},
        "spec": {"nodeName": "n", **more.get("spec", {})},
        "status": {**status, **more.get("status", {})},
    }


DELETING = {"deletionTimestamp": "2027-01-15T08:00:00Z"}


@pytest.mark.parametrize(
    ("wanted", "pods", "create", "delete"),
    [
        (2, [], 2, 0),
        (2, [pod("a")], 1, 0),
        (2, [pod("a"), pod("b")], 0, 0),
        (1, [pod("a"), pod("b"), pod("c")], 0, 2),
        (0, [pod("a")], 0, 1),
        (1, [pod("a", metadata=DELETING)], 1, 0),
        (1, [pod("a", status={"phase": "Failed"})], 1, 0),
        (1, [pod("a", status={"phase": "Succeeded"})], 1, 0),
    ],
    ids=["none", "one missing", "enough", "surplus", "scaled to 0", "one is going", "one failed", "one ended"],
)
def test_the_plan_creates_and_deletes_pods_to_match_the_replicas(
    wanted: int, pods: list[Json], create: int, delete: int
) -> None:
    found = plan(replica_set(wanted), pods, NOW)
    assert (found.create, len(found.delete)) == (create, delete)


def test_a_terminating_replica_set_creates_and_deletes_nothing() -> None:
    found = plan(replica_set(2, metadata=DELETING), [pod("a"), pod("b"), pod("c")], NOW)
    assert (found.create, found.delete) == (0, ())
    assert plan(replica_set(2, metadata=DELETING), [], NOW).create == 0


def test_the_status_counts_labeled_ready_and_available_replicas() -> None:
    pods = [pod("a"), pod("b", ready=None), pod("c", metadata={"labels": {}}), pod("d", metadata=DELETING)]
    status = plan(replica_set(3), pods, NOW).status
    assert status == {
        "replicas": 3,
        "fullyLabeledReplicas": 2,
        "readyReplicas": 2,
        "availableReplicas": 2,
        "observedGeneration": 3,
    }


def test_a_pod_is_available_when_it_was_ready_long_enough() -> None:
    found = plan(replica_set(2, minReadySeconds=60), [pod("a"), pod("b", ready="2027-01-15T07:59:30Z")], NOW)
    assert (found.status["readyReplicas"], found.status["availableReplicas"]) == (2, 1)
    assert found.wake == NOW + 30
