"""A joint inference service under the production wiring, step by step, against the API server's own store."""

import json
from typing import Any

import pytest

from informers.errors import ForbiddenError
from pysedna.sedna.edge import Key
from pysedna.sedna.jobs import joint_inference
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.recording_sink import RecordingSink

CLOUD, EDGE = "helmets-deployment-cloud", "helmets-deployment-edge"
SERVICE = Key("jointinferenceservice", "ns", "helmets")


class Scene:
    def __init__(self) -> None:
        self.cluster = world.Cluster()
        self.recorder, self.sink = FakeRecorder(), RecordingSink()
        self.manager = world.HandManager(self.cluster, [joint_inference.setup], recorder=self.recorder, sink=self.sink)

    def service(self, **spec: Any) -> None:
        manifest = make.inference_manifest()
        manifest["metadata"] = {"name": "helmets", "namespace": "ns"}
        manifest["spec"].update(spec)
        self.cluster.create(manifest)

    def settle(self) -> None:
        world.settle(self.cluster, self.manager)

    def pass_time(self, seconds: float) -> None:
        world.pass_time(self.cluster, self.manager, seconds)

    def work(self) -> None:
        """The manager alone; nothing else in the cluster moves."""
        self.manager.pull_all()
        self.manager.drain()

    def deployments(self) -> dict[str, Any]:
        return {found["metadata"]["name"]: found for found in self.cluster.all(world.DEPLOYMENT)}

    def status(self) -> dict[str, Any]:
        found = self.cluster.find(world.JI, "helmets")
        assert found is not None
        return dict(found.get("status") or {})

    def condition(self, type: str) -> dict[str, Any]:
        return next((c for c in self.status().get("conditions", []) if c["type"] == type), {})

    def parameters(self) -> Any:
        (container,) = self.deployments()[EDGE]["spec"]["template"]["spec"]["containers"]
        (value,) = (variable["value"] for variable in container["env"] if variable["name"] == "HEM_PARAMETERS")
        return json.loads(value)

    def edit(self, value: str) -> None:
        parameters = [{"key": "threshold_img", "value": value}]
        self.cluster.patch(
            world.JI, "helmets", {"spec": {"edgeWorker": {"hardExampleMining": {"parameters": parameters}}}}
        )


@pytest.fixture
def scene() -> Scene:
    scene = Scene()
    for name in ("little", "big"):
        scene.cluster.create(make.model(name))
    return scene


@pytest.fixture
def running(scene: Scene) -> Scene:
    scene.service()
    scene.settle()
    assert list(scene.deployments()) == [CLOUD, EDGE]
    return scene


def test_a_service_gets_its_workers_and_reports_them_in_its_status(running: Scene) -> None:
    assert (running.status()["active"], running.status()["failed"]) == (2, 0)
    assert running.condition("Running")["status"] == "True"
    assert running.cluster.find(world.SERVICE, "helmets-cloud") is not None


def test_a_service_whose_deployments_have_no_status_yet_has_not_failed(scene: Scene) -> None:
    scene.service()
    scene.work()
    scene.work()
    assert (scene.status()["active"], scene.status()["failed"]) == (0, 0)
    assert scene.condition("Failed") == {}
    scene.settle()
    assert scene.condition("Running")["status"] == "True"


def test_an_updated_service_gets_the_new_hard_example_parameter_and_the_cloud_worker_runs_on(running: Scene) -> None:
    before = running.deployments()
    running.edit("0.5")
    running.settle()
    assert running.parameters() == [{"key": "threshold_img", "value": "0.5"}]
    assert running.deployments()[CLOUD] == before[CLOUD]
    assert running.deployments()[EDGE]["metadata"]["uid"] == before[EDGE]["metadata"]["uid"]
    assert running.condition("Running")["status"] == "True"


