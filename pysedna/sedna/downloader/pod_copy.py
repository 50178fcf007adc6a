"""The pod's own copy of the files behind one URL, and the disk space that a download may use.

Several URLs of a worker can share a directory, so a download touches only its own files. A *record* lists these files
with their hashes. The files are prepared in another directory, and are moved into place after the record is written. So
the record also lists whatever an interrupted attempt has left behind.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

import msgspec

from pysedna.sedna.downloader.archives import unpack
from pysedna.sedna.downloader.blob import Blob
from pysedna.sedna.downloader.cache import Cache
from pysedna.sedna.downloader.listing import File, Listing, read_record, write_record
from pysedna.sedna.downloader.outcome import DownloadError, Failure

_EVICTION_THRESHOLD = 0.1  # by default, a kubelet evicts pods when less than this fraction of its disk is available
_THREADS, _BATCH = 4, 256  # how many files are downloaded at the same time, and how many files may wait for a thread


class _Record(msgspec.Struct, frozen=True):
    request: str
    commit: str
    files: tuple[File, ...]


class PodCopy:
    """The files that `request`, a hash of the URL, has put into `directory`.

    :param state: a directory on the same volume as `directory`, which only this download uses.
    """

    def __init__(self, request: str, directory: Path, state: Path) -> None:
        self._request, self.directory, self.state = request, directory, state
        self._record, self._staged = state / "record.json", state / "staged"
        state.mkdir(parents=True, exist_ok=True)

    def intact_commit(self) -> str | None:
        """Return the `commit` of the listing that was installed, or None if the copy is missing or damaged."""
        record = read_record(self._record, _Record)
        if record is None or record.request != self._request or not all(map(self._is_intact, record.files)):
            return None
        return record.commit

    def paths(self) -> list[Path]:
        """Return the paths of the files in the record."""
        record = read_record(self._record, _Record)
        return [self.directory / file.path for file in record.files] if record else []

    def install(self, listing: Listing, cache: Cache, fetch: Callable[[Blob], None]) -> None:
        """Replace the copy with the verified files of a listing. `fetch` downloads what the cache lacks."""
        for path in self.paths():
            path.unlink(missing_ok=True)
        shutil.rmtree(self._staged, ignore_errors=True)
        self._staged.mkdir()
        with cache.lease(listing):
            can_link = self._can_link(cache.lock_file)
            self._make_room(cache, 0 if can_link else sum(file.size for file in listing.files))
            files: dict[str, File] = {}
            reserve = partial(self._reserve, cache)
            for listed, (blob, file) in zip(listing.files, _provide(listing.files, cache, fetch), strict=True):
                if listed.origin is not None and listed.origin.unpack_into is not None:
                    unpacked = unpack(blob, file.path, self._staged, listed.origin.unpack_into, reserve)
                    files |= {each.path: each for each in unpacked}
                    continue
                if not (can_link or listed.has_size):
                    self._make_room(cache, file.size)
                target = self._staged / file.path
                target.parent.mkdir(parents=True, exist_ok=True)
                target.unlink(missing_ok=True)
                (os.link if can_link else shutil.copyfile)(blob, target)
                files[file.path] = file
            write_record(self._record, _Record(self._request, listing.commit, tuple(files.values())))
            self._move_into_place()

    def _move_into_place(self) -> None:
        for folder, _, names in os.walk(self._staged):
            target = self.directory / Path(folder).relative_to(self._staged)
            target.mkdir(parents=True, exist_ok=True)
            for name in names:
                Path(folder, name).replace(target / name)
        shutil.rmtree(self._staged)

    def _make_room(self, cache: Cache, copied: int) -> None:
        """Make sure that the running downloads and a copy of `copied` bytes fit on the disks. Raises DownloadError."""

        def lacking() -> int:
            writes = [(cache.directory, cache.expected_bytes()), (self.state, copied)]
            return max(
                sum(size for other, size in writes if other.stat().st_dev == place.stat().st_dev) - free_bytes(place)
                for place, _ in writes
            )

        if (needed := lacking()) > 0:
            cache.make_room(needed)
        if (needed := lacking()) > 0:
            raise DownloadError(Failure.NO_SPACE, f"the disk needs {needed / 1e6:.1f} MB more free space")

    def _reserve(self, cache: Cache, size: int) -> None:
        """Make room for a file from an archive. An archive has many files, so the cache is read only if necessary."""
        if size > free_bytes(self.state):
            self._make_room(cache, size)

    def _can_link(self, file: Path) -> bool:
        """Return whether a hard link to `file` can be created in the pod's volume. Hard links cannot cross volumes."""
        probe = self._staged / "probe"
        try:
            os.link(file, probe)
        except OSError:
            return False
        probe.unlink()
        return True

    def _is_intact(self, file: File) -> bool:
        try:
            with (self.directory / file.path).open("rb") as content:
                return file.matches(content)
        except OSError:
            return False


def free_bytes(place: Path) -> int:
    """Return how many bytes a download may write to the disk that holds `place`.

    By default, the kubelet evicts pods when less than 10% of the disk is free. It might even evict the worker that is
    serving the previous model. So the download must leave 10% of the disk free. If less than 10% is free before the
    download, we assume that the kubelet is configured with a different threshold, and allow the use of all free space.
    """
    disk = shutil.disk_usage(place)
    reserve = int(disk.total * _EVICTION_THRESHOLD)
    return disk.free - reserve if disk.free >= reserve else disk.free


def _provide(files: Sequence[File], cache: Cache, fetch: Callable[[Blob], None]) -> Iterator[tuple[Path, File]]:
    """Yield the result of `Cache.provide` for each file.

    A dataset has many small files, and each file takes a round trip. So several files are downloaded at the same time.
    """
    for start in range(0, len(files), _BATCH):
        with ThreadPoolExecutor(_THREADS, thread_name_prefix="download") as pool:
            provided = list(pool.map(lambda file: cache.provide(file, fetch), files[start : start + _BATCH]))
        yield from provided
