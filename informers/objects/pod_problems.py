"""Pure functions that read the status of a pod to explain why the pod is not running."""

from collections.abc import Mapping
from typing import Any

from informers.objects.object import Object

CRASH_LOOP = "CrashLoopBackOff"

_CONFIG_ERROR = "CreateContainerConfigError"
_PULL_ERRORS = ("ImagePullBackOff", "ErrImagePull", "ErrImageNeverPull", "InvalidImageName")
_WAITING_ERRORS = (CRASH_LOOP, *_PULL_ERRORS, _CONFIG_ERROR, "CreateContainerError", "RunContainerError")


def find_problem(pod: Object, *, brief: bool = False) -> tuple[str, str] | None:
    """Return (reason, message) for the problem that keeps an active pod from running, or None if none is known.

    :param brief: omit a kubelet message if it changes with each attempt or might quote environment variables
    """
    status = pod.get("status") or {}
    for container in container_statuses(status):
        waiting = (container.get("state") or {}).get("waiting") or {}
        reason = waiting.get("reason")
        if brief and reason in _PULL_ERRORS:
            return reason, f"{describe_container(pod, container)} cannot pull the image {container.get('image')}"
        if reason in _WAITING_ERRORS:
            detail = last_exit(container) or waiting.get("message") or ""
            if brief and reason == _CONFIG_ERROR:
                detail = waiting.get("message") or ""  # this message names the missing Secret or key
            elif brief and (detail := last_exit(container)):
                # If the command cannot be started, the kubelet alternates between CrashLoopBackOff and
                # RunContainerError. Report the same reason for both.
                reason = CRASH_LOOP
            return reason, f"{describe_container(pod, container)} is in {reason}{_tail(detail)}"
        if (crash := _crash(pod, container)) is not None:
            return crash
    for condition in status.get("conditions") or ():
        if condition.get("type") == "PodScheduled" and condition.get("status") == "False":
            reason = condition.get("reason") or "Unschedulable"
            return reason, f"pod {pod.name} cannot be scheduled{_tail(condition.get('message') or '')}"
    return None


def failure_message(pod: Object) -> str:
    """Return why a pod has failed, as one sentence."""
    status = pod.get("status") or {}
    cause = status if status.get("reason") else disruption_of(status) or status
    parts = [part for part in (cause.get("reason"), cause.get("message")) if part]
    for container in container_statuses(status):
        ended = (container.get("state") or {}).get("terminated") or {}
        if ended.get("exitCode"):
            parts.append(f"container {container.get('name')} {_exit(ended)}")
    return f"pod {pod.name} failed{_tail(', '.join(parts))}"


def disruption_of(status: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a pod's DisruptionTarget condition if that condition is True, and otherwise an empty mapping."""
    for condition in status.get("conditions") or ():
        if condition.get("type") == "DisruptionTarget" and condition.get("status") == "True":
            return dict(condition)
    return {}


def container_statuses(status: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the init container statuses and the container statuses from the status of a pod."""
    return [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]


def describe_container(pod: Object, container: Mapping[str, Any]) -> str:
    """Return a prefix for messages about a container, such as "pod web: init container setup".

    `container` is an entry of the pod's container statuses.
    """
    return f"pod {pod.name}: {'init ' * _is_init(pod, container)}container {container.get('name')}"


def last_exit(container: Mapping[str, Any]) -> str:
    """Describe how the previous run of a container ended. Return "" if there was no previous run."""
    ended = (container.get("lastState") or {}).get("terminated") or {}
    return _exit(ended) if ended else ""


def _crash(pod: Object, container: Mapping[str, Any]) -> tuple[str, str] | None:
    """Return (reason, message) if a container has failed, or has exited although it should keep running.

    A container that keeps crashing alternates between the states "terminated" and "waiting". While the container is
    waiting, `find_problem` reports CrashLoopBackOff. This function handles the state "terminated", and reports
    CrashLoopBackOff too if the container has been restarted before. So the message does not change with the state.
    """
    ended = (container.get("state") or {}).get("terminated")
    if not ended:
        return None
    may_end = _is_init(pod, container) or (pod.get("spec") or {}).get("restartPolicy") != "Always"
    if may_end and not ended.get("exitCode"):
        return None
    if container.get("restartCount"):
        return CRASH_LOOP, f"{describe_container(pod, container)} is in {CRASH_LOOP}: {_exit(ended)}"
    return "ContainerExited", f"{describe_container(pod, container)} {_exit(ended)}"


def _is_init(pod: Object, container: Mapping[str, Any]) -> bool:
    return any(
        init.get("name") == container.get("name") for init in (pod.get("spec") or {}).get("initContainers") or ()
    )


def _exit(ended: Mapping[str, Any]) -> str:
    reason = ended.get("reason")
    return f"exited with code {ended.get('exitCode')}" + (f" ({reason})" if reason and reason != "Error" else "")


def _tail(detail: str) -> str:
    return f": {detail}" if detail else ""
