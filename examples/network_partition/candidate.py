"""The program of one candidate: a `LeaderElector` that competes for a Lease until standard input is closed.

While the candidate leads, its worker writes an ``act`` entry to the log every 20 ms. These entries stand for the work
that only the leader may do. The tests also send commands to standard input, one per line:

- ``resign`` makes the candidate leave the election and join it again.
- ``clock 3600`` moves the wall clock of the process forward by 3600 seconds.
"""

import json
import sys
import threading
import time
from dataclasses import asdict, dataclass
from functools import partial
from typing import Any

from examples.network_partition.log import Log, now
from informers import Client
from leaderelection import Config, ElectionEvent, ElectionEventType, LeaderElector, Leadership, LeaseLock, NotLeading

_ACT_INTERVAL = 0.02


@dataclass(frozen=True)
class Options:
    """The settings of a candidate. `who` is its identity, and `config` has the fields of a `Config`."""

    log: str
    who: str
    kubeconfig: str
    lease: str
    config: dict[str, Any]

    def command(self) -> list[str]:
        """Return the command line of the candidate."""
        return [sys.executable, "-m", "examples.network_partition.candidate", json.dumps(asdict(self))]


class AnyConfig(Config):
    """A `Config` that also accepts unsafe durations, so that an election can show what they lead to."""

    def validate(self) -> None:
        pass


def work(leadership: Leadership, log: Log) -> None:
    """Log an action at short intervals while this process leads.

    The time of an action is read before `guard` is called. If `guard` passes, the process was the leader at that time,
    even if the process is paused before it writes the entry.
    """
    term, deadline = leadership.number, leadership.deadline
    log("started", term)
    while not leadership.stop.is_set():
        if leadership.deadline != deadline:
            deadline = leadership.deadline
            log("renewed", term)
        at = now()
        try:
            leadership.guard()
            log("act", term, at=at)
        except NotLeading:
            pass  # continue until `stop` is set, so that the log shows when the elector sets it
        leadership.stop.wait(_ACT_INTERVAL)
    log("stopped", term)


def log_failure(log: Log, event: ElectionEvent) -> None:
    """Log the reason if `event` reports a failed attempt to acquire or renew the Lease."""
    if event.type is ElectionEventType.ATTEMPT_FAILED:
        log("attempt failed", detail=str(event.reason))


def move_wall_clock(seconds: float) -> None:
    """Add `seconds` to the results of `time.time` and `time.time_ns` in this process."""
    read, read_ns = time.time, time.time_ns
    time.time = lambda: read() + seconds
    time.time_ns = lambda: read_ns() + int(seconds * 1e9)


def main(options: Options) -> None:
    """Take part in the election, and follow the commands on standard input until standard input is closed."""
    log = Log(options.log, options.who)
    log.note_stalls()
    stop, ended = threading.Event(), threading.Event()
    elector = LeaderElector(
        LeaseLock(Client.from_kubeconfig(options.kubeconfig), options.lease),
        options.who,
        AnyConfig(**options.config),
        on_started_leading=lambda leadership: work(leadership, log),
        on_new_leader=lambda leader: log("saw", detail=leader),
        on_event=partial(log_failure, log),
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
