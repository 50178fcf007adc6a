"""A Deployment whose pods are evicted again and again creates no pods for a while, and keeps its healthy pods."""

from typing import Any

from informers import InvalidError
from pysedna.sedna.jobs import feature_extraction
from pysedna.sedna.jobs.children import labels
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world

KIND, NAME = (world.SEDNA, "FeatureExtractionService"), "a-deployment-fe"
DOWNLOADING = {"phase": "Pending", "startTime": "2026-01-01T00:00:00Z"}
REJECTED = {"phase": "Failed", "reason": "Evicted", "message": "the disk is full"}


class Scene:
    """A service with three pods on one node. The test plays the kubelet."""

    def __init__(self) -> None:
        self.cluster, self.recorder = world.Cluster(), FakeRecorder()
        self.manager = world.HandManager(self.cluster, [feature_extraction.setup], recorder=self.recorder)
        self.cluster.create(make.model("model"))
        spec = {"model": {"name": "model"}, "template": make.template(node="edge")}
        metadata = {"name": "a", "namespace": world.NAMESPACE}
        self.cluster.create({"apiVersion": KIND[0], "kind": KIND[1], "metadata": metadata, "spec": spec})
        self.settle()
        self.scale(3)

    def settle(self) -> None:
        world.settle(self.cluster, self.manager, kubelets=False)

    def scale(self, replicas: int) -> None:
        self.cluster.patch(world.DEPLOYMENT, NAME, {"spec": {"replicas": replicas}})
        self.settle()

    def report(self, status: dict[str, Any]) -> str:
        """Give a status to a pod that the node has not seen yet, and return the pod's name."""
        pods = (pod for pod in self.cluster.all(world.POD) if pod["status"]["phase"] == "Pending")
        name: str = next(pod["metadata"]["name"] for pod in pods if "startTime" not in pod["status"])
        self.cluster.patch(world.POD, name, {"status": status}, subresource="status")
        return name

    def reject_twice(self) -> None:
        for _ in range(2):
            self.report(REJECTED)
            self.settle()

    def replicas(self) -> int:
        return int((self.cluster.find(world.DEPLOYMENT, NAME) or {})["spec"]["replicas"])

    def end_delay(self) -> None:
        self.manager.clock.advance(10)
        self.settle()


def test_a_hold_keeps_the_admitted_pods_and_ends_with_the_delay() -> None:
    scene = Scene()
    scene.report(DOWNLOADING)
    scene.report({"phase": "Running"})
    scene.reject_twice()
    assert scene.replicas() == 2
    assert "the disk is full" in (scene.cluster.find(KIND, "a") or {})["status"]["message"]
    scene.end_delay()
    assert scene.replicas() == 3


def test_a_hold_begins_although_the_status_of_the_deployment_keeps_changing() -> None:
    scene, changes = Scene(), iter(range(1000))

    def change_status(verb: str, kind: world.Kind, key: object) -> None:
        status = {"status": {"collisionCount": next(changes)}}
        scene.cluster.patch(world.DEPLOYMENT, NAME, status, subresource="status")

    scene.report(REJECTED)
    scene.settle()
    scene.report(REJECTED)
    scene.manager.fault = change_status
    scene.manager.pull_all()
    scene.manager.run_due()
    assert scene.replicas() == 0


def test_a_user_who_scales_a_held_deployment_sets_the_number_after_the_hold() -> None:
    scene = Scene()
    scene.reject_twice()
    scene.scale(5)
    assert scene.replicas() == 0
    scene.end_delay()
    assert scene.replicas() == 5


def test_a_new_manager_does_not_count_the_evicted_pods_that_were_replaced_before_its_start() -> None:
    scene = Scene()
    for status in (REJECTED, REJECTED, DOWNLOADING):
        scene.report(status)
    scene.manager.restart()
    scene.settle()
    assert scene.replicas() == 3
    assert "WorkerEvicted" not in [event.reason for event in scene.recorder.events]


def test_pods_that_were_rejected_for_the_room_of_their_predecessor_cause_no_delay() -> None:
    scene = Scene()
    scene.scale(1)
    world.settle(scene.cluster, scene.manager)
    scene.cluster.patch(world.MODEL, "model", {"spec": {"url": "https://host/new.pb"}})
    scene.settle()
    for _ in range(3):  # the old worker stays while a download pod runs
        pods = (pod for pod in scene.cluster.all(world.POD) if "-download-" not in pod["metadata"]["name"])
        name = next(pod["metadata"]["name"] for pod in pods if pod["status"]["phase"] == "Pending")
        rejected = {"status": {"phase": "Failed", "reason": "OutOfmemory"}}
        scene.cluster.patch(world.POD, name, rejected, subresource="status")
        scene.settle()
    assert "WorkerEvicted" not in [event.reason for event in scene.recorder.events]


def test_the_last_evicted_pod_stays_only_while_the_deployment_has_its_template() -> None:
    scene = Scene()
    evicted = scene.report(REJECTED)
    scene.settle()
    assert scene.cluster.find(world.POD, evicted) is not None
    earlier = {"metadata": {"labels": {labels.hash_label(KIND[1]): "earlier"}}}
    scene.cluster.patch(world.POD, evicted, earlier)
    scene.settle()
    assert scene.cluster.find(world.POD, evicted) is None


def test_a_policy_that_denies_the_end_of_a_hold_is_reported_and_the_end_is_retried() -> None:
    scene, denial = Scene(), InvalidError("a policy denies the request")
    scene.reject_twice()
    scene.manager.fault = lambda verb, kind, key: denial if (verb, kind) == ("patch", world.DEPLOYMENT) else None
    world.pass_time(scene.cluster, scene.manager, 15)
    assert "a policy denies the request" in (scene.cluster.find(KIND, "a") or {})["status"]["message"]
    scene.manager.fault = lambda verb, kind, key: None
    world.pass_time(scene.cluster, scene.manager, 60)
    assert scene.replicas() == 3
