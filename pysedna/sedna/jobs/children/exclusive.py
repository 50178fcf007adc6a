"""Whether a new pod can run beside the one that it replaces. Pure.

A rolling update stops the old pod when the new one is available. If the old pod has something that the new one needs,
that never happens, so such a Deployment gets the strategy Recreate.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from informers import LabelSelector, Object

_SHARED_RESOURCES = ("cpu", "memory", "ephemeral-storage")
# Any other volume may be a disk that only one pod or node can attach. The manager does not read the mode of a claim.
_SHARED_VOLUMES = {
    *("configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "hostPath", "image", "nfs", "projected", "secret")
}


def holds_exclusively(spec: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    """Whether a pod with this spec and these labels has ports of its node, devices or disks, or avoids its own kind."""
    match spec:
        case {"hostNetwork": True} | {"resourceClaims": [_, *_]}:
            return True
        case {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [*terms]}}}:
            if any(_selects(term, labels) for term in terms):
                return True
    containers = [*_items(spec, "initContainers"), *_items(spec, "containers")]
    return (
        any(port.get("hostPort") for container in containers for port in _items(container, "ports"))
        or any(map(_has_device, containers))
        or any(volume.keys() - {"name"} - _SHARED_VOLUMES for volume in _items(spec, "volumes"))
    )


def lacks_room(pod: Object) -> bool:
    """Whether a pod is pinned to a node that is too full for it. Only the kubelet or the scheduler can tell."""
    status, selector = pod.get("status") or {}, pod["spec"].get("nodeSelector") or {}
    refusals = [str(condition.get("message")) for condition in status.get("conditions") or ()]
    is_unschedulable = "kubernetes.io/hostname" in selector and any("Insufficient" in text for text in refusals)
    return is_unschedulable or str(status.get("reason")).startswith("OutOf")  # such as OutOfmemory


def _has_device(container: Mapping[str, Any]) -> bool:
    """Extended resources, such as GPUs, and huge pages cannot be overcommitted, so they always have a limit."""
    match container:
        case {"resources": {"limits": {**limits}}}:
            return any(name not in _SHARED_RESOURCES and str(amount) != "0" for name, amount in limits.items())
    return False


def _selects(term: Any, labels: Mapping[str, str]) -> bool:
    try:
        return LabelSelector.from_dict(term["labelSelector"]).matches(labels)
    except (AttributeError, KeyError, TypeError, ValueError):  # it selects nothing, or the API server rejects it
        return False


def _items(fields: Mapping[str, Any], name: str) -> list[Mapping[str, Any]]:
    """The items of a list. A malformed one is left to the API server, which rejects it."""
    items = fields.get(name)
    return [item for item in items if isinstance(item, Mapping)] if isinstance(items, list) else []
