"""The agent's rights and its evictions on a real control plane, with the account that deploy/qrm gives it."""

import secrets
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Any

import pytest

from informers import ApiError, Client, ForbiddenError, Object, yaml
from informers.kinds import POD
from informers.record.correlator import Correlator, EventRecord, involved_object
from informers.support.private_files import write_private
from pysedna.testing import ControlPlane
from pysedna.testing.control_plane.credentials import for_user
from qrm import QrmError
from qrm.demo.sandbox import MIB, annotations_for
from qrm.eviction.manager import EvictionKind, EvictionManager
from qrm.eviction.memory import MemoryMeter
from qrm.eviction.policy import GRACE_SECONDS, RETRY_SECONDS
from qrm.pod_sources import ApiPods
from tests.qrm.eviction.cgroup_files import cgroup_v2
from tests.support.waiting import eventually
from workqueue.testing import FakeClock

pytestmark = pytest.mark.kube

DEPLOY = Path(__file__).parents[2] / "deploy/qrm"
WAIT = 60.0


class Node:
    """A node without a kubelet: pods in a namespace of the same name, their cgroups as files, and the agent's account.

    The account and its rights are those of the manifests, under this name, so that tests do not share them.
    """

    def __init__(self, plane: ControlPlane, folder: Path, stack: ExitStack) -> None:
        self.name = f"node-{secrets.token_hex(4)}"
        self.plane, self.folder, self.stack = plane, folder, stack
        self.pods = plane.client.resource(POD)
        self.clock = FakeClock()
        self.events: list[tuple[str, str]] = []
        self.create({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": self.name}})
        stack.callback(self.pods.delete_collection, namespace=self.name, grace_period=0)
        self.install("agent.yaml")
        self.agent = stack.enter_context(Client.from_kubeconfig(self.kubeconfig()))
        self.leave(1000)

    def create(self, obj: dict[str, Any]) -> Object:
        resource = self.plane.client.resource(obj["apiVersion"], obj["kind"])
        made = resource.create(obj)
        self.stack.callback(resource.delete, made.key)
        return made

    def install(self, file: str) -> None:
        text = (DEPLOY / file).read_text().replace("pysedna-qrm", self.name).replace("kube-system", self.name)
        for obj in yaml.load_all(text):
            if obj["kind"] != "DaemonSet":
                self.create(obj)

    def allow_evictions(self) -> None:
        self.install("eviction/rights.yaml")
        self.run("elsewhere", 0, nodeName="another")
        eventually(lambda: "its own node" in self.refusal("elsewhere"))  # both RBAC and the policy are in effect

    def kubeconfig(self) -> Path:
        """With a token such as the kubelet mounts into the agent's pod."""
        own = self.run("agent", 0, serviceAccountName=self.name, priorityClassName="system-node-critical")
        spec = {"boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": "agent", "uid": own["metadata"]["uid"]}}
        metadata = {"namespace": self.name, "name": self.name}
        request = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "metadata": metadata, "spec": spec}
        token = self.plane.client.resource("v1", "ServiceAccount").create(request, subresource="token")
        text = for_user(self.plane.kubeconfig, user="agent", token=token["status"]["token"])
        return write_private(self.folder / "kubeconfig", text)

    def run(self, name: str, priority: int, annotations: dict[str, str] | None = None, **spec: Any) -> Object:
        """Create a pod, and say what a kubelet would say about it."""
        annotations = {**annotations_for(priority), **(annotations or {})}
        metadata = {"namespace": self.name, "name": name, "labels": {"app": name}, "annotations": annotations}
        spec = {"nodeName": self.name, "containers": [{"name": "main", "image": "any"}], **spec}
        made, container = self.pods.create({"metadata": metadata, "spec": spec}), secrets.token_hex(32)
        cgroup_v2(self.folder / f"cgroup/kubepods/pod{name}", 10)
        (self.folder / f"cgroup/kubepods/pod{name}" / container).mkdir()
        state: dict[str, Any] = {"name": "main", "image": "any", "imageID": "any", "ready": True, "restartCount": 0}
        state |= {"containerID": f"containerd://{container}", "state": {"running": {}}}
        status = {"phase": "Running", "containerStatuses": [state], "conditions": [{"type": "Ready", "status": "True"}]}
        return self.pods.patch(made.key, {"status": status}, subresource="status")

    def leave(self, available: int) -> None:
        cgroup_v2(self.folder / "cgroup", 0, root=True)
        cgroup_v2(self.folder / "cgroup/kubepods", 1000 - available, limit=1000)

    def free(self, name: str) -> None:
        cgroup_v2(self.folder / f"cgroup/kubepods/pod{name}", 0)

    def refusal(self, name: str, client: Client | None = None) -> str:
        """Why the API server would not evict a pod; "" if it would."""
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"namespace": self.name, "name": name}}
        try:
            (client or self.agent).resource(POD).create(eviction, subresource="eviction", dry_run=True)
        except ApiError as error:
            return error.message
        return ""

    def start(self, evict_below: int = 250) -> EvictionManager:
        def record(pod: Any, kind: str, reason: str, message: str) -> None:
            self.events.append((pod["metadata"]["name"], reason))

        source, meter = ApiPods(self.agent, self.name), MemoryMeter(str(self.folder / "cgroup"), 4000 * MIB)
        self.source = source
        manager = EvictionManager(self.agent, source, meter, record, evict_below=evict_below * MIB, clock=self.clock)
        self.stack.callback(source.stop)
        self.stack.callback(manager.stop)
        manager.start()
        source.start(lambda: None)
        self.clock.wait_for_sleepers(1, WAIT)
        return manager

    def step(self) -> bool:
        """Let the manager measure once more."""
        self.clock.advance(RETRY_SECONDS)
        self.clock.wait_for_sleepers(1, WAIT)
        return True

    def terminating(self) -> dict[str, int]:
        """The grace periods of the pods that have been deleted."""
        found = [pod["metadata"] for pod in self.pods.list(namespace=self.name).items]
        return {pod["name"]: pod["deletionGracePeriodSeconds"] for pod in found if "deletionTimestamp" in pod}


