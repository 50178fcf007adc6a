"""Public bug reports about leader election, in Go, Python and other languages: what they describe cannot happen here.

The docstring of a test names the reports.
"""

import random
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise

import pytest

import leaderelection.elector
from informers.errors import ConflictError, RequestTimeout
from leaderelection import Config, LeaderElector, LeaseLock, LockError, Record
from pysedna.testing import FakeClient
from tests.leaderelection.arena import Arena
from tests.leaderelection.faulty_lock import FaultyLock
from workqueue.testing import FakeClock

LONG = 20.0
OTHER = Record("other", 15, 1, 1, 7)


# -- releasing


def test_a_release_waits_for_a_renewal_in_flight(arena: Arena, lock: FaultyLock) -> None:
    """kubernetes#112023, client-go#1289, #1362, #1417: the renewal wins, and the lease is held until it expires."""
    renewing, go_on = threading.Event(), threading.Event()

    def hang(verb: str) -> None:
        if verb == "update" and not renewing.is_set():
            renewing.set()
            go_on.wait(LONG)

    one = arena.candidate("a").start()
    assert one.started.wait(LONG)
    lock.hook = hang
    arena.until(renewing.is_set, within=2.2)
    one.stop.set()
    arena.until(lambda: "stopped" in one.log, within=1)
    go_on.set()
    assert one.ended.wait(LONG)
    assert lock.record is not None
    assert lock.record.holder == ""


def test_a_leader_that_wakes_up_late_does_not_release_the_lease_of_its_successor(
    arena: Arena, lock: FaultyLock
) -> None:
    """client-go: after a request that hung, it empties the holder although another process leads by then."""
    hung, go_on = threading.Event(), threading.Event()

    def hang(verb: str) -> None:
        if not hung.is_set():
            hung.set()
            go_on.wait(LONG)

    one = arena.candidate("a").start()
    assert one.started.wait(LONG)
    lock.hook = hang
    arena.until(hung.is_set, within=2.2)
    stored = lock.write(OTHER)
    one.stop.set()
    arena.until(lambda: "stopped" in one.log, within=1)
    go_on.set()
    assert one.ended.wait(LONG)
    assert lock.record is stored


# -- clocks and durations


def test_a_wall_clock_that_jumps_changes_nothing(
    arena: Arena, lock: FaultyLock, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The official Python client takes a live lease when the wall clock is set forward by an hour."""
    wall = random.Random(1)
    monkeypatch.setattr(leaderelection.elector, "wall_time", lambda: wall.randrange(2 * 10**15))
    one = arena.candidate("a").start()
    assert one.started.wait(LONG)
    two = arena.candidate("b").start()
    arena.let_pass(20)
    assert one.elector.is_leader()
    assert not two.started.is_set()


def test_times_are_written_in_utc_also_in_the_hour_that_summer_time_repeats(repeated_hour: int) -> None:
    """The official Python client writes local times, which are an hour off then."""
    lock = LeaseLock(FakeClient(), "default/election")
    for micros in (repeated_hour, repeated_hour + 3_600_000_000):
        stored = lock.get(1)
        record = Record("a", 15, micros, micros, 1, origin=stored.origin if stored else None)
        written = lock.create(record, 1) if stored is None else lock.update(record, stored.version, 1)
        assert (written.acquire_time, written.renew_time) == (micros, micros)


@pytest.fixture
def repeated_hour(monkeypatch: pytest.MonkeyPatch) -> Iterator[int]:
    """02:30 summer time in Berlin on the day when it ends, in microseconds since 1970."""
    monkeypatch.setenv("TZ", "Europe/Berlin")
    time.tzset()
    yield 1_761_438_600_000_000
    monkeypatch.undo()
    time.tzset()


def test_a_lease_duration_of_more_than_a_minute_is_written_in_seconds(arena: Arena, lock: FaultyLock) -> None:
    """csharp#653: of 90 s, only 30 are written."""
    assert arena.candidate("a", Config(90, 60, 2)).start().started.wait(LONG)
    assert lock.record is not None
    assert lock.record.lease_duration == 90


def test_each_wait_of_a_candidate_has_its_own_jitter(arena: Arena, lock: FaultyLock, clock: FakeClock) -> None:
    """The official Java client draws it once, so that candidates that collide do so again."""

    class Draws(random.Random):
        def random(self) -> float:
            return next(draws)

    draws = iter([0.0, 0.5, 0.0, 0.5])
    lock.write(OTHER)
    attempts: list[float] = []
    lock.hook = lambda verb: attempts.append(clock.now())
    arena.candidate("a", rng=Draws()).start()
    arena.until(lambda: len(attempts) == 4, within=8)
    waits = [later - earlier for earlier, later in pairwise(attempts)]
    assert waits == pytest.approx([2, 3.2, 2], abs=0.15)


# -- requests


def test_a_conflict_is_never_resolved_by_deleting_the_lease() -> None:
    """virtual-kubelet#872: it deletes the Lease, under another leader as the case may be."""
    client = FakeClient()
    lock = LeaseLock(client, "default/election")
    lock.create(Record(), 1)
    client.fail_next("update", "Lease", ConflictError("changed"), times=3)
    elector = LeaderElector(lock, "a", Config(60, 40, 0.05), on_started_leading=lambda leadership: None)
    elector.run(threading.Event())
    assert {action.verb for action in client.actions} <= {"create", "get", "update", "watch"}


def test_a_failed_write_leaves_the_record_that_it_was_based_on_as_it_was() -> None:
    """The official Python client changes its copy first, and then sends what was never stored."""
    client = FakeClient()
    lock = LeaseLock(client, "default/election")
    before = lock.create(OTHER, 1)
    client.fail_next("update", "Lease", RequestTimeout("lost"))
    with pytest.raises(LockError):
        lock.update(replace(before, holder="a"), before.version, 1)
    assert before.origin.to_dict()["spec"]["holderIdentity"] == "other"  # type: ignore[attr-defined]


def test_importing_the_package_leaves_logging_alone() -> None:
    """python#1877: the root logger is reconfigured on import."""
    program = "import logging, leaderelection; assert not logging.root.handlers and logging.root.level == 30"
    subprocess.run([sys.executable, "-c", program], check=True)
