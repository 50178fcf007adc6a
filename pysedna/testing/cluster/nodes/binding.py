"""Pure functions that choose a node for a pod.

As in kube-scheduler, a pod is kept off a node if the node is unschedulable, has a taint that the pod does not tolerate,
or does not match the pod's node selector or required node affinity. Resource requests, scheduling preferences and
inter-pod affinity are ignored.
"""

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from informers.objects import JsonView

DEFAULT_SCHEDULER = "default-scheduler"
_UNSCHEDULABLE = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
_UNREADY = {"False": "node.kubernetes.io/not-ready", "Unknown": "node.kubernetes.io/unreachable"}


def is_ours(pod: JsonView) -> bool:
    """Return whether the pod is waiting for the default scheduler, which this module stands in for."""
    metadata, spec, status = pod["metadata"], pod["spec"], pod.get("status") or {}
    return (
        not spec.get("nodeName")
        and not spec.get("schedulingGates")
        and spec.get("schedulerName", DEFAULT_SCHEDULER) == DEFAULT_SCHEDULER
        and metadata.get("deletionTimestamp") is None
        and status.get("phase", "Pending") == "Pending"
    )


def choose(pod: JsonView, nodes: Sequence[JsonView], turn: int) -> tuple[str | None, str]:
    """Choose a node for a pod. Return the node's name and "", or None and a message if the pod fits no node.

    :param turn: a counter that selects among the suitable nodes in round-robin order.
    """
    obstacles = [_obstacle(pod["spec"], node) for node in nodes]
    fitting = [node["metadata"]["name"] for node, obstacle in zip(nodes, obstacles, strict=True) if obstacle is None]
    if fitting:
        return fitting[turn % len(fitting)], ""
    reasons = sorted(f"{count} {obstacle}" for obstacle, count in Counter(obstacles).items())
    return None, f"0/{len(nodes)} nodes are available: {', '.join(reasons)}."


def runs_daemon(spec: JsonView, node: JsonView, *, is_there: bool) -> bool:
    """Return whether a DaemonSet with this pod spec should have a pod on the node.

    DaemonSet pods tolerate cordoned and unready nodes. If the DaemonSet already has a pod on the node, all of the
    node's taints are ignored.

    :param is_there: whether the DaemonSet already has a pod on the node.
    """
    name = node["metadata"]["name"]
    keys = [""] if is_there else [_UNSCHEDULABLE["key"], *_UNREADY.values()]  # the empty key matches every taint
    tolerations = [*(spec.get("tolerations") or ()), *({"key": key, "operator": "Exists"} for key in keys)]
    return (spec.get("nodeName") or name) == name and _obstacle({**spec, "tolerations": tolerations}, node) is None


def placement(node: JsonView) -> tuple[Any, ...]:
    """Return the properties of a node that affect scheduling, so that two versions of the node can be compared."""
    spec = node.get("spec") or {}
    return node["metadata"].get("labels") or {}, spec.get("unschedulable"), [*_taints(node)]


def _obstacle(spec: JsonView, node: JsonView) -> str | None:
    tolerations = spec.get("tolerations") or []
    if (node.get("spec") or {}).get("unschedulable") and not _is_tolerated(_UNSCHEDULABLE, tolerations):
        return "node(s) were unschedulable"
    if not all(_is_tolerated(taint, tolerations) for taint in _taints(node)):
        return "node(s) had untolerated taint(s)"
    if not _selects_node(spec, node["metadata"]):
        return "node(s) didn't match Pod's node affinity/selector"
    return None


def _taints(node: JsonView) -> Iterator[JsonView]:
    """Yield the taints that keep pods off the node.

    The not-ready and unreachable taints in the node's spec are ignored, because they can be out of date: the API server
    taints each new node as not ready, and the controller that removes this taint might not be running. This function
    derives these two taints from the node's Ready condition.
    """
    for taint in (node.get("spec") or {}).get("taints") or ():
        if taint.get("effect") in ("NoSchedule", "NoExecute") and taint.get("key") not in _UNREADY.values():
            yield taint
    for condition in (node.get("status") or {}).get("conditions") or ():
        if condition.get("type") == "Ready" and condition.get("status") in _UNREADY:
            yield {"key": _UNREADY[condition["status"]], "effect": "NoSchedule"}


def _is_tolerated(taint: JsonView, tolerations: Sequence[JsonView]) -> bool:
    return any(
        toleration.get("effect") in (None, "", taint["effect"])
        and toleration.get("key") in (None, "", taint.get("key"))
        and (toleration.get("operator") == "Exists" or toleration.get("value", "") == taint.get("value", ""))
        for toleration in tolerations
    )


def _selects_node(spec: JsonView, metadata: JsonView) -> bool:
    labels = metadata.get("labels") or {}
    if any(labels.get(key) != value for key, value in (spec.get("nodeSelector") or {}).items()):
        return False
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution")
    return not required or any(_matches(term, metadata) for term in required.get("nodeSelectorTerms") or ())


def _matches(term: JsonView, metadata: JsonView) -> bool:
    """Return whether a node meets all requirements of a node selector term. An empty term matches no node."""
    labels, fields = metadata.get("labels") or {}, {"metadata.name": metadata["name"]}
    found = [_holds(requirement, labels) for requirement in term.get("matchExpressions") or ()]
    found += [_holds(requirement, fields) for requirement in term.get("matchFields") or ()]
    return bool(found) and all(found)


def _holds(expression: JsonView, labels: Mapping[str, str]) -> bool:
    value, values = labels.get(expression["key"]), expression.get("values") or []
    match expression["operator"]:
        case "In":
            return value in values
        case "NotIn":
            return value not in values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
    try:
        difference = int(value or "") - int(values[0])
    except IndexError, ValueError:
        return False
    return difference > 0 if expression["operator"] == "Gt" else difference < 0
