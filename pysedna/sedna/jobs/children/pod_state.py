"""Reads a pod's status to find out whether its worker is running or has ended, and what keeps it from running.

The phase of a pod that is being deleted is ignored: its containers are being stopped, and the kubelet may report them
as failed or as succeeded. A pod that the kubelet itself has stopped, for example in an eviction, counts as failed
whatever its exit codes are.
See https://kubernetes.io/docs/concepts/workloads/pods/disruptions/#pod-disruption-conditions.
"""

from __future__ import annotations

import enum

from informers import Object
from informers.objects import container_statuses, disruption_of, find_problem
from pysedna.sedna.jobs.children.downloads import download_problem
from pysedna.sedna.jobs.children.problems import Problem

# The control plane sets the condition DisruptionTarget with one of these reasons when it is about to delete a pod.
_DELETIONS = ("DeletionByPodGC", "DeletionByTaintManager", "EvictionByEvictionAPI", "PreemptionByScheduler")
# The values of `status.reason` for a pod that the kubelet has stopped. Not all kubelets set DisruptionTarget.
_TERMINATIONS = ("Evicted", "Preempting", "Terminated", "Shutdown", "NodeShutdown", "DeadlineExceeded")


class PodState(enum.Enum):
    """The state of a worker's pod."""

    WAITING = "waiting"
    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    STOPPING = "stopping"


_PHASES = {"Running": PodState.RUNNING, "Succeeded": PodState.SUCCEEDED, "Failed": PodState.FAILED}


def pod_state(pod: Object) -> PodState:
    """Return the state of a pod."""
    status = pod.get("status") or {}
    if pod.deletion_timestamp is not None:
        return PodState.STOPPING
    state = _PHASES.get(str(status.get("phase")), PodState.WAITING)
    if state in (PodState.WAITING, PodState.RUNNING):
        return state
    disruption = disruption_of(status)
    if disruption.get("reason") in _DELETIONS:
        return PodState.STOPPING
    return PodState.FAILED if disruption or status.get("reason") in _TERMINATIONS else state


def is_active(pod: Object) -> bool:
    """Return whether the pod is running or waiting to run, and is not being deleted."""
    return pod_state(pod) in (PodState.WAITING, PodState.RUNNING)


def may_run(pod: Object) -> bool:
    """Return whether containers of the pod may be running or may still start.

    Containers may run until the kubelet reports the phase Succeeded or Failed. A Deployment with the strategy Recreate
    uses the same test when it waits for its old pods.
    """
    return (pod.get("status") or {}).get("phase") not in ("Succeeded", "Failed")


def pod_problem(pod: Object) -> Problem | None:
    """Return what keeps an active pod from running, or None if no problem is known."""
    if not is_active(pod):
        return None
    found = find_problem(pod)
    return download_problem(pod) or (None if found is None else Problem(*found))


def pending_message(pod: Object) -> str:
    """Return a sentence that says why a pod has no containers yet, or "" once a kubelet has accepted the pod.

    A pod with a `nodeName` in its template bypasses the scheduler. If that node does not exist, no pod condition
    reports the mistake. The returned message therefore suggests checking the node.
    """
    status = pod.get("status") or {}
    if pod_state(pod) is not PodState.WAITING or status.get("startTime") or pod_problem(pod) is not None:
        return ""
    node = node_name(pod)
    if not node:
        return f"pod {pod.name} is not scheduled yet"
    return f"node {node} has not accepted pod {pod.name}: check that the node exists and is ready"


def lingering_message(pod: Object) -> str:
    """Return a message that says why an old pod still blocks new workers, and what to do if it does not go away."""
    where = f" on node {node_name(pod)}" if node_name(pod) else ""
    if pod.deletion_timestamp is not None:
        advice = f"kubectl delete pod {pod.name} --force, which discards its logs but does not stop its containers"
        return f"pod {pod.name} is stopping{where} (if that node is lost: {advice})"
    owner = pod.controller
    left = f"replicaset {owner.name}" if owner is not None and owner.kind == "ReplicaSet" else f"pod {pod.name}"
    return (
        f"pod {pod.name} is still running{where} (if nothing else deletes it: kubectl delete {left}; its work is lost)"
    )


def restarts(pod: Object) -> int:
    """Return the total number of restarts of a pod's containers."""
    return sum(int(container.get("restartCount") or 0) for container in container_statuses(pod.get("status") or {}))


def node_name(pod: Object | None) -> str:
    """Return the name of the node that a pod is bound to, or an empty string if there is none."""
    return "" if pod is None else str((pod.get("spec") or {}).get("nodeName") or "")
