"""`ProcessOptions`, the options for nodes that run pods as processes."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from informers.support import checked


@checked
@dataclass(frozen=True, slots=True)
class ProcessOptions:
    """How nodes run pods as processes.

    :param images: maps an image name to a command. A container that uses the image runs this command unless it
        specifies its own. An image name without a tag matches all tags.
    :param directory: the directory for the nodes' files, volumes and logs. The default is a temporary directory, which
        is removed when the cluster stops.
    :param allow_root: whether to run pods even if this process runs as root.
    :param private_mounts: whether to mount volumes at their mount paths in a private mount namespace. With None,
        private mounts are used if the current user is allowed to create them.
    :param backoff_base: seconds before the second restart of a container. As in a kubelet, the delay doubles with each
        further restart.
    :param backoff_max: the maximum delay before a restart, in seconds.
    """

    images: Mapping[str, Sequence[str]] = field(default_factory=dict)
    directory: str | Path | None = None
    allow_root: bool = False
    private_mounts: bool | None = None
    backoff_base: float = 10.0
    backoff_max: float = 300.0
