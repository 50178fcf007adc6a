"""Plays a schedule of faults to an API server and three candidates, each a process in its own network."""

from __future__ import annotations

import itertools
import json
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import NamedTuple

from examples.network_partition.candidate import Options
from examples.network_partition.log import Entry, Log, Reader
from examples.network_partition.network import Network
from examples.network_partition.process import Process
from examples.network_partition.server import LEASE, PORT
from leaderelection import Config
from pysedna.testing.cluster.cluster import kubeconfig
from tests.leaderelection.election_runs.judge import judge
from tests.leaderelection.election_runs.schedule import Fault, Kind, generate

CONFIG = Config(lease_duration=3, renew_deadline=2, retry_period=0.4)
SEATS = ("a", "b", "c")


class Run:
    """The processes of one run, and its log in `folder`. A context manager; the log is complete when it has ended."""

    def __init__(self, folder: Path, config: Config) -> None:
        self._folder = folder
        self._config = config
        self._path = folder / "log"
        self._log = Log(self._path, "driver")
        self.reader = Reader(self._path)
        self._numbers = itertools.count(1)
        self._stack = ExitStack()
        self._candidates: dict[str, Process] = {}
        self._faulty: set[str] = set()

    def __enter__(self) -> Run:
        with self._stack:
            self._stack.callback(self._log.close)
            self._network = self._stack.enter_context(Network(SEATS))
            for seat in SEATS:
                address = f"http://{self._network.address(seat)}:{PORT}"
                (self._folder / seat).write_text(json.dumps(kubeconfig(address)))
            self._start_server()
            self._stack.callback(lambda: self._server.end())
            self.reader.wait_for("serving")
            for seat in SEATS:
                self._start(seat)
                self._stack.callback(self._end, seat)
            self._stack = self._stack.pop_all()
        return self

    def __exit__(self, *error: object) -> None:
        self._stack.close()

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
        seen = len(self.reader.entries())
        self._log("due", detail=" ".join(process.name for process in self._candidates.values()))
        self.reader.wait_for("act", seen=seen)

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
        options = Options(str(self._path), name, str(self._folder / seat), LEASE, asdict(self._config))
        self._candidates[seat] = Process(name, options.command(), self._path, partial(self._network.run_at, seat))

    def _end(self, seat: str) -> None:
        self._candidates[seat].end()

    def _start_server(self) -> None:
        """Start the API server, and return without waiting until it serves: faults go on meanwhile."""
        self._server_seen = len(self.reader.entries())
        command = [
            sys.executable,
            "-m",
            "examples.network_partition.server",
            str(self._path),
            str(self._folder / "state"),
        ]
        self._server = Process("server", command, self._path, self._network.run_at_server)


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
