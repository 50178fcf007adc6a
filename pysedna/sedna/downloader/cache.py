"""A cache of downloaded files on a node, so that new pods need not download them again.

Several processes may use the cache at the same time.

The file `blobs/DIGEST` holds the bytes of one file that have been downloaded so far, and `receipts/DIGEST` may hold the
hash of these bytes. The module `blob` describes both.

A *listing* is the list of files behind one URL at one point in time. The file `leases/WORKER-LISTING.STATE` is a
*lease*, which says that a worker needs the blobs of a listing. A blob without a lease is deleted. Deleting a blob
cannot harm a running pod, because each pod has its own copy of the files. A lease never ends while the process that
took it is running. After that process has exited, the lease ends in any of these cases:

- The worker has finished downloading another listing.
- The lease belongs to an unfinished download, and the worker has started another download.
- The worker has not started a pod for 30 days. This limit is needed because the cache is not told when a job is
  deleted.
- Another download needs the space.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import BinaryIO

import msgspec

from pysedna.sedna.downloader.blob import Blob
from pysedna.sedna.downloader.listing import File, Listing, read_record, write_record

LEASE_SECONDS = 30 * 24 * 3600
_PENDING, _COMPLETE = ".pending", ".complete"


class Cache:
    """One worker's view of the cache in `directory`. `worker` is any string that identifies the worker across its pods.

    :raises OSError: the directory cannot be written.
    """

    def __init__(self, directory: Path, worker: str) -> None:
        # Pods may run with different user IDs, and a user cannot append to a partial download that another user has
        # created. So each user ID has its own subdirectory.
        self.directory = directory / str(os.geteuid())
        self._blobs, self._leases, self._worker = self.directory / "blobs", self.directory / "leases", digest(worker)
        self._receipts = self.directory / "receipts"
        self.directory.mkdir(0o700, parents=True, exist_ok=True)
        for folder in (self._blobs, self._receipts, self._leases):
            folder.mkdir(exist_ok=True)
        self.lock_file = self.directory / "lock"
        self.lock_file.touch()

    def complete_listings(self) -> list[Listing]:
        """Return the file lists of all completed downloads of any worker, with the most recently used list first."""
        with _locked(self.lock_file):
            leases = sorted(self._leases.glob(f"*{_COMPLETE}"), key=lambda lease: -lease.stat().st_mtime)
            return [listing for lease in leases if (listing := read_record(lease, Listing))]

    def expected_bytes(self) -> int:
        """Return how many bytes all running processes have yet to download."""
        with _locked(self.lock_file):
            return self._missing_bytes([lease for lease in self._leases.iterdir() if _is_held(lease)])

    @contextmanager
    def lease(self, listing: Listing) -> Iterator[None]:
        """Protect the cached files in `listing` from deletion, by creating a lease file that lists them.

        If the `with` block succeeds, the files of this worker's earlier download lose their protection.
        """
        content = msgspec.json.encode(listing)
        pending = self._leases / f"{self._worker}-{digest(content.decode())}{_PENDING}"
        complete = pending.with_suffix(_COMPLETE)

        def is_replaced(lease: Path) -> bool:
            return lease == pending or (lease != complete and self._is_own(lease, _COMPLETE))

        with ExitStack() as until_the_end:
            with _locked(self.lock_file):
                held = until_the_end.enter_context(pending.open("wb", buffering=0))
                fcntl.flock(held, fcntl.LOCK_SH)  # the lock tells other processes that this process is still running
                held.write(content)
                if self._missing_bytes([pending]):
                    self._end_leases(lambda lease: self._is_own(lease, _PENDING))
            yield
            with _locked(self.lock_file):
                write_record(complete, listing)
                held.close()
                self._end_leases(is_replaced)

    def make_room(self, needed: int) -> None:
        """Free `needed` bytes by deleting downloads that no running process is using, the least recently used first.

        If deleting all these downloads would free fewer than `needed` bytes, nothing is deleted.
        """
        with _locked(self.lock_file):
            kept = sorted(self._leases.iterdir(), key=lambda lease: lease.stat().st_mtime)
            idle = [lease for lease in kept if not _is_held(lease)]
            for count in range(len(idle) + 1):
                in_use = self._sizes([lease for lease in kept if lease not in idle[:count]])
                if sum(size_of(blob) for blob in self._blobs.iterdir() if blob.name not in in_use) >= needed:
                    self._end_leases(idle[:count].__contains__)
                    return

    def provide(self, file: File, fetch: Callable[[Blob], None]) -> tuple[Path, File]:
        """Complete and verify the cached copy of `file`. Return the copy's path, and the result of `Blob.complete`.

        Call this method inside a `with lease(...)` block, so that no other process deletes the copy.
        """
        path = self._blobs / file.digest
        with _locked(path) as content:
            return path, Blob(file, content, self._receipts / file.digest).complete(fetch)

    def _is_own(self, lease: Path, state: str) -> bool:
        return lease.name.startswith(self._worker) and lease.suffix == state

    def _end_leases(self, is_over: Callable[[Path], bool]) -> None:
        """Delete expired leases and the leases for which `is_over` is true. Then delete the unprotected files.

        A lease is a file that protects the files of one download from deletion. The lease of a running process is
        never deleted. The caller must hold the lock of the cache.
        """
        for lease in self._leases.iterdir():
            if (is_over(lease) or _is_expired(lease)) and not _is_held(lease):
                lease.unlink()
        needed = self._sizes(list(self._leases.iterdir()))
        for file in (*self._blobs.iterdir(), *self._receipts.iterdir()):
            if file.name not in needed:
                file.unlink()

    def _missing_bytes(self, leases: list[Path]) -> int:
        return sum(max(0, size - size_of(self._blobs / name)) for name, size in self._sizes(leases).items())

    def _sizes(self, leases: list[Path]) -> dict[str, int]:
        """Return the full size of each file that these leases protect, keyed by the file's name in the cache."""
        listings = filter(None, (read_record(lease, Listing) for lease in leases))
        return {file.digest: file.size for listing in listings for file in listing.files}


def digest(text: str) -> str:
    """Return a short hash that can be part of the name of a file."""
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def size_of(path: Path) -> int:
    """Return the size of a file in bytes; 0 if the file does not exist."""
    try:
        return path.stat().st_size
    except FileNotFoundError:
        return 0


@contextmanager
def _locked(path: Path) -> Iterator[BinaryIO]:
    with path.open("a+b") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        yield file


def _is_held(lease: Path) -> bool:
    with lease.open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        return False


def _is_expired(lease: Path) -> bool:
    return lease.stat().st_mtime < time.time() - LEASE_SECONDS
