"""`ScoreAdjuster`: makes the priorities effective on any kernel, through the `oom_score_adj` of processes."""

from __future__ import annotations

import json
import logging
import os
import threading
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace

from qrm.cgroups import CgroupFinder, check_found, processes
from qrm.errors import QrmError
from qrm.oom.order import Container, adjustments, process_adjustments
from qrm.oom.running import (
    NATIVE,
    is_init,
    native_score_adj,
    running_containers,
    score_adjs,
    start_time,
    stored_natives,
)
from qrm.pods import Pod

__all__ = ["ScoreAdjuster"]

logger = logging.getLogger(__name__)

_PASSES = 5


class ScoreAdjuster:
    """Makes the kernel kill the pods with the lowest priority first. A `Backend`.

    Call `sync` every few seconds, because new processes may have other values, and `on_kills` at once after a kill:
    the next priority is raised when the last container of the lowest one is gone. The processes of a container keep
    their order. They get their native values back when their pod leaves, and at `close`.

    It needs the host's process IDs, and the host's cgroups writable. It also needs CAP_SYS_RESOURCE where the container
    runtime has it, as on every real node: otherwise it can raise the containers that should be killed first, but not
    protect the others (see `refused`).

    :param root: where the hierarchy of the memory controller is mounted (`qrm.cgroups.hierarchies`)
    """

    def __init__(self, root: str) -> None:
        self.containers: tuple[Container, ...] = ()
        """The running containers. Pass it to `judge` as it was before `on_kills` was called."""
        self.refused: set[str] = set()
        """The names of containers whose value the kernel refused to decrease, because CAP_SYS_RESOURCE is missing."""
        self._finder = CgroupFinder(root)
        self._lock = threading.Lock()  # `on_kills` may be called while another method runs
        self._kills = 0  # the number of calls of `on_kills`, which outdate what `sync` has read
        self._values: dict[Container, int] = {}
        self._starting: dict[str, int] = {}  # the priorities of pods that may start a container, by UID
        self._dying: dict[int, int] = {}  # killed processes that may still be listed, and when they started

    def sync(self, pods: Collection[Pod]) -> None:
        """Apply the priorities of `pods`, which are all pods on this node. An empty collection changes nothing.

        :raises QrmError: this process does not see the containers, or may not change their processes or cgroups
        """
        if not pods:
            return
        with self._lock:
            kills = self._kills
        found = self._read(pods)  # without the lock: this takes longest, and a kill must not wait for it
        with self._lock:
            self._adopt(pods, found if kills == self._kills else self._read(pods))

    def on_kills(self, pids: Iterable[int]) -> None:
        """Raise the next priority if the kernel has killed the last processes of the lowest one.

        :param pids: the processes that the kernel killed since the last call
        :raises QrmError: as `sync`
        """
        victims = set(pids)
        with self._lock:
            self._kills += 1
            self._remember_dying(victims)
            hit = [container for container in self.containers if not victims.isdisjoint(container.processes)]
            if not hit:  # a process that was started after the last sync
                lowest = min((container.priority for container in self._values), default=0)
                hit = [container for container in self._values if container.priority == lowest]
            self._apply(self._update({container: self._survivors(container, victims) for container in hit}))

    def remove(self, uid: str) -> None:
        """Give the containers of the pod with this UID their native values back. An unknown UID is not an error."""
        with self._lock:
            leaving = [container for container in self.containers if container.uid == uid]
            self._apply([*self._update(dict.fromkeys(leaving)), *leaving])

    def close(self) -> None:
        """Give all containers their native values back."""
        with self._lock:
            containers, self.containers, self._values = self.containers, (), {}
            self._apply(containers)

    def _read(self, pods: Collection[Pod]) -> tuple[Container, ...]:
        dying = {pid for pid, start in self._dying.copy().items() if start_time(pid) == start}
        found = tuple(running_containers(pods, self._finder, dying=dying))
        if not found:
            containers = [container for pod in pods for container in pod.containers.values()]
            check_found(containers, self._finder.find(containers))
        return found

    def _adopt(self, pods: Collection[Pod], found: tuple[Container, ...]) -> None:
        refused, self.refused = self.refused, set()
        self._dying = {pid: start for pid, start in self._dying.items() if start_time(pid) == start}
        before, self.containers = self.containers, found
        self._starting = {pod.uid: pod.priority for pod in pods if pod.starting}
        self._values = adjustments(self.containers, starting=self._starting.values())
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

    def _update(self, changes: Mapping[Container, Container | None]) -> list[Container]:
        """Replace these containers, or drop them for None. Returns those whose values change as a result."""
        if not changes:
            return []
        before = self._values
        self.containers = tuple(filter(None, (changes.get(container, container) for container in self.containers)))
        self._values = adjustments(self.containers, starting=self._starting.values())
        return [container for container in self.containers if self._values.get(container) != before.get(container)]

    def _survivors(self, container: Container, victims: Collection[int]) -> Container | None:
        """Return the container as it is without `victims`; None if it ends with them."""
        path = self._path(container)
        scores = score_adjs(processes(path))
        killed = [pid for pid in victims if pid in scores or pid in container.processes]
        if any(container.oom_group or is_init(pid, scores) for pid in killed):
            self._remember_dying(scores)  # the kernel kills them too
        left = self._without_dying(scores)
        return replace(container, native=native_score_adj(path, left), processes=left) if left else None

    def _without_dying(self, scores: Mapping[int, int]) -> dict[int, int]:
        return {pid: score for pid, score in scores.items() if pid not in self._dying}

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
            if value is None and not stored_natives(path):
                continue  # nothing to undo
            try:
                scores = container.processes if container in just_read else score_adjs(processes(path))
                self._write(container, value, scores)
            except FileNotFoundError:  # the container has ended
                continue
            except (QrmError, OSError) as error:
                problems.append(error)
        if problems:
            raise problems[0]

    def _write(self, container: Container, value: int | None, scores: Mapping[int, int]) -> None:
        """Give a container this value, or its native values for None.

        :param scores: its processes and their present values
        """
        path = self._path(container)
        stored = stored_natives(path)
        natives = {pid: stored.get(score, score) for pid, score in scores.items()}
        if value is not None:
            if _rewrite(path, process_adjustments(self._without_dying(natives).values(), value), natives, scores):
                return
            self.refused.add(container.name)
            scores = score_adjs(processes(path))  # the values of an earlier priority must not stay
        if not _rewrite(path, {}, natives, scores):
            self.refused.add(container.name)