@pytest.fixture
def node(control_plane: ControlPlane, tmp_path: Path) -> Iterator[Node]:
    with ExitStack() as stack:
        yield Node(control_plane, tmp_path, stack)


def problem(manager: EvictionManager) -> str:
    try:
        manager.check()
    except QrmError as error:
        return str(error)
    return ""


def refusal_of(write: Callable[..., object], *arguments: object) -> str:
    """Why the API server would refuse a write; "" if it would not."""
    try:
        write(*arguments, dry_run=True)
    except ForbiddenError as error:
        return error.message
    return ""


def test_agent_writes_only_its_own_events(node: Node) -> None:
    def event(component: str, host: str, **fields: object) -> dict[str, Any]:
        record = EventRecord(component, involved_object(pod), "Warning", "OOMKilled", "killed")
        write = Correlator(host=host).correlate(record, now=0, stamp=stamp, suffix=secrets.token_hex(4))
        assert write is not None
        return write.body | fields

    pod, stamp = node.run("elsewhere", 0, nodeName="another"), "2025-01-01T00:00:00Z"
    agent, administrator = (client.resource("v1", "Event") for client in (node.agent, node.plane.client))
    foreign = [event("kubelet", node.name), event(node.name, "another"), event(node.name, "")]
    eventually(lambda: "its own node" in refusal_of(agent.create, foreign[0]))  # RBAC and the policy are in effect
    own = agent.create(event(node.name, node.name))
    assert agent.patch(own.key, {"count": 2})["count"] == 2
    source = {key: own.to_dict()[key] for key in ("source", "reportingComponent", "reportingInstance")}
    for body in foreign:
        assert "its own node" in refusal_of(agent.create, body)
        made = administrator.create(body)
        assert "its own node" in refusal_of(agent.patch, made.key, {"message": "nothing happened"})
        assert "its own node" in refusal_of(agent.patch, made.key, source)
    for change in (
        {"source": {"component": "kubelet"}},
        {"source": {"host": "another"}},
        {"reportingComponent": "kubelet"},
        {"reportingInstance": "another"},
    ):
        assert "its own node" in refusal_of(agent.patch, own.key, change)
    assert "about pods" in refusal_of(agent.patch, own.key, {"involvedObject": {"kind": "Deployment"}})
    assert "finalizers" in refusal_of(agent.patch, own.key, {"metadata": {"finalizers": ["example.com/stay"]}})


def test_agent_reads_all_pods_and_changes_none(node: Node) -> None:
    container = {"name": "main", "image": "any", "env": [{"name": "PASSWORD", "value": "visible"}]}
    pod = node.run("elsewhere", 0, nodeName="another", containers=[container])
    pods = node.agent.resource(POD)

    def read() -> bytes:
        with suppress(ForbiddenError):  # until RBAC is in effect
            return bytes(pods.list(namespace=node.name, field_selector="spec.nodeName=another").items[0].raw)
        return b""

    assert b"visible" in eventually(read)
    assert "cannot patch" in refusal_of(pods.patch, pod.key, {"metadata": {"labels": {"app": "other"}}})
    assert "cannot delete" in refusal_of(pods.delete, pod.key)
    for kind in ("Secret", "ConfigMap", "Event"):
        with pytest.raises(ForbiddenError):
            node.agent.resource("v1", kind).list(namespace=node.name)


