"""`StateFile`: preserves the allocations of containers across restarts of the agent."""

import errno
import fcntl
import hashlib
import logging
import os
from pathlib import Path
from typing import IO

import msgspec

from informers.support import make_trusted_directory, trusted_path
from qrm.errors import QrmError
from qrm.plugin.memory import Allocation, Pods

_log = logging.getLogger(__name__)
_decoder = msgspec.json.Decoder(dict[str, dict[str, Allocation]])


class StateFile:
    """A file that contains a line with a SHA-256 checksum, followed by the JSON document that the checksum covers.

    Each `save` replaces the file atomically. If the process is killed during a save, the file has either its old or its
    new content. Between `open` and `close`, a lock file in the same directory keeps other processes from using the
    state file.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self._lock: IO[bytes] | None = None

    def open(self) -> tuple[Pods, str]:
        """Lock the file, and return the last saved allocations and an error message ("" unless the file is damaged).

        A damaged file is renamed to `*.damaged`, and no allocations are returned.

        :raises QrmError: another process uses the file
        :raises OSError: the file cannot be read, or cannot be trusted because another user could have written it
        """
        make_trusted_directory(self.path.parent)
        trusted_path(self.path)
        lock = _create(self.path.with_name(f"{self.path.name}.lock"))
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            lock.close()
            raise QrmError(f"{self.path}: another process uses this state file; run one agent per node") from None
        self._lock = lock
        try:
            return self._load()
        except BaseException:
            self.close()
            raise

    def _load(self) -> tuple[Pods, str]:
        try:
            return _decode(self.path.read_bytes()), ""
        except FileNotFoundError:
            return {}, ""
        except (ValueError, msgspec.MsgspecError) as error:
            aside = self.path.with_name(f"{self.path.name}.damaged")
            self.path.replace(aside)
            message = f"{self.path} is damaged ({error}); it was moved to {aside}, and the state begins empty"
            _log.error("%s", message)
            return {}, message

    def save(self, pods: Pods) -> None:
        """Replace the file, and return once the new content is on disk. If writing fails, the old file is kept.

        :raises OSError: the file cannot be written, or `close` has released it for use by other processes
        """
        if self._lock is None:
            raise OSError(errno.EBADF, "the state file is closed", str(self.path))
        document = msgspec.json.encode(pods)
        unfinished = self.path.with_name(f"{self.path.name}.unfinished")
        with _create(unfinished) as file:
            file.write(_checksum(document) + b"\n" + document)
            file.flush()
            os.fsync(file.fileno())
        unfinished.replace(self.path)
        directory = os.open(self.path.parent, os.O_RDONLY)
        try:
            os.fsync(directory)
        finally:
            os.close(directory)

    def close(self) -> None:
        """Let other processes use the file. Safe to call more than once."""
        if self._lock is not None:
            self._lock.close()
            self._lock = None


def _create(path: Path) -> IO[bytes]:
    return open(path, "wb", opener=lambda name, flags: os.open(name, flags | os.O_NOFOLLOW, 0o600))


def _checksum(document: bytes) -> bytes:
    return hashlib.sha256(document).hexdigest().encode()


def _decode(content: bytes) -> Pods:
    """Parse the content of a state file, and return the allocations. Raises ValueError if even one byte is wrong."""
    checksum, _, document = content.partition(b"\n")
    if checksum != _checksum(document):
        raise ValueError("wrong checksum")
    return _decoder.decode(document)
