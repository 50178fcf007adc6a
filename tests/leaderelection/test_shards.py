"""The rules of sharding, in a simulated cluster with pauses, partitions, drifting clocks and a damaged Lease."""

from __future__ import annotations

import random
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from leaderelection import BUCKETS, Ability, Config, LockConflict, Record, bucket_of
from leaderelection.core import ElectorCore, Write
from leaderelection.shards import LEADER, ROSTER, ShardCore
from tests.leaderelection.faulty_lock import FaultyLock

TICK = 0.25  # seconds that each half of a request takes
DRIFT = 0.1
SHORT, LONG = Config(8, 6, 1), Config(16, 13, 1)
EVERYTHING = frozenset(range(LEADER + 1))


class Process:
    """Drives a core as the elector does, one half of a request per tick."""

    def __init__(self, world: World, core: ElectorCore, rate: float) -> None:
        self.world, self.core, self.rate = world, core, rate
        self.offset = world.random.uniform(0, 1e6)
        self.paused_until = self.cut_until = self.busy_until = 0.0
        self.working: frozenset[int] = frozenset()  # what the user works on: gained, and not confirmed as drained
        self.stopping = False
        self.steps = self.run()

    def now(self) -> float:
        return self.offset + self.world.time * self.rate

    def wall(self) -> int:
        return int(self.now() * 1e6)

    def acts_on(self) -> frozenset[int]:
        """Return the buckets for which a request would pass the guard now, even if the process is paused."""
        term = self.core.term
        return self.working if term is not None and self.now() < term.deadline else frozenset()

    def run(self) -> Iterator[None]:
        core = self.core
        while not self.stopping:
            if core.term is None:
                self.working = frozenset()
                core.campaign()
            if isinstance(core, ShardCore) and self.world.time >= self.busy_until:
                self.working -= core.draining
                core.drained(core.draining)
            with suppress(TimeoutError):
                try:
                    yield from self.attempt()
                except LockConflict:
                    if isinstance(core, ShardCore):
                        core.on_conflict()
                    continue
            yield from [None] * self.world.random.randint(1, 4)
        core.resign()
        record = self.world.lock.record
        with suppress(LockConflict):
            while self.world.time >= self.cut_until and (write := core.release(record, self.wall())):
                yield
                record = self.world.apply(write)

    def attempt(self) -> Iterator[None]:
        core = self.core
        write = core.begin(self.now(), self.wall())
        try:
            if write is not None:
                yield from self.send(write)
        except LockConflict:
            write = None
        if write is None:
            if self.world.time < self.cut_until:
                raise TimeoutError
            record = self.world.lock.record
            if self.world.random.random() < 0.3:
                yield
            if write := core.on_read(record, self.now(), self.wall()):
                yield from self.send(write)
        if isinstance(core, ShardCore) and (claim := core.claim(self.now(), self.wall())):
            yield from self.send(claim)

    def send(self, write: Write) -> Iterator[None]:
        core = self.core
        core.on_write(write, self.now())
        if self.world.random.random() < 0.3:
            yield
        if self.world.time < self.cut_until:
            self.world.delayed.append(write)
            raise TimeoutError
        stored = self.world.apply(write)
        yield
        if self.world.time < self.cut_until:
            raise TimeoutError
        core.on_write_response(stored, self.now())
        self.working |= core.held if isinstance(core, ShardCore) else EVERYTHING


