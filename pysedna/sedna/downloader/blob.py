"""A *blob* is the cached copy of a file. During the download, the blob holds the bytes that have arrived so far.

A power cut or an administrator may have damaged a blob, so each pod verifies the blobs that it uses. A hub states the
hash of each file in advance. Other servers often state no hash at all. For their files, we hash the bytes as they
arrive, and store that hash in a *receipt*. Bytes that no receipt covers are downloaded again.
"""

import hashlib
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import BinaryIO

import msgspec

from pysedna.sedna.downloader.checksums import has_checksums
from pysedna.sedna.downloader.listing import File, hash_content, read_record, write_record
from pysedna.sedna.downloader.outcome import DownloadError, Failure

RECEIPT_BYTES = 1 << 23  # a process that is killed loses at most this many bytes of a file that needs a receipt


class _Receipt(msgspec.Struct, frozen=True):
    """The SHA-256 of the first `size` bytes of a blob, and the checksums that the server has stated for the file."""

    size: int
    sha256: str
    checksums: dict[str, str]
    is_verified: bool


class Blob:
    """The blob of `file`. The caller has opened `content` for appending, and has locked it."""

    def __init__(self, file: File, content: BinaryIO, receipt: Path) -> None:
        self.file, self._content, self._receipt = file, content, receipt
        self.size = content.seek(0, os.SEEK_END)
        self._hash, self._checksums, self._is_verified = hashlib.sha256(), dict[str, str](), False
        if file.origin is not None:
            self._keep_what_the_receipt_covers()

    @property
    def is_full(self) -> bool:
        """Whether all bytes of the file are known to have arrived."""
        return self._is_verified or (self.file.has_size and self.size >= self.file.size)

    def expect(self, checksums: Mapping[str, str]) -> None:
        """Note checksums that the complete file must have."""
        self._checksums |= checksums

    def append(self, data: bytes) -> None:
        """Store the next bytes of the file."""
        self._content.write(data)
        self._content.flush()
        self._hash.update(data)
        before, self.size = self.size, self.size + len(data)
        if self.size // RECEIPT_BYTES > before // RECEIPT_BYTES:
            self._save()

    def complete(self, fetch: Callable[[Blob], None]) -> File:
        """Let `fetch` append the missing bytes, verify the blob, and return the file with its real size and hash.

        :raises DownloadError: the bytes that the server has sent do not match the file's hash.
        """
        while not self._is_verified:
            had_bytes = self.size > 0
            try:
                if not self.is_full:
                    fetch(self)
                self._is_verified = self._is_intact()
                if not self._is_verified:
                    self._clear()
            finally:
                self._save()
            # If the download has continued a partial file, the bytes that were already on disk may have been the wrong
            # bytes, so download the whole file once more.
            if not (self._is_verified or had_bytes):
                raise DownloadError(Failure.INCOMPLETE, f"{self.file.path} does not have the stated hash")
        return self.file if self.file.origin is None else File(self.file.path, self.size, self._hash.hexdigest())

    def _is_intact(self) -> bool:
        if self.file.origin is None:
            return self.file.matches(self._content)
        return has_checksums(self._content, self._checksums)

    def _keep_what_the_receipt_covers(self) -> None:
        receipt = read_record(self._receipt, _Receipt)
        if receipt is not None and 0 <= receipt.size <= self.size:
            if receipt.size < self.size:
                self.size = self._content.truncate(receipt.size)
            if hash_content(self._content, [self._hash]) == [receipt.sha256]:
                self._checksums, self._is_verified = receipt.checksums, receipt.is_verified
                return
        self._clear()

    def _clear(self) -> None:
        self.size, self._hash, self._checksums = self._content.truncate(0), hashlib.sha256(), {}

    def _save(self) -> None:
        os.fsync(self._content.fileno())
        if self.file.origin is not None:
            write_record(self._receipt, _Receipt(self.size, self._hash.hexdigest(), self._checksums, self._is_verified))
