"""A cache of model files on a node, so that new pods need not download them again.

Several processes may use the cache at the same time.

The file `blobs/DIGEST` is a *blob*, which holds the bytes of one model file that have been downloaded so far. Nothing
records that a blob is complete or intact. Instead, each pod verifies the blob's hash. So a blob that a power cut or an
administrator has damaged is never mistaken for a good file.

A *listing* is the list of files that a Model needs from one commit. The file `leases/WORKER-LISTING.STATE` is a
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
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

import msgspec

from pysedna.sedna.hub.files import File, Listing
from pysedna.sedna.hub.outcome import DownloadError, Failure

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
        self.directory.mkdir(0o700, parents=True, exist_ok=True)
        self._blobs.mkdir(exist_ok=True)
        self._leases.mkdir(exist_ok=True)
        self.lock_file = self.directory / "lock"
        self.lock_file.touch()

    def complete_listings(self) -> list[Listing]:
        """Return the file lists of all completed downloads of any worker, with the most recently used list first."""
        with _locked(self.lock_file):
            leases = sorted(self._leases.glob(f"*{_COMPLETE}"), key=lambda lease: -lease.stat().st_mtime)
            return [listing for lease in leases if (listing := read_listing(lease))]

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
                write_listing(complete, listing)
                held.close()
                self._end_leases(is_replaced)

    def make_room(self, needed: int) -> None:
        """Delete the cached files that no running process is using, to free `needed` bytes.

        If deleting these files would free fewer than `needed` bytes, nothing is deleted.
        """
        with _locked(self.lock_file):
            in_use = self._sizes([lease for lease in self._leases.iterdir() if _is_held(lease)])
            if sum(size_of(blob) for blob in self._blobs.iterdir() if blob.name not in in_use) >= needed:
                self._end_leases(lambda lease: True)

    def provide(self, file: File, fetch: Callable[[File, BinaryIO], None]) -> Path:
        """Return the path of the cached copy of `file`, after completing its download and verifying its hash.

        Call this method inside a `with lease(...)` block, so that no other process deletes the copy.

        :param fetch: a function that appends the missing bytes to the cached copy.
        :raises DownloadError: the bytes that the hub has sent do not match the file's hash.
        """
        path = self._blobs / file.digest
        with _locked(path) as blob:
            while True:
                had_bytes = blob.seek(0, os.SEEK_END) > 0
                if blob.tell() < file.size:
                    fetch(file, blob)
                if file.matches(blob):
                    os.fsync(blob.fileno())
                    return path
                blob.truncate(0)
                # The file has the wrong hash. If this download continued a partial file, the bytes that were already on
                # disk may have been damaged, so download the whole file once more.
                if not had_bytes:
                    raise DownloadError(Failure.INCOMPLETE, f"{file.path} does not have the hash {file.digest}")

    def _is_own(self, lease: Path, state: str) -> bool:
        return lease.name.startswith(self._worker) and lease.suffix == state

    def _end_leases(self, is_over: Callable[[Path], bool]) -> None:
        """Delete expired leases and the leases for which `is_over` is true. Then delete the unprotected model files.

        A lease is a file that protects the model files of one download from deletion. The lease of a running process is
        never deleted. The caller must hold the lock of the cache.
        """
        for lease in self._leases.iterdir():
            if (is_over(lease) or _is_expired(lease)) and not _is_held(lease):
                lease.unlink()
        needed = self._sizes(list(self._leases.iterdir()))
        for blob in self._blobs.iterdir():
            if blob.name not in needed:
                blob.unlink()

    def _missing_bytes(self, leases: list[Path]) -> int:
        return sum(max(0, size - size_of(self._blobs / name)) for name, size in self._sizes(leases).items())

    def _sizes(self, leases: list[Path]) -> dict[str, int]:
        """Return the full size of each file that these leases protect, keyed by the file's name in the cache."""
        listings = filter(None, map(read_listing, leases))
        return {file.digest: file.size for listing in listings for file in listing.files}


def read_listing(path: Path) -> Listing | None:
    """Return the Listing (a list of model files) that is stored at `path`, or None if it is missing or damaged."""
    with suppress(OSError, ValueError, msgspec.DecodeError):
        return msgspec.json.decode(path.read_bytes(), type=Listing)
    return None


def write_listing(path: Path, listing: Listing) -> None:
    """Write a Listing (a list of model files) to `path`, and sync it to the disk so that it survives a power cut.

    If the file already has this content, only its modification time is updated.
    """
    if read_listing(path) == listing:
        return path.touch()
    with path.open("wb") as file:
        file.write(msgspec.json.encode(listing))
        file.flush()
        return os.fsync(file.fileno())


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
