"""Serves the log of a container, as `kubectl logs` expects it."""

import asyncio
import os
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path

from aiohttp import web

from informers import BadRequestError, NotFoundError

_POLL_SECONDS = 0.1


@dataclass(frozen=True, slots=True)
class LogOptions:
    """The options of a log request.

    `since` is a Unix time in seconds. `tail` is the maximum number of lines, and `limit` the maximum number of bytes.
    """

    previous: bool = False
    follow: bool = False
    timestamps: bool = False
    since: float = 0.0
    tail: int | None = None
    limit: int | None = None

    @classmethod
    def parse(cls, query: Mapping[str, str]) -> LogOptions:
        """Read the options from the query of a request. Raises BadRequestError."""
        try:
            since = datetime.fromisoformat(query["sinceTime"]).timestamp() if "sinceTime" in query else 0.0
            if "sinceSeconds" in query:
                since = time.time() - int(query["sinceSeconds"])
            tail, limit = (int(query[name]) if name in query else None for name in ("tailLines", "limitBytes"))
        except ValueError as error:
            raise BadRequestError(f"invalid log options: {error}") from error
        previous, follow, timestamps = (is_set(query, name) for name in ("previous", "follow", "timestamps"))
        return cls(previous, follow, timestamps, since, tail, limit)

    def select_lines(self, lines: Sequence[bytes]) -> bytes:
        """Return the text to send for some lines of a log file, applying the `since` and `timestamps` options."""
        if self.since:
            lines = [line for line in lines if _time(line) >= self.since]
        return b"".join(lines if self.timestamps else [line.partition(b" ")[2] for line in lines])


async def stream_log(
    request: web.BaseRequest, path: Path, options: LogOptions, has_ended: Callable[[], bool]
) -> web.StreamResponse:
    """Send a container's log. With `follow`, keep sending new lines until the container ends or its pod is deleted."""
    response = web.StreamResponse(headers={"Content-Type": "text/plain"})
    await response.prepare(request)
    left = options.limit
    tail = LogReader(path)
    lines = tail.read()
    if options.tail is not None:
        lines = lines[max(0, len(lines) - options.tail) :]
    try:
        while True:
            text = options.select_lines(lines)[:left]
            await response.write(text)
            left = None if left is None else left - len(text)
            if not options.follow or left == 0:
                break
            # First check whether the container has ended, and only then read the log. In this order, no output is
            # missed: if the check finds that the container has ended, the log already has the container's last lines.
            over = _is_over(has_ended)
            lines = tail.read()
            if over and not lines:
                break
            if not lines:
                await asyncio.sleep(_POLL_SECONDS)
    finally:
        tail.close()
    await response.write_eof()
    return response


class LogReader:
    """Reads the complete lines of a log file, and continues with the new file when the log is rotated."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._file = open(path, "rb")  # noqa: SIM115 - closed by `close`
        self._rest = b""

    def read(self) -> list[bytes]:
        """Return the lines that were added since the last call."""
        data = self._file.read()
        if not data and self._is_rotated():
            data = self._file.read()  # the old file may have grown between the read above and the rotation
            self.close()
            self._file = open(self._path, "rb")  # noqa: SIM115
            data += self._file.read()
        *lines, self._rest = (self._rest + data).split(b"\n")
        return [line + b"\n" for line in lines]

    def close(self) -> None:
        """Close the file."""
        self._file.close()

    def _is_rotated(self) -> bool:
        try:
            return os.stat(self._path).st_ino != os.fstat(self._file.fileno()).st_ino
        except FileNotFoundError:
            return False  # the pod was deleted


def _is_over(has_ended: Callable[[], bool]) -> bool:
    try:
        return has_ended()
    except NotFoundError:
        return True


def _time(line: bytes) -> float:
    """Return the Unix time at which a log line was written.

    The line's timestamp has nine decimal places. It is truncated to the six that `datetime` supports.
    """
    return datetime.fromisoformat(f"{line[:26].decode()}+00:00").timestamp()


def is_set(query: Mapping[str, str], name: str) -> bool:
    """Return whether a boolean query parameter is true.

    As in apimachinery, the value is case-insensitive. This matters because the official Python client sends "True".
    """
    return query.get(name, "false").lower() not in ("false", "0")
