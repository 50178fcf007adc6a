"""The log of a run: all its processes append to one file, with times of one clock that runs alike in all of them."""

from __future__ import annotations

import json
import os
import threading
import time
from pathlib import Path
from typing import NamedTuple

PATIENCE = 120.0
"""Seconds to wait for what must happen, even on a busy machine."""
_BEAT = 0.02
_STALL = 0.1


def now() -> float:
    """Return the seconds since boot, which are the same in all processes of this machine."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Entry(NamedTuple):
    """What happened when, and to which process.

    Candidates write ``started``, ``act`` and ``stopped`` with the number of the term, and ``saw`` with the identity of
    a leader. ``stored`` has the term and the holder that the API server stored. ``stalled`` has the seconds for which
    the process did not run until then. ``killed`` and ``failed`` are the ends of processes. ``due`` has the processes
    of which one must lead soon, separated by spaces. The judge ignores everything else.
    """

    time: float
    who: str
    what: str
    term: int = -1
    detail: str = ""

    def __str__(self) -> str:
        term = f" {self.term}" if self.term >= 0 else ""
        return f"{self.time:.3f} {self.who} {self.what}{term} {self.detail}".rstrip()


class Log:
    """Writes the entries of one process. Each is one write at the end of the file, so the lines of two never mix."""

    def __init__(self, path: str | Path, who: str) -> None:
        self.who = who
        self._file = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        self._closing = threading.Event()
        self._meter = threading.Thread(target=self._beat, name="stall meter", daemon=True)

    def __call__(self, what: str, term: int = -1, detail: str = "", *, at: float | None = None) -> None:
        entry = Entry(now() if at is None else at, self.who, what, term, detail)
        os.write(self._file, json.dumps(entry).encode() + b"\n")

    def close(self) -> None:
        self._closing.set()
        if self._meter.ident is not None:
            self._meter.join()
        os.close(self._file)

    def note_stalls(self) -> None:
        """Log from now on when this process could not run: frozen, or without a processor on a busy machine."""
        self._meter.start()

    def _beat(self) -> None:
        last = now()
        while not self._closing.wait(_BEAT):
            last, since = now(), last
            if last - since > _STALL:
                self("stalled", detail=f"{last - since:.3f}", at=last)


class Reader:
    """Reads a log while it is written."""

    def __init__(self, path: str | Path) -> None:
        self._path = Path(path)
        self._position = 0
        self._entries: list[Entry] = []

    def entries(self) -> list[Entry]:
        """Return all entries so far, in the order in which they were written."""
        with self._path.open("rb") as file:
            file.seek(self._position)
            for line in file:
                if not line.endswith(b"\n"):
                    break
                self._position += len(line)
                self._entries.append(Entry(*json.loads(line)))
        return self._entries

    def wait_for(self, what: str, *who: str, seen: int = 0, count: int = 1) -> Entry:
        """Wait until there are `count` such entries after the first `seen` ones, and return the last of them.

        `who`: the processes that they may be of, by default all. Raises TimeoutError.
        """
        deadline = time.monotonic() + PATIENCE
        while time.monotonic() < deadline:
            found = [entry for entry in self.entries()[seen:] if entry.what == what and (entry.who in who or not who)]
            if len(found) >= count:
                return found[count - 1]
            time.sleep(_BEAT)
        raise TimeoutError(f"{self._path}: no {what!r} of {' or '.join(who) or 'any process'} within {PATIENCE} s")