@pytest.mark.parametrize("name", [CLOUD, EDGE])
def test_a_deleted_deployment_is_recreated(running: Scene, name: str) -> None:
    old = running.deployments()[name]["metadata"]["uid"]
    running.cluster.delete(world.DEPLOYMENT, name, propagation="Foreground")
    running.work()
    assert running.deployments()[name]["metadata"]["uid"] == old, "it is waited for"
    running.settle()
    assert running.deployments()[name]["metadata"]["uid"] != old
    assert running.condition("Running")["status"] == "True"


def test_a_new_edge_worker_waits_until_the_pod_of_a_deleted_deployment_has_stopped(running: Scene) -> None:
    (pod,) = (pod["metadata"] for pod in running.cluster.all(world.POD) if EDGE in pod["metadata"]["name"])
    # In a real cluster, a ReplicaSet owns the pod. With the uid of the Deployment, the pod is still collected.
    owner = {**pod["ownerReferences"][0], "kind": "ReplicaSet"}
    running.cluster.patch(world.POD, pod["name"], {"metadata": {"ownerReferences": [owner]}})
    for name in (CLOUD, EDGE):
        running.cluster.delete(world.DEPLOYMENT, name)
    running.work()
    assert list(running.deployments()) == [CLOUD], "before the garbage collector has seen it"
    assert "kubectl delete replicaset helmets-deployment-edge" in running.condition("Pending")["message"]
    running.cluster.collect()
    running.work()
    assert list(running.deployments()) == [CLOUD], "while the pod is stopping"
    waiting = running.condition("Pending")
    assert waiting["reason"] == "OldWorkersRunning"
    assert "is stopping on node edge-0" in waiting["message"]
    running.settle()
    assert list(running.deployments()) == [CLOUD, EDGE]
    assert running.condition("Pending")["status"] == "False"


def test_a_recreated_service_starts_its_edge_worker_when_the_old_one_has_stopped(
    running: Scene,
) -> None:
    running.cluster.delete(world.JI, "helmets")
    running.service()
    for _ in range(3):  # the Deployments go, then their pods begin to stop
        running.cluster.collect()
        running.work()
    assert list(running.deployments()) == [CLOUD]
    assert running.condition("Pending")["reason"] == "OldWorkersRunning"
    running.settle()
    assert running.condition("Running")["status"] == "True"


def test_a_deployment_that_was_rolled_back_by_hand_gets_the_spec_of_its_service_again(running: Scene) -> None:
    old = running.deployments()[EDGE]["spec"]["template"]
    running.edit("0.5")
    running.settle()
    running.cluster.patch(world.DEPLOYMENT, EDGE, {"spec": {"template": old}})
    assert running.parameters() == [{"key": "threshold_img", "value": "0.9"}]
    running.settle()
    assert running.parameters() == [{"key": "threshold_img", "value": "0.5"}]
    assert running.condition("Running")["status"] == "True"


def test_a_manual_rollout_restart_is_kept(running: Scene) -> None:
    restarted = {"kubectl.kubernetes.io/restartedAt": "2026-01-01T00:00:00Z"}
    template = {"metadata": {"annotations": restarted}}
    running.cluster.patch(world.DEPLOYMENT, EDGE, {"spec": {"template": template}})
    running.settle()
    assert running.deployments()[EDGE]["spec"]["template"]["metadata"]["annotations"] == restarted


def test_a_worker_that_is_scaled_to_0_is_not_available_and_the_service_says_why(running: Scene) -> None:
    running.cluster.patch(world.DEPLOYMENT, EDGE, {"spec": {"replicas": 0}})
    running.settle()
    assert running.status()["active"] == 1
    assert (running.condition("Running")["status"], running.condition("Running")["message"]) == (
        "False",
        "workers not available: edge; Deployment helmets-deployment-edge is scaled to 0",
    )


@pytest.mark.parametrize("name", ["helmets-deployment-x", "helmets", "other-deployment-edge"])
def test_a_foreign_deployment_is_ignored_regardless_of_its_name(running: Scene, name: str) -> None:
    foreign = {**running.deployments()[EDGE], "metadata": {"name": name, "namespace": "ns"}}
    running.cluster.create({"apiVersion": "apps/v1", "kind": "Deployment", **foreign})
    running.settle()
    writes = len(running.manager.client.writes)
    running.cluster.delete(world.DEPLOYMENT, name)
    running.settle()
    assert name not in running.deployments()
    assert len(running.manager.client.writes) == writes