def _rewrite(cgroup: str, values: Mapping[int, int], natives: Mapping[int, int], scores: Mapping[int, int]) -> bool:
    """Change the processes of a cgroup, including those that start at the same time. Returns False if one is refused.

    :param values: {native value: new value}; a process with another native value gets that
    :param natives: {process ID: native value}, as far as they are known
    :param scores: {process ID: present value}
    """
    stored = stored_natives(cgroup)
    undo = {value: native for native, value in values.items() if value != native}
    both, done = stored | undo, set[int]()
    for _ in range(_PASSES):
        wrong = []
        for pid, score in scores.items():
            native = natives.get(pid, both.get(score, score))
            if (value := values.get(native, native)) != score:
                wrong.append((value, pid))
        if not wrong:
            if stored != undo:
                _store_natives(cgroup, undo)
            break
        if stored != both:  # first, in case this process is killed halfway
            _store_natives(cgroup, stored := both)
        if not all(_set_score_adj(pid, value) for value, pid in sorted(wrong)):  # the lowest is refused first
            return False
        done.update(scores)
        scores = score_adjs(pid for pid in processes(cgroup) if pid not in done)
    return True


def _store_natives(cgroup: str, natives: Mapping[int, int]) -> None:
    try:
        if natives:
            os.setxattr(cgroup, NATIVE, json.dumps(natives).encode())  # type: ignore[attr-defined,unused-ignore]
        else:
            os.removexattr(cgroup, NATIVE)  # type: ignore[attr-defined,unused-ignore]  # Linux only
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
