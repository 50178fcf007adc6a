"""`ShardElector` with real threads: replicas share the buckets, drain them and hand them over."""

from __future__ import annotations

import random
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from typing import Any

import pytest

from leaderelection import (
    BUCKETS,
    Assignment,
    Config,
    Leadership,
    LeaseLock,
    LockConflict,
    LockError,
    NotLeading,
    Patch,
    PatchableLock,
    Record,
    ShardElector,
)
from leaderelection.metrics import PrometheusElectorMetrics
from tests.leaderelection.faulty_lock import FaultyLock
from tests.support.cluster import Cluster
from tests.support.waiting import TIMEOUT, eventually
from workqueue.testing import FakeClock

# No lease expires during a test, however busy the machine is.
QUICK = Config(lease_duration=600, renew_deadline=500, retry_period=0.05)


class Replica:
    """Runs an elector on a thread, and keeps the buckets that its assignments add up to."""

    def __init__(self, lock: PatchableLock, name: str, config: Config, *, drains: bool, **options: Any) -> None:
        self.working: set[int] = set()
        self.asked: set[int] = set()
        self.drains = drains
        self.leadership: Leadership | None = None
        self.stop = threading.Event()
        self.elector = ShardElector(
            lock, name, config, on_started_leading=self.work, on_assigned=self.assigned, **options
        )
        self.thread = threading.Thread(target=self.elector.run, args=(self.stop,))
        self.thread.start()

    def work(self, leadership: Leadership) -> None:
        self.leadership = leadership
        leadership.stop.wait()

    def assigned(self, change: Assignment) -> None:
        self.working = (self.working | change.gained) - change.drain
        self.asked = self.asked | change.drain
        if self.drains:
            self.elector.drained(change.drain)


Start = Callable[..., Replica]


@pytest.fixture
def start() -> Iterator[Start]:
    replicas: list[Replica] = []

    def start(lock: PatchableLock, config: Config = QUICK, *, drains: bool = True, **options: Any) -> Replica:
        replicas.append(Replica(lock, f"r{len(replicas)}", config, drains=drains, **options))
        return replicas[-1]

    yield start
    for replica in replicas:
        replica.stop.set()
    for replica in replicas:
        replica.thread.join()


def balanced(replicas: list[Replica]) -> bool:
    shares = [replica.working for replica in replicas]
    everything = sorted(bucket for share in shares for bucket in share) == list(range(BUCKETS))
    return everything and min(map(len, shares)) == BUCKETS // len(shares)


def test_ten_replicas_share_the_buckets_despite_conflicts_and_the_last_one_releases_the_lock(start: Start) -> None:
    lock = FaultyLock()
    lock.hook = lambda verb: time.sleep(0.001)  # others write between a read and its write
    replicas = [start(lock) for _ in range(10)]
    eventually(lambda: balanced(replicas))
    assert sum(replica.elector.is_leader() for replica in replicas) == 1
    for replica in replicas:
        replica.stop.set()
    eventually(lambda: not any(replica.thread.is_alive() for replica in replicas))
    assert lock.record is not None
    assert (lock.record.holder, lock.record.table) == ("", {})


def test_a_bucket_moves_only_after_it_was_drained(start: Start) -> None:
    lock = FaultyLock()
    first = start(lock, drains=False)
    eventually(lambda: balanced([first]))
    second = start(lock)
    eventually(lambda: first.asked)
    one = min(first.asked)
    first.elector.drained([one, *first.working])
    eventually(lambda: second.working)
    assert second.working == {one}
    assert second.elector.members == {"r0": BUCKETS - 1, "r1": 1}
    assert second.elector.leader == "r0"


def test_a_member_that_sees_another_holder_loses_its_lease(start: Start) -> None:
    lock = FaultyLock()
    replica = start(lock)
    eventually(lambda: replica.leadership)
    lock.write(Record("plain", 15))
    eventually(lambda: not replica.thread.is_alive())
    assert replica.leadership is not None
    assert not replica.elector.buckets
    with pytest.raises(NotLeading, match="'plain' holds the lock"):
        replica.leadership.guard()


