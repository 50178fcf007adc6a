"""Creates the Node objects for the nodes that this process provides, and sends their heartbeats."""

import logging
import threading
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from informers import AlreadyExistsError, InformersError, NotFoundError, Object, ObjectKey
from informers.kinds import NODE
from pysedna.controller import Manager, rfc3339, set_condition
from pysedna.testing.cluster.nodes.scheduler import setup_scheduler
from pysedna.testing.cluster.nodes.stranded_pods import setup_stranded_pods
from pysedna.testing.node_options import KUBELET_VERSIONS

if TYPE_CHECKING:
    from informers import Client

_log = logging.getLogger(__name__)
ARCHITECTURE = "kubernetes.io/arch"


@dataclass(frozen=True, slots=True)
class OwnNode:
    """A node that this process provides.

    `runtime` and `about` describe how the node runs pods. The node's status shows `runtime` as the container runtime,
    and `about` as the OS image.
    """

    name: str
    labels: Mapping[str, str]
    address: str
    runtime: str
    about: str
    kubelet_port: int = 0
    declared_features: Sequence[str] = ()


def node_labels(name: str, machine: str = "x86_64") -> dict[str, str]:
    """Return the labels that a kubelet sets on its node. `machine` is the architecture as `uname -m` reports it."""
    architecture = {"x86_64": "amd64", "aarch64": "arm64"}.get(machine, machine)
    return {"kubernetes.io/hostname": name, "kubernetes.io/os": "linux", ARCHITECTURE: architecture}


class NodeKeeper:
    """Creates the Node objects and sends their heartbeats. On stopping, it deletes the Node objects that it created."""

    name = "node-keeper"

    def __init__(self, client: Client, nodes: Sequence[OwnNode], heartbeat_seconds: float) -> None:
        self._resource = client.resource(NODE)
        self._nodes = nodes
        self._heartbeat_seconds = heartbeat_seconds
        self._created: dict[str, str] = {}

    def run(self, stop: threading.Event) -> None:
        """Send heartbeats until `stop` is set. A failed heartbeat is retried within a second."""
        try:
            while True:
                pause = self._heartbeat_seconds
                for node in self._nodes:
                    try:
                        self._send_heartbeat(node)
                    except InformersError as error:
                        _log.warning("the heartbeat of node %s failed: %s", node.name, error)
                        pause = min(pause, 1.0)
                if stop.wait(pause):
                    return
        finally:
            self._remove()

    def _send_heartbeat(self, node: OwnNode) -> None:
        try:
            obj = self._resource.get(ObjectKey("", node.name))
        except NotFoundError:
            obj = self._create(node)
        before = (obj.get("status") or {}).get("conditions") or []
        status = node_status(node, before, rfc3339(time.time()))
        self._resource.patch(obj.key, {"status": status}, subresource="status")

    def _create(self, node: OwnNode) -> Object:
        metadata = {"name": node.name, "labels": dict(node.labels)}
        try:
            obj = self._resource.create({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "spec": {}})
        except AlreadyExistsError:
            return self._resource.get(ObjectKey("", node.name))
        self._created[node.name] = obj.uid
        return obj

    def _remove(self) -> None:
        for name, uid in self._created.items():
            try:
                self._resource.delete(ObjectKey("", name), uid=uid, timeout=1.0)
            except InformersError as error:
                _log.info("deleting node %s failed: %s", name, error)


def node_status(node: OwnNode, conditions: Sequence[Mapping[str, Any]], now: str) -> dict[str, Any]:
    """Return the status of a healthy node."""
    facts = [
        ("MemoryPressure", False, "KubeletHasSufficientMemory"),
        ("DiskPressure", False, "KubeletHasNoDiskPressure"),
        ("PIDPressure", False, "KubeletHasSufficientPID"),
        ("Ready", True, "KubeletReady"),
    ]
    after = [dict(condition) for condition in conditions]
    for type, holds, reason in facts:
        after = set_condition(after, type, holds, reason=reason, message=node.about, now=now)
    resources = {"cpu": "64", "memory": "256Gi", "ephemeral-storage": "1Ti", "pods": "1000"}
    return {
        "conditions": [{**condition, "lastHeartbeatTime": now} for condition in after],
        "addresses": [{"type": "InternalIP", "address": node.address}, {"type": "Hostname", "address": node.name}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": node.kubelet_port}},
        **({"declaredFeatures": [*node.declared_features]} if node.declared_features else {}),
        "capacity": resources,
        "allocatable": resources,
        "nodeInfo": {
            "architecture": node.labels[ARCHITECTURE],
            "bootID": "",
            "containerRuntimeVersion": f"{node.runtime}://1",
            "kernelVersion": node.runtime,
            "kubeProxyVersion": "",
            "kubeletVersion": KUBELET_VERSIONS[node.runtime],
            "machineID": "",
            "operatingSystem": "linux",
            "osImage": node.about,
            "systemUUID": "",
        },
    }


def register_nodes(manager: Manager, nodes: Sequence[OwnNode], *, heartbeat_seconds: float) -> None:
    """Set up the components that all nodes share on `manager`. Call this function once, with all nodes.

    The shared components are the heartbeat sender, the scheduler, and the controller that handles pods whose node does
    not exist.
    """
    manager.add(NodeKeeper(manager.client, nodes, heartbeat_seconds))
    setup_scheduler(manager, [(node.name, node.labels) for node in nodes])
    setup_stranded_pods(manager, frozenset(node.name for node in nodes))
