"""`ScoreAdjuster`: makes the priorities effective on any kernel, through the `oom_score_adj` of processes."""

from __future__ import annotations

import json
import logging
import os
import threading
from collections.abc import Collection, Iterable, Mapping

from qrm.cgroups import CgroupFinder, check_found, processes
from qrm.errors import QrmError
from qrm.oom.order import GUARANTEED, HIGHEST, Container, adjustments, next_victims, process_adjustments
from qrm.oom.running import (
    NATIVE,
    is_init,
    is_killed,
    native_values,
    running_containers,
    score_adjs,
    start_time,
    stored_natives,
    uptime,
)
from qrm.pods import Pod

logger = logging.getLogger(__name__)

_PASSES = 5

_DYING_SECONDS = 2.0
"""How long a process counts as dying without having received SIGKILL, because its container seems to end."""

_AT_ONCE = 32
"""How many processes per container are read or changed after a kill or an `exec`. `sync` handles the rest."""


class ScoreAdjuster:
    """Makes the kernel kill the pods with the lowest priority first. A `Backend`.

    Call `sync` every few seconds, because new processes may have other values. After a kill, call `on_kills` at once
    and then `sync`: the next priority is raised when the last container of the lowest one is gone. Processes get their
    native values back when their pod leaves, and at `close`.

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
        self._changes = 0  # how often a container was dropped, which outdates what `sync` has read
        self._values: dict[Container, int] = {}
        self._victims: set[Container] = set()
        self._pinned: set[Container] = set()  # victims whose processes have all been written to
        self._floor = GUARANTEED  # 0 once the kernel has refused a value
        self._starting: dict[str, int] = {}  # the priorities of pods that may start a container, by UID
        self._dying: dict[int, float] = {}  # killed processes that may still be listed, and when, by `uptime`

    def sync(self, pods: Collection[Pod]) -> None:
        """Apply the priorities of `pods`, which are all pods on this node. An empty collection changes nothing.

        :raises QrmError: this process does not see the containers, or may not change their processes or cgroups
        """
        if not pods:
            return
        for _ in range(_PASSES):
            with self._lock:
                changes = self._changes
            found = self._read(pods)  # without the lock: this takes longest, and a kill must not wait for it
            with self._lock:
                if changes == self._changes:
                    self._adopt(pods, found)
                    return
        with self._lock:
            self._adopt(pods, self._read(pods))

    def on_kills(self, pids: Iterable[int]) -> None:
        """Raise the next victims if the kernel has killed the last process of a container.

        It reads and changes at most 32 processes per container, however many a tenant has started.

        :param pids: the processes that the kernel killed since the last call
        :raises QrmError: as `sync`
        """
        killed = set(pids)
        with self._lock:
            self._remember_dying(killed)
            hit = [container for container in self.containers if not container.processes.keys().isdisjoint(killed)]
            # Without a hit, the process was started after the last sync.
            ended = {container for container in hit or self._victims if self._ends_with(container, killed)}
            if not ended:
                return
            self._changes += 1
            self.containers = tuple(container for container in self.containers if container not in ended)
            before = self._values
            self._plan(0 if next_victims(self.containers) else self._floor)  # no time to move the other pods down
            if self._victims:
                self._values |= {each: before[each] for each in self._values.keys() - self._victims if each in before}
            self._apply([each for each in self.containers if self._values.get(each) != before.get(each)], urgent=True)

    def on_entered(self, cgroups: Collection[str]) -> None:
        """Give their container's value to processes that the runtime has moved into it, see `qrm.oom.starts`.

        :param cgroups: the paths of the containers' cgroups
        :raises QrmError: as `sync`
        """
        with self._lock:
            for container in self._values:
                if (path := self._path(container)) not in cgroups:
                    continue
                stored = stored_natives(path)
                values = [value for value, native in stored.items() if native == container.native]
                if not values:
                    continue
                new = sorted(processes(path), key=lambda pid: (pid in container.processes, -pid))[:_AT_ONCE]
                scores = score_adjs(new)
                for pid, native in native_values(stored, scores).items():
                    if native == container.native and scores[pid] not in stored:
                        _set_score_adj(pid, values[-1])

    def remove(self, uid: str) -> None:
        """Give the containers of the pod with this UID their native values back. An unknown UID is not an error."""
        with self._lock:
            leaving = [container for container in self.containers if container.uid == uid]
            if leaving:
                self._changes += 1
                self.containers = tuple(container for container in self.containers if container.uid != uid)
                self._plan_and_apply(leaving)

    def close(self) -> None:
        """Give all containers their native values back."""
        with self._lock:
            containers, self.containers = self.containers, ()
            self._plan_and_apply(containers)

    def _read(self, pods: Collection[Pod]) -> tuple[Container, ...]:
        for pid, killed in self._dying.copy().items():
            ended = not 0 < start_time(pid) <= killed  # a later process may have its ID
            if ended or (uptime() - killed >= _DYING_SECONDS and not is_killed(pid)):
                del self._dying[pid]
        found = tuple(running_containers(pods, self._finder, dying=self._dying.copy()))
        if not found:
            containers = [container for pod in pods for container in pod.containers.values()]
            check_found(containers, self._finder.find(containers))
        return found

    def _adopt(self, pods: Collection[Pod], found: tuple[Container, ...]) -> None:
        refused, self.refused = self.refused, set()
        before, self.containers = self.containers, found
        self._starting = {pod.uid: pod.priority for pod in pods if pod.starting}
        present = {container.cgroup for container in self.containers}
        left = [container for container in before if container.cgroup not in present]
        # A new container is read again: the runtime may have set its value meanwhile, such as that of pause.
        self._plan_and_apply(left, just_read=set(found).intersection(before))
        if self.refused and not refused:
            logger.warning(
                "cannot protect %d containers, such as %s: the kernel refused to decrease their oom_score_adj; "
                "give CAP_SYS_RESOURCE to this process",
                len(self.refused),
                min(self.refused),
            )

    def _plan(self, floor: int) -> None:
        self._values = adjustments(self.containers, starting=self._starting.values(), floor=floor)
        self._victims = next_victims(self.containers)
        self._pinned &= self._victims

    def _plan_and_apply(self, left: Iterable[Container], *, just_read: Collection[Container] = ()) -> None:
        """Give all containers their values, and those in `left` their native ones."""
        self._plan(self._floor)
        try:
            self._apply([*self.containers, *left], just_read=just_read)
        finally:
            if self.refused and self._floor < 0:  # the victims must not count on room that the others cannot make
                self._floor, self.refused = 0, set()
                self._plan_and_apply(())

    def _ends_with(self, container: Container, killed: Collection[int]) -> bool:
        """Return whether a container has no process left once these have ended."""
        listed = processes(self._path(container))
        own = {*listed, *container.processes}.intersection(killed)
        if own and (container.oom_group or any(is_init(pid, listed[:_AT_ONCE]) for pid in own)):
            self._remember_dying(listed)  # the kernel kills them too
        left = [pid for pid in listed if pid not in self._dying]
        return len(left) <= _AT_ONCE and not any(score_adjs([pid]) for pid in left)

    def _remember_dying(self, pids: Iterable[int]) -> None:
        self._dying |= dict.fromkeys(pids, uptime())

    def _path(self, container: Container) -> str:
        return self._finder.root + container.cgroup

    def _apply(
        self, containers: Iterable[Container], *, just_read: Collection[Container] = (), urgent: bool = False
    ) -> None:
        """Write the values that differ, the next victims first. A failure does not keep the others from theirs.

        :param urgent: change only `_AT_ONCE` processes per container, those with the highest values
        """
        problems: list[Exception] = []
        for container in sorted(
            containers, key=lambda container: self._values.get(container, container.native), reverse=True
        ):
            path = self._path(container)
            if container not in self._values and not stored_natives(path):
                continue  # nothing to undo
            try:
                if container in just_read:
                    self._write(container, container.processes, partly=False)
                    continue
                pids = processes(path)
                partly = urgent and len(pids) > _AT_ONCE
                if partly:
                    pids = sorted(pids, key=lambda pid: -container.processes.get(pid, GUARANTEED))[:_AT_ONCE]
                self._write(container, score_adjs(pids), partly=partly)
            except FileNotFoundError:  # the container has ended
                continue
            except (QrmError, OSError) as error:
                problems.append(error)
        if problems:
            raise problems[0]

    def _write(self, container: Container, scores: Mapping[int, int], *, partly: bool) -> None:
        """Give a container its planned value, or its native values if it has none.

        :param scores: its processes and their present values
        :param partly: `scores` has only some of them
        """
        path, victim = self._path(container), container in self._victims
        natives = native_values(stored_natives(path), scores)
        if (value := self._values.get(container)) is not None:
            ceiling = 0 if self._floor < 0 and not victim else HIGHEST
            chosen = (native for pid, native in natives.items() if native > container.native and pid not in self._dying)
            values = process_adjustments({container.native, *chosen}, value, ceiling)
            # A process can return to the value of the last privileged write. So a victim that has raised itself to the
            # planned value is written to as well, once.
            pin = victim and container not in self._pinned
            if _rewrite(path, values, natives, scores, pin=pin, partly=partly):
                if victim and not partly:
                    self._pinned.add(container)
                if not victim and max(values.values()) > 0:
                    self.refused.add(container.name)
                return
            self.refused.add(container.name)
            scores = score_adjs(scores if partly else processes(path))  # those of an earlier priority must not stay
        if not _rewrite(path, {}, natives, scores, pin=False, partly=partly):
            self.refused.add(container.name)


def _rewrite(
    cgroup: str,
    values: Mapping[int, int],
    natives: Mapping[int, int],
    scores: Mapping[int, int],
    *,
    pin: bool,
    partly: bool,
) -> bool:
    """Change the processes of a cgroup, including those that start at the same time. Returns False if one is refused.

    :param values: {native value: new value}; a process with another native value gets that
    :param natives: {process ID: native value}, as far as they are known
    :param scores: {process ID: present value}
    :param pin: also write to processes that already have their value
    :param partly: change only the processes in `scores`
    """
    stored = stored_natives(cgroup)
    undo = {value: native for native, value in sorted(values.items(), reverse=True)}  # if two collide, the lower one
    if all(value == native for native, value in values.items()):
        undo = {}
    both, done = stored | undo, set[int]()
    for _ in range(_PASSES):
        wrong = []
        for pid, score in scores.items():
            native = natives.get(pid, both.get(score, score))
            if (value := values.get(native, native)) != score or pin:
                wrong.append((value, pid))
        if stored != both and (wrong or partly):  # first, in case this process is killed halfway
            _store_natives(cgroup, stored := both)
        if not all(_set_score_adj(pid, value) for value, pid in sorted(wrong)):  # the lowest is refused first
            return False
        if partly:
            break
        if not wrong:
            if stored != undo:
                _store_natives(cgroup, undo)
            break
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
