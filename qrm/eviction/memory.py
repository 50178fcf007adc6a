"""Measure memory use from the cgroups, as the kubelet does for evictions. This module changes nothing.

The kubelet counts the working set: the memory that is charged to a cgroup, without the inactive page cache.
"""

import contextlib
import errno
import os
from collections.abc import Collection, Iterator
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from qrm.cgroups import CgroupFinder, children
from qrm.errors import QrmError
from qrm.pod_info import PodInfo


class Memory(NamedTuple):
    """The memory that pods can use, in bytes."""

    available: int
    capacity: int


class MemoryMeter:
    """Measures the node and its pods, with cgroup v1 or v2. Not thread-safe.

    :param root: where the hierarchy of the memory controller is mounted
    :param capacity: the node's memory without swap, in bytes; by default the memory of this machine
    :param meminfo: the file in which the kernel reports the node's huge pages
    """

    def __init__(self, root: str, capacity: int | None = None, *, meminfo: Path = Path("/proc/meminfo")) -> None:
        self._meminfo = meminfo
        self._root = Path(root)
        self._capacity = capacity or os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        self._finder = CgroupFinder(root)
        self._kubepods: Path | None = None

    def node(self, pods: Collection[PodInfo]) -> Memory:
        """Return the smaller of the kubelet's signals `memory.available` and `allocatableMemory.available`.

        `allocatableMemory.available` is the memory left under the limit of the kubepods cgroup, which contains all
        pods. The kubelet settings `kubeReserved` and `systemReserved` lower this limit.

        Memory that is reserved for huge pages is part of the node's capacity, but ordinary allocations cannot use it.
        So it is subtracted from `memory.available`. The limit of kubepods stays as it is, because the kernel compares
        this limit only with the memory that it charges to that cgroup.

        :raises QrmError: none of `pods` has a cgroup, so the kubepods cgroup cannot be located
        :raises OSError: a cgroup cannot be read
        """
        if self._kubepods is None:
            self._cgroups(pods)
        if self._kubepods is None:
            raise QrmError("no pod has a cgroup: check that the host's /sys/fs/cgroup is mounted")
        limit = _number(self._kubepods, "memory.max", "memory.limit_in_bytes") or self._capacity
        limit = min(limit, self._capacity)
        ordinary = self._capacity - _huge_pages(self._meminfo.read_text())
        available = min(ordinary - _working_set(self._root), limit - _working_set(self._kubepods))
        return Memory(max(0, available), min(limit, ordinary))

    def pods(self, pods: Collection[PodInfo]) -> list[PodInfo]:
        """Return `pods` with `used` set to their working set. A pod whose cgroup is not found is returned unchanged."""
        used = {}
        for uid, cgroup in self._cgroups(pods).items():
            try:
                used[uid] = _working_set(cgroup)
            except OSError as error:
                if error.errno not in (errno.ENOENT, errno.ENODEV):  # these two errors mean that the pod has just ended
                    raise
        return [replace(info, used=used.get(info.pod.uid, info.used)) for info in pods]

    def _cgroups(self, pods: Collection[PodInfo]) -> dict[str, Path]:
        """Return the cgroups of the pods, as {UID: path}.

        A pod's cgroup is the parent of its containers' cgroups. If the pod has no running container, the cgroup is
        found by the UID in its name.
        """
        uids = {container: info.pod.uid for info in pods for container in info.pod.containers.values()}
        found = {uids[container]: Path(path).parent for container, path in self._finder.find(uids).items()}
        if self._kubepods is None and found:
            cgroup = next(iter(found.values()))
            self._kubepods = cgroup.parents[1] if _is_qos_class(cgroup.parent) else cgroup.parent
        missing = {info.pod.uid for info in pods if not info.ended} - found.keys()
        if missing and self._kubepods is not None:
            found |= {uid: cgroup for uid, cgroup in _pod_cgroups(self._kubepods) if uid in missing}
        return found


def _huge_pages(meminfo: str) -> int:
    """Return the bytes that are reserved for huge pages, whether or not the pages are in use."""
    fields = {name.removesuffix(":"): int(value) for name, value, *_ in map(str.split, meminfo.splitlines())}
    # Hugetlb covers all page sizes. Before Linux 4.16, only the pages of the default size are listed.
    return 1024 * fields.get("Hugetlb", fields.get("HugePages_Total", 0) * fields.get("Hugepagesize", 0))


def _is_qos_class(cgroup: Path) -> bool:
    return cgroup.name.removesuffix(".slice").endswith(("burstable", "besteffort"))


def _pod_cgroups(parent: Path) -> Iterator[tuple[str, Path]]:
    """Yield the UID and the cgroup of each pod. With the systemd driver, the UID in the name has underscores."""
    for cgroup in map(Path, children(str(parent))):
        if _is_qos_class(cgroup):
            yield from _pod_cgroups(cgroup)
        else:
            yield cgroup.name.removesuffix(".slice").rpartition("pod")[2].replace("_", "-"), cgroup


def _working_set(cgroup: Path) -> int:
    stat = {name: int(value) for name, value in map(str.split, (cgroup / "memory.stat").read_text().splitlines())}
    usage = _number(cgroup, "memory.current", "memory.usage_in_bytes")
    if usage is None:  # the root cgroup of cgroup v2 has no memory.current
        usage = stat["anon"] + stat["file"]
    return max(0, usage - stat.get("total_inactive_file", stat["inactive_file"]))


def _number(cgroup: Path, *names: str) -> int | None:
    """Return the number in the first file of `names` that exists. Return None if none exists, or if it says `max`."""
    for name in names:
        with contextlib.suppress(FileNotFoundError):
            text = (cgroup / name).read_text().strip()
            return None if text == "max" else int(text)
    return None
