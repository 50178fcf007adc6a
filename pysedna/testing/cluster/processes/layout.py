"""Where the files of process nodes are, below one directory that only its owner can read."""

from __future__ import annotations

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
        """The home and default working directory of a container."""
        return self.directory / "home" / container

    def root(self, container: str) -> Path:
        """Where the private file system of a container is put together; with rewritten paths, its volumes."""
        return self.directory / "root" / container

    def log(self, container: str, restarts: int) -> Path:
        return self.directory / "logs" / container / f"{restarts}.log"

    @property
    def hosts(self) -> Path:
        """The /etc/hosts of the containers."""
        return self.directory / "hosts"

    @property
    def ports(self) -> Path:
        """A directory with a file for each port on which the pod listens."""
        return self.directory / "ports"

    def launch(self, container: str) -> Path:
        """How the container was started, for further commands in the same environment. It may contain secrets."""
        return self.directory / "launches" / f"{container}.json"


@dataclass(frozen=True, slots=True)
class Layout:
    """The paths of all nodes and pods."""

    directory: Path

    def host_path(self, node: str, path: str) -> Path:
        """The place of a hostPath of a node, so that each node has its own files."""
        return self.directory / "nodes" / node / os.path.normpath(f"/{path}").strip("/")

    @property
    def pods(self) -> Path:
        """The directory with a directory for each pod, named after its uid."""
        return self.directory / "pods"

    def pod(self, uid: str) -> PodLayout:
        return PodLayout(self.pods / uid)