class World:
    """Processes and their lock. After each step, it checks that no two of them may act on one bucket."""

    def __init__(self, seed: int = 0) -> None:
        self.random = random.Random(seed)
        self.time = 0.0
        self.lock = FaultyLock()
        self.backup = self.lock.record
        self.delayed: list[Write] = []
        self.processes: list[Process] = []

    def start(self, kind: type[ElectorCore] = ShardCore, config: Config = SHORT, identity: str = "") -> Process:
        core = kind(identity or f"p{self.random.randrange(10**6)}", config)
        self.processes.append(Process(self, core, 1 + self.random.choice([-DRIFT, 0, DRIFT])))
        return self.processes[-1]

    def apply(self, write: Write) -> Record:
        if write.patch is not None:
            return self.lock.patch(write.patch, 1)
        if write.replaces is None:
            return self.lock.create(write.record, 1)
        return self.lock.update(write.record, write.replaces, 1)

    def deliver(self, write: Write) -> None:
        with suppress(LockConflict):
            self.apply(write)

    def run(self, seconds: float) -> None:
        for _ in range(int(seconds / TICK)):
            self.time += TICK
            for process in self.processes:
                if self.time >= process.paused_until:
                    next(process.steps, None)
            shares = self.shares()
            assert sum(map(len, shares)) == len(frozenset().union(*shares)), f"an overlap at {self.time} s"

    def shares(self) -> list[frozenset[int]]:
        return [process.acts_on() for process in self.processes]

    def balanced(self) -> bool:
        """Return True if all buckets are held, in equal shares, by the processes that were not stopped."""
        shares = [process.acts_on() for process in self.processes if not process.stopping]
        sizes = [len(share - {LEADER}) for share in shares]
        return frozenset().union(*shares) == EVERYTHING and max(sizes) - min(sizes) <= 1

    def inject(self, fault: str, config: Config) -> None:
        process = self.random.choice([process for process in self.processes if not process.stopping] or [self.start()])
        until = self.time + self.random.choice([1, 4, 10, 20])
        match fault:
            case "pause":
                process.paused_until = until
            case "partition":
                process.cut_until = until
            case "slow drain":
                process.busy_until = until
            case "stop":
                process.stopping = True
            case "start":
                self.start(config=config)
            case "start plain":
                self.start(ElectorCore, config)
            case "start twin":
                self.start(config=config, identity=process.core.identity)
            case "rolling update":
                self.start(config=config)
                self.run(2)
                process.stopping = True
            case "late write" if self.delayed:
                self.deliver(self.delayed.pop(0))
            case "delete":
                self.lock.delete()
            case "garble an entry" | "remove an entry" if (record := self.lock.record) and record.table:
                name = self.random.choice(sorted(record.table))
                others = {each: text for each, text in record.table.items() if each != name}
                self.lock.write(replace(record, table=others | ({name: "{"} if "garble" in fault else {})))
            case "remove the table" if self.lock.record is not None:
                self.lock.write(replace(self.lock.record, table={}))
            case "change ability" if isinstance(process.core, ShardCore):
                process.core.ability = self.random.choice([*Ability])
            case "back up":
                self.backup = self.lock.record
            case "restore" if self.backup is not None:
                self.time += LONG.lease_duration  # the API servers are down for that long
                self.lock.write(self.backup)


def started(replicas: int, seed: int = 0) -> World:
    world = World(seed)
    for _ in range(replicas):
        world.start()
    world.run(8)
    return world


FAULTS = ["pause", "partition", "slow drain", "stop", "start", "start plain", "start twin", "rolling update"]
FAULTS += ["late write", "delete", "back up", "restore", "change ability"]
FAULTS += ["garble an entry", "remove an entry", "remove the table"]


@pytest.mark.slow
@settings(max_examples=50)
@given(
    st.lists(st.tuples(st.sampled_from(FAULTS), st.sampled_from([0, 0.5, 2, 10])), min_size=12, max_size=25),
    st.integers(),
)
def test_no_bucket_ever_has_two_holders_and_the_shares_become_equal(faults: list[tuple[str, float]], seed: int) -> None:
    assert SHORT.safe(drift=DRIFT)
    assert LONG.safe(drift=DRIFT)
    # The creator of a missing Lease cannot know of longer durations than its own.
    configs = [SHORT] if any(fault == "delete" for fault, _ in faults) else [SHORT, LONG]
    world = World(seed)
    for _ in range(2):
        world.start(config=world.random.choice(configs))
    for fault, seconds in faults:
        world.run(seconds)
        world.inject(fault, world.random.choice(configs))
    world.run(10)

    for process in world.processes:
        process.stopping = True
    for _ in range(3):
        world.start()
    for _ in range(20):
        world.run(4)
        if world.balanced():
            return
    pytest.fail(f"the shares are {[len(share) for share in world.shares()]}")


@pytest.mark.parametrize("seed", range(5))
def test_the_buckets_of_a_killed_replica_move_within_a_lease_and_two_retry_periods(seed: int) -> None:
    world = started(4, seed)
    assert world.balanced()
    for process in world.processes:
        process.offset, process.rate = process.now() - world.time, 1
    killed = next(process for process in world.processes if LEADER in process.acts_on())
    killed.stopping, killed.paused_until = True, float("inf")
    world.run(SHORT.lease_duration + 2 * SHORT.retry_period + 4 * TICK)  # the ticks are for the requests
    assert world.balanced()


def test_the_leader_stays_when_others_come_and_go() -> None:
    world = started(1)
    for _ in range(3):
        other = world.start()
        world.run(3)
        assert [process.core.leads(process.now()) for process in (world.processes[0], other)] == [True, False]
        other.stopping = True


GARBLED = ["", "{", "[]", "{}", '{"identity": "a", "renewTime": 1, "leaseDuration": 1, "buckets": [999]}']


