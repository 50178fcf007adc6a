"""Sites lose their link, reboot and reject pods, beside Kubernetes' own node controllers and Deployment controller."""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from typing import Any

import pytest

from informers import NotFoundError, Object, ObjectKey
from informers.kinds import DEPLOYMENT, NODE, POD
from pysedna.controller import Manager
from pysedna.sedna.api import crds
from pysedna.sedna.jobs.children.pod_state import is_cut_off
from pysedna.testing import ControlPlane
from pysedna.testing.cluster.controllers import NodeOptions, setup_nodes
from pysedna.testing.control_plane.errors import BinariesMissingError
from tests.sedna.jobs import make
from tests.sedna.jobs.world import FL, JI
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

pytestmark = pytest.mark.kube

NODES = ("cloud", "edge-0", "edge-1")
EDGE_WORKER = "helmets-deployment-edge"
DOWNLOAD = f"{EDGE_WORKER}-download"
SHUTDOWN = {"phase": "Failed", "reason": "Terminated", "message": "the node is shutting down"}


class Fleet:
    """A manager process, and simulated nodes that can lose their link to the control plane."""

    def __init__(self, plane: ControlPlane, namespace: str) -> None:
        self.client, self.namespace, self._kubeconfig = plane.client, namespace, plane.kubeconfig
        self._kubelets: dict[str, RunningManager] = {}
        self._manager: subprocess.Popen[bytes] | None = None

    def start_manager(self) -> None:
        options = [f"--kubeconfig={self._kubeconfig}", f"--namespace={self.namespace}", "--no-leader-elect", "--http="]
        self._manager = subprocess.Popen([sys.executable, "-m", "pysedna", "manager", *options])

    def kill_manager(self) -> None:
        assert self._manager is not None
        self._manager.kill()
        self._manager.wait()

    def connect(self, node: str) -> None:
        manager = Manager(self.client, name=node, namespaces=[self.namespace], http=None)
        setup_nodes(manager, [node], NodeOptions(heartbeat_seconds=1))
        self._kubelets[node] = RunningManager(manager)
        eventually(lambda: not self.client.resource(NODE).get(node)["spec"].get("taints"), f"{node} is healthy")

    def disconnect(self, node: str) -> None:
        if node in self._kubelets:
            assert self._kubelets.pop(node).stop() is None

    def key(self, name: str) -> ObjectKey:
        return ObjectKey(self.namespace, name)

    def create(self, manifest: dict[str, Any]) -> None:
        metadata = {"name": manifest["metadata"]["name"], "namespace": self.namespace}
        self.client.resource(manifest["apiVersion"], manifest["kind"]).create({**manifest, "metadata": metadata})

    def status(self, kind: tuple[str, str], name: str) -> dict[str, Any]:
        return dict(self.client.resource(kind).get(self.key(name)).to_dict().get("status") or {})

    def pods(self, prefix: str = "") -> dict[str, Object]:
        found = self.client.resource(POD).list(namespace=self.namespace).items
        return {pod.name: pod for pod in found if pod.name.startswith(prefix)}

    def report(self, pod: str, status: dict[str, Any]) -> None:
        self.client.resource(POD).patch(self.key(pod), {"status": status}, subresource="status")

    def finish(self, pod: str) -> None:
        annotations = {"simulate.pysedna.io/run-seconds": "0"}
        self.client.resource(POD).patch(self.key(pod), {"metadata": {"annotations": annotations}})


@pytest.fixture(scope="module")
def plane() -> Iterator[ControlPlane]:
    """A control plane that notices an outage after 6 s instead of 50 s, and evicts after 1 s instead of 300 s."""
    tolerations = [f"--default-{taint}-toleration-seconds=1" for taint in ("not-ready", "unreachable")]
    monitoring = ["--node-monitor-period=1s", "--node-monitor-grace-period=6s", "--node-eviction-rate=10"]
    with ExitStack() as stack:
        try:
            plane = stack.enter_context(ControlPlane(api_server_args=tolerations, controller_manager_args=monitoring))
        except BinariesMissingError as error:
            pytest.skip(str(error))
        plane.install_crds(crds())
        for node in NODES:  # a simulated node keeps a Node that it has not created
            plane.client.resource(NODE).create({"metadata": {"name": node}})
        yield plane


@pytest.fixture
def fleet(plane: ControlPlane) -> Iterator[Fleet]:
    fleet = Fleet(plane, plane.client.resource("v1", "Namespace").create({"metadata": {"generateName": "a"}}).name)
    with ExitStack() as stack:
        fleet.start_manager()
        stack.callback(fleet.kill_manager)
        for node in NODES:
            stack.callback(fleet.disconnect, node)
            fleet.connect(node)
        for name in ("model", "little", "big"):
            fleet.create(make.model(name))
        yield fleet