@pytest.mark.parametrize("propagation", ["Background", "Foreground"])
def test_nothing_is_recreated_while_the_service_is_being_deleted(running: Scene, propagation: str) -> None:
    running.cluster.delete(world.JI, "helmets", propagation=propagation)
    running.cluster.delete(world.DEPLOYMENT, EDGE)
    running.work()
    assert EDGE not in running.deployments()
    running.settle()
    assert running.deployments() == {}
    assert running.cluster.find(world.SERVICE, "helmets-cloud") is None
    assert running.cluster.all(world.POD) == []


def test_a_service_recovers_when_its_model_is_created_late() -> None:
    scene = Scene()
    scene.cluster.create(make.model("big"))
    scene.service()
    scene.settle()
    assert list(scene.deployments()) == [CLOUD]
    assert scene.condition("Pending")["reason"] == "ModelNotFound"
    assert 'edge worker: Model "little" not found' in scene.condition("Pending")["message"]
    assert (scene.status()["active"], scene.condition("Running")["status"]) == (1, "False")
    scene.cluster.create(make.model("little"))
    scene.settle()
    assert list(scene.deployments()) == [CLOUD, EDGE]
    assert (scene.condition("Pending")["status"], scene.condition("Running")["status"]) == ("False", "True")


def test_an_edited_model_rolls_out_the_worker_that_serves_it(running: Scene) -> None:
    before = running.deployments()
    running.cluster.patch(world.MODEL, "little", {"spec": {"url": "/models/v2.pb"}})
    running.cluster.patch(world.MODEL, "big", {"metadata": {"labels": {"a": "b"}}})
    running.work()
    assert (running.condition("Running")["status"], running.condition("Pending")["reason"]) == ("True", "Downloading")
    running.settle()
    assert "/home/data/models/v2.pb" in str(running.deployments()[EDGE]["spec"]["template"])
    assert running.deployments()[CLOUD] == before[CLOUD]
    assert running.condition("Running")["status"] == "True"


def test_the_old_worker_stops_first_if_its_node_has_no_room_for_two(running: Scene) -> None:
    rejected = {"status": {"phase": "Failed", "reason": "OutOfmemory"}}
    (pod,) = (pod["metadata"]["name"] for pod in running.cluster.all(world.POD) if CLOUD in pod["metadata"]["name"])
    running.cluster.patch(world.POD, pod, rejected, subresource="status")
    running.settle()
    assert running.deployments()[CLOUD]["spec"]["strategy"] == {"type": "Recreate"}


def test_a_deleted_model_matters_only_when_a_worker_must_be_created(running: Scene) -> None:
    running.cluster.delete(world.MODEL, "little")
    running.settle()
    assert running.condition("Pending") == {}
    running.edit("0.5")
    running.settle()
    assert running.condition("Pending")["reason"] == "ModelNotFound"
    assert running.condition("Running")["status"] == "False", "the worker of the old spec runs on, and is not counted"
    assert list(running.deployments()) == [CLOUD, EDGE]


