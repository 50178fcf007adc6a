"""Simulated nodes, which bind, run and stop pods without a kubelet. They work with any API server.

`PodRunner` writes the pod statuses that `pod_lifecycle` computes. It only touches pods on the given nodes.
"""

import itertools
import threading
import time
from collections.abc import Callable, Mapping, Sequence

from informers import ConflictError, Event, Lister, NotFoundError, Object, ObjectKey
from informers.kinds import POD
from pysedna.controller import Context, Manager, Result
from pysedna.testing.cluster.nodes.node_keeper import OwnNode, node_labels
from pysedna.testing.cluster.nodes.pod_lifecycle import sync_pod
from pysedna.testing.cluster.statuses import requeue_at, write_pod_status
from pysedna.testing.node_options import NodeOptions

HOST_IP = "127.0.0.1"
_SOON = 0.05


def simulated_node(name: str) -> OwnNode:
    """Return the description of a simulated node."""
    labels = {**node_labels(name), "simulate.pysedna.io/node": "true"}
    return OwnNode(name, labels, HOST_IP, "simulated", "simulated")


def setup_simulation(manager: Manager, nodes: Sequence[str], options: NodeOptions) -> None:
    """Add a controller to `manager` that simulates the pods of these nodes."""
    runner = PodRunner(manager.informers.informer(POD).lister, frozenset(nodes), options)
    manager.controller("pod-runner", POD, runner, predicates=[runner.concerns], workers=2)


class PodRunner:
    """Writes the statuses of the pods on the simulated nodes, as `pod_lifecycle.sync_pod` decides."""

    def __init__(
        self, pods: Lister, nodes: frozenset[str], options: NodeOptions, *, now: Callable[[], float] = time.time
    ) -> None:
        self._pods = pods
        self._nodes = nodes
        self._options = options
        self._now = now
        self._addresses = itertools.count(2)
        self._lock = threading.Lock()
        # For each existing pod: its UID, its IP address, and the exact times of its containers' state changes.
        self._known: dict[ObjectKey, tuple[str, str, Mapping[str, float]]] = {}

    def concerns(self, event: Event) -> bool:
        """Return whether the event is about a pod that is bound to one of the simulated nodes."""
        obj = event.new if event.new is not None else event.old
        return obj is not None and obj["spec"].get("nodeName") in self._nodes

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Update the status of one pod, and delete the pod if it is terminating and has stopped."""
        pod = self._pods.get(key)
        if pod is None:
            self._forget(key)
            return None
        now = self._now()
        address, timestamps = self._state_of(pod)
        found = sync_pod(pod.to_dict(), now, self._options, timestamps=timestamps, pod_ip=address, host_ip=HOST_IP)
        try:
            write_pod_status(context, pod, found.status)
            # Remember the new timestamps only after the status write has succeeded, so that they always match the
            # status on the server.
            with self._lock:
                self._known[key] = (pod.uid, address, found.timestamps)
            if found.remove:
                context.client.resource(POD).delete(key, uid=pod.uid, grace_period=0)
                return None
        except ConflictError as error:
            # The cache was stale, or another client changed the pod. Compute the status again from the new version.
            context.log.debug("updating the status of pod %s failed, retrying: %s", key, error)
            return Result(requeue_after=_SOON)
        except NotFoundError:
            self._forget(key)
            return None
        return None if found.wake is None else requeue_at(found.wake, self._now())

    def _state_of(self, pod: Object) -> tuple[str, Mapping[str, float]]:
        with self._lock:
            known = self._known.get(pod.key)
            if known is not None and known[0] == pod.uid:
                return known[1], known[2]
            number = next(self._addresses) % 65_000
        return f"10.244.{number // 250}.{number % 250 + 1}", {}

    def _forget(self, key: ObjectKey) -> None:
        with self._lock:
            self._known.pop(key, None)
