"""Explain which container the kernel would kill next, why, and which one it would kill without the priorities."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from informers.objects.quantity import parse_quantity
from qrm.ceilings import DEFAULT_CEILINGS, Ceilings
from qrm.oom.order import EXEMPT, Container, kubelet_score_adj, points
from qrm.pods import Pod
from qrm.qos import LAST

__all__ = ["Explanation", "Place", "estimate_containers", "explain"]


@dataclass(frozen=True, slots=True)
class Place:
    """A container's place in the order of kills."""

    container: Container
    reason: str


@dataclass(frozen=True, slots=True)
class Explanation:
    """What happens when the machine runs out of memory. `str()` gives the text for people."""

    order: tuple[Place, ...]
    """The containers whose priorities count, the next victim first."""
    apart: tuple[Place, ...]
    """The others."""
    native: Container | None
    """The next victim if there were no priorities."""

    def __str__(self) -> str:
        if not self.order:
            lines = ["No running pod has a priority: the kernel decides alone."]
        else:
            lines = [
                "While `pysedna qrm` runs here, Linux kills in this order when memory runs out:",
                "",
                *_table(self.order),
            ]
        if self.apart:
            lines += ["", "Not in this order:", *(f"  {place.container.name}: {place.reason}" for place in self.apart)]
        if self.native:
            same = " as well" if self.order and self.order[0].container == self.native else ""
            lines += ["", f"Without priorities, {self.native.name} would be killed first{same}."]
        return "\n".join(lines)


def explain(containers: Iterable[Container], total: int) -> Explanation:
    """Return the order in which the kernel would kill `containers`.

    :param total: the machine's memory and swap, in bytes
    """

    def native_points(container: Container) -> int:
        return points(container.used, container.highest, total)

    everyone = sorted(containers, key=native_points, reverse=True)
    ordered = sorted(
        (container for container in everyone if container.priority_applies), key=lambda container: container.priority
    )
    places = []
    for place, container in enumerate(ordered):
        if place and ordered[place - 1].priority == container.priority:
            reason = "same priority: the kernel's own order"
        elif container.priority == LAST:
            reason = "only when no other pod is left"
        else:
            reason = "higher priority" if place else "lowest priority"
        places.append(Place(container, reason))
    apart = [
        Place(container, "never killed" if container.native == EXEMPT else "ignored, so the kernel's own rules apply")
        for container in everyone
        if not container.priority_applies
    ]
    return Explanation(
        tuple(places), tuple(apart), next((container for container in everyone if container.native != EXEMPT), None)
    )


def _table(places: Iterable[Place]) -> list[str]:
    rows = [
        (place.container.name, f"{place.container.priority}", f"{place.container.used >> 20} MiB", place.reason)
        for place in places
    ]
    names, priorities, sizes = (max(len(row[column]) for row in rows) for column in range(3))
    return [
        f"{number:>3}. {name:<{names}}  priority {priority:>{priorities}}  {size:>{sizes}}  {reason}"
        for number, (name, priority, size, reason) in enumerate(rows, start=1)
    ]


def estimate_containers(
    pod: Mapping[str, Any], capacity: int, ceilings: Ceilings = DEFAULT_CEILINGS
) -> list[Container]:
    """Return the containers of an API object. They count as using the memory that they request.

    :param capacity: the memory of the pod's node, in bytes
    :param ceilings: the highest priority in each namespace
    """
    known = Pod.from_object(pod, ceilings)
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
        found.append(Container(name=name, priority=known.priority, native=native, used=request, uid=known.uid))
    return found
