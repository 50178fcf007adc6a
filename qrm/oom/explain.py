"""Explain which container the kernel would kill next and why, and which container it would kill without priorities."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from qrm.ceilings import DEFAULT_CEILINGS, Ceilings
from qrm.memory_requests import container_requests
from qrm.oom.automatic import effective_priority
from qrm.oom.order import EXEMPT, Container, adjustments, default_priority, kubelet_score_adj, points
from qrm.pods import Pod
from qrm.qos import LAST

_OPTED_OUT = "has opted out, and counts as this priority"


def explain(containers: Iterable[Container], total: int, *, uses_map: bool = False) -> str:
    """Return a human-readable description of the order in which the kernel would kill `containers`.

    :param total: the machine's memory and swap, in bytes
    :param uses_map: whether the BPF map decides, and not `oom_score_adj`
    """

    def native_points(container: Container) -> int:
        return points(container.used, container.highest, total)

    everyone = sorted(containers, key=native_points, reverse=True)
    effective = effective_priority(everyone)
    ranked = [each for each in everyone if each.priority_applies]
    highest = max((effective(each) for each in ranked), default=LAST)
    last_values = {} if uses_map else adjustments(each for each in ranked if effective(each) == highest)
    priority = {each: effective(each) for each in ranked}
    if uses_map and ranked:
        opted_out = (each for each in everyone if each not in priority and each.native != EXEMPT)
        priority |= {each: default_priority(native_points(each), total, highest) for each in opted_out}
    order = sorted(
        priority, key=lambda each: (priority[each], -points(each.used, last_values.get(each, each.highest), total))
    )
    if order:
        priorities = [priority[each] for each in order]
        rows = [
            (each.name, priority[each], each.used, _reason(priorities, place) if each.priority_applies else _OPTED_OUT)
            for place, each in enumerate(order)
        ]
        lines = ["While `pysedna qrm` runs here, Linux kills in this order when memory runs out:", "", *table(rows)]
    else:
        lines = ["No running pod has a priority: the kernel decides alone."]
    if lowered := [each for each in order if effective(each) < each.priority]:
        lines += ["", "Lowered, so that a Guaranteed pod keeps its protection:"]
        lines += [f"  {each.name}: from {each.priority} to {effective(each)}" for each in lowered]
    if apart := [container for container in everyone if container not in priority]:
        lines += ["", "Not in this order:"]
        for container in apart:
            reason = "never killed" if container.native == EXEMPT else "ignored, so the kernel's own rules apply"
            lines.append(f"  {container.name}: {reason}")
    if native := next((container for container in everyone if container.native != EXEMPT), None):
        same = " as well" if order and order[0] == native else ""
        lines += ["", f"Without priorities, {native.name} would be killed first{same}."]
    return "\n".join(lines)


def _reason(priorities: Sequence[int], place: int) -> str:
    if place and priorities[place - 1] == priorities[place]:
        return "same priority: the kernel's own order"
    if priorities[place] == LAST:
        return "only when no other pod is left"
    return "higher priority" if place else "lowest priority"


def table(victims: Iterable[tuple[str, int, int, str]]) -> list[str]:
    """Return numbered lines with aligned columns. Each victim has a name, a priority, used bytes and a reason."""
    rows = [(name, str(priority), f"{used >> 20} MiB", reason) for name, priority, used, reason in victims]
    names, priorities, sizes = (max(len(row[column]) for row in rows) for column in range(3))
    return [
        f"{number:>3}. {name:<{names}}  priority {priority:>{priorities}}  {size:>{sizes}}  {reason}"
        for number, (name, priority, size, reason) in enumerate(rows, start=1)
    ]


def estimate_containers(
    pod: Mapping[str, Any], capacity: int, ceilings: Ceilings = DEFAULT_CEILINGS
) -> list[Container]:
    """Return the containers of a Pod API object, assuming that each container uses its granted memory request.

    :param capacity: the memory of the pod's node, in bytes
    :param ceilings: the highest priority in each namespace
    """
    known = Pod.from_object(pod, ceilings)
    requests = container_requests(pod)
    found = []
    for container, request in requests.items():
        native = kubelet_score_adj(
            (pod.get("status") or {}).get("qosClass", "BestEffort"),
            request=request,
            capacity=capacity,
            node_critical=known.node_critical,
        )
        name = f"{known}/{container}" if len(requests) > 1 else str(known)
        found.append(Container(name, known.priority, native, used=request, uid=known.uid, automatic=known.automatic))
    return found
