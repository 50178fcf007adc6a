"""Turn priorities into `oom_score_adj` values, so that any Linux kernel kills in the order of the priorities.

The kernel kills the process with the most points: the memory it uses + oom_score_adj / 1000 of all memory. So a process
at 1000 has more points than any process at 0, no matter how much memory that one uses. The containers with the lowest
priority are raised together until one of them has all its processes 1000 above those of all other pods. When that
container is gone, the rest are raised further, and then the next priority.

Only the lowest value in a container counts. The node has granted it, and a process cannot go below it. A higher value
is the tenant's choice, and may belong to a process that the kernel skips, such as a child between `vfork` and `exec`.

The rule needs no memory figures. So it holds for every limit that is reached, and however much a container grows.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from qrm.qos import IGNORED, LAST

EXEMPT = -1000
"""The `oom_score_adj` of processes that the kernel never kills."""

HIGHEST = 1000
"""The `oom_score_adj` of processes that the kernel kills first, unless they use next to nothing."""

GUARANTEED = -997
"""The lowest `oom_score_adj` of a container. Lower ones belong to the node: the pause process, runtime and kubelet."""

_STEPS = 3  # how far a container may stay below its value, so that its processes keep different values
_PAGE = 4096  # The kernel counts pages, and rounds a thousandth of all memory down.


def kubelet_score_adj(qos_class: str, *, request: int = 0, capacity: int = 1, node_critical: bool = False) -> int:
    """Return the `oom_score_adj` that the kubelet gives to a container.

    :param qos_class: the pod's: `Guaranteed`, `Burstable` or `BestEffort`
    :param request: the memory that the container requests, in bytes
    :param capacity: the node's memory, in bytes
    :param node_critical: whether the pod's priority class is `system-node-critical`
    """
    if node_critical or qos_class == "Guaranteed":
        return GUARANTEED
    if qos_class == "BestEffort":
        return HIGHEST
    return min(max(HIGHEST - HIGHEST * request // capacity, HIGHEST + GUARANTEED), HIGHEST - 1)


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
    """The `oom_score_adj` that the node has granted: the lowest that its processes have without this package."""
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
    raised: frozenset[int] = field(default=frozenset(), compare=False)
    """The values above `native` that its processes have chosen."""

    @property
    def highest(self) -> int:
        """The highest `oom_score_adj` that its processes have without this package."""
        return max(self.raised, default=self.native)

    @property
    def priority_applies(self) -> bool:
        """Whether the priority counts: the pod is not ignored, and the kernel may kill the container."""
        return self.priority != IGNORED and self.native != EXEMPT


def next_victims(containers: Iterable[Container]) -> set[Container]:
    """Return the containers with the lowest priority; none if there is no higher one."""
    ordered = [container for container in containers if container.priority_applies]
    lowest = min((container.priority for container in ordered), default=LAST)
    victims = {container for container in ordered if container.priority == lowest}
    return victims if any(container.priority > lowest for container in ordered) else set()


def adjustments(
    containers: Iterable[Container], *, starting: Iterable[int] = (), floor: int = GUARANTEED
) -> dict[Container, int]:
    """Return the `oom_score_adj` that containers need in place of `native`, so that the kernel follows the priorities.

    A container that is not in the result keeps its native value: it takes no part, or there is only one priority.
    The next victims keep the differences between their native values, and so do the containers of each pod. So the
    kernel's own order decides among them.

    :param starting: the priorities of pods that may start a container at any moment. Such a pod may also stay pending,
        so it never changes the order of the running containers. But if these have only one priority, and a higher one,
        they are protected in advance.
    :param floor: no value is decreased below this one
    """
    ordered = [container for container in containers if container.priority_applies]
    victims = next_victims(ordered)
    if not victims and not any(each != IGNORED and each < one.priority for one in ordered[:1] for each in starting):
        return {}
    pods: dict[str, list[Container]] = {}
    for container in ordered:
        if container not in victims:
            pods.setdefault(container.uid or container.name, []).append(container)
    spans = {uid: (min(each.native for each in pod), max(each.highest for each in pod)) for uid, pod in pods.items()}

    # Values that the victims have chosen get room above the granted ones, as far as all other pods can move down.
    granted = max((container.native for container in victims), default=0)
    wanted = max((container.highest for container in victims), default=0) - granted
    room = max(0, min(wanted, *(low - high - min(low, floor) for low, high in spans.values())))

    values = {container: container.native + HIGHEST - room - granted for container in victims}
    common = -room - max(high for _, high in spans.values())
    for uid, pod in pods.items():
        shift = min(0, max(common, floor - spans[uid][0]))
        values |= {container: container.native + shift for container in pod}
    return values


def process_adjustments(natives: Iterable[int], value: int, ceiling: int = HIGHEST) -> dict[int, int]:
    """Return {native value: new value} for the processes of a container that needs the `oom_score_adj` `value`.

    A container may tell the kernel which of its processes to kill first, as PostgreSQL does. So the lowest value
    becomes `value`, and the others keep their distance from it, up to `ceiling`. There, the highest few stay one apart,
    so that the change can be undone.
    """
    descending = sorted(set(natives), reverse=True)
    shift = value - min(descending, default=value)
    return {native: min(native + shift, ceiling - min(rank, _STEPS)) for rank, native in enumerate(descending)}
