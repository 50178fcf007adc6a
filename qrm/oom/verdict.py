"""Determine which pod lost a process in an OOM kill, and whether a less important pod was still running."""

from collections.abc import Collection, Iterable
from dataclasses import dataclass
from itertools import chain
from typing import TYPE_CHECKING

from qrm.oom.automatic import effective_priority
from qrm.oom.order import Container
from qrm.qos import IGNORED

if TYPE_CHECKING:
    from qrm.bpf.kills import Kill


@dataclass(frozen=True, slots=True)
class KillVerdict:
    """The analysis of an OOM kill: which container was hit, and whether the kill followed the priorities."""

    text: str
    victim: Container | None = None
    """The container of the killed process; None if the process belonged to no pod."""
    spared: Container | None = None
    """The least important container that should have been killed instead of the victim; None if there is none."""
    own_limit: bool = False
    """Whether the victim's container or pod reached its own memory limit, so that priorities did not matter."""
    priority: int = IGNORED
    """The victim's priority. If `qrm.oom.automatic` has lowered that priority, this is the lowered value."""


def judge(kill: Kill, containers: Iterable[Container]) -> KillVerdict:
    """Return which container a kill hit, and whether a less important container should have been killed instead.

    `containers` are the containers that were running at the time of the kill. The kernel chooses only among the
    containers below the cgroup whose memory limit was reached. If that cgroup (`kill.limit`) is unknown, we cannot tell
    which other containers the kernel could have chosen, so `KillVerdict.spared` is None.
    """
    containers = list(containers)
    victim = _victim(kill, containers)
    if victim is None:
        command = f"{kill.command} (process {kill.pid})" if kill.command else f"process {kill.pid}"
        return KillVerdict(f"the kernel killed {command}, which belongs to no pod")
    effective = effective_priority(containers)
    priority = effective(victim)
    text = f"the kernel killed {victim.name} (priority {priority})"
    candidates = [container for container in containers if kill.limit and _is_below(container.cgroup, kill.limit)]
    of_pod = kill.limit == victim.cgroup.rpartition("/")[0] and all(
        container.uid == victim.uid for container in candidates
    )
    if of_pod or (kill.limit and _is_below(kill.limit, victim.cgroup)):
        return KillVerdict(f"{text}: it reached its own memory limit", victim, own_limit=True, priority=priority)
    less_important = [each for each in candidates if each.priority_applies and effective(each) < priority]
    if not less_important or victim.priority == IGNORED:
        return KillVerdict(text, victim, priority=priority)
    spared = min(less_important, key=lambda container: container.priority)
    text += f" although {spared.name} (priority {effective(spared)}) was running"
    return KillVerdict(text, victim, spared, priority=priority)


def _victim(kill: Kill, containers: Collection[Container]) -> Container | None:
    """Return the container that lost a process.

    The container is matched by cgroup ID, then by cgroup path, and only then by process ID. The process ID is the least
    reliable, because a process in another container may have reused that ID since `containers` was collected.
    """
    by_cgroup_id = (
        container for container in containers if kill.cgroup_id is not None and kill.cgroup_id == container.cgroup_id
    )
    above = (container for container in containers if kill.cgroup and _is_below(kill.cgroup, container.cgroup))
    # Prefer the deepest cgroup, because the pod's own cgroup may match too.
    by_cgroup = sorted(above, key=lambda container: -len(container.cgroup))
    by_process = (container for container in containers if kill.pid in container.processes)
    return next(chain(by_cgroup_id, by_cgroup, by_process), None)


def _is_below(cgroup: str, parent: str) -> bool:
    """Return whether `cgroup` is `parent` or below it."""
    return f"{cgroup}/".startswith(f"{parent.rstrip('/')}/")
