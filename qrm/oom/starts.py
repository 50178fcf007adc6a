"""`StartWatcher`: detects a new container before its program runs, about a second before the pod's status lists it.

inotify reports that the runtime has created a cgroup inside a pod's cgroup. The watcher then polls the new cgroup every
10 ms until the container's first process appears. At that point, the runtime still has to set up the process before it
starts the container's program.

`kubectl exec` and probes add a process to a running container. Usually the runtime does this by writing to
`cgroup.procs`, and inotify reports the write. A moment later, the runtime might set the `oom_score_adj` of the new
process, and so overwrite the value that the agent wrote. The method `StartWatcher.entered` therefore reports such a
container several times, so that the agent writes its value again. On cgroup v2, runc 1.4 and newer add the process with
CLONE_INTO_CGROUP instead of writing to `cgroup.procs`. That causes no inotify event, so the process gets its priority
only at the agent's next sync.
"""

import contextlib
import ctypes
import errno
import os
import select
import struct
import time
from collections.abc import Iterable
from dataclasses import replace

from qrm.cgroups import children, container_cgroups, pod_uid, processes
from qrm.oom.order import EXEMPT, GUARANTEED
from qrm.oom.running import namespace_ids, score_adjs
from qrm.pods import Pod

_POLL_SECONDS = 0.01
_START_TIMEOUT_SECONDS = 30.0
"""For how many seconds a new cgroup is polled. A container that starts later is detected through its pod's status."""

_REPEATS = (0.0, 0.01, 0.02, 0.04, 0.08, 0.16, 0.32, 0.64, 1.28)
"""After a process has joined a container, `entered` reports the container after each of these delays, in seconds."""

_IN_MODIFY, _IN_CREATE, _IN_DELETE = 0x2, 0x100, 0x200
_EVENT = struct.Struct("iIII")  # watch, mask, cookie, and the length of the name that follows
_libc = ctypes.CDLL(None, use_errno=True)


