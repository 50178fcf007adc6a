"""Read the running containers of pods from the cgroups and /proc. This module changes nothing.

The native value of a process is the `oom_score_adj` that the process would have if the agent had not changed it.
"""

import contextlib
import json
import os
import signal
import threading
import time
from collections.abc import Collection, Iterable, Mapping
from dataclasses import replace
from pathlib import Path

from qrm.cgroups import CgroupFinder, check_found, is_oom_group, process_cgroup, processes
from qrm.errors import QrmError
from qrm.oom.order import EXEMPT, GUARANTEED, HIGHEST, Container
from qrm.pods import Pod

NATIVE = "user.qrm.oom_score_adj"
"""The name of an extended attribute of a container's cgroup, in which the agent saves the original `oom_score_adj`.

The attribute contains {current `oom_score_adj`: original `oom_score_adj`} as JSON. It exists as long as the container
does, so it survives a restart of the agent. The keys are values and not process IDs, because a process that is forked
later inherits its parent's changed value. The agent can restore such a process without having seen it before. The
function `native_values` describes what happens to an `oom_score_adj` that is not in the mapping.
"""


def running_containers(pods: Iterable[Pod], finder: CgroupFinder, *, dying: Collection[int] = ()) -> list[Container]:
    """Return the containers of `pods` that have at least one process, not counting the processes in `dying`.

    A pod can have cgroups that belong to no container in its status. Each such cgroup is also treated as a container,
    unless it contains only infrastructure processes such as pause.

    :raises QrmError: this process sees no processes of other containers
    """
    pods = list(pods)
    cgroups = finder.find(container for pod in pods for container in pod.containers.values())
    found, hidden = [], 0
    for pod in pods:
        # If a container has started but is not yet in the pod's status, its name is unknown, and `pod.containers` has
        # the container's ID in place of the name. Collect only the real names, for use in display names.
        names = {name for name, container in pod.containers.items() if name != container}
        paths = {cgroups[container]: name for name, container in pod.containers.items() if container in cgroups}
        for path in (*paths, *finder.unlisted(pod)):
            name, listed = paths.get(path), processes(path)
            # Count the containers whose processes seem to be hidden in a PID namespace that we cannot see. The cgroup
            # of such a container exists, but lists no processes. A container whose cgroup is gone has simply ended.
            hidden += name is not None and not listed and os.path.exists(path)
            alive = [pid for pid in listed if pid not in dying]
            scores = score_adjs(alive)
            if not (scores if name is None else alive):
                continue
            natives = set(native_values(stored_natives(path), scores).values())
            native = min(natives, default=EXEMPT)
            inner = process_cgroup(path)
            with contextlib.suppress(FileNotFoundError):  # the container has just ended
                found.append(
                    Container(
                        name=f"{pod}/{name}" if name in names and len(names) > 1 else str(pod),
                        priority=pod.priority,
                        automatic=pod.automatic,
                        native=native,
                        uid=pod.uid,
                        cgroup=path.removeprefix(finder.root),
                        cgroup_id=os.stat(inner).st_ino,
                        oom_group=is_oom_group(path) or is_oom_group(inner),
                        in_guaranteed_pod=pod.guaranteed,
                        processes=scores,
                        raised=frozenset(natives - {native}),
                    )
                )
    if hidden and found and all(os.getpid() in container.processes for container in found):
        raise QrmError(
            f"cannot see the processes of {hidden} containers: run in the host's PID namespace (hostPID: true)"
        )
    return found


def native_values(stored: Mapping[int, int], scores: Mapping[int, int]) -> dict[int, int]:
    """Return {process ID: the `oom_score_adj` that the process would have without the agent}.

    A current value that is a key of `stored` was written by the agent, and is translated back. Any other value was
    presumably chosen by the process itself, and is returned unchanged.

    However, no result is below the `oom_score_adj` that the node originally gave to the container. A process can get
    below that value only after the agent has lowered the container's values, so it could not do so without the agent.

    :param stored: {current value: original value}, as `stored_natives` returns it for the container
    :param scores: {process ID: current value}
    """
    granted = min(stored.values(), default=GUARANTEED)
    return {pid: stored.get(score, max(score, granted)) for pid, score in scores.items()}


def score_adjs(pids: Iterable[int]) -> dict[int, int]:
    """Return {process ID: oom_score_adj}, omitting processes that have ended or whose value is below `GUARANTEED`."""
    found = {}
    for pid in pids:
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            found[pid] = _score_adj(pid)
    return {pid: value for pid, value in found.items() if value >= GUARANTEED}


def stored_natives(cgroup: str) -> dict[int, int]:
    """Return {current `oom_score_adj`: original `oom_score_adj`} from the cgroup's extended attribute `NATIVE`.

    The result is empty if the attribute is missing or invalid.
    """
    try:
        stored = json.loads(os.getxattr(cgroup, NATIVE))  # type: ignore[attr-defined,unused-ignore]  # Linux only
        natives = {int(value): int(native) for value, native in stored.items()}
    except OSError, ValueError, TypeError, AttributeError, OverflowError, RecursionError:
        return {}
    return natives if all(GUARANTEED <= each <= HIGHEST for each in (*natives, *natives.values())) else {}


