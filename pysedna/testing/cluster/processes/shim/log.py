"""The log of a container: its lines, each with the time at which it was written."""

from __future__ import annotations

import os
import time
from contextlib import suppress

_FILE_LIMIT = 10 << 20
_LINE_LIMIT = 1 << 20


class Log:
    """Appends to a file that only its owner can read. When it is full, it is renamed to `PATH.old` and begun again."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._rest = b""
        self._open()

    def copy(self, source: int) -> bool:
        """Copy what can be read from a descriptor. False at its end."""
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
            with suppress(OSError):  # when the disk is full, lines are lost, but the container goes on
                if os.fstat(self._file).st_size > _FILE_LIMIT:  # before writing, so that the last lines can be read
                    os.replace(self._path, f"{self._path}.old")
                    full = self._file
                    self._open()
                    os.close(full)
                os.write(self._file, b"".join([stamp + line + b"\n" for line in lines]))
        return bool(data)

    def drain(self, source: int) -> None:
        """Copy the rest, after the last writer has exited."""
        os.set_blocking(source, False)
        try:
            while self.copy(source):
                pass
        except BlockingIOError:
            pass

    def _open(self) -> None:
        self._file = os.open(self._path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
