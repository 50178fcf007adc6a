"""Builds the status of a pod as a kubelet does, deriving the phase and conditions from the container statuses.

The functions are pure. Both the simulated nodes and the nodes that run pods as processes use them.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

from informers import Json
from pysedna.controller import rfc3339, set_condition
from pysedna.testing.cluster.nodes import container_status as c

INIT = "initContainerStatuses"
type Advance = Callable[[Json, Mapping[str, Any], str, bool], Json]
"""A function that returns the next status of a container.

Its arguments are the container's current status, its spec, its restart policy, and whether it is an init container.
"""


def is_finished(status: Mapping[str, Any]) -> bool:
    """Return whether the pod's phase is Succeeded or Failed."""
    return status.get("phase") in ("Succeeded", "Failed")


def is_removable(metadata: Mapping[str, Any]) -> bool:
    """Return whether the node has to complete the pod's deletion once the pod has stopped."""
    # When a terminating pod has stopped, its node sends a final delete request with a grace period of 0.
    # kube-apiserver handles such a request in two steps: it marks the pod, and then removes the pod. If the client
    # disconnects in between, the marked pod stays, so the node has to send the request again. But if a marked pod has
    # finalizers, the pod is waiting for them, and another request would change nothing.
    waits_for_finalizers = metadata.get("deletionGracePeriodSeconds") == 0 and metadata.get("finalizers")
    return metadata.get("deletionTimestamp") is not None and not waits_for_finalizers


def initial_status(pod: Mapping[str, Any], now: float, *, pod_ip: str, host_ip: str) -> Json:
    """Return the pod's status with all fields that a kubelet sets when it accepts the pod."""
    status: Json = dict(pod.get("status") or {})
    spec = pod["spec"]
    status.setdefault("phase", "Pending")
    status.setdefault("qosClass", "BestEffort")
    status.setdefault("startTime", rfc3339(now))
    if not status.get("hostIP"):
        status["hostIP"], status["hostIPs"] = host_ip, [{"ip": host_ip}]
    if not status.get("podIP"):
        address = host_ip if spec.get("hostNetwork") else pod_ip
        status["podIP"], status["podIPs"] = address, [{"ip": address}]
    inits = spec.get("initContainers") or []
    if inits:
        status[INIT] = _statuses(inits, status.get(INIT), "PodInitializing")
    reason = "PodInitializing" if inits else "ContainerCreating"
    status["containerStatuses"] = _statuses(spec["containers"], status.get("containerStatuses"), reason)
    return status


def _statuses(specs: Sequence[Mapping[str, Any]], present: Sequence[Json] | None, reason: str) -> list[Json]:
    known = {container["name"]: container for container in present or ()}
    return [known.get(spec["name"]) or c.waiting_status(spec, reason) for spec in specs]


def sidecars_of(spec: Mapping[str, Any]) -> set[str]:
    """Return the names of the sidecars, which are the init containers that keep running with the other containers."""
    return {
        container["name"]
        for container in spec.get("initContainers") or ()
        if container.get("restartPolicy") == "Always"
    }


def advance_in_order(status: Json, spec: Mapping[str, Any], advance: Advance) -> Json:
    """Update the status of each container by calling `advance`, starting with the init containers.

    The function `advance` is only called for a container once all init containers before it have succeeded. A sidecar,
    which is an init container with the restart policy `Always`, does not have to succeed, but only has to start.
    """
    policy = spec.get("restartPolicy", "Always")
    changed: Json = {**status}

    def advance_at(field: str, index: int, container: Mapping[str, Any], restart: str) -> Json:
        result = advance(changed[field][index], container, restart, field == INIT)
        changed[field] = [*changed[field][:index], result, *changed[field][index + 1 :]]
        return result

    for index, container in enumerate(spec.get("initContainers") or ()):
        sidecar = container.get("restartPolicy") == "Always"
        # An ordinary init container is not restarted after it has succeeded, even if the pod's restartPolicy is Always.
        restart = "Always" if sidecar else "Never" if policy == "Never" else "OnFailure"
        if not _is_initialized(advance_at(INIT, index, container, restart), sidecar=sidecar):
            return changed
    for index, container in enumerate(spec["containers"]):
        advance_at("containerStatuses", index, container, policy)
    return changed