def uptime() -> float:
    """Return the seconds since the boot."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)  # type: ignore[attr-defined,unused-ignore]  # Linux only


def start_time(pid: int) -> float:
    """Return when a process started, in seconds since the boot, or 0 if the process has ended."""
    fields = _proc(pid, "stat").rpartition(")")[2].split()
    return int(fields[19]) / os.sysconf("SC_CLK_TCK") if fields else 0


def is_init(pid: int, others: Iterable[int]) -> bool:
    """Return whether `pid` is a container's init process, so that its exit also ends the processes in `others`.

    A container might run another container inside itself. The result is False for the init process of such an inner
    container. Such an inner init process is recognised in two ways: its PID namespace is nested more deeply than a
    normal container's, or some of the processes in `others` are outside its PID namespace.
    """
    inside = namespace_ids(pid)
    if len(inside) != 2 or inside[-1] != "1":
        return False
    return all(len(ids) >= len(inside) for other in others if (ids := namespace_ids(other)))


def is_killed(pid: int) -> bool:
    """Return whether a process has received SIGKILL, and has not ended yet."""
    pending = int("".join(_status(pid, "ShdPnd")) or "0", 16)
    return bool(pending & 1 << (signal.SIGKILL - 1))


def namespace_ids(pid: int) -> list[str]:
    """Return the IDs of a process in its PID namespaces, the innermost last, or an empty list if it has ended."""
    return _status(pid, "NSpid")


def measure_memory(container: Container) -> Container:
    """Return a copy of the container in which `used` is the current memory use of its largest process."""
    return replace(container, used=max(map(_used, container.processes), default=0))


def machine_memory() -> int:
    """Return the machine's memory and swap, in bytes."""
    return _kilobytes("/proc/meminfo", "MemTotal", "SwapTotal")


def _score_adj(pid: int) -> int:
    # This runs for every process on the node, and os.open takes half the time of open().
    file = os.open(f"/proc/{pid}/oom_score_adj", os.O_RDONLY)
    try:
        return int(os.read(file, 16))
    finally:
        os.close(file)


def _proc(pid: int, name: str) -> str:
    try:
        return Path(f"/proc/{pid}/{name}").read_text(errors="replace")
    except FileNotFoundError, ProcessLookupError:
        return ""


def _status(pid: int, field: str) -> list[str]:
    return _proc(pid, "status").partition(f"\n{field}:")[2].partition("\n")[0].split()


def _used(pid: int) -> int:
    try:
        return _kilobytes(f"/proc/{pid}/status", "VmRSS", "VmSwap", "VmPTE")
    except FileNotFoundError, ProcessLookupError:
        return 0


def _kilobytes(path: str, *names: str) -> int:
    lines = (line.partition(":") for line in Path(path).read_text(errors="replace").splitlines())
    return sum(int(value.split()[0]) << 10 for name, _, value in lines if name in names)


class ContainerTracker:
    """A `Backend` that tracks the running containers without changing them.

    To report kills, the agent must know the running containers. `ScoreAdjuster` normally provides them. This class
    provides them when `ScoreAdjuster` is not used, for example because the kernel follows the BPF map.

    :param root: where the hierarchy of the memory controller is mounted
    """

    def __init__(self, root: str) -> None:
        self.containers: tuple[Container, ...] = ()
        self._finder = CgroupFinder(root)
        self._lock = threading.Lock()  # `on_kills` may be called while another method runs
        self._dying: set[int] = set()  # killed processes stay in their cgroup until they are scheduled and can exit

    def sync(self, pods: Collection[Pod]) -> None:
        """Find the containers of all pods on the node. An empty collection changes nothing.

        :raises QrmError: this process does not see the cgroups of the node
        """
        if not pods:
            return
        with self._lock:
            self._dying = set(filter(start_time, self._dying))
            self.containers = tuple(running_containers(pods, self._finder, dying=self._dying))
        if not self.containers:
            containers = [container for pod in pods for container in pod.containers.values()]
            check_found(containers, self._finder.find(containers))

    def on_entered(self, cgroups: Collection[str]) -> None:
        """Do nothing, because a cgroup's entry in the BPF map also covers new processes in that cgroup."""

    def on_kills(self, pids: Iterable[int]) -> None:
        """Stop tracking the containers that end because these processes were killed."""
        gone = set(pids)
        with self._lock:
            self._dying |= gone
            for container in self.containers:
                if container.oom_group and not gone.isdisjoint(container.processes):
                    self._dying.update(container.processes)
            self.containers = tuple(each for each in self.containers if each.processes.keys() - self._dying)

    def remove(self, uid: str) -> None:
        """Forget the containers of a pod."""
        with self._lock:
            self.containers = tuple(container for container in self.containers if container.uid != uid)

    def close(self) -> None:
        """Do nothing, because the tracker has made no changes to undo."""
