"""`CgroupIds`: the cgroup IDs of containers, which are the keys of the BPF map."""

import ctypes
import os
from collections.abc import Collection
from typing import NamedTuple

from qrm.cgroups import CgroupFinder, pod_uid, processes, walk
from qrm.oom.running import score_adjs
from qrm.pods import Pod

_ROOT_INODE = 1
"""The inode number of the root cgroup of the whole machine.

If the mounted root has another number, this process is in a cgroup namespace and sees only a part of the hierarchy.
"""

_AT_FDCWD = -100
_libc = ctypes.CDLL(None)


class _Handle(ctypes.Structure):
    """A `struct file_handle` for a cgroup."""

    _fields_ = (("length", ctypes.c_uint), ("type", ctypes.c_int), ("id", ctypes.c_uint64))


class PodCgroups(NamedTuple):
    """The IDs of one pod's cgroups, and the IDs of all cgroups on the node."""

    of_pod: frozenset[int]
    all: frozenset[int]
    """The IDs of all cgroups; empty if this process cannot see the whole hierarchy."""


class CgroupIds:
    """Finds the IDs of the cgroups below `root`. It scans the whole hierarchy only if there are new containers.

    The kernel never reuses a cgroup ID, so the IDs can be cached.
    """

    def __init__(self, root: str) -> None:
        self._root = root
        self._finder = CgroupFinder(root)
        self._ids: dict[str, int] = {}
        self._started: set[str] = set()  # the containers whose cgroups have had a process

    def find(self, containers: Collection[str]) -> dict[str, int]:
        """Return {container ID: cgroup ID} for `containers`, which must be all containers on this node.

        Containers without a cgroup are missing from the result: they have ended, or are just starting. A container is
        also missing if all its processes have ended, although the runtime has not removed its cgroup yet.
        """
        paths = self._finder.find(containers)
        running = {container for container, path in paths.items() if not _is_empty(path)}
        self._started = running | self._started.intersection(paths)
        self._ids = {
            container: number
            for container, path in paths.items()
            if container in running or container not in self._started
            if (number := self._ids.get(container) or _id(path))
        }
        return self._ids

    def unlisted(self, pod: Pod) -> set[int]:
        """Return the IDs of a pod's cgroups that belong to no container in `pod.containers`. Call `find` first.

        The pause process must not get an entry in the BPF map, because killing it frees no memory. So its cgroup is
        left out. The pod's own cgroup is usually left out too, because an entry for it would apply to all cgroups below
        it, including that of the pause process. It is included only if processes run directly in it.
        """
        found = set()
        for path in self._finder.unlisted(pod):
            pids = processes(path)
            needs_entry = any(score_adjs([pid]) for pid in pids) if pids else not pod_uid(path)
            if needs_entry and (number := _id(path)):
                found.add(number)
        return found

    def of_pod(self, uid: str) -> PodCgroups:
        """Return the cgroup IDs of the pod with this UID, together with the IDs of all cgroups on the node."""
        # The name of a pod's cgroup has two spellings: one for the cgroupfs driver and one for the systemd driver.
        names = (f"/pod{uid}/", f"-pod{uid.replace('-', '_')}.slice")
        numbers = {path: number for path in walk(self._root) if (number := _id(path)) is not None}
        of_pod = frozenset(number for path, number in numbers.items() if any(name in f"{path}/" for name in names))
        return PodCgroups(of_pod, frozenset(numbers.values() if os.stat(self._root).st_ino == _ROOT_INODE else ()))


def _is_empty(path: str) -> bool:
    """Return whether a cgroup has no processes. On cgroup v1, only a cgroup that has been removed counts as empty."""
    try:
        with open(f"{path}/cgroup.events", "rb") as events:
            return b"populated 0" in events.read()
    except OSError:
        return not os.path.exists(path)


def _id(path: str) -> int | None:
    """Return the ID of a cgroup, or None if the cgroup does not exist.

    The ID is the cgroup's inode number. Before Linux 5.5, the ID also contains the inode's generation number.
    """
    handle = _Handle(length=8)
    if (
        _libc.name_to_handle_at(_AT_FDCWD, os.fsencode(path), ctypes.byref(handle), ctypes.byref(ctypes.c_int()), 0)
        == 0
    ):
        return int(handle.id)
    try:
        return os.stat(path).st_ino
    except FileNotFoundError:
        return None
