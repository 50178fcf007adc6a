"""Plays a schedule of faults to an API server and three candidates, each a process in its own network."""

import itertools
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

from examples.network_partition.election import Election
from examples.network_partition.log import Entry, Log, Reader
from examples.network_partition.process import Process
from leaderelection import Config
from tests.leaderelection.election_runs.judge import judge
from tests.leaderelection.election_runs.schedule import Fault, Kind, generate

CONFIG = Config(lease_duration=3, renew_deadline=2, retry_period=0.4)
SEATS = ("a", "b", "c")


def expect_leader_among(names: Sequence[str], log: Log, reader: Reader) -> None:
    """Log that one of these candidates must soon lead, and wait for an act whose time is after that entry."""
    log("due", detail=" ".join(names))
    # A candidate reads the clock before it logs an act, so each candidate may still log one act with an earlier time.
    reader.wait_for("act", *names, seen=len(reader.entries()), count=len(names) + 1)


class Run:
    """The processes of one run, and its log in `folder`. A context manager; the log is complete when it has ended."""

    def __init__(self, folder: Path, config: Config) -> None:
        self._election = Election(folder, config, hosts=SEATS)
        self._network, self._log, self.reader = self._election.network, self._election.log, self._election.reader
        self._numbers = itertools.count(1)
        self._candidates: dict[str, Process] = {}
        self._faulty: set[str] = set()

    def __enter__(self) -> Run:
        with ExitStack() as on_error:
            on_error.callback(self._election.close)
            self._start_server()
            self.reader.wait_for("serving")
            for seat in SEATS:
                self._start(seat)
            on_error.pop_all()
        return self

    def __exit__(self, *error: object) -> None:
        self._election.close()

    def begin(self, fault: Fault) -> Callable[[], None]:
        """Let a fault happen. Returns the function that ends it."""
        if fault.kind is Kind.HANG_SERVER:
            self._log("fault", detail=fault.kind)
            self._server.freeze()
            return self._server.thaw
        if fault.kind is Kind.KILL_SERVER:
            self._log("fault", detail=fault.kind)
            self._server.kill()
            return self._start_server
        seat = self._choose(leader=fault.leader)
        self._log("fault", detail=f"{self._candidates[seat].name}: {fault.kind}")
        self._faulty.add(seat)
        end = self._begin_at(seat, fault.kind)

        def recover() -> None:
            end()
            self._faulty.remove(seat)

        return recover

    def expect_leader(self) -> None:
        """Note that nothing disturbs the election from now on, and wait until there is a leader."""
        self.reader.wait_for("serving", seen=self._server_seen)
        expect_leader_among([process.name for process in self._candidates.values()], self._log, self.reader)

    def _begin_at(self, seat: str, kind: Kind) -> Callable[[], None]:
        process, heal = self._candidates[seat], partial(self._network.heal, seat)
        if kind is Kind.KILL:
            process.kill()
            return partial(self._start, seat)
        faults: dict[Kind, tuple[Callable[[], None], Callable[[], None]]] = {
            Kind.LOSE_REQUESTS: (partial(self._network.lose_requests, seat), heal),
            Kind.LOSE_RESPONSES: (partial(self._network.lose_responses, seat), heal),
            Kind.CUT_OFF: (partial(self._network.cut_off, seat), heal),
            Kind.FREEZE: (process.freeze, process.thaw),
            Kind.RESIGN: (partial(process.say, "resign"), lambda: None),
        }
        begin, end = faults[kind]
        begin()
        return end

    def _choose(self, *, leader: bool) -> str:
        """Return a candidate without a fault: the one that acted last, or another one."""
        last = next((entry.who for entry in reversed(self.reader.entries()) if entry.what == "act"), "")
        free = [seat for seat in SEATS if seat not in self._faulty]
        return max(free, key=lambda seat: (self._candidates[seat].name == last) is leader)

    def _start(self, seat: str) -> None:
        name = f"{seat}{next(self._numbers)}"  # an identity is used once
        self._candidates[seat] = self._election.start_candidate(name, host=seat)

    def _start_server(self) -> None:
        """Start the API server, and return without waiting until it serves: faults go on meanwhile."""
        self._server_seen = len(self.reader.entries())
        self._server = self._election.start_server()


class Outcome(NamedTuple):
    """What came of a seed."""

    seed: int
    faults: list[Fault]
    entries: list[Entry]
    broken: dict[str, list[str]]
    """What broke each rule of `judge`; empty if all is well."""

    def __str__(self) -> str:
        rules = [f"{rule}: {finding}" for rule, findings in self.broken.items() for finding in findings[:3]]
        return "\n".join([f"seed {self.seed}", *map(str, self.faults), *rules])


def play_seeds(seeds: Iterable[int], folder: Path, *, side_by_side: int) -> Iterator[Outcome]:
    """Play the schedules of these seeds, so many at once, and judge them. Each log is in ``folder/SEED``."""

    def play_seed(seed: int) -> Outcome:
        faults = generate(seed, CONFIG.lease_duration)
        (folder / str(seed)).mkdir()
        try:
            entries = play(faults, CONFIG, folder / str(seed))
        except TimeoutError as error:
            return Outcome(seed, faults, [], {"no_run_hangs": [str(error)]})
        return Outcome(seed, faults, entries, judge(entries, CONFIG))

    with ThreadPoolExecutor(side_by_side) as pool:
        yield from pool.map(play_seed, seeds)


def play(faults: Sequence[Fault], config: Config, folder: Path) -> list[Entry]:
    """Play the faults, and return the log. It ends after the first act of a leader without any fault."""
    with Run(folder, config) as run:
        run.reader.wait_for("act")
        began = time.monotonic()
        steps = [(fault.start, True, fault) for fault in faults] + [(fault.end, False, fault) for fault in faults]
        recover: dict[Fault, Callable[[], None]] = {}
        for when, begins, fault in sorted(steps):
            time.sleep(max(0.0, began + when - time.monotonic()))
            if begins:
                recover[fault] = run.begin(fault)
            else:
                recover.pop(fault)()
        run.expect_leader()
    return run.reader.entries()
