"""`ScoreAdjuster`: makes the priorities effective on any kernel, through the `oom_score_adj` of processes."""

from __future__ import annotations

import logging
import os
from collections.abc import Collection, Iterable, Mapping

from qrm.cgroups import CgroupFinder, check_found, processes
from qrm.errors import QrmError
from qrm.oom.order import Container, adjustments
from qrm.oom.running import NATIVE, is_init, running_containers, score_adjs, start_time, stored_native
from qrm.pods import Pod

__all__ = ["ScoreAdjuster"]

logger = logging.getLogger(__name__)

_PASSES = 5


class ScoreAdjuster:
    """Makes the kernel kill the pods with the lowest priority first. A `Backend`.

    Call `sync` every few seconds, because new processes may have other values, and `killed` at once after a kill: the
    next priority is raised when the last container of the lowest one is gone. All processes of a container get the same
    value. Containers get their native values back when their pods leave, and at `close`.

    It needs the host's process IDs, and the host's cgroups writable. It also needs CAP_SYS_RESOURCE where the container
    runtime has it, as on every real node: otherwise it can raise the containers that should be killed first, but not
    protect the others (see `refused`).

    :param root: where the hierarchy of the memory controller is mounted (`qrm.cgroups.hierarchies`)
    """

    def __init__(self, root: str) -> None:
        self.containers: tuple[Container, ...] = ()
        """The running containers. Pass it to `judge` as it was before `killed` was called."""
        self.refused: set[str] = set()
        """The names of containers whose value the kernel refused to decrease, because CAP_SYS_RESOURCE is missing."""
        self._finder = CgroupFinder(root)
        self._values: dict[Container, int] = {}
        self._dying: dict[int, int] = {}  # killed processes that may still be listed, and when they started

    def sync(self, pods: Collection[Pod]) -> None:
        """Apply the priorities of `pods`, which are all pods on this node. An empty collection changes nothing.

        :raises QrmError: this process does not see the containers, or may not change their processes or cgroups
        """
        if not pods:
            return
        refused, self.refused = self.refused, set()
        self._dying = {pid: start for pid, start in self._dying.items() if start_time(pid) == start}
        found = tuple(running_containers(pods, self._finder, dying=self._dying))
        if not found:
            containers = [container for pod in pods for container in pod.containers.values()]
            check_found(containers, self._finder.find(containers))
        before, self.containers = self.containers, found
        self._values = adjustments(self.containers)
        present = {container.cgroup for container in self.containers}
        left = [container for container in before if container.cgroup not in present]
        self._apply([*self.containers, *left], just_read=frozenset(self.containers))
        if self.refused and not refused:
            logger.warning(
                "cannot protect %d containers, such as %s: the kernel refused to decrease their oom_score_adj; "
                "give CAP_SYS_RESOURCE to this process",
                len(self.refused),
                min(self.refused),
            )

    def on_kills(self, pids: Iterable[int]) -> None:
        """Raise the next priority if the kernel has killed the last processes of the lowest one.

        :param pids: the processes that the kernel killed since the last call
        :raises QrmError: as `sync`
        """
        victims = set(pids)
        self._remember_dying(victims)
        hit = [container for container in self.containers if not victims.isdisjoint(container.processes)]
        if not hit:  # a process that was started after the last sync
            lowest = min((container.priority for container in self._values), default=0)
            hit = [container for container in self._values if container.priority == lowest]
        self._apply(self._forget([container for container in hit if self._has_ended(container, victims)]))

    def remove(self, uid: str) -> None:
        """Give the containers of the pod with this UID their native values back. An unknown UID is not an error."""
        leaving = [container for container in self.containers if container.uid == uid]
        self._apply([*self._forget(leaving), *leaving])

    def close(self) -> None:
        """Give all containers their native values back."""
        containers, self.containers, self._values = self.containers, (), {}
        self._apply(containers)

    def _forget(self, gone: Collection[Container]) -> list[Container]:
        """Drop these containers. Returns the others whose values change as a result."""
        if not gone:
            return []
        before = self._values
        self.containers = tuple(container for container in self.containers if container not in gone)
        self._values = adjustments(self.containers)
        return [container for container in self.containers if self._values.get(container) != before.get(container)]

    def _has_ended(self, container: Container, victims: Collection[int]) -> bool:
        left = score_adjs(processes(self._path(container)))
        if any(pid in victims and is_init(pid, left) for pid in left.keys() | container.processes.keys()):
            self._remember_dying(left)  # they are killed when their init process has ended
        return left.keys() <= self._dying.keys()

    def _remember_dying(self, pids: Iterable[int]) -> None:
        self._dying |= {pid: start for pid in pids if (start := start_time(pid))}

    def _path(self, container: Container) -> str:
        return self._finder.root + container.cgroup

    def _apply(self, containers: Iterable[Container], *, just_read: Collection[Container] = ()) -> None:
        """Write the values that differ, the next victims first. A failure does not keep the others from theirs."""
        problems: list[Exception] = []
        for container in sorted(
            containers, key=lambda container: self._values.get(container, container.native), reverse=True
        ):
            path, value = self._path(container), self._values.get(container)
            if value is None and stored_native(path) is None:
                continue  # it was never changed, and its processes may have chosen other values
            try:
                scores = container.processes if container in just_read else score_adjs(processes(path))
                everywhere = self._write(container, container.native if value is None else value, scores)
                if value is None and everywhere:
                    os.removexattr(path, NATIVE)  # type: ignore[attr-defined,unused-ignore]  # Linux only
            except FileNotFoundError:  # the container has ended
                continue
            except (QrmError, OSError) as error:
                problems.append(error)
        if problems:
            raise problems[0]

    def _write(self, container: Container, value: int, scores: Mapping[int, int]) -> bool:
        """Give the value to all processes, including those that start at the same time. Returns whether all have it.

        :param scores: the processes and their present values
        """
        path, aim, done = self._path(container), value, set[int]()
        for _ in range(_PASSES):
            wrong = [pid for pid, score in scores.items() if score != aim]
            if not wrong:
                return aim == value
            if stored_native(path) is None:
                _store_native(path, container.native)
            if all([_set_score_adj(pid, aim) for pid in wrong]):  # noqa: C419 - it must not stop at the first
                done.update(scores)
            else:
                self.refused.add(container.name)
                if aim == container.native:
                    break
                aim = container.native  # the value of an earlier priority must not stay
                done.clear()
            scores = score_adjs(pid for pid in processes(path) if pid not in done)
        return False


def _store_native(cgroup: str, value: int) -> None:
    try:
        os.setxattr(cgroup, NATIVE, str(value).encode())  # type: ignore[attr-defined,unused-ignore]  # Linux only
    except FileNotFoundError:
        raise
    except OSError as error:
        raise QrmError(
            f"{cgroup}: cannot store the attribute {NATIVE}: {error.strerror}; "
            "mount the host's /sys/fs/cgroup writable, and use Linux 5.7 or newer"
        ) from error


def _set_score_adj(pid: int, value: int) -> bool:
    """Return False if the kernel refuses to decrease the value that far."""
    path = f"/proc/{pid}/oom_score_adj"
    try:
        file = os.open(path, os.O_WRONLY)
    except (FileNotFoundError, ProcessLookupError):
        return True
    except PermissionError as error:
        raise QrmError(f"{path}: cannot write: run as root, with CAP_DAC_OVERRIDE") from error
    try:
        os.write(file, str(value).encode())
    except ProcessLookupError:
        return True
    except PermissionError:
        return False
    finally:
        os.close(file)
    return True
