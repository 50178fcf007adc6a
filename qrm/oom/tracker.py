"""`ContainerTracker`: knows the running containers where no other backend does."""

from __future__ import annotations

from collections.abc import Collection, Iterable

from qrm.cgroups import CgroupFinder, check_found
from qrm.oom.order import Container
from qrm.oom.running import running_containers
from qrm.pods import Pod

__all__ = ["ContainerTracker"]


class ContainerTracker:
    """A `Backend` that changes nothing. It is needed to report kills if the kernel follows the BPF map.

    :param root: where the hierarchy of the memory controller is mounted
    """

    def __init__(self, root: str) -> None:
        self.containers: tuple[Container, ...] = ()
        self._finder = CgroupFinder(root)

    def sync(self, pods: Collection[Pod]) -> None:
        """Find the containers of all pods on the node. An empty collection changes nothing.

        :raises QrmError: this process does not see the cgroups of the node
        """
        if not pods:
            return
        self.containers = tuple(running_containers(pods, self._finder))
        if not self.containers:
            containers = [container for pod in pods for container in pod.containers.values()]
            check_found(containers, self._finder.find(containers))

    def on_kills(self, pids: Iterable[int]) -> None:
        """Forget the containers that have no other processes."""
        gone = set(pids)
        self.containers = tuple(container for container in self.containers if not gone.issuperset(container.processes))

    def remove(self, uid: str) -> None:
        """Forget the containers of a pod."""
        self.containers = tuple(container for container in self.containers if container.uid != uid)

    def close(self) -> None:
        """There is nothing to undo."""
