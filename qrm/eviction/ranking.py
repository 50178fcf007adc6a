"""The order in which the kubelet evicts pods when memory is low, and whether it agrees with the OOM priorities.

The rule is `rankMemoryPressure` in the kubelet's `pkg/kubelet/eviction`. Pods that use more memory than they request
are evicted first. Ties are broken by PriorityClass, and then by how far a pod's memory use exceeds its request.
Critical pods are never evicted, but PodDisruptionBudgets are ignored. The kubelet checks the memory every 10 seconds.
"""

from collections.abc import Iterable, Mapping
from typing import Any

from qrm.pod_info import PodInfo


def kubelet_order(pods: Iterable[PodInfo]) -> list[PodInfo]:
    """Return the pods that the kubelet may evict, in the order in which it would evict them."""
    return sorted(
        (info for info in pods if not info.critical),
        key=lambda info: (info.used <= info.request, info.class_value, info.request - info.used),
    )


def spared(victim: PodInfo, others: Iterable[PodInfo]) -> PodInfo | None:
    """Return the least important pod in `others` that should be evicted before `victim`, or None if there is none."""
    less_important = (info for info in others if info.priority_applies and info.pod.priority < victim.pod.priority)
    return min(less_important, key=lambda info: info.pod.priority, default=None)


def evicted_for_memory(obj: Mapping[str, Any]) -> bool:
    """Return whether the status of a pod says that the kubelet has evicted it because the node was low on memory.

    The phase does not show an eviction reliably, because an evicted pod that exits cleanly on SIGTERM is `Succeeded`.
    """
    status = obj.get("status") or {}
    messages = (part.get("message") or "" for part in (status, *(status.get("conditions") or ())))
    return any(message.startswith("The node was low on resource: memory") for message in messages)
