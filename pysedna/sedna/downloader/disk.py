"""`Disk`: the space that a download may use on one file system.

By default, the kubelet evicts pods when less than 10% of its disk or 5% of its inodes are free. It might even evict the
worker that is serving the previous model. So a download must leave that much free, which we call the *reserve*.

If less than the reserve is free when the download starts, we assume that the kubelet has another threshold, and allow
the use of all free space. Otherwise no worker on such a node could restart or go back to its last good model. This
decision is made only once, so that a download cannot get the exception by filling the disk itself.
"""

import os
from pathlib import Path

from pysedna.sedna.downloader.outcome import DownloadError, Failure

_RESERVED_BYTES, _RESERVED_INODES = 0.1, 0.05  # the defaults of nodefs.available and nodefs.inodesFree


class Disk:
    """The file system that holds `place`. Create the object at the start of the download. Thread-safe."""

    def __init__(self, place: Path) -> None:
        usage = os.statvfs(place)
        self._place, self._block = place, usage.f_frsize
        self.device, self.capacity = place.stat().st_dev, usage.f_blocks * usage.f_frsize
        self._reserved_blocks = _reserve(usage.f_blocks * _RESERVED_BYTES, usage.f_bavail)
        self._reserved_inodes = _reserve(usage.f_files * _RESERVED_INODES, usage.f_favail)

    def footprint(self, size: int) -> int:
        """Return how many bytes of the disk a file of `size` bytes takes, because a file takes whole blocks."""
        return size + -size % self._block

    def room(self) -> int:
        """Return how many more bytes may be written. The result is negative if a part of the reserve is in use."""
        return (os.statvfs(self._place).f_bavail - self._reserved_blocks) * self._block

    def check(self, size: int) -> None:
        """Raise DownloadError unless the reserve is still free after `size` more bytes have been written."""
        if (lacking := size - self.room()) > 0:
            raise DownloadError(Failure.NO_SPACE, f"the disk needs at least {lacking:,} more free bytes")
        if os.statvfs(self._place).f_favail < self._reserved_inodes:
            raise DownloadError(Failure.NO_SPACE, "the disk has too few free inodes for this many files")


def _reserve(desired: float, free: int) -> int:
    return int(desired) if free >= int(desired) else 0
