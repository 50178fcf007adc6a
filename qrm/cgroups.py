"""Find the cgroups of containers, and the processes in them.

Every runtime puts the container's ID into the last part of the path, but the rest differs: the cgroupfs or the systemd
driver, the root that the kubelet is configured with, a UID with underscores, or the hash of a static pod. So containers
are recognised by their IDs, which the pod's status names; no path is built from the pod. A sandboxed runtime, such as
gVisor or Kata, keeps the processes elsewhere in the cgroup of the pod, which is recognised by the UID in its name.
"""

from __future__ import annotations

import errno
import os
import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from qrm.errors import QrmError
from qrm.pods import Pod

_CONTAINER = re.compile(r"(?:(?P<kind>[a-z-]+)[-:])?(?P<id>[0-9a-f]{64})(?:\.scope)?")
_POD = re.compile(r"(?:[a-z-]+-)?pod(?P<uid>[0-9a-f]{8}(?:[-_]?[0-9a-f]{4}){3}[-_]?[0-9a-f]{12})(?:\.slice)?")

_NO_PROCESSES = (errno.ENOENT, errno.ENODEV, errno.EOPNOTSUPP, errno.ENAMETOOLONG)
"""The cgroup has just been removed, or it is threaded: then its parent lists the processes. Or a container has nested
cgroups so deeply that no path leads there, which must not hide the other containers."""


class Hierarchies(NamedTuple):
    """Where the cgroup hierarchies are mounted. With cgroup v2 both are the same."""

    map: str
    """The hierarchy whose cgroup IDs are the keys of the BPF map: Katalyst uses `cpu` on cgroup v1."""
    memory: str
    """The hierarchy in which memory is limited, and whose `cgroup.procs` this package reads."""


def hierarchies(mounts: str) -> Hierarchies:
    """Return where the cgroup hierarchies are mounted, given the text of `/proc/self/mounts`.

    :raises QrmError: there is none for the controller `cpu` or `memory`
    """
    found: dict[str, str] = {}
    for line in mounts.splitlines():
        _, path, kind, options, *_ = line.split()
        controllers = {"cgroup": {"cpu", "memory"} & set(options.split(",")), "cgroup2": {"unified"}}
        for controller in controllers.get(kind, ()):
            found.setdefault(controller, re.sub(r"\\([0-7]{3})", lambda octal: chr(int(octal[1], 8)), path))
    unified = found.get("unified")
    cpu, memory = found.get("cpu", unified), found.get("memory", unified)
    if cpu is None or memory is None:
        missing = "memory" if memory is None else "cpu"
        raise QrmError(
            f"no cgroup hierarchy with the controller {missing!r} is mounted: mount the host's /sys/fs/cgroup"
        )
    return Hierarchies(map=cpu, memory=memory)


def container_cgroups(paths: Iterable[str]) -> dict[str, str]:
    """Return the containers among the cgroups `paths`, as {container ID: path}.

    A runtime's monitor (conmon) is not a container, although the ID is part of its path.
    """
    found: dict[str, str] = {}
    for path in paths:
        match = _CONTAINER.fullmatch(path.rstrip("/").rpartition("/")[2].rpartition(".slice:")[2])
        if match and not (match["kind"] or "").endswith("conmon"):
            known = found.get(match["id"])
            if known is None or len(path) < len(known):  # a cgroup inside the container may repeat the ID
                found[match["id"]] = path
    return found


def pod_uid(cgroup: str) -> str:
    """Return the UID of the pod whose cgroup this is, or the hash of a static pod; "" for any other cgroup."""
    match = _POD.fullmatch(cgroup.rpartition("/")[2])
    return match["uid"].replace("_", "-") if match else ""  # systemd needs underscores


def check_found(containers: Collection[str], found: Collection[str]) -> None:
    """Raise `QrmError` if none of the running containers was found: this process does not see the node's cgroups."""
    if containers and not found:
        raise QrmError(
            f"none of {len(containers)} running containers has a cgroup: check that the host's /sys/fs/cgroup is "
            "mounted"
        )


def walk(root: str) -> Iterator[str]:
    """Yield every cgroup below `root`. Cgroups that are removed at the same time may be missing."""
    stack = [root]
    while stack:
        below = children(stack.pop())
        yield from below
        stack += below


def processes(cgroup: str) -> list[int]:
    """Return the IDs of the processes in a cgroup and in all cgroups below it; none if it no longer exists.

    The cgroups below that of a pod are left out, because each counts as a container.
    """
    found: list[int] = []
    below = () if pod_uid(cgroup) else walk(cgroup)  # cri-o, and systemd in a container, create more cgroups
    for path in (cgroup, *below):
        try:
            with open(f"{path}/cgroup.procs", "rb") as file:
                found += filter(None, map(int, file.read().split()))  # 0: in another PID namespace
        except OSError as error:
            if error.errno not in _NO_PROCESSES:
                raise
    return found


def is_oom_group(cgroup: str) -> bool:
    """Return whether the kernel kills all processes of a cgroup when it kills one. Never so on cgroup v1."""
    try:
        with open(f"{cgroup}/memory.oom.group", "rb") as file:
            return file.read(1) == b"1"
    except OSError as error:
        if error.errno not in _NO_PROCESSES:
            raise
        return False


def children(cgroup: str) -> list[str]:
    """Return the cgroups directly below a cgroup; none if it no longer exists."""
    try:
        if os.stat(cgroup).st_nlink == 2:  # no directory in it, as in most containers; listing the files is slow
            return []
        with os.scandir(cgroup) as entries:
            return [entry.path for entry in entries if entry.is_dir(follow_symlinks=False)]
    except OSError as error:
        if error.errno not in _NO_PROCESSES:
            raise
        return []


class CgroupFinder:
    """Finds the cgroups of containers, and walks through all cgroups only if there are new containers or pods.

    :param root: where their hierarchy is mounted; also available as the attribute `root`
    """

    def __init__(self, root: str) -> None:
        self.root = root
        self._found: dict[str, str] = {}
        self._pods: dict[str, str] = {}
        self._walked = False  # since the last call of `find` began

    def find(self, containers: Iterable[str]) -> dict[str, str]:
        """Return the cgroups of `containers`, which are all containers of interest, as {container ID: path}.

        Containers without a cgroup are missing: they have ended, or are just starting.
        """
        wanted = set(containers)
        self._walked = False
        if not wanted <= self._found.keys():
            self._found |= container_cgroups(self._walk())
        self._found = {container: self._found[container] for container in wanted & self._found.keys()}
        return dict(self._found)

    def unlisted(self, pod: Pod) -> list[str]:
        """Return the cgroups of a pod that belong to none of its listed containers, its own first. Call `find` before.

        A runtime's monitor (conmon) is left out.
        """
        if pod.starting and pod.uid not in self._pods and not self._walked:
            self._walk()  # the status names no container for as long as a postStart hook runs
        listed = {self._found[container] for container in pod.containers.values() if container in self._found}
        parents = (parent for path in listed if pod_uid(parent := os.path.dirname(path)))  # as for a static pod
        own = self._pods.get(pod.uid) or next(parents, None)
        if own is None:
            return []
        return [own, *(path for path in children(own) if path not in listed and "conmon" not in path[len(own) :])]

    def _walk(self) -> list[str]:
        """Return all cgroups, and remember those of pods."""
        paths, self._walked = list(walk(self.root)), True
        self._pods = {  # a container may imitate the cgroup of another pod inside its own
            uid: path for path in paths if (uid := pod_uid(path)) and not any(map(pod_uid, path.split("/")[:-1]))
        }
        return paths
