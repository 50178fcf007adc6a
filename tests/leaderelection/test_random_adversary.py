"""Candidates against random faults: lost and late requests, outdated reads, pauses, restarts and deleted Leases.

The Hypothesis model (`test_election_model`) draws single steps; this simulation runs whole elections, so it reaches
states that need a long history. Each run is determined by its seed.
"""

import heapq
import itertools
import random
from collections.abc import Callable
from dataclasses import replace

import pytest

from leaderelection.config import Config
from leaderelection.core import ElectorCore, Record, Version, Write

DRIFT = 0.19
SAFE = Config(15, 10, 2)  # the margin is 0.26 s
UNSAFE = Config(15, 14, 2)
DURATION = 120.0


class World:
    """The Lease, the network and the time."""

    def __init__(self, seed: int, config: Config) -> None:
        self.random = random.Random(seed)
        self.config = config
        self.time = 0.0
        self.overlaps: list[str] = []
        self.terms = 0
        self._events: list[tuple[float, int, Callable[[], None]]] = []
        self._numbers = itertools.count(1)
        self.lease: Record | None = None
        self._history: list[Record | None] = [None]
        self._loss = self.random.choice([0.0, 0.1, 0.3])
        self._lateness = self.random.choice([0.0, 0.1, 0.3])
        self.candidates = [Candidate(self, name) for name in "abc"]
        if self.random.random() < 0.8:
            self._store(Record())
        for disturb, interval in ((self._delete, self.random.choice([8, 30, 1000])), (self._disturb, 10)):
            self._repeat(disturb, interval)

    def run(self) -> None:
        while self._events and self.time < DURATION:
            self.time, _, action = heapq.heappop(self._events)
            action()

    def wall(self) -> int:
        """Return the wall clock, by which a restarted process knows that a record is not its own."""
        return int(self.time * 1_000_000)

    def after(self, delay: float, action: Callable[[], None]) -> None:
        heapq.heappush(self._events, (self.time + delay, next(self._numbers), action))

    def send(self, action: Callable[[], None]) -> None:
        """Deliver a request or a response: soon, late or never."""
        if self.random.random() >= self._loss:
            late = self.random.random() < self._lateness
            self.after(self.random.uniform(0, 20 if late else 0.2), action)

    def read(self) -> Record | None:
        behind = self.random.randint(1, 4) if self.random.random() < 0.1 else 1
        return self._history[-min(behind, len(self._history))]

    def write(self, write: Write) -> Record | None:
        """Apply a write. Returns None if it conflicts."""
        if write.replaces != (None if self.lease is None else self.lease.version):
            return None
        return self._store(write.record)

    def check(self) -> None:
        leaders = [candidate.name for candidate in self.candidates if candidate.core.leads(candidate.now())]
        if len(leaders) > 1:
            self.overlaps.append(f"{' and '.join(leaders)} lead at {self.time:.3f} s")

    def _store(self, record: Record) -> Record:
        number = str(next(self._numbers))
        uid = number if self.lease is None else self.lease.version.uid
        self.lease = replace(record, version=Version(uid, number))
        self._history.append(self.lease)
        return self.lease

    def _delete(self) -> None:
        self.lease = None
        self._history.append(None)

    def _disturb(self) -> None:
        leaders = [candidate for candidate in self.candidates if candidate.core.leads(candidate.now())]
        one = self.random.choice(leaders or self.candidates)
        self.random.choice([one.cut_off, one.cut_off, one.pause, one.restart, one.release])()

    def _repeat(self, action: Callable[[], None], interval: float) -> None:
        def act() -> None:
            action()
            self._repeat(action, interval)

        self.after(self.random.expovariate(1 / interval), act)


class Candidate:
    """Sends what the core asks for. An attempt that takes too long is given up, but its requests may still arrive."""

    def __init__(self, world: World, name: str) -> None:
        self.world = world
        self.name = name
        self.core = ElectorCore(name, world.config)
        self._rate = world.random.choice([1 - DRIFT, 1.0, 1 + DRIFT])
        self._attempt = 0
        self._cut_off_until = self._paused_until = 0.0
        world.after(world.random.uniform(0, 5), self.attempt)

    def now(self) -> float:
        return self.world.time * self._rate

    def attempt(self) -> None:
        self.world.after(self.world.random.uniform(0.5, 2.5), self.attempt)
        if self.world.time < self._paused_until:
            return
        self._attempt += 1
        self.core.expire(self.now())
        if self.core.term is None:
            self.core.campaign()
        write = self.core.begin(self.now(), self.world.wall())
        if write is None:
            self._read()
        else:
            self._write(write, otherwise=self._read)

    def cut_off(self) -> None:
        self._cut_off_until = self.world.time + self.world.random.uniform(5, 40)

    def pause(self) -> None:
        self._paused_until = self.world.time + self.world.random.uniform(1, 30)

    def restart(self) -> None:
        self._attempt += 1
        self.core = ElectorCore(self.name, self.world.config)

    def release(self) -> None:
        self._attempt += 1
        self.core.resign()
        write = self.core.release(self.world.lease, self.world.wall())
        stored = None if write is None else self.world.write(write)
        if stored is not None:
            self.core.on_release_response(stored, self.now())

    def _read(self) -> None:
        def handle(record: Record | None) -> None:
            write = self.core.on_read(record, self.now(), self.world.wall())
            if write is not None:
                self._write(write, otherwise=lambda: None)

        self._request(self.world.read, handle)

    def _write(self, write: Write, *, otherwise: Callable[[], None]) -> None:
        def handle(stored: Record | None) -> None:
            if stored is None:
                otherwise()
            else:
                self.core.on_write_response(stored, self.now())

        self.core.on_write(write, self.now())
        self._request(lambda: self.world.write(write), handle)

    def _request(self, apply: Callable[[], Record | None], handle: Callable[[Record | None], None]) -> None:
        attempt = self._attempt

        def arrive() -> None:
            result = apply()
            self.world.send(lambda: respond(result))

        def respond(result: Record | None) -> None:
            if self.world.time < self._paused_until:
                self.world.after(self._paused_until - self.world.time, lambda: respond(result))
            elif attempt == self._attempt and self.world.time >= self._cut_off_until:
                led = self.core.term is not None
                handle(result)
                self.world.terms += self.core.term is not None and not led
                self.world.check()

        if self.world.time >= self._cut_off_until:
            self.world.send(arrive)


def elections(seeds: range, config: Config) -> tuple[int, list[str]]:
    """Run one election per seed. Returns the number of terms, and the overlaps."""
    terms, overlaps = 0, []
    for seed in seeds:
        world = World(seed, config)
        world.run()
        terms += world.terms
        overlaps += [f"seed {seed}: {overlap}" for overlap in world.overlaps[:1]]
    return terms, overlaps


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "seeds",
    [range(200), pytest.param(range(200, 5_000), marks=pytest.mark.soak)],
    ids=str,
)
def test_no_fault_gives_two_leaders(seeds: range) -> None:
    terms, overlaps = elections(seeds, SAFE)
    assert overlaps == []
    assert terms > len(seeds)  # otherwise the faults leave nothing to test


def test_the_adversary_finds_two_leaders_if_the_durations_are_unsafe() -> None:
    _, overlaps = elections(range(50), UNSAFE)
    assert overlaps
