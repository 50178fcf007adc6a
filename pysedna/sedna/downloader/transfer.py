"""Moves the bytes of a file from a source into a blob. Retries, resuming and time limits are the same for all sources.

The requests are asynchronous only so that we can use `asyncio.timeout`. That timeout limits the total time of a
request, even if a server sends one byte at a time.
"""

import asyncio
import re
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager, suppress
from typing import NamedTuple, Protocol

from pysedna.sedna.downloader.blob import Blob
from pysedna.sedna.downloader.disk import Disk
from pysedna.sedna.downloader.listing import File, Listing
from pysedna.sedna.downloader.outcome import ChangedError, DownloadError, Failure, UnavailableError, UnreachableError

LOOKUP_SECONDS, LOOKUP_ATTEMPTS = 45.0, 3  # the limits for one step of a lookup
STALL_SECONDS, STALL_BYTES = 120.0, 1 << 16  # a download fails if fewer than STALL_BYTES arrive within STALL_SECONDS
CONNECT_SECONDS, SILENCE_SECONDS = 10.0, 30.0  # the times after which a connection counts as lost
RETRY_SECONDS = 2.0
_LOG_SECONDS = 5.0


class Part(NamedTuple):
    """The bytes of a file from the offset `start` on, and the checksums that the server states for the whole file."""

    start: int
    chunks: AsyncIterator[bytes]
    checksums: Mapping[str, str]


class Source(Protocol):
    """The files behind one URL. The methods raise DownloadError.

    An earlier download can replace the source only if its listing was made for the same `identity` and `revision`.
    """

    identity: str
    revision: str

    def look_up(self) -> Listing:
        """Return the current files. Raises UnavailableError if an earlier download may be used instead."""

    def read(self, listing: Listing, file: File, offset: int) -> AbstractAsyncContextManager[Part]:
        """Open the listed version of a file at `offset` or at an earlier byte. Several threads may call this method.

        If the size of the file is unknown, the chunks must end with an UnreachableError when the connection is cut.
        """


def patiently[T](request: Callable[[], Awaitable[T]]) -> T:
    """Return the result of one step of a lookup, and retry if the server is unreachable.

    If the server is unreachable, the caller falls back to a cached download, which may be outdated. A single lost
    connection should not have that effect, so the step is tried several times.
    """

    async def retry() -> T:
        for _ in range(LOOKUP_ATTEMPTS - 1):
            with suppress(UnreachableError):
                return await request()
            await asyncio.sleep(RETRY_SECONDS)
        return await request()

    try:
        return asyncio.run(asyncio.wait_for(retry(), LOOKUP_SECONDS))
    except TimeoutError:
        raise UnreachableError(f"no complete answer within {LOOKUP_SECONDS:g} s") from None


def is_transient(status: int) -> bool:
    """Return whether an HTTP status reports a problem of the server or of a proxy, and says nothing about the file."""
    return status >= 500 or status in (407, 408, 429)


def status_error(status: int, detail: str) -> DownloadError:
    """Return the error for an unexpected HTTP status of a web server or an S3 store.

    A presigned URL expires, and old models get deleted. A server reports these cases with 400, 401, 403, 404 or 410,
    and a proxy that blocks the server uses the same codes. So every status permits the use of an earlier download.
    """
    if is_transient(status):
        return UnreachableError(detail)
    if status in (401, 403):
        return UnavailableError(Failure.REJECTED, f"the server denies access: {detail}")
    if status in (404, 410):
        return UnavailableError(Failure.NOT_FOUND, f"the server has no such file: {detail}")
    return UnavailableError(Failure.INCOMPLETE, f"unexpected answer: {detail}")


def range_start(headers: Mapping[str, str]) -> int | None:
    """Return the offset at which the body of a partial response starts, or None for any other response."""
    part = re.match(r"bytes (\d{1,20})-", headers.get("content-range", ""))
    return int(part[1]) if part else None


class Transfer:
    """Downloads the files of a listing.

    :param disk: the disk that holds the blobs.
    :param log: is called with messages about the progress and about retries.
    """

    def __init__(self, source: Source, listing: Listing, disk: Disk, log: Callable[[str], None]) -> None:
        self._source, self._listing, self._disk, self._log = source, listing, disk, log

    def fetch(self, blob: Blob) -> None:
        """Append the rest of a file to its blob. Raises DownloadError, or OSError if writing fails."""
        try:
            asyncio.run(self._fetch(blob))
        except TimeoutError:
            message = f"{blob.file.path}: fewer than {STALL_BYTES} bytes have arrived in {STALL_SECONDS:g} s"
            raise DownloadError(Failure.INCOMPLETE, message) from None

    async def _fetch(self, blob: Blob) -> None:
        async with asyncio.timeout(STALL_SECONDS) as deadline:
            progress = _Progress(blob.file, deadline, self._log)
            while not blob.is_full:
                try:
                    await self._append(blob, progress)
                    return
                except UnreachableError as error:
                    self._log(f"{blob.file.path}: {error}; trying again from byte {blob.size}")
                    await asyncio.sleep(RETRY_SECONDS)

    async def _append(self, blob: Blob, progress: _Progress) -> None:
        file = blob.file
        async with self._source.read(self._listing, file, blob.size) as (position, chunks, checksums):
            if position > blob.size:
                raise UnreachableError("the answer is not the requested part of the file")
            blob.expect(checksums)
            async for chunk in chunks:
                end = position + len(chunk)
                if file.has_size and end > file.size:
                    raise ChangedError(f"{file.path} has more than the listed {file.size} bytes")
                self._disk.check(end - blob.size)
                # A server that ignores the Range header resends bytes that we already have. Skip those bytes.
                blob.append(chunk[blob.size - position :])
                progress.reach(position := end)
        if position < max(file.size, blob.size):
            raise UnreachableError("the answer has ended early")


class _Progress:
    """Extends the deadline for downloading a file while bytes keep arriving, and logs the progress."""

    def __init__(self, file: File, deadline: asyncio.Timeout, log: Callable[[str], None]) -> None:
        self._file, self._deadline, self._log = file, deadline, log
        self._mark, self._logged = 0, time.monotonic()

    def reach(self, position: int) -> None:
        if position < self._mark + STALL_BYTES:
            return
        self._mark = position
        self._deadline.reschedule(asyncio.get_running_loop().time() + STALL_SECONDS)
        if time.monotonic() >= self._logged + _LOG_SECONDS:
            self._logged = time.monotonic()
            total = f" of {self._file.size / 1e6:.0f}" if self._file.has_size else ""
            self._log(f"{self._file.path}: {position / 1e6:.0f}{total} MB")
