"""A cache of downloaded files on a node, so that new pods need not download them again.

Several processes may use the cache at the same time. Each download deletes the files whose leases have ended, but only
those of its own namespace and user ID.

The file `blobs/DIGEST` holds the bytes of one file that have been downloaded so far, and `receipts/DIGEST` may hold the
hash of these bytes. The module `blob` describes both.

A *listing* is the list of files behind one URL at one point in time. The file `leases/WORKER-REVISION-LISTING.STATE` is
a *lease*, which says that a worker needs the blobs of a listing. The *revision* identifies the worker's pod template. A
job that runs to completion has no revision, and its leases lack that part of the name. A blob without a lease is
deleted. Deleting a blob cannot harm a running pod, because each pod has its own copy of the files.

A lease is *pending* until its download is *complete*. A complete lease becomes *kept* when a process names its revision
as the revision that last worked. The worker may have to go back to these files, and the files behind their URL may have
been overwritten by then. So each later pod of that revision gets the kept files without asking the source.

A download *supersedes* the worker's pending and complete leases of the same revision. If the download has a revision
without a kept lease, the worker is trying a new template. Such a download supersedes all leases of the worker, except
for the leases of the revision that last worked. So a restarted pod of the old template spares the download for the new
template, and a worker still has finished downloads of only two revisions.

A lease never ends while a process that has taken or kept the lease is running. Otherwise the lease ends in any of these
cases:

- A download that supersedes the lease has finished.
- The lease is pending, and a download that supersedes the lease has started.
- The lease is pending, and its download has failed for lack of space.
- The lease is kept, and another lease of the worker becomes kept.
- No process has taken or kept the lease for 30 days, or for a year if the lease has a revision. A limit is needed
  because the cache is not told when a job is deleted. But a service may run for months without starting a pod.
- Another download needs the space. The leases that would expire first end first.
"""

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
from pysedna.sedna.downloader.disk import Disk
from pysedna.sedna.downloader.listing import File, Listing, read_record, write_record
from pysedna.sedna.downloader.outcome import DownloadError, Failure, exit_code

LEASE_SECONDS, REVISION_LEASE_SECONDS = 30 * 24 * 3600, 365 * 24 * 3600
_PENDING, _COMPLETE, _KEPT = ".pending", ".complete", ".kept"


