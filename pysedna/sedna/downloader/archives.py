"""Unpacks tar and zip archives from `s3`, `http` and `https` URLs, as Sedna does.

Only directories and regular files are created, so nothing can be written through a link to a place outside the download
directory. A link to a file in the same archive becomes a copy of that file.
"""

from __future__ import annotations

import gzip
import hashlib
import lzma
import os
import posixpath
import tarfile
import zipfile
import zlib
from collections.abc import Callable, Iterable, Iterator
from itertools import islice
from pathlib import Path
from typing import IO, NamedTuple

from pysedna.sedna.downloader.disk import Disk
from pysedna.sedna.downloader.listing import File, checked_path
from pysedna.sedna.downloader.outcome import DownloadError, Failure

_TAR = (".tar", ".tar.gz", ".tgz", ".taz", ".tz", ".tar.bz2", ".tbz2", ".tar.xz", ".txz")
_CHUNK = 1 << 20  # bytes
# `tarfile` raises KeyError for a link to a missing member. RuntimeError means a loop of links, or an encrypted member.
_DAMAGED = (
    tarfile.TarError,
    gzip.BadGzipFile,
    zipfile.BadZipFile,
    zlib.error,
    lzma.LZMAError,
    EOFError,
    KeyError,
    RuntimeError,
)


class _Member(NamedTuple):
    name: str
    content: IO[bytes] | None  # None for a directory
    size: int  # neither library reads more bytes than the archive declares
    is_executable: bool = False


def is_archive(name: str) -> bool:
    """Return whether a file with this name is unpacked."""
    return name.lower().endswith((*_TAR, ".zip"))


def unpack(
    archive: Path, name: str, directory: Path, folder: str, *, disk: Disk, make_room: Callable[[Iterable[int]], None]
) -> list[File]:
    """Unpack an archive into `directory / folder`, and return its files with paths relative to `directory`.

    :param name: the name of the archive on the server, which determines the format.
    :param disk: the disk that holds `directory`.
    :param make_room: deletes other downloads until files of the given sizes fit, or raises DownloadError.
    :raises DownloadError: the archive is damaged or too large, or has a member that is not allowed.
    """
    members: Callable[[Path], Iterator[_Member]] = _tar_members if name.lower().endswith(_TAR) else _zip_members
    files = []
    try:
        for index, member in enumerate(members(archive)):
            if member.size > disk.room():
                # Ask for room for all remaining members at once. Otherwise an archive that can never fit would delete
                # one download after another before it fails.
                make_room(each.size for each in islice(members(archive), index, None))
            disk.check(member.size)
            if member.content is not None:
                files.append(_write(member, member.content, directory, checked_path(folder + member.name), disk))
            elif posixpath.normpath(member.name).strip("/") not in ("", "."):
                (directory / checked_path(folder + member.name)).mkdir(parents=True, exist_ok=True)
    except _DAMAGED as error:
        raise DownloadError(Failure.INCOMPLETE, f"cannot unpack {name}: {error}") from None
    return files


def _write(member: _Member, content: IO[bytes], directory: Path, path: str, disk: Disk) -> File:
    target, hash = directory / path, hashlib.sha256()
    target.parent.mkdir(parents=True, exist_ok=True)
    target.unlink(missing_ok=True)  # an existing file may be a hard link to a blob
    with content, target.open("wb") as file:
        while chunk := content.read(_CHUNK):
            disk.check(len(chunk))  # another download may have taken the room meanwhile
            file.write(chunk)
            hash.update(chunk)
        if member.is_executable:
            target.chmod(0o755)
        return File(path, file.tell(), hash.hexdigest())


def _tar_members(archive: Path) -> Iterator[_Member]:
    with tarfile.open(archive, encoding="utf-8", errors="backslashreplace") as tar:
        for member in tar:
            content = tar.extractfile(member)
            if content is None and not member.isdir():
                raise tarfile.TarError(f"{member.name!r} is neither a directory, a file nor a link to a file")
            yield _Member(member.name, content, _size_of(content), bool(member.mode & 0o100))
        # `tarfile` takes a damaged header for the end of the archive, and does not read up to the checksum of gzip.
        rest = tar.fileobj
        assert rest is not None
        rest.seek(tar.offset)
        if any(rest.read(tarfile.BLOCKSIZE)):
            raise tarfile.TarError("a header is damaged")
        while rest.read(_CHUNK):
            pass


def _size_of(content: IO[bytes] | None) -> int:
    """Return the size of a member of a tar archive. The header of a link lacks the size of the link's target."""
    if content is None:
        return 0
    size = content.seek(0, os.SEEK_END)
    content.seek(0)
    return size


def _zip_members(archive: Path) -> Iterator[_Member]:
    with zipfile.ZipFile(archive) as zip:
        for member in zip.infolist():
            yield _Member(member.filename, None if member.is_dir() else zip.open(member), member.file_size)
