"""`ShardElector` with real threads: replicas share the buckets, drain them and hand them over."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Iterator

import pytest

from leaderelection import (
    BUCKETS,
    Assignment,
    Config,
    Leadership,
    LeaseLock,
    Lock,
    NotLeading,
    Record,
    ShardElector,
)
from tests.leaderelection.faulty_lock import FaultyLock
from tests.support.cluster import Cluster
from tests.support.waiting import eventually

# No lease expires during a test, however busy the machine is.
QUICK = Config(lease_duration=600, renew_deadline=500, retry_period=0.05)


class Replica:
    """Runs an elector on a thread, and keeps the buckets that its assignments add up to."""

    def __init__(self, lock: Lock, name: str, config: Config, *, drains: bool) -> None:
        self.working: set[int] = set()
        self.asked: set[int] = set()
        self.drains = drains
        self.leadership: Leadership | None = None
        self.stop = threading.Event()
        self.elector = ShardElector(lock, name, config, on_started_leading=self.work, on_assigned=self.assigned)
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

    def start(lock: Lock, config: Config = QUICK, *, drains: bool = True) -> Replica:
        replicas.append(Replica(lock, f"r{len(replicas)}", config, drains=drains))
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
    assert (lock.record.holder, lock.record.table) == ("", "")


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
