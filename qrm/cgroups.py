"""Find the cgroups of containers, and the processes in them.

Every runtime puts the container's ID into the last component of the cgroup path. The rest of the path depends on the
cgroup driver (cgroupfs or systemd) and on the kubelet's cgroup root. The path may also spell the pod's UID with
underscores, or contain a static pod's hash instead of the UID. So this module does not build paths from a pod. It takes
the container IDs from the pod's status, and searches the existing cgroups for them.

A sandboxed runtime, such as gVisor or Kata, does not put the processes into the container's cgroup. It keeps them
elsewhere in the pod's cgroup. This module recognises the pod's cgroup by the UID in its name.
"""

import errno
import os
import re
from collections.abc import Collection, Iterable, Iterator
from typing import NamedTuple

from qrm.errors import QrmError
from qrm.pods import Pod

_CONTAINER = re.compile(r"(?:(?P<kind>[a-z-]+)[-:])?(?P<id>[0-9a-f]{64})(?:\.scope)?")
# The systemd driver puts the names of all ancestors before "pod", including the cgroup root, which can have any name.
_POD = re.compile(r"(?:.+-)?pod(?P<uid>[0-9a-f]{8}(?:[-_]?[0-9a-f]{4}){3}[-_]?[0-9a-f]{12})(?:\.slice)?")

_NO_PROCESSES = (errno.ENOENT, errno.ENODEV, errno.EOPNOTSUPP, errno.ENAMETOOLONG)
"""If reading a cgroup fails with one of these errors, the cgroup is treated as having no processes.

The errors have three causes. The cgroup may have just been removed. It may be a threaded cgroup, whose processes only
its parent lists. Or its path may be too long, because a container has nested cgroups very deeply. Raising an error for
a long path would let one container keep the agent from finding all the others.
"""


class Hierarchies(NamedTuple):
    """The mount points of the cgroup hierarchies. With cgroup v2, both fields have the same value."""

    map: str
    """The hierarchy whose cgroup IDs are the keys of the BPF map. On cgroup v1 this is `cpu`, as in Katalyst."""
    memory: str
    """The hierarchy of the memory controller. This package reads `cgroup.procs` from this hierarchy."""


def hierarchies(mounts: str) -> Hierarchies:
    """Return where the cgroup hierarchies are mounted, given the text of `/proc/self/mounts`.

    :raises QrmError: no hierarchy is mounted for the controller `cpu` or `memory`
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
    """Return {container ID: path} for each cgroup in `paths` that belongs to a container.

    The cgroup of CRI-O's container monitor (conmon) is skipped, although its path also contains the container ID.
    """
    found: dict[str, str] = {}
    for path in paths:
        match = _CONTAINER.fullmatch(path.rstrip("/").rpartition("/")[2].rpartition(".slice:")[2])
        if match and not (match["kind"] or "").endswith("conmon"):
            known = found.get(match["id"])
            if known is None or len(path) < len(known):  # a nested cgroup may have the container's ID in its name too
                found[match["id"]] = path
    return found


def pod_uid(cgroup: str) -> str:
    """Return the pod UID (or the hash of a static pod) in the name of a pod's cgroup; "" for any other cgroup."""
    match = _POD.fullmatch(cgroup.rpartition("/")[2])
    return match["uid"].replace("_", "-") if match else ""  # the systemd driver writes the UID with underscores


def check_found(containers: Collection[str], found: Collection[str]) -> None:
    """Raise `QrmError` if containers are running, but no cgroup was found for any of them.

    That result means that this process cannot see the node's cgroups.
    """
    if containers and not found:
        raise QrmError(
            f"none of {len(containers)} running containers has a cgroup: check that the host's /sys/fs/cgroup is "
            "mounted"
        )


def walk(root: str) -> Iterator[str]:
    """Yield every cgroup below `root`. A cgroup might be skipped if it is removed during the walk."""
    stack = [root]
    while stack:
        below = children(stack.pop())
        yield from below
        stack += below


