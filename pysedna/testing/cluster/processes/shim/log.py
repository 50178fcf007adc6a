"""Writes the log of a container, and prefixes each line with the time at which it was written."""

import os
import time
from contextlib import suppress

_FILE_LIMIT = 10 << 20
_LINE_LIMIT = 1 << 20


class Log:
    """A log file that only its owner can read. A full file is renamed to `PATH.old`, and a new file is started."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._rest = b""
        self._open()

    def copy(self, source: int) -> bool:
        """Copy the available output from a file descriptor to the log. Return False at the end of the file."""
        data = os.read(source, 1 << 16)
        lines = (self._rest + data).split(b"\n")
        self._rest = lines.pop()
        if self._rest and (not data or len(self._rest) > _LINE_LIMIT):
            lines.append(self._rest)
            self._rest = b""
        if lines:
            now = time.time_ns()
            moment = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(now // 10**9))
            stamp = f"{moment}.{now % 10**9:09d}Z ".encode()
            with suppress(OSError):  # if the disk is full, the lines are lost, but the container keeps running
                # Rotate before writing, not after, so that the latest lines are always in the current file.
                if os.fstat(self._file).st_size > _FILE_LIMIT:
                    os.replace(self._path, f"{self._path}.old")
                    full = self._file
                    self._open()
                    os.close(full)
                os.write(self._file, b"".join([stamp + line + b"\n" for line in lines]))
        return bool(data)

    def drain(self, source: int) -> None:
        """Copy the remaining output to the log, after the last process that could write has exited."""
        os.set_blocking(source, False)
        try:
            while self.copy(source):
                pass
        except BlockingIOError:
            pass

    def _open(self) -> None:
        self._file = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
