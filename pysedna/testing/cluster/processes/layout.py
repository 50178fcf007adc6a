"""The file paths of the nodes that run pods as processes.

All files are below one directory that only its owner can read.
"""

import os
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class PodLayout:
    """The paths of one pod."""

    directory: Path

    def volume(self, name: str) -> Path:
        return self.directory / "volumes" / name

    def home(self, container: str) -> Path:
        """Return a container's home directory, which is also its default working directory."""
        return self.directory / "home" / container

    def root(self, container: str) -> Path:
        """Return the directory in which a container's private file system is assembled.

        If the node does not use mount namespaces, this directory holds symlinks to the container's volumes instead.
        """
        return self.directory / "root" / container

    def log(self, container: str, restarts: int) -> Path:
        return self.directory / "logs" / container / f"{restarts}.log"

    @property
    def hosts(self) -> Path:
        """The file that the pod's containers see as /etc/hosts."""
        return self.directory / "hosts"

    @property
    def ports(self) -> Path:
        """A directory with a file for each port on which the pod listens."""
        return self.directory / "ports"

    def launch(self, container: str) -> Path:
        """Return the file that records how a container was started. The file may contain secrets.

        Probes and `kubectl exec` read the file to run further commands in the same environment.
        """
        return self.directory / "launches" / f"{container}.json"


@dataclass(frozen=True, slots=True)
class Layout:
    """The paths of all nodes and pods."""

    directory: Path

    def host_path(self, node: str, path: str) -> Path:
        """Return the real location of a hostPath. Each node has its own directory, so nodes do not share files."""
        return self.directory / "nodes" / node / os.path.normpath(f"/{path}").strip("/")

    @property
    def pods(self) -> Path:
        """The directory that contains one subdirectory per pod, named after the pod's UID."""
        return self.directory / "pods"

    def pod(self, uid: str) -> PodLayout:
        return PodLayout(self.pods / uid)
