"""What the status of a pod says about its worker: whether it runs or has ended, and what keeps it from running.

The phase of a pod that is being deleted is ignored: its containers are being stopped, and the kubelet may report them
as failed or as succeeded. For the same reason, a pod that the kubelet has stopped has failed whatever its exit codes.
See https://kubernetes.io/docs/concepts/workloads/pods/disruptions/#pod-disruption-conditions.
"""

from __future__ import annotations

import enum
from collections.abc import Mapping
from typing import Any

from informers import Object
from pysedna.sedna.jobs.children.problems import Problem

CRASH_LOOP = "CrashLoopBackOff"

# Reasons of the condition DisruptionTarget with which the control plane announces that it deletes a pod.
_DELETIONS = ("DeletionByPodGC", "DeletionByTaintManager", "EvictionByEvictionAPI", "PreemptionByScheduler")
# Values of status.reason of a pod that its kubelet has stopped. Not every kubelet sets the condition too.
_TERMINATIONS = ("Evicted", "Preempting", "Terminated", "Shutdown", "NodeShutdown", "DeadlineExceeded")
_WAITING_ERRORS = frozenset(
    {
        CRASH_LOOP,
        "ImagePullBackOff",
        "ErrImagePull",
        "ErrImageNeverPull",
        "InvalidImageName",
        "CreateContainerConfigError",
        "CreateContainerError",
        "RunContainerError",
    }
)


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
    disruption = _disruption(status)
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
    status = pod.get("status") or {}
    for container in container_statuses(status):
        waiting = (container.get("state") or {}).get("waiting") or {}
        reason = waiting.get("reason")
        if reason in _WAITING_ERRORS:
            detail = _last_exit(container) or waiting.get("message") or ""
            return Problem(reason, f"pod {pod.name}: container {container.get('name')} is in {reason}{_tail(detail)}")
        if (crash := _crash(pod, container)) is not None:
            return crash
    for condition in status.get("conditions") or ():
        if condition.get("type") == "PodScheduled" and condition.get("status") == "False":
            reason = condition.get("reason") or "Unschedulable"
            return Problem(reason, f"pod {pod.name} cannot be scheduled{_tail(condition.get('message') or '')}")
    return None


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


def failure_message(pod: Object) -> str:
    """Why a pod has failed, as one sentence."""
    status = pod.get("status") or {}
    cause = status if status.get("reason") else _disruption(status) or status
    parts = [part for part in (cause.get("reason"), cause.get("message")) if part]
    for container in container_statuses(status):
        ended = (container.get("state") or {}).get("terminated") or {}
        if ended.get("exitCode"):
            parts.append(f"container {container.get('name')} {_exit(ended)}")
    return f"pod {pod.name} failed{_tail(', '.join(parts))}"


def restarts(pod: Object) -> int:
    """How often the containers of a pod have been started again."""
    return sum(int(container.get("restartCount") or 0) for container in container_statuses(pod.get("status") or {}))


def _disruption(status: Mapping[str, Any]) -> Mapping[str, Any]:
    """The condition DisruptionTarget if it is True; empty otherwise."""
    for condition in status.get("conditions") or ():
        if condition.get("type") == "DisruptionTarget" and condition.get("status") == "True":
            return dict(condition)
    return {}


def _crash(pod: Object, container: Mapping[str, Any]) -> Problem | None:
    """The problem of a container of an active pod that has exited although its work is not done.

    In a crash loop, a kubelet alternates between the states terminated and waiting. Both get the same message.
    """
    ended = (container.get("state") or {}).get("terminated")
    if not ended:
        return None
    spec, name = pod.get("spec") or {}, container.get("name")
    is_init = any(init.get("name") == name for init in spec.get("initContainers") or ())
    if not ended.get("exitCode") and (is_init or spec.get("restartPolicy") != "Always"):
        return None
    if container.get("restartCount"):
        return Problem(CRASH_LOOP, f"pod {pod.name}: container {name} is in {CRASH_LOOP}: {_exit(ended)}")
    return Problem("ContainerExited", f"pod {pod.name}: container {name} {_exit(ended)}")


def node_name(pod: Object | None) -> str:
    """The node that a pod is bound to; empty if there is none."""
    return "" if pod is None else str((pod.get("spec") or {}).get("nodeName") or "")


def container_statuses(status: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """The statuses of the init containers and the containers in the status of a pod."""
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


def _last_exit(container: Mapping[str, Any]) -> str:
    ended = (container.get("lastState") or {}).get("terminated") or {}
    return _exit(ended) if ended else ""


def _exit(ended: Mapping[str, Any]) -> str:
    reason = ended.get("reason")
    return f"exited with code {ended.get('exitCode')}" + (f" ({reason})" if reason and reason != "Error" else "")


def _tail(detail: str) -> str:
    return f": {detail}" if detail else ""