@pytest.mark.parametrize("text", [None, *GARBLED])
@pytest.mark.parametrize("part", ["the lock", "the table", "the silent member", "the silent member and the roster"])
def test_members_keep_their_buckets_and_no_other_is_free_after_damage(part: str, text: str | None) -> None:
    world = started(3)
    before, silent, record = world.shares(), world.processes[2], world.lock.record
    assert record is not None
    assert isinstance(silent.core, ShardCore)
    silent.stopping, silent.paused_until = True, float("inf")
    damaged = record.table if part == "the table" else [silent.core.name, *[ROSTER] * ("roster" in part)]
    table = {name: text if name in damaged else stored for name, stored in record.table.items()}
    world.lock.write(replace(record, table={name: each for name, each in table.items() if each is not None}))
    if part == "the lock":
        world.lock.delete()
    world.start()
    world.run(7)
    assert world.shares() == [*before[:2], frozenset(), frozenset()]
    world.run(8)
    assert world.balanced()


def test_a_member_takes_nothing_from_a_table_that_lacks_its_last_write() -> None:
    world = started(1)
    alone = world.lock.record
    assert alone is not None
    other = world.start()
    world.run(5)
    other.cut_until = float("inf")
    world.lock.write(alone)
    world.run(5)  # fails if the first one takes back what the other still holds


def test_a_member_stops_if_the_table_gives_its_bucket_to_another() -> None:
    world = started(1)
    record, member = world.lock.record, world.processes[0]
    assert record is not None
    entry = next(text for name, text in record.table.items() if name != ROSTER)
    edited = replace(record, table={**record.table, "member-2": entry.replace(member.core.identity, "other")})
    assert member.core.on_read(edited, member.now(), member.wall()) is None
    assert member.core.loss == "'other' holds bucket 0"


def test_a_plain_elector_waits_for_the_member_with_the_longest_lease() -> None:
    world = started(1)
    slow = world.start(config=LONG)
    world.run(5)
    slow.cut_until = float("inf")
    world.run(1)
    world.processes[0].cut_until = float("inf")
    plain = world.start(ElectorCore)
    world.run(22)
    assert plain.acts_on() == EVERYTHING


def test_the_deadline_counts_from_when_the_write_was_sent() -> None:
    world, core = World(), ShardCore("a", SHORT)
    core.campaign()
    write = core.on_read(world.lock.record, 0, 1)
    assert write is not None
    core.on_write(write, 1)
    core.on_write_response(world.apply(write), 5)
    assert (core.leads(6.9), core.leads(7)) == (True, False)


@pytest.mark.parametrize(
    ("abilities", "shares"),
    [
        ((Ability.FULL, Ability.PARTIAL, Ability.NONE), [128, 0, 0]),
        ((Ability.PARTIAL, Ability.PARTIAL, Ability.NONE), [64, 64, 0]),
        ((Ability.NONE, Ability.NONE, Ability.NONE), [0, 0, 0]),
    ],
)
def test_the_members_with_the_highest_ability_share_the_buckets(
    abilities: tuple[Ability, ...], shares: list[int]
) -> None:
    world = World()
    for ability in abilities:
        core = world.start().core
        assert isinstance(core, ShardCore)
        core.ability = ability
    world.run(8)
    assert [len(share - {LEADER}) for share in world.shares()] == shares
    assert sum(LEADER in share for share in world.shares()) == any(shares)


def test_a_renewal_does_not_conflict_with_the_writes_of_other_members() -> None:
    world = started(3)
    member = world.processes[0]
    member.paused_until = float("inf")
    member.core.on_read(world.lock.record, member.now(), member.wall())
    renewal = member.core.begin(member.now(), member.wall())
    assert renewal is not None
    world.processes[1].stopping = True
    world.start()
    world.run(3)
    world.apply(renewal)
    with pytest.raises(LockConflict):  # a copy that arrives late must not undo a newer write
        world.apply(renewal)


def test_an_expired_member_is_not_removed_if_its_renewal_arrives_first() -> None:
    world = started(1)
    member, newcomer, seen = world.processes[0], ShardCore("new", SHORT), world.lock.record
    member.core.on_read(seen, member.now(), member.wall())
    renewal = member.core.begin(member.now(), member.wall())
    newcomer.campaign()
    newcomer.on_read(seen, 0, 1)
    removal = newcomer.on_read(seen, SHORT.lease_duration, 2)
    assert renewal is not None
    assert removal is not None
    assert len(removal.record.table) == len([ROSTER, newcomer.name])
    world.apply(renewal)
    with pytest.raises(LockConflict):
        world.apply(removal)


def test_the_bucket_of_a_key_never_changes() -> None:
    assert bucket_of("abc") == 0xBA % BUCKETS  # the example of FIPS 180-2 for SHA-256 begins with ba7816bf


@pytest.mark.parametrize("family", ["default/web", "shop/web", "default/site", "default/worker"])
def test_numbered_names_are_spread_over_the_buckets(family: str) -> None:
    assert 3 <= sum(bucket_of(f"{family}-{number}") < BUCKETS // 2 for number in range(20)) <= 17