def advance_stopping(status: Json, spec: Mapping[str, Any], advance: Advance) -> Json:
    """Update the status of each container of a stopping pod by calling `advance`.

    No container waits for another container, and no container is restarted.
    """
    changed: Json = {**status}
    for field, containers in ((INIT, spec.get("initContainers") or ()), ("containerStatuses", spec["containers"])):
        pairs = zip(status.get(field) or (), containers, strict=True)
        found = [advance(current, container, "Never", field == INIT) for current, container in pairs]
        changed |= {field: found} if found else {}
    return changed


def _is_initialized(container: Json, *, sidecar: bool) -> bool:
    return bool(container.get("started")) if sidecar else c.exit_code(container) == 0


def final_status(status: Json, spec: Mapping[str, Any], now: float) -> Json:
    """Return the status of a pod that was stopped."""
    for name in (INIT, "containerStatuses"):
        if name in status:
            status = {**status, name: [c.stop(container, now) for container in status[name]]}
    codes = [c.exit_code(container) for container in status["containerStatuses"]]
    phase = "Failed" if any(codes) else "Succeeded"
    return _conditions({**status, "phase": phase}, spec, now)


def summary(status: Json, spec: Mapping[str, Any], now: float) -> Json:
    """Return the pod's status with the phase and the conditions derived from its container statuses."""
    return _conditions({**status, "phase": _phase(status, spec)}, spec, now)


def _phase(status: Json, spec: Mapping[str, Any]) -> str:
    policy, sidecars = spec.get("restartPolicy", "Always"), sidecars_of(spec)
    inits = [container for container in status.get(INIT) or () if container["name"] not in sidecars]
    if policy == "Never" and any(c.exit_code(container) for container in inits):
        return "Failed"
    containers = status["containerStatuses"]
    codes = [c.exit_code(container) for container in containers]
    if all(code is not None for code in codes):
        if policy == "Always":
            return "Running"
        if not any(codes):
            return "Succeeded"
        return "Failed" if policy == "Never" else "Running"
    # A pod stays Running while a container waits for its restart.
    began = [
        c.is_running(container) or container.get("lastState") or code is not None
        for container, code in zip(containers, codes, strict=True)
    ]
    return "Running" if any(began) else "Pending"


def _conditions(status: Json, spec: Mapping[str, Any], now: float) -> Json:
    stamp = rfc3339(now)
    over = is_finished(status)
    unready = [container["name"] for container in status["containerStatuses"] if not container["ready"]]
    uninitialized = [] if over else _uninitialized(status, spec)
    conditions = status.get("conditions") or []
    passed = {condition["type"] for condition in conditions if condition["status"] == "True"}
    closed = [gate["conditionType"] for gate in spec.get("readinessGates") or () if gate["conditionType"] not in passed]
    facts = [
        ("PodReadyToStartContainers", not over, "", ""),
        ("Initialized", *_all(uninitialized, "ContainersNotInitialized", "containers with incomplete status")),
        ("Ready", *_readiness(unready, over, closed)),
        ("ContainersReady", *_readiness(unready, over)),
        ("PodScheduled", True, "", ""),
    ]
    for type, holds, reason, message in facts:
        conditions = set_condition(conditions, type, holds, reason=reason, message=message, now=stamp)
    return {**status, "conditions": [_without_empty_fields(condition) for condition in conditions]}


def _uninitialized(status: Json, spec: Mapping[str, Any]) -> list[str]:
    sidecars = sidecars_of(spec)
    return [
        container["name"]
        for container in status.get(INIT) or ()
        if not _is_initialized(container, sidecar=container["name"] in sidecars)
    ]


def _readiness(unready: list[str], over: bool, closed_gates: Sequence[str] = ()) -> tuple[bool, str, str]:
    if over:
        return False, "PodCompleted", ""
    if unready:
        return _all(unready, "ContainersNotReady", "containers with unready status")
    return _all(closed_gates, "ReadinessGatesNotReady", "readiness gates whose condition is not True")


def _all(missing: Sequence[str], reason: str, what: str) -> tuple[bool, str, str]:
    return (False, reason, f"{what}: [{' '.join(missing)}]") if missing else (True, "", "")


def _without_empty_fields(condition: Json) -> Json:
    return {name: value for name, value in condition.items() if value != ""}