def test_a_crash_looping_edge_worker_shows_in_the_status_through_its_pod(running: Scene) -> None:
    (pod,) = (
        found["metadata"]["name"]
        for found in running.cluster.all(world.POD)
        if found["metadata"]["name"].startswith(EDGE)
    )
    crash = {"name": "worker", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    running.cluster.patch(world.POD, pod, {"status": {"containerStatuses": [crash]}}, subresource="status")
    running.settle()
    assert running.status()["failed"] == 1
    assert running.condition("Failed")["reason"] == "CrashLoopBackOff"
    well = {"name": "worker", "state": {"running": {}}}
    running.cluster.patch(world.POD, pod, {"status": {"containerStatuses": [well]}}, subresource="status")
    running.settle()
    assert running.status()["failed"] == 0
    assert running.condition("Failed")["status"] == "False"


def test_two_managers_write_the_same_status_regardless_of_pod_order(running: Scene) -> None:
    template = next(found for found in running.cluster.all(world.POD) if found["metadata"]["name"].startswith(CLOUD))
    owner = template["metadata"]["ownerReferences"]
    crash = {"name": "worker", "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    for name in ("z", "m", "a"):
        metadata = {"name": name, "namespace": "ns", "labels": template["metadata"]["labels"], "ownerReferences": owner}
        running.cluster.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]})
        running.cluster.patch(world.POD, name, {"status": {"containerStatuses": [crash]}}, subresource="status")
        running.work()
    other = world.HandManager(running.cluster, [joint_inference.setup], recorder=running.recorder)
    for manager in (running.manager, other) * 3:
        manager.pull_all()
        manager.drain()
    writes = [len(manager.client.writes) for manager in (running.manager, other)]
    for manager in (running.manager, other) * 3:
        manager.pull_all()
        manager.drain()
    assert [len(manager.client.writes) for manager in (running.manager, other)] == writes
    assert "pod a" in running.condition("Failed")["message"]


def test_replacing_a_deleted_edge_worker_is_left_to_the_deployment(running: Scene) -> None:
    writes = [write for write in running.manager.client.writes if write[1] != "JointInferenceService"]
    for pod in running.cluster.all(world.POD):
        running.cluster.delete(world.POD, pod["metadata"]["name"], grace=0)
    running.settle()
    assert len(running.cluster.all(world.POD)) == 2
    assert [write for write in running.manager.client.writes if write[1] != "JointInferenceService"] == writes


def test_an_edge_worker_waits_for_an_old_pod_that_has_lost_its_owner(running: Scene) -> None:
    """`kubectl delete --cascade=orphan` of the ReplicaSet leaves such a pod."""
    cluster = running.cluster
    (old,) = [pod["metadata"]["name"] for pod in cluster.all(world.POD) if "edge" in pod["metadata"]["name"]]
    cluster.patch(world.POD, old, {"metadata": {"ownerReferences": None}})
    cluster.delete(world.DEPLOYMENT, EDGE)
    running.settle()
    assert EDGE not in running.deployments()
    assert f"kubectl delete pod {old}" in running.condition("Pending")["message"]
    cluster.delete(world.POD, old, grace=0)
    running.settle()
    assert EDGE in running.deployments()


def test_an_edge_worker_waits_for_an_old_pod_that_the_cache_receives_during_the_run(scene: Scene) -> None:
    manager = scene.manager
    former = world.HandManager(scene.cluster, [joint_inference.setup], recorder=FakeRecorder())
    scene.service()
    world.settle(scene.cluster, former)
    scene.cluster.delete(world.JI, "helmets")
    scene.cluster.collect()
    scene.service()
    for kind in (world.JI, world.MODEL, world.SERVICE, world.DEPLOYMENT):
        manager.pull(kind)

    def receive_pods(verb: str, kind: Any, key: Any) -> None:
        if (verb, kind) == ("get", world.JI):
            manager.pull(world.POD)

    manager.fault = receive_pods
    manager.run_due()
    assert EDGE not in scene.deployments()
    manager.fault = lambda verb, kind, key: None
    scene.settle()
    assert EDGE in scene.deployments()


@pytest.mark.parametrize(
    ("verb", "kind", "name"),
    [
        ("create", "Deployment", EDGE),
        ("create", "Service", "helmets-cloud"),
        ("create", "HorizontalPodAutoscaler", f"hpa-{CLOUD}"),
        ("patch", "Deployment", EDGE),
    ],
)
def test_a_rejected_child_is_reported_and_written_within_a_minute_after_the_policy_is_corrected(
    scene: Scene, verb: str, kind: str, name: str
) -> None:
    attempts: list[str] = []

    def reject(called: str, on: Any, key: Any) -> ForbiddenError | None:
        if (called, on[1]) != (verb, kind) or key.name != name:
            return None
        attempts.append(key.name)
        return ForbiddenError(f"denied by policy (request {len(attempts)})")

    scene.manager.fault = reject
    cloud = make.inference_manifest()["spec"]["cloudWorker"]
    scene.service(cloudWorker={**cloud, "hpa": {"maxReplicas": 3}})
    scene.pass_time(1)
    scene.edit("0.1")
    scene.pass_time(600)
    assert f"cannot {'create' if verb == 'create' else 'update'} {kind} {name}: denied by policy" in str(
        scene.condition("Pending").get("message")
    )
    assert len(attempts) <= 20
    scene.manager.fault = lambda called, on, key: None
    scene.pass_time(60)
    assert scene.condition("Pending")["status"] == "False"
    assert scene.condition("Running")["status"] == "True"
    assert "0.1" in str(scene.parameters())


