"""The log of an election: one file to which all processes append their events, as lines of JSON.

All processes run on one machine and read the same clock, so the times of their entries can be compared. Each process
writes with a `Log`, and the program that controls the election follows the file with a `Reader`.
"""

import json
import os
import threading
import time
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import NamedTuple

PATIENCE = 120.0
"""The seconds to wait for an expected event. The value is large enough for a busy machine."""
REACTION = 1.0
"""The seconds that the threads of a process may need to react, in addition to the stalls that it has logged."""
_BEAT = 0.02
_STALL = 0.1


def now() -> float:
    """Return the seconds since boot, which are the same in all processes of this machine."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


class Entry(NamedTuple):
    """One event of the process `who`. The most important values of `what` are:

    - ``started``, ``act``, ``stopped``: the worker of a candidate started, acted or stopped in the term `term`.
    - ``renewed``: the leader received the response to a renewal of the Lease.
    - ``attempt failed``: a candidate could not acquire or renew the Lease, for the reason `detail`.
    - ``cut off``: the link of the candidate `detail` was cut.
    - ``saw``: a candidate learned that `detail` is the leader.
    - ``stored``: the API server stored the Lease, with the holder `detail` and the term `term`.
    - ``stalled``: the process did not run during the last `detail` seconds.
    - ``killed``, ``failed``: the process was killed, or ended with the error `detail`.
    """

    time: float
    who: str
    what: str
    term: int = -1
    detail: str = ""

    def __str__(self) -> str:
        term = f" {self.term}" if self.term >= 0 else ""
        return f"{self.time:.3f} {self.who} {self.what}{term} {self.detail}".rstrip()


def stalled_seconds(entries: Iterable[Entry], *, since: float, until: float, who: str | None = None) -> float:
    """Return for how long the process `who` did not run in this period. Without `who`, add up all processes."""
    return sum(
        max(0.0, min(entry.time, until) - max(entry.time - float(entry.detail), since))
        for entry in entries
        if entry.what == "stalled" and who in (None, entry.who)
    )


class Log:
    """Writes the entries of one process. Each entry is appended with a single write, so lines are never mixed."""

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
        """Start a thread that logs each stall: a period in which this process was frozen or got no CPU time."""
        self._meter.start()

    def _beat(self) -> None:
        last = now()
        while not self._closing.wait(_BEAT):
            last, since = now(), last
            if last - since > _STALL:
                self("stalled", detail=f"{last - since:.3f}", at=last)


class Reader:
    """Reads a log while other processes are still writing to it."""

    def __init__(self, path: str | Path) -> None:
        self._path = Path(path)
        self._position = 0
        self._entries: list[Entry] = []
        self.on_entry: Callable[[Entry], None] = lambda entry: None
        """Called once with each entry, when `entries` or `wait_for` first reads the entry."""

    def entries(self) -> list[Entry]:
        """Return all entries so far, in the order in which they were written."""
        with self._path.open("rb") as file:
            file.seek(self._position)
            for line in file:
                if not line.endswith(b"\n"):
                    break
                self._position += len(line)
                self._entries.append(Entry(*json.loads(line)))
                self.on_entry(self._entries[-1])
        return self._entries

    def wait_for(self, what: str, *who: str, seen: int = 0, count: int = 1) -> Entry:
        """Block until the log has `count` matching entries, and return the last of these entries.

        :param what: the type of the entries
        :param who: the processes whose entries match; by default all processes
        :param seen: the number of entries to skip at the start of the log
        :param count: the number of matching entries to wait for
        :raises TimeoutError: the entries did not appear within `PATIENCE` seconds
        """
        deadline = time.monotonic() + PATIENCE
        while time.monotonic() < deadline:
            found = [entry for entry in self.entries()[seen:] if entry.what == what and (entry.who in who or not who)]
            if len(found) >= count:
                return found[count - 1]
            time.sleep(_BEAT)
        source = " or ".join(who) or "any process"
        raise TimeoutError(f"timed out after {PATIENCE:g} s waiting for {source} to log {what!r} in {self._path}")
