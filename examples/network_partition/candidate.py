"""One candidate as a process: competes for a Lease until its standard input ends, and logs what it does.

Its worker acts every few milliseconds while `guard` allows it, and returns when it is told to stop. The lines that it
reads: ``resign`` ends the term or the candidacy and begins another one, ``clock 3600`` moves the wall clock.
"""

from __future__ import annotations

import json
import sys
import threading
import time
from dataclasses import asdict, dataclass
from typing import Any

from examples.network_partition.log import Log, now
from informers import Client
from leaderelection import Config, LeaderElector, Leadership, LeaseLock, NotLeading

_ACT_INTERVAL = 0.02


@dataclass(frozen=True)
class Options:
    """What a candidate is told when it starts."""

    log: str
    who: str
    kubeconfig: str
    lease: str
    config: dict[str, Any]

    def command(self) -> list[str]:
        """Return the command line of the candidate."""
        return [sys.executable, "-m", "examples.network_partition.candidate", json.dumps(asdict(self))]


class AnyConfig(Config):
    """Accepts unsafe durations too, to show what they lead to."""

    def validate(self) -> None:
        pass


def work(leadership: Leadership, log: Log) -> None:
    """Act while this process leads. The time of an act is one at which it was certainly allowed."""
    term = leadership.number
    log("started", term)
    while not leadership.stop.is_set():
        at = now()
        try:
            leadership.guard()
            log("act", term, at=at)
        except NotLeading:
            pass  # go on until told to stop, so that the log shows when that is
        leadership.stop.wait(_ACT_INTERVAL)
    log("stopped", term)


def move_wall_clock(seconds: float) -> None:
    """Move the wall clock of this process: what Python code reads from `time.time` and `time.time_ns`."""
    read, read_ns = time.time, time.time_ns
    time.time = lambda: read() + seconds
    time.time_ns = lambda: read_ns() + int(seconds * 1e9)


def main(options: Options) -> None:
    log = Log(options.log, options.who)
    log.note_stalls()
    stop, ended = threading.Event(), threading.Event()
    elector = LeaderElector(
        LeaseLock(Client.from_kubeconfig(options.kubeconfig), options.lease),
        options.who,
        AnyConfig(**options.config),
        on_started_leading=lambda leadership: work(leadership, log),
        on_new_leader=lambda leader: log("saw", detail=leader),
    )

    def compete() -> None:
        while True:
            stop.clear()
            if ended.is_set():
                return
            try:
                elector.run(stop)
            except BaseException as error:
                log("failed", detail=repr(error))
                raise

    thread = threading.Thread(target=compete, name="elector")
    thread.start()
    for line in sys.stdin:
        command, *values = line.split()
        if command == "resign":
            stop.set()
        elif command == "clock":
            move_wall_clock(float(values[0]))
            log("clock", detail=values[0])
    ended.set()
    stop.set()
    thread.join()


if __name__ == "__main__":
    main(Options(**json.loads(sys.argv[1])))