def test_limits_on_a_cluster_without_autoscaling_are_reported(scene: Scene) -> None:
    scene.manager.unserved.add(world.AUTOSCALER)
    scene.manager.restart()
    cloud = make.inference_manifest()["spec"]["cloudWorker"]
    scene.service(cloudWorker={**cloud, "hpa": {"maxReplicas": 3}})
    scene.pass_time(1)
    assert scene.condition("Pending")["reason"] == "AutoscalingUnavailable"
    assert scene.condition("Running")["status"] == "True"
    assert scene.manager.errors == []
    scene.cluster.patch(world.JI, "helmets", {"spec": {"cloudWorker": {"hpa": None}}})
    scene.pass_time(1)
    assert scene.condition("Pending")["status"] == "False"


def test_limits_on_a_cluster_with_autoscaling_create_update_and_delete_an_autoscaler(scene: Scene) -> None:
    kind, name = world.AUTOSCALER, f"hpa-{CLOUD}"
    cloud = make.inference_manifest()["spec"]["cloudWorker"]
    scene.service(cloudWorker={**cloud, "hpa": {"maxReplicas": 3}})
    scene.pass_time(1)
    made = scene.cluster.find(kind, name)
    assert made is not None
    assert made["spec"]["scaleTargetRef"]["name"] == CLOUD
    before = scene.deployments()[CLOUD]
    scene.cluster.patch(world.JI, "helmets", {"spec": {"cloudWorker": {"hpa": {"maxReplicas": 5}}}})
    scene.pass_time(1)
    changed = scene.cluster.find(kind, name)
    assert changed is not None
    assert changed["spec"]["maxReplicas"] == 5
    scene.cluster.patch(world.JI, "helmets", {"spec": {"cloudWorker": {"hpa": None}}})
    scene.pass_time(1)
    assert scene.cluster.find(kind, name) is None
    assert scene.deployments()[CLOUD] == before, "limits roll no worker"


def test_an_autoscaler_stays_when_the_model_of_a_running_worker_is_deleted(scene: Scene) -> None:
    cloud = make.inference_manifest()["spec"]["cloudWorker"]
    scene.service(cloudWorker={**cloud, "hpa": {"maxReplicas": 3}})
    scene.pass_time(1)
    before = scene.cluster.find(world.AUTOSCALER, f"hpa-{CLOUD}")
    scene.cluster.delete(world.MODEL, "big")
    scene.pass_time(1)
    assert before is not None
    assert scene.cluster.find(world.AUTOSCALER, f"hpa-{CLOUD}") == before


def test_a_change_is_sent_to_the_edge_as_an_insert(running: Scene) -> None:
    ((node, (before,)),) = running.sink.claims[SERVICE].items()
    running.edit("0.5")
    running.settle()
    ((same_node, (after,)),) = running.sink.claims[SERVICE].items()
    assert (node, same_node) == ("edge-0", "edge-0")
    assert (before.content != after.content, before.identity == after.identity) == (True, True)
    running.cluster.delete(world.JI, "helmets")
    running.settle()
    assert running.sink.claims == {}


def test_a_manager_restart_causes_no_writes_for_a_settled_service(running: Scene) -> None:
    writes = len(running.manager.client.writes)
    running.manager.restart()
    running.settle()
    assert len(running.manager.client.writes) == writes