def processes(cgroup: str) -> list[int]:
    """Return the IDs of the processes in a cgroup and its descendants, or an empty list if the cgroup no longer exists.

    For the cgroup of a pod, the descendants are left out, because each child cgroup is treated as a separate container.
    """
    found: list[int] = []
    below = () if pod_uid(cgroup) else walk(cgroup)  # CRI-O creates nested cgroups, and so does systemd in a container
    for path in (cgroup, *below):
        try:
            with open(f"{path}/cgroup.procs", "rb") as file:
                # A process that is not visible in our PID namespace is listed as 0, and is skipped.
                found += filter(None, map(int, file.read().split()))
        except OSError as error:
            if error.errno not in _NO_PROCESSES:
                raise
    return found


def process_cgroup(container: str) -> str:
    """Return the cgroup in which the runtime has started the processes of a container, given the container's cgroup.

    With the systemd driver on cgroup v2, crun puts the processes and their memory settings into a child cgroup, whose
    name can be configured.
    """
    below = children(container)
    return below[0] if len(below) == 1 and len(processes(below[0])) == len(processes(container)) else container


def is_oom_group(cgroup: str) -> bool:
    """Return whether the OOM killer kills all processes of a cgroup together. Always False on cgroup v1."""
    try:
        with open(f"{cgroup}/memory.oom.group", "rb") as file:
            return file.read(1) == b"1"
    except OSError as error:
        if error.errno not in _NO_PROCESSES:
            raise
        return False


def children(cgroup: str) -> list[str]:
    """Return the cgroups directly below a cgroup, or an empty list if the cgroup no longer exists."""
    try:
        # A link count of 2 means that there are no subdirectories, as in most containers. Skip the slow listing then.
        if os.stat(cgroup).st_nlink == 2:
            return []
        with os.scandir(cgroup) as entries:
            return [entry.path for entry in entries if entry.is_dir(follow_symlinks=False)]
    except OSError as error:
        if error.errno not in _NO_PROCESSES:
            raise
        return []


class CgroupFinder:
    """Finds the cgroups of containers. It caches the paths, and scans the hierarchy only for new containers or pods.

    :param root: the mount point of the cgroup hierarchy; also available as the attribute `root`
    """

    def __init__(self, root: str) -> None:
        self.root = root
        self._found: dict[str, str] = {}
        self._pods: dict[str, str] = {}
        self._walked = False  # whether the cgroup hierarchy has been scanned since the last call of `find` began

    def find(self, containers: Iterable[str]) -> dict[str, str]:
        """Return the cgroups of `containers`, as {container ID: path}.

        Pass all containers of interest in each call, because this method forgets the paths of all other containers. The
        result omits containers without a cgroup. Such containers have ended, or are just starting.
        """
        requested = set(containers)
        self._walked = False
        if not requested <= self._found.keys():
            self._found |= container_cgroups(self._walk())
        self._found = {container: self._found[container] for container in requested & self._found.keys()}
        return dict(self._found)

    def unlisted(self, pod: Pod) -> list[str]:
        """Return the pod's own cgroup, followed by the child cgroups that match no container in `pod.containers`.

        Call `find` first. The cgroups of CRI-O's container monitor (conmon) are left out.
        """
        if pod.starting and pod.uid not in self._pods and not self._walked:
            # Scan for the pod's cgroup. A starting pod might have processes although its status lists no running
            # container, for example during a postStart hook.
            self._walk()
        listed = {self._found[container] for container in pod.containers.values() if container in self._found}
        # Normally, a pod's cgroup is named after the pod's UID. A static pod is the exception: we know only the UID of
        # its mirror pod, which appears in no cgroup name. So fall back to the parent of one of the containers' cgroups.
        parents = (parent for path in listed if pod_uid(parent := os.path.dirname(path)))
        own = self._pods.get(pod.uid) or next(parents, None)
        if own is None:
            return []
        return [own, *(path for path in children(own) if path not in listed and "conmon" not in path[len(own) :])]

    def _walk(self) -> list[str]:
        """Return all cgroups, and remember which of them are the cgroups of pods."""
        paths, self._walked = list(walk(self.root)), True
        # Ignore a pod cgroup that is nested in another pod's cgroup. A container could create one to impersonate a pod.
        self._pods = {
            uid: path for path in paths if (uid := pod_uid(path)) and not any(map(pod_uid, path.split("/")[:-1]))
        }
        return paths