def test_a_job_and_a_service_go_on_through_an_outage_a_reboot_and_a_kill_of_the_manager(fleet: Fleet) -> None:
    job = make.federated_manifest(trainers=3)
    job["spec"]["trainingWorkers"][2]["template"]["spec"]["nodeName"] = "edge-0"
    for manifest in (*(make.dataset(f"data-{index}") for index in range(3)), job, make.inference_manifest()):
        fleet.create(manifest)
    eventually(lambda: fleet.status(FL, "defects").get("phase") == "Running", "all workers of the job run")
    eventually(lambda: fleet.status(JI, "helmets").get("active") == 2, "both workers of the service run")
    fleet.finish("defects-train-2")
    eventually(lambda: fleet.status(FL, "defects")["succeeded"] == 1, "one trainer has finished")
    before = {name: pod.uid for name, pod in fleet.pods().items()}

    for node in ("edge-0", "edge-1"):
        fleet.disconnect(node)
        fleet.create({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": node}, **make.template(node=node)})
    eventually(
        lambda: all(pod.deletion_timestamp for pod in fleet.pods("edge-").values()),
        "the outage has lasted long enough to evict ordinary pods",
    )
    fleet.kill_manager()
    fleet.report("defects-train-1", SHUTDOWN)  # the first report of the node that has rebooted meanwhile
    for node in ("edge-0", "edge-1"):
        fleet.connect(node)
    fleet.start_manager()

    def is_replaced() -> bool:
        pod = fleet.pods().get("defects-train-1")
        return pod is not None and pod["status"]["phase"] == "Running"

    eventually(is_replaced, "the trainer of the rebooted node runs again")
    eventually(lambda: not fleet.pods("edge-"), "the nodes have stopped the evicted pods")
    after = {name: pod.uid for name, pod in fleet.pods().items() if pod.deletion_timestamp is None}
    assert {name for name, _ in before.items() ^ after.items()} == {"defects-train-1"}
    for name in fleet.pods("defects"):
        fleet.finish(name)
    eventually(lambda: fleet.status(FL, "defects")["phase"] == "Succeeded", "the job has succeeded")
    eventually(lambda: fleet.status(JI, "helmets")["active"] == 2, "the service is available")


def start_service(fleet: Fleet, grace: int = 1) -> Object:
    """Return the pod of the edge worker, which runs on edge-0."""
    service = make.inference_manifest()
    service["spec"]["edgeWorker"]["template"]["spec"]["terminationGracePeriodSeconds"] = grace
    fleet.create(service)
    eventually(lambda: fleet.status(JI, "helmets").get("active") == 2, "both workers run")
    (pod,) = fleet.pods(EDGE_WORKER).values()
    return pod


def edit_edge_worker(fleet: Fleet, **pod_spec: Any) -> None:
    """Return when the Deployment controller has seen the manager's reaction to the edit."""
    deployments, key = fleet.client.resource(DEPLOYMENT), fleet.key(EDGE_WORKER)
    fleet.client.resource(JI).patch(fleet.key("helmets"), {"spec": {"edgeWorker": {"template": {"spec": pod_spec}}}})

    def has_arrived() -> bool:
        for name, pod in fleet.pods(DOWNLOAD).items():
            if pod["spec"]["nodeName"] == "edge-0":  # the node is offline, so the test finishes its downloads
                with suppress(NotFoundError):
                    fleet.report(name, {"phase": "Succeeded"})
        deployment = deployments.get(key)
        is_observed = deployment["status"]["observedGeneration"] == deployment.generation
        return is_observed and pod_spec.items() <= deployment["spec"]["template"]["spec"].items()

    eventually(has_arrived, "the Deployment has the new template")


def places(fleet: Fleet) -> list[tuple[str, bool]]:
    """Return the node of each pod of the edge worker, and whether the pod is terminating."""
    pods = [pod for pod in fleet.pods(EDGE_WORKER).values() if not pod.name.startswith(DOWNLOAD)]
    return sorted((pod["spec"]["nodeName"], bool(pod.deletion_timestamp)) for pod in pods)


@pytest.mark.parametrize("has_lost_its_label", [False, True])
def test_an_edge_worker_can_move_away_from_a_lost_node(fleet: Fleet, has_lost_its_label: bool) -> None:
    old = start_service(fleet)
    fleet.disconnect("edge-0")
    edit_edge_worker(fleet, nodeName="edge-1")
    if has_lost_its_label:  # that is how 71f3b6e1 has tried to release the pod
        fleet.kill_manager()
        eventually(lambda: ("edge-0", True) in places(fleet))
        fleet.client.resource(POD).patch(old.key, {"metadata": {"labels": {"app.sedna.io": None}}})
        annotation = {"metadata": {"annotations": {"sedna.io/lost-pods": old.name}}}
        fleet.client.resource(DEPLOYMENT).patch(fleet.key(EDGE_WORKER), annotation)
        fleet.start_manager()
    eventually(lambda: places(fleet) == [("edge-0", True), ("edge-1", False)], "the new pod exists beside the lost pod")
    eventually(lambda: fleet.status(JI, "helmets")["active"] == 2, "the service is available")


def test_a_worker_that_moves_back_waits_for_its_lost_pod(fleet: Fleet) -> None:
    start_service(fleet)
    fleet.disconnect("edge-0")
    edit_edge_worker(fleet, nodeName="edge-1")
    eventually(lambda: ("edge-1", False) in places(fleet), "the worker has moved")
    edit_edge_worker(fleet, nodeName="edge-0")
    assert fleet.client.resource(DEPLOYMENT).get(fleet.key(EDGE_WORKER))["spec"]["replicas"] == 0
    eventually(lambda: places(fleet) == [("edge-0", True)], "only the lost pod is left")
    fleet.connect("edge-0")
    eventually(lambda: places(fleet) == [("edge-0", False)], "the worker runs again")


def test_an_edit_that_is_undone_starts_no_second_copy_beside_the_stopping_pod(fleet: Fleet) -> None:
    start_service(fleet, grace=600)
    fleet.disconnect("edge-0")
    for grace in (601, 600):
        edit_edge_worker(fleet, terminationGracePeriodSeconds=grace)
        eventually(lambda: places(fleet) == [("edge-0", True)], "the old pod is stopping")
    replica_sets = fleet.client.resource("apps/v1", "ReplicaSet").list(namespace=fleet.namespace)
    assert not any(each["spec"]["replicas"] for each in replica_sets if each.name.startswith(EDGE_WORKER))
    fleet.connect("edge-0")
    eventually(lambda: places(fleet) == [("edge-0", False)], "the worker runs again")


def test_an_evicted_pod_does_not_stall_a_later_edit(fleet: Fleet) -> None:
    evicted = start_service(fleet)
    fleet.report(evicted.name, {"phase": "Failed", "reason": "Evicted", "message": "the disk is full"})
    eventually(lambda: any(pod["status"]["phase"] == "Running" for pod in fleet.pods(EDGE_WORKER).values()))
    edit_edge_worker(fleet, nodeName="edge-1")
    eventually(lambda: places(fleet) == [("edge-1", False)], "only the new pod exists")


def test_a_pod_on_an_unreachable_node_counts_as_cut_off(fleet: Fleet) -> None:
    pod = start_service(fleet)
    assert not is_cut_off(pod)
    fleet.disconnect("edge-0")
    eventually(lambda: is_cut_off(fleet.pods()[pod.name]))


def test_a_deployment_stops_creating_pods_while_its_node_rejects_them(fleet: Fleet) -> None:
    fleet.create(make.inference_manifest())
    eventually(lambda: fleet.status(JI, "helmets").get("active") == 2, "both workers run")
    fleet.disconnect("edge-0")  # the test plays the kubelet of this node

    def is_held() -> bool:
        for pod in fleet.pods(EDGE_WORKER).values():
            if pod["status"]["phase"] != "Failed" and pod.deletion_timestamp is None:
                fleet.report(pod.name, {"phase": "Failed", "reason": "Evicted", "message": "the disk is full"})
        return bool(fleet.client.resource(DEPLOYMENT).get(fleet.key(EDGE_WORKER))["spec"]["replicas"] == 0)

    eventually(is_held, "the Deployment is scaled to 0", retry_on=(NotFoundError,))
    eventually(lambda: "the disk is full" in fleet.status(JI, "helmets").get("message", ""), "the status says why")
    fleet.kill_manager()
    fleet.start_manager()
    fleet.connect("edge-0")
    eventually(lambda: fleet.status(JI, "helmets")["active"] == 2, "the worker runs again")

    def phases() -> list[str]:
        return sorted(pod["status"]["phase"] for pod in fleet.pods(EDGE_WORKER).values())

    # A ReplicaSet that is scaled down may delete the newest pod before it learns that the pod was evicted.
    eventually(lambda: phases() in (["Failed", "Running"], ["Running"]), "at most one of the evicted pods is left")