class Cache:
    """One worker's view of the cache in `directory`. `worker` is any string that identifies the worker across its pods.

    :param revision: the revision of the pod template for which this process downloads, or "".
    :param keep: the revision of the pod template that last worked, or "".
    :raises OSError: the directory cannot be written.
    """

    def __init__(self, directory: Path, worker: str, *, revision: str = "", keep: str = "") -> None:
        # Pods may run with different user IDs, and a user cannot append to a partial download that another user has
        # created. So each user ID has its own subdirectory.
        self.directory = directory / str(os.geteuid())
        self._blobs, self._leases, self._worker = self.directory / "blobs", self.directory / "leases", digest(worker)
        self._receipts = self.directory / "receipts"
        self._prefix = f"{self._worker}-{digest(revision)}" if revision else self._worker
        self._kept_prefix = f"{self._worker}-{digest(keep)}" if keep else None
        self.directory.mkdir(0o700, parents=True, exist_ok=True)
        self.disk = Disk(self.directory)
        for folder in (self._blobs, self._receipts, self._leases):
            folder.mkdir(exist_ok=True)
        self.lock_file = self.directory / "lock"
        self.lock_file.touch()

    def complete_listings(self, *, own: bool = False) -> list[Listing]:
        """Return the file lists of all finished downloads of any worker, in the order in which a pod should try them.

        The lists for this worker's revision come first. Otherwise the most recently used list comes first, but kept
        lists come last, because keeping renews a lease although no pod has used its files.

        :param own: leave out the downloads of other workers.
        """

        def rank(lease: Path) -> tuple[bool, bool, float]:
            is_for_this_revision = _has_revision(lease) and _prefix(lease) == self._prefix
            return not is_for_this_revision, lease.suffix == _KEPT, -lease.stat().st_mtime

        with _locked(self.lock_file):
            leases = self._leases.glob(f"{self._worker}-*" if own else "*")
            return _listings(sorted((lease for lease in leases if lease.suffix != _PENDING), key=rank))

    def kept_listings(self) -> list[Listing]:
        """Return the file list that is kept for this worker's revision, if any.

        If the worker has a kept list, a pod without a revision was made from a template that is older than revisions.
        """
        with _locked(self.lock_file):
            return _listings(sorted(self._leases.glob(f"{self._prefix}-*{_KEPT}")))

    def expected_bytes(self) -> int:
        """Return how many more bytes of the disk the downloads of all running processes need."""
        with _locked(self.lock_file):
            return self._missing_bytes([lease for lease in self._leases.glob(f"*{_PENDING}") if _is_held(lease)])

    @contextmanager
    def keeping(self) -> Iterator[None]:
        """Protect the download for the revision that last worked from all processes, and renew its lease."""
        with ExitStack() as until_the_end:
            with _locked(self.lock_file):
                if lease := self._keep():
                    held = until_the_end.enter_context(lease.open("rb"))
                    fcntl.flock(held, fcntl.LOCK_SH)
                    os.utime(held.fileno())
                    # Renew the lease again at the end, so that a full disk loses the new download first.
                    until_the_end.callback(os.utime, held.fileno())
            yield

    @contextmanager
    def lease(self, listing: Listing) -> Iterator[None]:
        """Protect the cached files in `listing` from deletion, by creating a lease file that lists them.

        If the `with` block succeeds, the files of the superseded downloads lose their protection. If the block fails
        for lack of space, the files that only this download needs are deleted. After any other failure, these files
        stay, so that the next attempt can resume.
        """
        content = msgspec.json.encode(listing)
        pending = self._leases / f"{self._prefix}-{digest(content.decode())}{_PENDING}"
        complete = pending.with_suffix(_COMPLETE)

        def is_replaced(lease: Path) -> bool:
            return lease == pending or (lease != complete and lease.suffix != _PENDING and self._supersedes(lease))

        with self._ending_if_full(pending), ExitStack() as until_the_end:
            with _locked(self.lock_file):
                held = until_the_end.enter_context(pending.open("wb", buffering=0))
                fcntl.flock(held, fcntl.LOCK_SH)  # the lock tells other processes that this process is still running
                held.write(content)
                if self._missing_bytes([pending]):
                    self._end_leases(lambda lease: lease.suffix == _PENDING and self._supersedes(lease))
            yield
            with _locked(self.lock_file):
                write_record(complete, listing)
                held.close()
                self._end_leases(is_replaced)

    def make_room(self, needed: int, *, spares_revisions: bool) -> None:
        """Free `needed` bytes by deleting downloads that no running process is using, in the order of their expiry.

        If deleting all these downloads would free fewer than `needed` bytes, nothing is deleted.

        :param spares_revisions: keep the downloads that have a revision, to which a worker may have to go back.
        """
        with _locked(self.lock_file):
            leases = sorted(self._leases.iterdir(), key=lambda lease: (_expiry(lease), lease.suffix == _KEPT))
            idle = [lease for lease in leases if not (_is_held(lease) or (spares_revisions and _has_revision(lease)))]
            for count in range(len(idle) + 1):
                in_use = self._sizes([lease for lease in leases if lease not in idle[:count]])
                if sum(self._footprint(blob) for blob in self._blobs.iterdir() if blob.name not in in_use) >= needed:
                    self._end_leases(idle[:count].__contains__)
                    return

    def provide(self, file: File, fetch: Callable[[Blob], None]) -> tuple[Path, File]:
        """Complete and verify the cached copy of `file`. Return the copy's path, and the result of `Blob.complete`.

        Call this method inside a `with lease(...)` block, so that no other process deletes the copy.
        """
        path = self._blobs / file.digest
        with _locked(path) as content:
            return path, Blob(file, content, self._receipts / file.digest).complete(fetch)

    @contextmanager
    def _ending_if_full(self, lease: Path) -> Iterator[None]:
        try:
            yield
        except (DownloadError, OSError) as error:
            if exit_code(error) is Failure.NO_SPACE:
                with _locked(self.lock_file):
                    self._end_leases(lambda each: each == lease)
            raise

    def _keep(self) -> Path | None:
        """Return the kept lease of the revision that last worked, or None if the cache has no such download.

        A complete lease becomes kept if necessary. The caller must hold the lock of the cache.
        """
        if self._kept_prefix is None:
            return None
        if kept := self._find(self._kept_prefix, _KEPT):
            return kept[0]
        formerly_kept = list(self._leases.glob(f"{self._worker}-*{_KEPT}"))
        # If the worker was started before downloads had revisions, the download that last worked has no revision.
        without_revision = [] if formerly_kept else self._find(self._worker, _COMPLETE)
        if not (complete := self._find(self._kept_prefix, _COMPLETE) or without_revision):
            return None
        lease = complete[0].rename(self._leases / f"{self._kept_prefix}-{complete[0].stem.rpartition('-')[2]}{_KEPT}")
        lease.touch()  # the lease may have expired
        # If a user has gone back to the formerly kept revision, this process is about to need that revision's files.
        for own in formerly_kept:
            if _prefix(own) == self._prefix:
                own.replace(own.with_suffix(_COMPLETE))
        self._end_leases(formerly_kept.__contains__)
        return lease

    def _supersedes(self, lease: Path) -> bool:
        if _prefix(lease) == self._prefix:
            return lease.suffix != _KEPT
        is_new_template = self._prefix != self._worker and not self._find(self._prefix, _KEPT)
        return is_new_template and lease.name.startswith(self._worker) and _prefix(lease) != self._kept_prefix

    def _find(self, prefix: str, state: str) -> list[Path]:
        """Return the leases of one worker and revision that are in the given state."""
        return [lease for lease in self._leases.glob(f"*{state}") if _prefix(lease) == prefix]

    def _end_leases(self, is_over: Callable[[Path], bool]) -> None:
        """Delete expired leases and the leases for which `is_over` is true. Then delete the unprotected files.

        A lease is a file that protects the files of one download from deletion. The lease of a running process is
        never deleted. The caller must hold the lock of the cache.
        """
        for lease in self._leases.iterdir():
            if (is_over(lease) or _expiry(lease) < time.time()) and not _is_held(lease):
                lease.unlink()
        needed = self._sizes(list(self._leases.iterdir()))
        for file in (*self._blobs.iterdir(), *self._receipts.iterdir()):
            if file.name not in needed:
                file.unlink()

    def _missing_bytes(self, leases: list[Path]) -> int:
        def missing(file: File) -> int:
            needs_receipt = file.origin is not None and not (self._receipts / file.digest).exists()
            rest = max(0, self.disk.footprint(file.size) - self._footprint(self._blobs / file.digest))
            return rest + (self.disk.footprint(1) if needs_receipt else 0)

        return sum({file.digest: missing(file) for listing in _listings(leases) for file in listing.files}.values())

    def _footprint(self, blob: Path) -> int:
        return self.disk.footprint(size_of(blob))

    def _sizes(self, leases: list[Path]) -> dict[str, int]:
        """Return the full size of each file that these leases protect, keyed by the file's name in the cache."""
        return {file.digest: file.size for listing in _listings(leases) for file in listing.files}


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


def _listings(leases: list[Path]) -> list[Listing]:
    return [listing for lease in leases if (listing := read_record(lease, Listing))]


def _prefix(lease: Path) -> str:
    """Return the part of a lease's name that identifies the worker and the revision."""
    return lease.stem.rpartition("-")[0]


def _has_revision(lease: Path) -> bool:
    return "-" in _prefix(lease)


def _expiry(lease: Path) -> float:
    return lease.stat().st_mtime + (REVISION_LEASE_SECONDS if _has_revision(lease) else LEASE_SECONDS)
