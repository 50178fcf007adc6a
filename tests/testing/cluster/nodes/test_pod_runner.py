"""Writing the status of pods: conflicts, and the state kept between two updates."""

from typing import Any
from unittest.mock import Mock

import pytest

from informers import Object, ObjectKey
from informers.errors import ConflictError
from pysedna.controller import Context, Result
from pysedna.testing.cluster.controllers import NodeOptions
from pysedna.testing.cluster.nodes.simulated_nodes import PodRunner

KEY = ObjectKey("ns", "p")


class Pods:
    """One pod: lister and API at once. `conflicts` writes are refused."""

    def __init__(self, conflicts: int = 0) -> None:
        self.conflicts = conflicts
        self.deleted: list[dict[str, Any]] = []
        self.pod: dict[str, Any] | None = {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": "p", "namespace": "ns", "uid": "u", "resourceVersion": "1"},
            "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "i"}]},
            "status": {"phase": "Pending"},
        }

    def wrap(self, wrapper: object) -> Pods:
        return self

    def resource(self, api_version: tuple[str, str] | str, kind: str | None = None) -> Pods:
        return self

    def get(self, key: ObjectKey) -> Object | None:
        return None if self.pod is None else Object.from_dict(self.pod)

    def patch(self, key: ObjectKey, patch: dict[str, Any], *, subresource: str, **options: Any) -> Object:
        assert subresource == "status"
        if self.conflicts:
            self.conflicts -= 1
            raise ConflictError("the object has been modified")
        assert self.pod is not None
        assert patch["metadata"]["resourceVersion"] == self.pod["metadata"]["resourceVersion"]
        self.pod = {**self.pod, "status": patch["status"]}
        return Object.from_dict(self.pod)

    def delete(self, key: ObjectKey, **options: Any) -> None:
        self.deleted.append(options)
        self.pod = None

    @property
    def container(self) -> dict[str, Any]:
        assert self.pod is not None
        return self.pod["status"]["containerStatuses"][0]


class Node:
    def __init__(self, pods: Pods, options: NodeOptions) -> None:
        self.now = 1_800_000_000.0
        self.runner = PodRunner(pods, frozenset({"n1"}), options, now=lambda: self.now)  # type: ignore[arg-type]
        self.context = Context(Mock(wrap=pods.wrap))

    def sync(self, after: float = 0.0) -> Result | None:
        self.now += after
        return self.runner.reconcile(KEY, self.context)


def test_an_unchanged_status_is_not_written_again() -> None:
    pods = Pods()
    node = Node(pods, NodeOptions())
    node.sync()
    assert pods.pod is not None
    for condition in pods.pod["status"]["conditions"]:
        condition["lastProbeTime"] = None  # as an API server does
    pods.conflicts = 1
    node.sync()
    assert pods.conflicts == 1


def test_the_pod_runner_requeues_when_a_step_is_due() -> None:
    pods = Pods()
    node = Node(pods, NodeOptions(start_seconds=2))
    result = node.sync()
    assert result is not None
    assert result.requeue_after == pytest.approx(2)
    assert node.sync(2) is None
    assert "running" in pods.container["state"]


def test_steps_that_were_not_written_have_not_happened() -> None:
    pods = Pods(conflicts=3)
    node = Node(pods, NodeOptions(start_seconds=0, run_seconds=0, exit_code=1, backoff_base=10))
    for _ in range(3):
        result = node.sync()
        assert result is not None
        assert result.requeue_after == pytest.approx(0.05)
    node.sync()
    assert pods.container["restartCount"] == 1
    node.sync(after=5)  # the back-off shows after half of it
    assert "back-off 10s" in pods.container["state"]["waiting"]["message"]


def test_a_stopped_pod_is_deleted_by_its_uid_without_grace() -> None:
    pods = Pods()
    node = Node(pods, NodeOptions(start_seconds=0, stop_seconds=1))
    node.sync()
    assert pods.pod is not None
    pods.pod["metadata"].update(deletionTimestamp="2027-01-15T08:00:00Z", deletionGracePeriodSeconds=30)
    node.sync()
    assert pods.deleted == []
    node.sync(1)
    assert pods.deleted == [{"uid": "u", "grace_period": 0}]


def test_nothing_is_remembered_of_a_pod_that_is_gone() -> None:
    pods = Pods()
    node = Node(pods, NodeOptions())
    node.sync()
    assert len(node.runner._known) == 1
    pods.pod = None
    node.sync()
    assert node.runner._known == {}


def test_a_pod_starts_although_the_clock_was_set_back_for_a_moment() -> None:
    pods, year = Pods(), 365 * 86400
    node = Node(pods, NodeOptions())
    node.sync()
    result = node.sync(after=-year)
    assert result == Result(requeue_after=5)
    node.sync(after=year + 5)
    assert pods.container["ready"]
