"""Handles pods that are bound to nodes that do not exist: records an event, and completes their deletion.

On a real cluster the pod garbage collector deletes such pods after 40 seconds. Here they stay, because tests use them
to write the status of a pod themselves.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from informers import ConflictError, Event, Lister, NotFoundError, Object, ObjectKey, field_index
from informers.kinds import NODE, POD
from pysedna.controller import Context, EventRecorder, Manager, Watch
from pysedna.testing.cluster.nodes.node_options import KUBELET_VERSIONS

NODE_INDEX = "stranded-pods-node"


def setup_stranded_pods(manager: Manager, simulated: frozenset[str]) -> None:
    """Add the controller to a manager. `simulated`: the names of the simulated nodes, which exist or soon will.

    It does nothing on a cluster with real nodes, which has its own pod garbage collector.
    """
    pods = manager.informers.informer(POD, indexers={NODE_INDEX: field_index("spec.nodeName")}).lister
    nodes = manager.informers.informer(NODE).lister
    controller = StrandedPods(pods, nodes, simulated, manager.recorder("pod-garbage-collector"))
    node_gone = Watch(NODE, controller.pods_of, predicates=[lambda event: event.new is None])
    manager.controller("stranded-pods", POD, controller, predicates=[_concerns], watches=[node_gone])


def _concerns(event: Event) -> bool:
    """Whether the pod was bound or deleted. Changes of its status do not matter."""
    return event.new is not None and (event.old is None or _relevant_fields(event.old) != _relevant_fields(event.new))


def _relevant_fields(pod: Object) -> tuple[Any, ...]:
    return pod.uid, pod["spec"].get("nodeName"), pod.deletion_timestamp


def has_kubelet(nodes: Iterable[Mapping[str, Any]]) -> bool:
    """Whether one of the nodes has a kubelet."""
    versions = (((node.get("status") or {}).get("nodeInfo") or {}).get("kubeletVersion") for node in nodes)
    return any(version not in (None, "", *KUBELET_VERSIONS.values()) for version in versions)


class StrandedPods:
    """Completes the deletion of pods without an existing node, and records an event for the others."""

    def __init__(self, pods: Lister, nodes: Lister, simulated: frozenset[str], recorder: EventRecorder) -> None:
        self._pods = pods
        self._nodes = nodes
        self._simulated = simulated
        self._recorder = recorder

    def pods_of(self, node: Object) -> list[ObjectKey]:
        """The keys of the pods that are bound to a node."""
        return [pod.key for pod in self._pods.by_index(NODE_INDEX, node.name)]

    def reconcile(self, key: ObjectKey, context: Context) -> None:
        """Handle one pod."""
        pod = self._pods.get(key)
        if pod is None:
            return
        name = pod["spec"].get("nodeName")
        if not name or name in self._simulated or has_kubelet(self._nodes.list()) or self._exists(name, context):
            return
        if pod.deletion_timestamp is None:
            known = ", ".join(sorted(node.name for node in self._nodes.list()))
            message = f'node "{name}" does not exist, so nothing runs this pod; nodes: {known or "none"}'
            self._recorder.event(pod, "Warning", "NodeNotFound", message)
            return
        try:
            context.client.resource(POD).delete(key, uid=pod.uid, grace_period=0)
        except (ConflictError, NotFoundError) as error:
            context.log.debug("pod %s was already deleted: %s", key, error)

    def _exists(self, name: str, context: Context) -> bool:
        """Whether the node exists, according to the cache or, in case that is behind, the server."""
        if self._nodes.get(ObjectKey("", name)) is not None:
            return True
        try:
            context.client.resource(NODE).get(ObjectKey("", name))
        except NotFoundError:
            return False
        return True
