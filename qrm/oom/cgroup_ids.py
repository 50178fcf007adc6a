"""`CgroupIds`: the cgroup IDs of containers, which are the keys of the BPF map."""

from __future__ import annotations

import ctypes
import os
from collections.abc import Collection
from typing import NamedTuple

from qrm.cgroups import CgroupFinder, pod_uid, processes, walk
from qrm.oom.running import score_adjs
from qrm.pods import Pod

_ROOT_INODE = 1
"""The inode of a hierarchy's root. A process in a cgroup namespace sees another cgroup as the root."""

_AT_FDCWD = -100
_libc = ctypes.CDLL(None)


class _Handle(ctypes.Structure):
    """A `struct file_handle` for a cgroup."""

    _fields_ = (("length", ctypes.c_uint), ("type", ctypes.c_int), ("id", ctypes.c_uint64))


class PodCgroups(NamedTuple):
    """The IDs of a pod's cgroups, and those of all cgroups."""

    of_pod: frozenset[int]
    all: frozenset[int]
    """Empty if this process does not see all cgroups."""


class CgroupIds:
    """Finds the IDs of cgroups below `root`, and walks through all cgroups only if there are new containers.

    The kernel does not use the ID of a cgroup again for another one.
    """

    def __init__(self, root: str) -> None:
        self._root = root
        self._finder = CgroupFinder(root)
        self._ids: dict[str, int] = {}

    def find(self, containers: Collection[str]) -> dict[str, int]:
        """Return {container ID: cgroup ID} for `containers`, which are all on this node.

        Those without a cgroup are missing: they have ended, or are just starting.
        """
        self._ids = {
            container: number
            for container, path in self._finder.find(containers).items()
            if (number := self._ids.get(container) or _id(path))
        }
        return self._ids

    def unlisted(self, pod: Pod) -> set[int]:
        """Return the IDs of a pod's cgroups that belong to none of its listed containers. Call `find` before.

        The cgroup of the pause process is left out, because killing it frees nothing. So is that of the pod, whose
        entry would count for the pause process too, unless it has processes itself.
        """
        found = set()
        for path in self._finder.unlisted(pod):
            pids = processes(path)
            wanted = any(score_adjs([pid]) for pid in pids) if pids else not pod_uid(path)
            if wanted and (number := _id(path)):
                found.add(number)
        return found

    def of_pod(self, uid: str) -> PodCgroups:
        """Return the cgroups of a pod, found by its UID, and all cgroups."""
        names = (f"/pod{uid}/", f"-pod{uid.replace('-', '_')}.slice")  # of the cgroupfs and the systemd driver
        numbers = {path: number for path in walk(self._root) if (number := _id(path)) is not None}
        of_pod = frozenset(number for path, number in numbers.items() if any(name in f"{path}/" for name in names))
        return PodCgroups(of_pod, frozenset(numbers.values() if os.stat(self._root).st_ino == _ROOT_INODE else ()))


def _id(path: str) -> int | None:
    """Return the ID of a cgroup. It is the inode number, before Linux 5.5 together with the inode's generation."""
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
