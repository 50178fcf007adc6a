"""`Layers`: unpacks the tar archives of an image or an artifact over each other.

The rules of the module `archives` hold, with these differences:

- A member replaces whatever the lower layers have at its path. A *whiteout* is a member that only deletes: `.wh.NAME`
  deletes a file or a folder of the lower layers, and `.wh..wh..opq` empties the folder that it is in.
- A link may lead to a file of another layer, and an absolute link starts at the top of the image. The copies of a file
  share its bytes, because BusyBox alone has 400 names.
- An image may have an operating system below the model. So a device, or a link to no file, is left out and logged.
"""

import posixpath
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from msgspec.structs import replace

from pysedna.sedna.downloader.archives import Link, MakeRoom, Member, tar_members, unpacking, with_room, write
from pysedna.sedna.downloader.disk import Disk
from pysedna.sedna.downloader.listing import File, checked_path

_WHITEOUT, _OPAQUE = ".wh.", ".wh..wh..opq"
_MAX_LINKS = 40  # the longest chain of symbolic links, as in Linux


class _Entry(NamedTuple):
    layer: int
    content: File | str  # a symbolic link has the path of its target, and an empty file holds its place on the disk


class Layers:
    """The files that the layers so far have left in `directory`. For the other parameters, see `archives.unpack`."""

    def __init__(self, directory: Path, disk: Disk, make_room: MakeRoom) -> None:
        self._directory, self._disk, self._make_room = directory, disk, make_room
        self._entries: dict[str, _Entry] = {}
        self._layer = 0

    def add(self, archive: Path) -> None:
        """Unpack the next layer. Raises DownloadError."""
        self._layer += 1
        with unpacking(f"layer {self._layer}"):
            for member in with_room(partial(tar_members, archive), self._disk, self._make_room):
                if posixpath.normpath(member.name).strip("/") not in ("", "."):
                    self._apply(member, checked_path(member.name))

    def finish(self, log: Callable[[str], None]) -> dict[str, File]:
        """Replace the symbolic links with copies, and return all files by their paths."""
        files = {}
        for path, (_, content) in self._entries.items():
            if isinstance(content, File):
                files[path] = content
            elif (file := self._file_at(content)) is not None:
                files[path] = self._copy(file, path)
            else:
                (self._directory / path).unlink()
                log(f"left out {path!r}, which is neither a directory, a file nor a link to a file")
        return files

    def _apply(self, member: Member | Link, path: str) -> None:
        folder, name = posixpath.split(path)
        if name.startswith(_WHITEOUT):
            hidden = posixpath.join(folder, name.removeprefix(_WHITEOUT))
            self._hide(folder if name == _OPAQUE else checked_path(hidden))
            return
        is_directory = isinstance(member, Member) and member.content is None
        self._make_directory(path if is_directory else folder)
        if is_directory:
            return
        if (self._directory / path).is_dir():
            self._hide(path)
        if isinstance(member, Member):
            self._entries[path] = _Entry(self._layer, write(member, self._directory, path, self._disk))
            return
        target = posixpath.normpath(posixpath.join("/", "" if member.is_hard else folder, member.target)).lstrip("/")
        if member.is_hard and (file := self._file_at(target)) is not None:
            self._entries[path] = _Entry(self._layer, self._copy(file, path))
        else:
            self._make_way(path).touch()
            self._entries[path] = _Entry(self._layer, target)

    def _make_directory(self, path: str) -> None:
        for each in map(str, (PurePosixPath(path), *PurePosixPath(path).parents)):
            if self._entries.pop(each, None):
                (self._directory / each).unlink()
        (self._directory / path).mkdir(parents=True, exist_ok=True)

    def _hide(self, path: str) -> None:
        """Delete what the lower layers have at and below `path`."""
        top = self._directory / path
        for each in sorted((top, *top.rglob("*")), reverse=True):  # a directory comes after its content
            name = str(each.relative_to(self._directory))
            if name in self._entries and self._entries[name].layer < self._layer:
                del self._entries[name]
                each.unlink()
            elif each != self._directory:
                with suppress(OSError):  # it does not exist, or the current layer has put something there
                    each.rmdir()

    def _file_at(self, path: str) -> File | None:
        for _ in range(_MAX_LINKS):
            content = self._entries[path].content if path in self._entries else None
            if not isinstance(content, str):
                return content
            path = content
        return None

    def _copy(self, file: File, path: str) -> File:
        if path != file.path:
            self._make_way(path).hardlink_to(self._directory / file.path)
        return replace(file, path=path)

    def _make_way(self, path: str) -> Path:
        target = self._directory / path
        target.parent.mkdir(parents=True, exist_ok=True)
        target.unlink(missing_ok=True)
        return target
