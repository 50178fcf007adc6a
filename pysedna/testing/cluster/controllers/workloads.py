"""Runs Deployments, StatefulSets, DaemonSets, Jobs and PersistentVolumeClaims in the embedded cluster.

The logic is in `pysedna.testing.apiserver.workloads`. This controller uses the cache indexes to find the objects of one
workload, passes them to that module, and sends the requests that the module returns. A slow cache does not lead to
duplicate pods, because a `Controller` reconciles a key again only after its own writes have reached its caches.
"""

import time
from collections.abc import Iterator, Sequence
from functools import partial

from informers import (
    AlreadyExistsError,
    ApiError,
    ConflictError,
    Event,
    GroupVersionKind,
    Json,
    NotFoundError,
    Object,
    ObjectKey,
)
from informers.kinds import DEPLOYMENT, JOB, NODE, POD
from pysedna.controller import Context, Manager, Watch, owners, rfc3339
from pysedna.testing.apiserver import workloads
from pysedna.testing.cluster.nodes.binding import runs_daemon
from pysedna.testing.cluster.nodes.scheduler import placement_changed

_STATEFUL_SET, _DAEMON_SET = GroupVersionKind("apps/v1", "StatefulSet"), GroupVersionKind("apps/v1", "DaemonSet")
_CLAIM = GroupVersionKind("v1", "PersistentVolumeClaim")
_BY_CONTROLLER, _BY_STEM = "workload-controller", "workload-stem"
_DELAY_PER_REPLICA = 0.001  # seconds


def setup_workloads(manager: Manager) -> None:
    """Add the workload controller to a manager, with one work queue per kind."""
    reconciler = Workloads(manager)
    daemon_sets = manager.informers.informer(_DAEMON_SET).lister
    nodes = Watch(NODE, lambda _: [each.key for each in daemon_sets.list()], predicates=[placement_changed])
    watches = {
        DEPLOYMENT: [Watch(POD, owners(DEPLOYMENT))],
        JOB: [Watch(POD, owners(JOB))],
        _DAEMON_SET: [Watch(POD, owners(_DAEMON_SET)), nodes],
        _STATEFUL_SET: [Watch(POD, _possible_stateful_sets), Watch(_CLAIM, _possible_stateful_sets)],
        _CLAIM: [],
    }
    for kind, related in watches.items():
        reconcile, delay = partial(reconciler.reconcile, kind), partial(reconciler.event_delay, kind)
        manager.controller(f"{kind.kind.lower()}s", kind, reconcile, watches=related, event_delay=delay)


class Workloads:
    """Reconciles workloads by managing their pods and PersistentVolumeClaims and writing their status."""

    def __init__(self, manager: Manager) -> None:
        informer = manager.informers.informer
        self._pods = informer(POD, indexers={_BY_CONTROLLER: _controller_uid, _BY_STEM: _stem}).lister
        self._claims = informer(_CLAIM, indexers={_BY_STEM: _stem}).lister
        self._nodes = informer(NODE).lister
        self._listers = {kind: informer(kind).lister for kind in (DEPLOYMENT, JOB, _DAEMON_SET, _STATEFUL_SET, _CLAIM)}
        self._recorder = manager.recorder("workload-controller")

    def reconcile(self, kind: GroupVersionKind, key: ObjectKey, context: Context) -> None:
        """Send the requests that bring one workload a step closer to its spec.

        The watch events that result from these requests trigger the next reconcile.
        """
        cached = self._listers[kind].get(key)
        if cached is None or cached.deletion_timestamp is not None:
            return
        obj = cached.to_dict()
        related = [each.to_dict() for each in sorted(self._related(cached), key=_age)]
        nodes = self._nodes_for(obj, related) if kind == _DAEMON_SET else ()
        for move in workloads.step(obj, related, rfc3339(time.time()), nodes=nodes):
            context.check()
            try:
                workloads.send(context.client, move)
            except (AlreadyExistsError, ConflictError, NotFoundError) as error:
                # Either the cache is stale, or the name of the object to create is taken by another object. In both
                # cases, a watch event will trigger another reconcile when the situation changes.
                context.log.debug("%s %s waits for an event: %s", kind.kind, key, error)
                return
            except ApiError as error:
                if error.has_cause("NamespaceTerminating"):
                    return  # the namespace is being deleted, and the workload will be deleted with it
                if move.verb == "create":
                    self._recorder.event(cached, "Warning", "FailedCreate", f"Error creating: {error.message}")
                raise

    def event_delay(self, kind: GroupVersionKind, key: ObjectKey, _: Event) -> float:
        """Return the number of seconds to collect events before reconciling a workload.

        Each reconcile reads all pods of the workload, so the delay grows with the number of replicas.
        """
        cached = self._listers[kind].get(key)
        return 0.0 if cached is None else _DELAY_PER_REPLICA * int((cached.get("status") or {}).get("replicas", 0))

    def _related(self, obj: Object) -> Iterator[Object]:
        """Yield the pods and PersistentVolumeClaims of a workload.

        The pods of most workloads are found by their owner reference. The pods and claims of a StatefulSet are found by
        their names, such as "web-0", because a StatefulSet adopts matching objects that have no owner reference yet.
        """
        if obj.kind != "StatefulSet":
            yield from self._pods.by_index(_BY_CONTROLLER, obj.uid)
            return
        yield from self._pods.by_index(_BY_STEM, f"{obj.namespace}/{obj.name}")
        for template in obj["spec"].get("volumeClaimTemplates", ()):
            yield from self._claims.by_index(_BY_STEM, f"{obj.namespace}/{template['metadata']['name']}-{obj.name}")

    def _nodes_for(self, daemon_set: Json, pods: Sequence[Json]) -> list[str]:
        spec, occupied = daemon_set["spec"]["template"]["spec"], {pod["spec"].get("nodeName") for pod in pods}
        return [node.name for node in self._nodes.list() if runs_daemon(spec, node, is_there=node.name in occupied)]


def _controller_uid(pod: Object) -> list[str]:
    return [] if pod.controller is None else [pod.controller.uid]


def _stem(obj: Object) -> list[str]:
    """Return the index key of a pod or PersistentVolumeClaim: "namespace/web" for an object named "web-0".

    An object whose name does not end in an ordinal is not indexed.
    """
    stem, _, ordinal = obj.name.rpartition("-")
    return [f"{obj.namespace}/{stem}"] if ordinal.isdigit() else []


def _possible_stateful_sets(obj: Object) -> list[ObjectKey]:
    """Return the keys of the StatefulSets that a pod or claim could belong to, judging by its name.

    A pod is named SET-ORDINAL, and a claim is named TEMPLATE-SET-ORDINAL.
    """
    *words, ordinal = obj.name.split("-")
    return [ObjectKey(obj.namespace, "-".join(words[start:])) for start in range(len(words)) if ordinal.isdigit()]


def _age(obj: Object) -> tuple[str, str]:
    return obj.creation_timestamp or "", obj.name
