"""Turn priorities into `oom_score_adj` values, so that any Linux kernel kills in the order of the priorities.

The kernel kills the process with the most points: the memory it uses + oom_score_adj / 1000 of all memory. So a process
at 1000 has more points than any process at 0, no matter how much memory that one uses. The containers with the lowest
priority are raised to 1000, and all others are at 0 or below. When the last container of the lowest priority is gone,
the next priority is raised.

The rule needs no memory figures. So it holds for every limit that is reached, and however much a container grows.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from qrm.qos import IGNORED, LAST

__all__ = ["Container", "EXEMPT", "HIGHEST", "adjustments", "kubelet_score_adj", "points", "process_adjustments"]

EXEMPT = -1000
"""The `oom_score_adj` of processes that the kernel never kills."""

HIGHEST = 1000
"""The `oom_score_adj` of processes that the kernel kills first, unless they use next to nothing."""

_GUARANTEED = -997
_PAGE = 4096  # The kernel counts pages, and rounds a thousandth of all memory down.


def kubelet_score_adj(qos_class: str, *, request: int = 0, capacity: int = 1, node_critical: bool = False) -> int:
    """Return the `oom_score_adj` that the kubelet gives to a container.

    :param qos_class: the pod's: `Guaranteed`, `Burstable` or `BestEffort`
    :param request: the memory that the container requests, in bytes
    :param capacity: the node's memory, in bytes
    :param node_critical: whether the pod's priority class is `system-node-critical`
    """
    if node_critical or qos_class == "Guaranteed":
        return _GUARANTEED
    if qos_class == "BestEffort":
        return HIGHEST
    return min(max(HIGHEST - HIGHEST * request // capacity, HIGHEST + _GUARANTEED), HIGHEST - 1)


def points(used: int, score_adj: int, total: int) -> int:
    """Return the points of a process, which must not be `EXEMPT`.

    :param used: its resident memory, swap and page tables, in bytes
    :param total: what ran out, in bytes: the machine's memory and swap, or the limit of a cgroup
    """
    return used // _PAGE + score_adj * (total // _PAGE // 1000)


@dataclass(frozen=True, slots=True)
class Container:
    """A running container, as the kernel sees it when memory runs out."""

    name: str
    """For people: `namespace/pod`, followed by `/container` if the pod has several."""
    priority: int
    native: int
    """The `oom_score_adj` that it has without this package: the highest of its processes."""
    used: int = 0
    """Bytes of memory that its largest process uses, because the kernel kills processes."""
    uid: str = ""
    """The pod's UID."""
    cgroup: str = ""
    """The path below the root of the memory hierarchy, as in `/proc/PID/cgroup`."""
    cgroup_id: int = 0
    oom_group: bool = False
    """Whether the kernel kills all its processes together, as the kubelet requests on cgroup v2."""
    processes: Mapping[int, int] = field(default_factory=dict, compare=False)
    """The processes that the kernel may kill, with their present values: {process ID: oom_score_adj}."""

    @property
    def takes_part(self) -> bool:
        """Whether the priority counts: the pod is not ignored, and the kernel may kill the container."""
        return self.priority != IGNORED and self.native != EXEMPT


def adjustments(containers: Iterable[Container], *, starting: Iterable[int] = ()) -> dict[Container, int]:
    """Return the `oom_score_adj` that containers need so that the kernel follows the priorities.

    A container that is not in the result keeps its native value: it takes no part, or there is only one priority.
    Containers with equal priorities keep the differences between their native values, so the kernel's own order decides
    among them.

    :param starting: the priorities of pods that may start a container at any moment. Such a pod may also stay pending,
        so it never changes the order of the running containers. But if these have only one priority, and a higher one,
        they are protected in advance.
    """
    ordered = [container for container in containers if container.takes_part]
    lowest = min((container.priority for container in ordered), default=LAST)
    if all(container.priority == lowest for container in ordered):
        if all(priority == IGNORED or priority >= lowest for priority in starting):
            return {}
        natives = [container.native for container in ordered]
        protected = process_adjustments(natives, min(max(natives, default=0), 0))
        return {container: protected[container.native] for container in ordered}
    raise_by = HIGHEST - max(container.native for container in ordered if container.priority == lowest)
    return {
        container: container.native + raise_by if container.priority == lowest else min(container.native, 0)
        for container in ordered
    }


def process_adjustments(natives: Iterable[int], value: int) -> dict[int, int]:
    """Return {native value: new value} for the processes of a container that needs the `oom_score_adj` `value`.

    A container may tell the kernel which of its processes to kill first, as PostgreSQL does. So the highest value
    becomes `value`, and the others keep their distance from it. No value is decreased below that of a Guaranteed pod,
    to stay above the kubelet and the runtime; distances shrink there. Different values stay different, so the change
    can be undone.
    """
    ascending = sorted(set(natives))
    shift = value - max(ascending, default=value)
    return {native: max(native + shift, min(native, _GUARANTEED + rank)) for rank, native in enumerate(ascending)}
