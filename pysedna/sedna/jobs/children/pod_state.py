"""What the status of a pod says about its worker: whether it runs or has ended, and what keeps it from running.

The phase of a pod that is being deleted is ignored: its containers are being stopped, and the kubelet may report them
as failed or as succeeded. For the same reason, a pod that the kubelet has stopped has failed whatever its exit codes.
See https://kubernetes.io/docs/concepts/workloads/pods/disruptions/#pod-disruption-conditions.
"""

from __future__ import annotations

import enum

from informers import Object
from informers.objects import container_statuses, disruption_of, find_problem
from pysedna.sedna.jobs.children.downloads import download_problem
from pysedna.sedna.jobs.children.problems import Problem

# Reasons of the condition DisruptionTarget with which the control plane announces that it deletes a pod.
_DELETIONS = ("DeletionByPodGC", "DeletionByTaintManager", "EvictionByEvictionAPI", "PreemptionByScheduler")
# Values of status.reason of a pod that its kubelet has stopped. Not every kubelet sets the condition too.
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
    """The state of a pod."""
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
    """Whether the pod has, or will have, a running worker."""
    return pod_state(pod) in (PodState.WAITING, PodState.RUNNING)


def may_run(pod: Object) -> bool:
    """Whether containers of the pod run or may still start, until the kubelet reports the pod as succeeded or failed.

    A Deployment with the strategy Recreate waits for the same.
    """
    return (pod.get("status") or {}).get("phase") not in ("Succeeded", "Failed")


def pod_problem(pod: Object) -> Problem | None:
    """What keeps an active pod from running; None if nothing is known to."""
    if not is_active(pod):
        return None
    found = find_problem(pod)
    return download_problem(pod) or (None if found is None else Problem(*found))


def pending_message(pod: Object) -> str:
    """Why a pod has no containers yet, as one sentence; empty once a kubelet has accepted it.

    A pod whose template names its node bypasses the scheduler, so no condition says that the node does not exist.
    """
    status = pod.get("status") or {}
    if pod_state(pod) is not PodState.WAITING or status.get("startTime") or pod_problem(pod) is not None:
        return ""
    node = node_name(pod)
    if not node:
        return f"pod {pod.name} is not scheduled yet"
    return f"node {node} has not accepted pod {pod.name}: check that the node exists and is ready"


def lingering_message(pod: Object) -> str:
    """Why an old pod that others wait for still exists, and what to do if it stays."""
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
    """How often the containers of a pod have been started again."""
    return sum(int(container.get("restartCount") or 0) for container in container_statuses(pod.get("status") or {}))


def node_name(pod: Object | None) -> str:
    """The node that a pod is bound to; empty if there is none."""
    return "" if pod is None else str((pod.get("spec") or {}).get("nodeName") or "")
