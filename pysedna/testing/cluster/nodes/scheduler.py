"""The scheduler of the embedded cluster. It binds each pod to the node that the `binding` module chooses."""

import time
from collections.abc import Mapping, Sequence
from typing import Any

from informers import ConflictError, Event, ForbiddenError, Lister, NotFoundError, ObjectKey
from informers.kinds import NODE, POD
from pysedna.controller import Context, EventRecorder, Manager, Result, Watch, rfc3339, set_condition
from pysedna.testing.cluster.nodes.binding import choose, is_ours, placement

_SOON = 0.05


def setup_scheduler(manager: Manager, own: Sequence[tuple[str, Mapping[str, str]]]) -> None:
    """Add the scheduler to a manager. `own` lists the name and labels of each node that pods may be bound to."""
    pods = manager.informers.informer(POD).lister
    nodes = manager.informers.informer(NODE).lister
    scheduler = Scheduler(pods, nodes, own, manager.recorder("default-scheduler"))
    node_changed = Watch(NODE, lambda node: scheduler.pending_pods(), predicates=[placement_changed])
    manager.controller("pod-binder", POD, scheduler, predicates=[_is_unbound], watches=[node_changed])


def _is_unbound(event: Event) -> bool:
    return event.new is not None and not event.new["spec"].get("nodeName")


def placement_changed(event: Event) -> bool:
    """Return whether a Node event can change which pods fit the node. This is false for a heartbeat."""
    return event.old is None or event.new is None or placement(event.old) != placement(event.new)


class Scheduler:
    """Binds pods to the nodes that this process provides, by using the pods' `binding` subresource."""

    def __init__(
        self, pods: Lister, nodes: Lister, own: Sequence[tuple[str, Mapping[str, str]]], recorder: EventRecorder
    ) -> None:
        """Create a scheduler. `own` lists the name and labels of each node that pods may be bound to."""
        self._pods = pods
        self._nodes = nodes
        self._own = own
        self._recorder = recorder
        self._bound = 0  # the number of pods bound so far, which is used to choose nodes in round-robin order

    def pending_pods(self) -> list[ObjectKey]:
        """Return the keys of the pods that are waiting for a node."""
        return [pod.key for pod in self._pods.list() if is_ours(pod)]

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Bind one pod to a node. If no node is suitable, set the pod's PodScheduled condition to False."""
        cached = self._pods.get(key)
        if cached is None:
            return None
        pod = cached.to_dict()
        if not is_ours(pod):
            return None
        nodes = {name: self._node(name, labels) for name, labels in self._own}
        node, message = choose(pod, [*nodes.values()], self._bound)
        try:
            if node is None:
                self._unschedulable(key, pod, message, context)
            elif self._has_changed(nodes[node], context):
                return Result(requeue_after=_SOON)
            else:
                target = {"apiVersion": "v1", "kind": "Node", "name": node}
                metadata = {"name": key.name, "namespace": key.namespace, "uid": pod["metadata"]["uid"]}
                binding = {"apiVersion": "v1", "kind": "Binding", "metadata": metadata, "target": target}
                context.client.resource(POD).create(binding, subresource="binding")
                self._bound += 1
        except (ConflictError, NotFoundError) as error:
            # The pod was bound, changed or deleted in the meantime. The next watch event will show its new state.
            context.log.debug("binding pod %s failed: %s", key, error)
        except ForbiddenError as error:
            if not error.has_cause("NamespaceTerminating"):
                raise
            context.log.debug("pod %s is deleted with its namespace: %s", key, error)
        return None

    def _has_changed(self, chosen: Mapping[str, Any], context: Context) -> bool:
        """Return whether the cache has outdated labels, taints or schedulability for the chosen node.

        This check prevents a stale cache from binding a pod to a node that was just cordoned.
        """
        try:
            live = context.client.resource(NODE).get(ObjectKey("", chosen["metadata"]["name"]))
        except NotFoundError:
            return False
        return placement(live.to_dict()) != placement(chosen)

    def _node(self, name: str, labels: Mapping[str, str]) -> Mapping[str, Any]:
        """Return the Node object, or only its expected metadata if `NodeKeeper` has not created the node yet."""
        cached = self._nodes.get(ObjectKey("", name))
        if cached is None:
            return {"metadata": {"name": name, "labels": labels}}
        return cached.to_dict()

    def _unschedulable(self, key: ObjectKey, pod: Mapping[str, Any], message: str, context: Context) -> None:
        status = pod.get("status") or {}
        before = status.get("conditions") or []
        after = set_condition(
            before, "PodScheduled", False, reason="Unschedulable", message=message, now=rfc3339(time.time())
        )
        if after != before:
            version = {"resourceVersion": pod["metadata"]["resourceVersion"]}
            context.client.resource(POD).patch(
                key, {"metadata": version, "status": {"conditions": after}}, subresource="status"
            )
            self._recorder.event(pod, "Warning", "FailedScheduling", message)