def test_agent_evicts_only_ordinary_pods_of_its_node(node: Node) -> None:
    node.run("report", -80)
    node.run("dns", 0, priorityClassName="system-cluster-critical")
    node.run("etcd", 0, {"kubernetes.io/config.mirror": "hash"})
    node.allow_evictions()  # its pod is the last to reach the policy's cache
    assert node.refusal("report") == ""
    assert "critical or static" in node.refusal("dns")
    assert "critical or static" in node.refusal("etcd")
    assert node.refusal("elsewhere", node.plane.client) == node.refusal("dns", node.plane.client) == ""
    assert "not found" in node.refusal("missing", node.plane.client)


def test_when_memory_is_low_pods_are_evicted_in_order_and_one_at_a_time(node: Node) -> None:
    node.run("web", 0)
    node.run("cache", -10, terminationGracePeriodSeconds=3)
    report = node.run("report", -80)
    node.allow_evictions()
    node.leave(249)
    manager = node.start()
    eventually(lambda: node.step() and "waiting for" in manager.check())
    assert node.terminating() == {"report": GRACE_SECONDS}
    node.leave(250)
    node.free("report")
    node.pods.delete(report.key, grace_period=0)
    node.step()
    node.step()
    assert (node.terminating(), manager.check()) == ({}, "")
    node.leave(100)
    eventually(lambda: node.step() and len(node.events) > 1)
    assert node.terminating() == {"cache": 3}
    assert node.events == [("report", "Evicted"), ("cache", "Evicted")]
    assert manager.counts()[EvictionKind("agent", True)] == 2


def test_a_pod_that_is_deleted_by_force_keeps_its_place_until_its_memory_is_free(node: Node) -> None:
    node.run("web", 0)
    node.run("cache", -10)
    report = node.run("report", -80)
    node.allow_evictions()
    node.leave(100)
    manager = node.start()
    eventually(lambda: node.step() and node.events)
    node.pods.delete(report.key, grace_period=0)
    eventually(lambda: "report" not in [pod.name for pod in node.source.pods()])
    for _ in range(3):
        node.step()
    assert "report (priority -80)" in manager.check()
    assert node.terminating() == {}
    node.free("report")
    eventually(lambda: node.step() and node.terminating())
    assert list(node.terminating()) == ["cache"]


def test_a_disruption_budget_is_respected_and_no_more_important_pod_is_evicted_instead(node: Node) -> None:
    for name, priority in (("web", 0), ("cache", -10), ("report", -80)):
        node.run(name, priority)
    budgets = node.plane.client.resource("policy/v1", "PodDisruptionBudget")
    spec = {"minAvailable": 1, "selector": {"matchLabels": {"app": "report"}}}
    budget = budgets.create({"metadata": {"namespace": node.name, "name": "report"}, "spec": spec})
    node.allow_evictions()
    node.leave(100)
    manager = node.start()
    eventually(lambda: node.step() and node.events)
    node.step()
    assert (node.events, node.terminating(), problem(manager)) == ([("report", "EvictionBlocked")], {}, "")
    budgets.delete(budget.key)
    eventually(lambda: node.step() and node.terminating())
    assert list(node.terminating()) == ["report"]


def test_a_missing_right_and_a_threshold_that_would_empty_the_node_are_reported(node: Node) -> None:
    node.run("web", 0)
    node.run("report", -80)
    node.leave(400)
    manager = node.start(evict_below=501)
    assert "may not create pods/eviction" in problem(manager)
    node.allow_evictions()
    eventually(lambda: node.step() and "501 MiB is more than half of the 1000 MiB" in problem(manager))
    assert node.terminating() == {}


def test_neither_a_long_grace_period_nor_an_odd_request_keeps_a_pod_from_being_evicted(node: Node) -> None:
    node.run("web", 0)
    odd = {"name": "main", "image": "any", "resources": {"requests": {"memory": "1e000000000003"}}}
    report = node.run("report", -80, terminationGracePeriodSeconds=86400, containers=[odd])
    node.pods.delete(report.key)
    node.allow_evictions()
    node.leave(100)
    node.start()
    eventually(lambda: node.step() and node.events)
    assert node.events == [("report", "Evicted")]
    assert node.terminating()["report"] <= GRACE_SECONDS
