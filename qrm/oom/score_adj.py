"""`ScoreAdjuster`: enforces the priorities on an unpatched kernel by setting the `oom_score_adj` of processes.

`qrm.oom.order` calculates the values. The native value of a process is the `oom_score_adj` that it would have without
the agent. The victims are the containers with the lowest priority, which the kernel should kill next.
"""

import json
import logging
import os
import threading
from collections.abc import Collection, Iterable, Mapping
from contextlib import suppress

from qrm.cgroups import CgroupFinder, check_found, processes
from qrm.errors import QrmError
from qrm.oom.order import (
    GUARANTEED,
    HIGHEST,
    Container,
    adjustments,
    next_victims,
    process_adjustments,
    protected_ceiling,
)
from qrm.oom.running import (
    NATIVE,
    ContainerTracker,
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
"""For how many seconds after an OOM kill the adjuster ignores the processes that it expects to exit.

After that time, a process that still exists is ignored only if it has received SIGKILL.
"""

_AT_ONCE = 32
"""How many processes per container the adjuster reads or changes right after a kill or an `exec`.

The next `sync` handles the remaining processes.
"""


class ScoreAdjuster:
    """A `Backend` that makes the kernel kill the pods with the lowest priority first.

    Call `sync` every few seconds, because new processes might start with a different `oom_score_adj`. After a kill,
    call `on_kills` immediately, and then `sync`. When the last container with the lowest priority is gone, these calls
    raise the `oom_score_adj` of the containers with the next higher priority. Processes get their original values back
    when their pod is removed, and when `close` is called.

    The adjuster must run in the host's PID namespace, and needs write access to the host's cgroups. If the container
    runtime has CAP_SYS_RESOURCE, as it does on every real node, the adjuster needs that capability too. Without the
    capability, the adjuster can still raise the `oom_score_adj` of the containers that should be killed first. But the
    adjuster then cannot lower the `oom_score_adj` of the more important containers to protect them. The attribute
    `rejected` lists these unprotected containers.

    :param root: where the hierarchy of the memory controller is mounted (`qrm.cgroups.hierarchies`)
    """

    def __init__(self, root: str) -> None:
        self.containers: tuple[Container, ...] = ()
        """The running containers.

        The method `on_kills` removes the containers that a kill has ended. To analyse a kill with
        `qrm.oom.verdict.judge`, read this attribute before you call `on_kills`, while the killed container is in it.
        """
        self.rejected: set[str] = set()
        """The names of the containers whose `oom_score_adj` could not be lowered for lack of CAP_SYS_RESOURCE."""
        self._finder = CgroupFinder(root)
        self._lock = threading.Lock()  # `on_kills` may be called while another method runs
        # Incremented when a container is removed from `containers`. `sync` reads the cgroups without holding the lock,
        # and reads them again if this number has changed in the meantime.
        self._changes = 0
        self._values: dict[Container, int] = {}
        self._victims: set[Container] = set()
        self._ceiling = 0  # the highest `oom_score_adj` of a process that is not in one of `_victims`
        # The lowest-priority containers in which we have written the `oom_score_adj` of every process at least once.
        # After such a write, a process cannot lower its own value.
        self._pinned: set[Container] = set()
        # The lowest `oom_score_adj` to assign. It becomes 0 once the kernel has rejected an attempt to lower a value.
        self._floor = GUARANTEED
        # Killed processes that their cgroup may still list, as {process ID: `uptime` at the time of the kill}.
        self._dying: dict[int, float] = {}

    def sync(self, pods: Collection[Pod]) -> None:
        """Apply the priorities of `pods`, which are all pods on this node. An empty collection changes nothing.

        :raises QrmError: this process cannot see the containers, or lacks permission to change them
        """
        if not pods:
            return
        for _ in range(_PASSES):
            with self._lock:
                changes = self._changes
            found = self._read(pods)  # reading is the slowest step, so do it without the lock that `on_kills` needs
            with self._lock:
                if changes == self._changes:
                    self._adopt(pods, found)
                    return
        with self._lock:
            self._adopt(pods, self._read(pods))

    def on_kills(self, pids: Iterable[int]) -> None:
        """React to OOM kills. If a container has ended, apply the order of the remaining containers.

        This method reads and changes at most 32 processes per container, no matter how many the container has.

        :param pids: the processes that the kernel killed since the last call
        :raises QrmError: for the same reasons as `sync`
        """
        killed = set(pids)
        with self._lock:
            self._remember_dying(killed)
            hit = [container for container in self.containers if not container.processes.keys().isdisjoint(killed)]
            # `hit` is empty if the killed process started after the last sync, so that we do not know its container.
            # The kernel most likely chose a container with the lowest priority, so check those containers in that case.
            ended = {container for container in hit or self._victims if self._ends_with(container, killed)}
            if not ended:
                return
            self._changes += 1
            self.containers = tuple(container for container in self.containers if container not in ended)
            before = self._values
            self._plan()
            self._apply([each for each in self.containers if self._values.get(each) != before.get(each)], urgent=True)

    def on_entered(self, cgroups: Collection[str]) -> None:
        """Set the `oom_score_adj` of processes that have just joined a container. See `qrm.oom.starts`.

        :param cgroups: the paths of the containers' cgroups
        :raises QrmError: for the same reasons as `sync`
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
        """Restore the original `oom_score_adj` in the containers of a pod. An unknown UID is not an error."""
        with self._lock:
            leaving = [container for container in self.containers if container.uid == uid]
            if leaving:
                self._changes += 1
                self.containers = tuple(container for container in self.containers if container.uid != uid)
                self._plan_and_apply(leaving)

    def close(self) -> None:
        """Restore the original `oom_score_adj` in all containers."""
        with self._lock:
            containers, self.containers = self.containers, ()
            self._plan_and_apply(containers)

    def _read(self, pods: Collection[Pod]) -> tuple[Container, ...]:
        for pid, killed in self._dying.copy().items():
            ended = not 0 < start_time(pid) <= killed  # a process that started after the kill has reused the ID
            if ended or (uptime() - killed >= _DYING_SECONDS and not is_killed(pid)):
                del self._dying[pid]
        found = tuple(running_containers(pods, self._finder, dying=self._dying.copy()))
        if not found:
            containers = [container for pod in pods for container in pod.containers.values()]
            check_found(containers, self._finder.find(containers))
        return found

    def _adopt(self, pods: Collection[Pod], found: tuple[Container, ...]) -> None:
        rejected, self.rejected = self.rejected, set()
        before, self.containers = self.containers, found
        present = {container.cgroup for container in self.containers}
        left = [container for container in before if container.cgroup not in present]
        # `_read` has just read the `oom_score_adj` of every process. Pass the containers as `just_read`, so that their
        # values are not read a second time. Containers that are new in this sync must be read again, because the
        # runtime might have been in the middle of setting their values, for example for the pause process.
        self._plan_and_apply(left, just_read=set(found).intersection(before))
        if self.rejected and not rejected:
            logger.warning(
                "cannot protect %d containers, such as %s: the kernel refused to decrease their oom_score_adj; "
                "give CAP_SYS_RESOURCE to this process",
                len(self.rejected),
                min(self.rejected),
            )

    def _plan(self) -> None:
        self._values = adjustments(self.containers, floor=self._floor)
        self._victims = next_victims(self.containers)
        self._ceiling = protected_ceiling(self._values[victim] for victim in self._victims)
        self._pinned &= self._victims

    def _plan_and_apply(self, left: Iterable[Container], *, just_read: Collection[Container] = ()) -> None:
        """Compute and write the `oom_score_adj` of all containers.

        :param left: containers that are no longer tracked. They get their original values back.
        """
        self._plan()
        try:
            self._apply([*self.containers, *left], just_read=just_read)
        finally:
            # `_plan` assumed that we may give negative `oom_score_adj` values to the more important containers. If the
            # kernel has rejected such a value, compute all values again, this time without lowering any below 0.
            if self.rejected and self._floor < 0:
                self._floor, self.rejected = 0, set()
                self._plan_and_apply(())

    def _ends_with(self, container: Container, killed: Collection[int]) -> bool:
        """Return whether a container will have no process left once the `killed` processes have exited."""
        listed = processes(self._path(container))
        own = {*listed, *container.processes}.intersection(killed)
        if own and (container.oom_group or any(is_init(pid, listed[:_AT_ONCE]) for pid in own)):
            self._remember_dying(listed)  # the kernel also kills the container's other processes
        left = [pid for pid in listed if pid not in self._dying]
        return len(left) <= _AT_ONCE and not any(score_adjs([pid]) for pid in left)

    def _remember_dying(self, pids: Iterable[int]) -> None:
        self._dying |= dict.fromkeys(pids, uptime())

    def _path(self, container: Container) -> str:
        return self._finder.root + container.cgroup

    def _apply(
        self, containers: Iterable[Container], *, just_read: Collection[Container] = (), urgent: bool = False
    ) -> None:
        """Write the planned `oom_score_adj` to each process that lacks it, lowest-priority containers first.

        If writing fails for one container, the other containers are still updated, and the first error is then raised.

        :param urgent: in each container, change only the `_AT_ONCE` processes that have the highest values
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
        """Write a container's planned `oom_score_adj`, or restore its original values if no value is planned for it.

        :param scores: the container's processes, as {process ID: current value}
        :param partly: whether `scores` contains only some of the container's processes
        """
        path, victim = self._path(container), container in self._victims
        natives = native_values(stored_natives(path), scores)
        if (value := self._values.get(container)) is not None:
            ceiling = self._ceiling if self._floor < 0 and not victim else HIGHEST
            chosen = (native for pid, native in natives.items() if native > container.native and pid not in self._dying)
            values = process_adjustments({container.native, *chosen}, value, ceiling)
            # A process can lower its own `oom_score_adj`, but not below the value that a privileged process last wrote.
            # A process in a lowest-priority container could exploit this: it raises its own value to the one that we
            # want, so that we skip the write, and later lowers the value to escape the kill. To prevent that, write to
            # each process of such a container once, even if its value is already right.
            pin = victim and container not in self._pinned
            if _rewrite(path, values, natives, scores, pin=pin, partly=partly):
                if victim and not partly:
                    self._pinned.add(container)
                if not victim and max(values.values()) > 0:
                    self.rejected.add(container.name)
                return
            self.rejected.add(container.name)
            # The kernel rejected the new `oom_score_adj`. The processes might still have values that we wrote when the
            # priorities were different. Those values are wrong now, so restore the original values.
            scores = score_adjs(scores if partly else processes(path))
        if not _rewrite(path, {}, natives, scores, pin=False, partly=partly):
            self.rejected.add(container.name)


class ScoreRestorer(ContainerTracker):
    """Tracks the containers, and once undoes the changes that a killed `ScoreAdjuster` has left in them."""

    _is_done = False

    def sync(self, pods: Collection[Pod]) -> None:
        """See `ContainerTracker.sync`."""
        super().sync(pods)
        if pods and not self._is_done:
            self._is_done = True
            for container in self.containers:
                path = self._finder.root + container.cgroup
                with suppress(FileNotFoundError):  # the container has just ended
                    if stored := stored_natives(path):
                        natives = native_values(stored, container.processes)
                        _rewrite(path, {}, natives, container.processes, pin=False, partly=False)


def _rewrite(
    cgroup: str,
    values: Mapping[int, int],
    natives: Mapping[int, int],
    scores: Mapping[int, int],
    *,
    pin: bool,
    partly: bool,
) -> bool:
    """Set the `oom_score_adj` of a cgroup's processes, and return False if the kernel rejects a value.

    Processes that start while this function runs are changed too. A native value is the `oom_score_adj` that a process
    would have without the agent.

    :param values: {native value: new value}; a process whose native value is not listed is set to its native value
    :param natives: {process ID: native value} for the processes whose native value is known
    :param scores: {process ID: current value}
    :param pin: write the value even to processes that already have it, so that they cannot lower it again
    :param partly: change only the processes in `scores`
    """
    stored = stored_natives(cgroup)
    # `undo` maps each new `oom_score_adj` back to the original value. If two original values get the same new value,
    # `undo` keeps the lower of the two.
    undo = {value: native for native, value in sorted(values.items(), reverse=True)}
    if all(value == native for native, value in values.items()):
        undo = {}
    both, done = stored | undo, set[int]()
    for _ in range(_PASSES):
        wrong = []
        for pid, score in scores.items():
            native = natives.get(pid, both.get(score, score))
            if (value := values.get(native, native)) != score or pin:
                wrong.append((value, pid))
        # Save the original values in an extended attribute of the cgroup before changing any process. If the agent is
        # killed halfway, it can then restore the values after its restart.
        if stored != both and (wrong or partly):
            _store_natives(cgroup, stored := both)
        # The kernel rejects only values that are too low. Write the lowest value first, to notice a rejection early.
        if not all(_set_score_adj(pid, value) for value, pid in sorted(wrong)):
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
    """Set the `oom_score_adj` of a process. Return False if the kernel does not allow lowering the value that far."""
    path = f"/proc/{pid}/oom_score_adj"
    try:
        file = os.open(path, os.O_WRONLY)
    except FileNotFoundError, ProcessLookupError:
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