class StartWatcher:
    """A `qrm.agent.StartSource`. One thread may call `wait`, while other threads call `complete`.

    The watcher does not detect the containers of pods with `hostPID`. It also misses the containers of static pods,
    because their cgroups are not named after the UID of the mirror pod.

    :param root: where the hierarchy of the memory controller is mounted
    :raises OSError: inotify is not available, or `fs.inotify.max_user_instances` is reached
    """

    def __init__(self, root: str) -> None:
        self._root = root
        self._fd = _checked(_libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC), root)
        self._poll = select.poll()
        self._poll.register(self._fd, select.POLLIN)
        self._watches: set[int] = set()
        self._members: dict[int, str] = {}  # {watch descriptor of a cgroup.procs file: cgroup path of the container}
        self._due: dict[str, list[float]] = {}  # {cgroup path of a container: the times at which `entered` reports it}
        self._outdated = True
        self._cgroups: dict[str, str] = {}  # {container ID: path}
        self._starting: dict[str, float] = {}  # {container ID: the time at which to stop polling its cgroup}
        # {container ID: pod UID}. Other threads read this dict, so it is replaced instead of being modified in place.
        self._started: dict[str, str] = {}

    def wait(self, timeout: float) -> bool:
        """Return whether a container has started or was removed. Waits at most `timeout` seconds, often less.

        :raises OSError: a cgroup cannot be read or watched; the next call tries again
        """
        if self._starting or self._due:
            timeout = min(timeout, _POLL_SECONDS)
        if self._poll.poll(0 if self._outdated else 1000 * timeout):
            self._read_events()
        if self._outdated:
            self._scan()
            self._outdated = False
        started = {container: uid for container, uid in self._started.items() if container in self._cgroups}
        for container, deadline in list(self._starting.items()):
            path = self._cgroups[container]
            score = _initial_score_adj(path)
            if score is not None or time.monotonic() > deadline:
                del self._starting[container]
            if score is not None and score >= GUARANTEED:  # a lower value identifies the pause container
                started[container] = pod_uid(os.path.dirname(path))
                self._watch_members(path)  # the runtime might have created a nested cgroup since the last `_scan`
        before, self._started = self._started, started
        return started != before

    def entered(self) -> set[str]:
        """Return the cgroup of each container that has recently gained a process. Call this after each `wait`."""
        now = time.monotonic()
        due = {path for path, times in self._due.items() if times[0] <= now}
        later = {path: [each for each in times if each > now] for path, times in self._due.items()}
        self._due = {path: times for path, times in later.items() if times}
        return due

    def complete(self, pods: Iterable[Pod]) -> list[Pod]:
        """Return the pods. Add to each pod the containers that have started but are not yet listed in its status.

        The names of these containers are not known, so each container's ID is used as its name.
        """
        by_pod: dict[str, list[str]] = {}
        for container, uid in self._started.items():
            by_pod.setdefault(uid, []).append(container)
        completed = []
        for pod in pods:
            new = {each: each for each in by_pod.get(pod.uid, ()) if each not in pod.containers.values()}
            completed.append(replace(pod, containers={**pod.containers, **new}) if new else pod)
        return completed

    def close(self) -> None:
        """Stop watching."""
        if self._fd >= 0:
            os.close(self._fd)
        self._fd = -1

    def _read_events(self) -> None:
        events, offset, now = os.read(self._fd, 1 << 16), 0, time.monotonic()
        while offset < len(events):
            watch, mask, _, length = _EVENT.unpack_from(events, offset)
            offset += _EVENT.size + length
            if mask == _IN_MODIFY and watch in self._members:
                path = self._members[watch]
                # A process has joined this container. Schedule the method `entered` to return the container once after
                # each delay in `_REPEATS`. If the container is already scheduled, start the new series one polling
                # interval later. Otherwise, a flood of inotify events would make `entered` return it without pause.
                first = now + _POLL_SECONDS if path in self._due else now
                self._due[path] = sorted([*self._due.get(path, ())[:1], *(first + delay for delay in _REPEATS)])
            else:
                self._outdated = True

    def _watch_members(self, container: str) -> None:
        """Watch `cgroup.procs` in a container's cgroup, and in the nested cgroup that crun or systemd creates."""
        for path in (container, f"{container}/container", f"{container}/init.scope"):
            with contextlib.suppress(FileNotFoundError):
                watch = _libc.inotify_add_watch(self._fd, os.fsencode(f"{path}/cgroup.procs"), _IN_MODIFY)
                self._members[_checked(watch, path)] = container

    def _scan(self) -> None:
        """Find the cgroups of all containers, and watch their parent cgroups.

        An inotify event serves only as a trigger for this scan, which reads all cgroups again. So it does no harm if
        some events are lost.
        """
        watches, found, stack = set(), dict[str, str](), [self._root]
        while stack:
            path = stack.pop()
            # Add the watch before listing the children, so that a child created in between is not missed.
            with contextlib.suppress(FileNotFoundError):
                watches.add(
                    _checked(_libc.inotify_add_watch(self._fd, os.fsencode(path), _IN_CREATE | _IN_DELETE), path)
                )
            below = children(path)
            if pod_uid(path):
                found |= container_cgroups(below)
            else:  # the kubepods cgroup is directly below the root, or one level deeper if the kubelet has `cgroupRoot`
                stack += [child for child in below if path == self._root or "kubepods" in child[len(self._root) :]]
        paths = set(found.values())
        for path in paths.difference(self._members.values()):
            self._watch_members(path)
        gone = {watch for watch, path in self._members.items() if path not in paths}
        for watch in gone | (self._watches - watches):  # older kernels keep the watch after its cgroup is removed
            _libc.inotify_rm_watch(self._fd, watch)
            self._members.pop(watch, None)
        new = dict.fromkeys(found.keys() - self._cgroups.keys(), time.monotonic() + _START_TIMEOUT_SECONDS)
        self._starting = {container: end for container, end in self._starting.items() if container in found} | new
        self._watches, self._cgroups = watches, found


def _initial_score_adj(cgroup: str) -> int | None:
    """Return the `oom_score_adj` of a new container, or None if the runtime might not have set it yet.

    The container runtime starts a container through a helper process. When this helper joins the cgroup, it still has
    the runtime's own `oom_score_adj`. The helper then sets the container's value, and only afterwards creates a process
    in the container's PID namespace. This function therefore reads the value only from a process in that namespace.
    """
    inside = next((pid for pid in processes(cgroup) if len(namespace_ids(pid)) > 1), None)
    return None if inside is None else score_adjs([inside]).get(inside, EXEMPT)


def _checked(result: int, path: str) -> int:
    if result >= 0:
        return result
    number = ctypes.get_errno()
    hint = "; increase the limits in /proc/sys/fs/inotify" if number in (errno.EMFILE, errno.ENOSPC) else ""
    raise OSError(number, f"cannot watch {path}: {os.strerror(number)}{hint}")
