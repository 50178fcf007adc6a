"""Estimate the containers of pods that run on another machine, to explain in which order they would be killed."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from informers.objects.quantity import parse_quantity
from qrm.oom.native import kubelet_score_adj
from qrm.oom.order import Container
from qrm.pods import Pod
from qrm.qos import priority_of

__all__ = ["estimate_containers"]


def estimate_containers(pod: Mapping[str, Any], capacity: int) -> list[Container]:
    """Return the containers of an API object. They count as using the memory that they request.

    :param capacity: the memory of the pod's node, in bytes
    """
    known = Pod.from_object(pod)
    priority, _ = priority_of(known.annotations, node_critical=known.node_critical)
    containers = pod["spec"]["containers"]
    found = []
    for container in containers:
        requests = (container.get("resources") or {}).get("requests") or {}
        request = parse_quantity(requests.get("memory", "0"))
        native = kubelet_score_adj(
            (pod.get("status") or {}).get("qosClass", "BestEffort"),
            request=request,
            capacity=capacity,
            node_critical=known.node_critical,
        )
        name = f"{known}/{container['name']}" if len(containers) > 1 else str(known)
        found.append(Container(name=name, priority=priority, native=native, used=request, uid=known.uid))
    return found
