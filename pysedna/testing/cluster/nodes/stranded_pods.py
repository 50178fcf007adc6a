"""Handles pods that are bound to a node that does not exist.

The controller records a warning Event for such a pod. If the pod is being deleted, the controller completes the
deletion. On a real cluster, the pod garbage collector deletes such pods after 40 seconds. Here they are kept, so that a
test can bind a pod to a nonexistent node and then write the pod's status itself.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from informers import ConflictError, Event, Lister, NotFoundError, Object, ObjectKey, field_index
from informers.kinds import NODE, POD
from pysedna.controller import Context, EventRecorder, Manager, Watch
from pysedna.testing.node_options import KUBELET_VERSIONS

NODE_INDEX = "stranded-pods-node"


def setup_stranded_pods(manager: Manager, simulated: frozenset[str]) -> None:
    """Add a controller to `manager` that handles stranded pods, which are pods whose node does not exist.

    The controller does nothing on a cluster with real nodes, because such a cluster has its own pod garbage collector.

    :param simulated: the names of the nodes that this process provides. They count as existing even before their Node
        objects have been created.
    """
    pods = manager.informers.informer(POD, indexers={NODE_INDEX: field_index("spec.nodeName")}).lister
    nodes = manager.informers.informer(NODE).lister
    controller = StrandedPods(pods, nodes, simulated, manager.recorder("pod-garbage-collector"))
    node_gone = Watch(NODE, controller.pods_of, predicates=[lambda event: event.new is None])
    manager.controller("stranded-pods", POD, controller, predicates=[_concerns], watches=[node_gone])


def _concerns(event: Event) -> bool:
    """Return whether the pod is new, was bound to a node, or was marked for deletion. Status changes are ignored."""
    return event.new is not None and (event.old is None or _relevant_fields(event.old) != _relevant_fields(event.new))


def _relevant_fields(pod: Object) -> tuple[Any, ...]:
    return pod.uid, pod["spec"].get("nodeName"), pod.deletion_timestamp


def has_kubelet(nodes: Iterable[Mapping[str, Any]]) -> bool:
    """Return whether any of the nodes has a real kubelet."""
    versions = (((node.get("status") or {}).get("nodeInfo") or {}).get("kubeletVersion") for node in nodes)
    return any(version not in (None, "", *KUBELET_VERSIONS.values()) for version in versions)


class StrandedPods:
    """Handles pods whose node does not exist. It deletes terminating pods, and records an Event for all others."""

    def __init__(self, pods: Lister, nodes: Lister, simulated: frozenset[str], recorder: EventRecorder) -> None:
        self._pods = pods
        self._nodes = nodes
        self._simulated = simulated
        self._recorder = recorder

    def pods_of(self, node: Object) -> list[ObjectKey]:
        """Return the keys of the pods that are bound to a node."""
        return [pod.key for pod in self._pods.by_index(NODE_INDEX, node.name)]

    def reconcile(self, key: ObjectKey, context: Context) -> None:
        """If the pod's node does not exist, record an Event, or complete the deletion if the pod is terminating."""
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
        """Return whether the node exists. If it is not in the cache, ask the server, because the cache may be stale."""
        if self._nodes.get(ObjectKey("", name)) is not None:
            return True
        try:
            context.client.resource(NODE).get(ObjectKey("", name))
        except NotFoundError:
            return False
        return True