def test_replicas_take_over_from_a_plain_leader_and_hand_over_without_waiting_for_a_retry_period(
    cluster: Cluster, namespace: str, start: Start
) -> None:
    lock = LeaseLock(cluster.client, f"{namespace}/shards")
    plain = lock.create(Record("plain", 600), 20)
    rare = Config(lease_duration=600, renew_deadline=500, retry_period=100)
    replicas = [start(lock, rare) for _ in range(3)]
    eventually(lambda: all(replica.elector.leader == "plain" for replica in replicas))
    lock.update(Record(), plain.version, 20)
    eventually(lambda: balanced(replicas))
    leader = next(replica for replica in replicas if replica.elector.is_leader())
    leader.stop.set()
    replicas.remove(leader)
    eventually(lambda: balanced(replicas) and any(replica.elector.is_leader() for replica in replicas))


class DistantLock(FaultyLock):
    """Each call takes effect after half a round trip in virtual time, and returns after the other half."""

    def __init__(self, clock: FakeClock, round_trip: float) -> None:
        super().__init__()
        self.clock, self.round_trip = clock, round_trip
        self.silenced = "nobody"
        """The identity whose patches fail."""

    def patch(self, patch: Patch, timeout: float) -> Record:
        if any(f'"{self.silenced}"' in (text or "") for text in patch.entries.values()):
            raise LockError("unreachable")
        return super().patch(patch, timeout)

    def _call(self, verb: str, do: Callable[[], Any]) -> Any:
        self._travel()
        try:
            return super()._call(verb, do)
        finally:
            self._travel()

    def _travel(self) -> None:
        with (condition := threading.Condition()):
            self.clock.now()  # a wait counts from the last reading
            self.clock.wait(condition, self.round_trip / 2)


class Group:
    """Replicas with the default durations, in virtual time."""

    def __init__(self, start: Start, count: int, round_trip: float) -> None:
        self.clock = FakeClock()
        self.lock = DistantLock(self.clock, round_trip)
        self.replicas = [start(self.lock, Config(), clock=self.clock, rng=random.Random(seed)) for seed in range(count)]

    def run(self, seconds: float, survivors: list[Replica]) -> None:
        """Let time pass, and check that the `survivors` keep their leases and end with equal shares."""

        def all_wait() -> bool:
            assert not any(each.leadership and each.leadership.lost for each in survivors), (
                f"at {self.clock.now():.1f} s"
            )
            # Each elector has one thread that waits on the clock, and a member has a second one. After a lost lease,
            # only the thread with the pending request waits on the clock.
            alive = [each for each in self.replicas if each.thread.is_alive()]
            members = [each for each in alive if each.leadership and not each.leadership.lost]
            return self.clock.sleepers() >= len(alive) + len(members)

        for _ in range(round(seconds / 0.05)):
            eventually(all_wait, interval=0.0005)
            self.clock.advance(0.05)
        assert balanced(survivors)

    def close(self) -> None:
        self.lock.round_trip = 0
        for replica in self.replicas:
            replica.stop.set()
        eventually(lambda: self.clock.advance(0.25) or not any(each.thread.is_alive() for each in self.replicas))


@pytest.mark.parametrize(("count", "round_trip"), [pytest.param(50, 0.1, marks=pytest.mark.slow), (5, 1.0), (3, 3.0)])
def test_no_replica_exits_while_every_request_is_answered_in_time(start: Start, count: int, round_trip: float) -> None:
    with closing(Group(start, count, round_trip)) as group:
        group.run(120, group.replicas)


def test_members_take_turns_if_a_conflict_would_leave_no_time_for_a_renewal(start: Start) -> None:
    with closing(Group(start, 4, 0.1)) as group:
        group.run(20, group.replicas)
        group.lock.round_trip, group.lock.silenced = 3.8, group.replicas[0].elector.identity
        group.run(60, group.replicas[1:])


def test_conflicts_are_counted_and_named_when_a_replica_loses_its_lease(start: Start) -> None:
    lock, clock, metrics = FaultyLock(), FakeClock(), PrometheusElectorMetrics()
    replica = start(lock, Config(), clock=clock, metrics=metrics)
    eventually(lambda: replica.leadership)
    lock.fail_next("patch", LockConflict("another client was faster"), count=1000)
    labels = {"name": str(lock), "reason": "conflict"}
    conflicts = partial(metrics.registry.get_sample_value, "leader_election_failed_attempts_total", labels)
    clock.wait_for_sleepers(2, TIMEOUT)
    clock.advance(2)
    eventually(lambda: conflicts() == 2)
    clock.advance(10)
    eventually(lambda: not replica.thread.is_alive())
    assert replica.leadership is not None
    assert "writes that met a conflict since the last renewal: 2" in replica.leadership.lost
