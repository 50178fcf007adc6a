"""Decides whether a new pod can run at the same time as the pod that it replaces. Does no I/O.

A rolling update stops the old pod when the new pod is available. If the old pod holds something that the new pod needs,
such as a host port, the new pod never becomes available and the update is stuck. A Deployment with such pods gets the
strategy Recreate instead.
"""

from collections.abc import Mapping
from typing import Any

from informers import LabelSelector, Object
from pysedna.sedna.jobs.children.fields import mappings_in

_SHARED_RESOURCES = ("cpu", "memory", "ephemeral-storage")
# Volume types that two pods can use at once. Any other type may be a disk that only one pod or node can attach. Every
# PersistentVolumeClaim is treated as such a disk, because the manager does not read the access modes of a claim.
_SHARED_VOLUMES = {
    *("configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "hostPath", "image", "nfs", "projected", "secret")
}


def holds_exclusively(spec: Mapping[str, Any], labels: Mapping[str, str]) -> bool:
    """Return whether a pod with this spec and these labels may prevent its replacement from starting.

    That is the case if the pod uses host ports, devices or disks, or has a required anti-affinity to its own labels.
    """
    match spec:
        case {"hostNetwork": True} | {"resourceClaims": [_, *_]}:
            return True
        case {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [*terms]}}}:
            if any(_selects(term, labels) for term in terms):
                return True
    containers = [*mappings_in(spec, "initContainers"), *mappings_in(spec, "containers")]
    return (
        any(port.get("hostPort") for container in containers for port in mappings_in(container, "ports"))
        or any(map(_has_device, containers))
        or any(volume.keys() - {"name"} - _SHARED_VOLUMES for volume in mappings_in(spec, "volumes"))
    )


def lacks_room(pod: Object) -> bool:
    """Return whether a pod is pinned to a node that has too few free resources to start the pod.

    Either the kubelet or the scheduler reports that in the pod's status.
    """
    status, selector = pod.get("status") or {}, pod["spec"].get("nodeSelector") or {}
    rejections = [str(condition.get("message")) for condition in status.get("conditions") or ()]
    is_unschedulable = "kubernetes.io/hostname" in selector and any("Insufficient" in text for text in rejections)
    return is_unschedulable or str(status.get("reason")).startswith("OutOf")  # such as OutOfmemory


def _has_device(container: Mapping[str, Any]) -> bool:
    """Return whether a container uses an extended resource, such as a GPU, or huge pages.

    These resources cannot be overcommitted, so a container that uses them always sets a limit.
    """
    match container:
        case {"resources": {"limits": {**limits}}}:
            return any(name not in _SHARED_RESOURCES and str(amount) != "0" for name, amount in limits.items())
    return False


def _selects(term: Any, labels: Mapping[str, str]) -> bool:
    try:
        return LabelSelector.from_dict(term["labelSelector"]).matches(labels)
    except AttributeError, KeyError, TypeError, ValueError:  # the selector is missing or malformed
        return False
