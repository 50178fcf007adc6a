"""`ProcessOptions`: how the pods of process nodes run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from informers.support import checked


@checked
@dataclass(frozen=True, slots=True)
class ProcessOptions:
    """How nodes run pods as processes.

    :param images: the command of each image, for containers without a command. A key without a tag stands for all tags.
    :param directory: where the files of the nodes, volumes and logs are kept. By default they are in a temporary
        directory, which is removed with the cluster.
    :param allow_root: run pods although this process belongs to root.
    :param private_mounts: mount volumes at their paths; None does so if this user may.
    :param backoff_base: seconds before the second restart of a container, doubled for each further one as in a kubelet.
    :param backoff_max: the limit of that delay, in seconds.
    """

    images: Mapping[str, Sequence[str]] = field(default_factory=dict)
    directory: str | Path | None = None
    allow_root: bool = False
    private_mounts: bool | None = None
    backoff_base: float = 10.0
    backoff_max: float = 300.0
