"""Failed attempts: what the elector reports, when it tries again, and what a lost lease is blamed on."""

import threading
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from leaderelection import Config, ElectionEvent, FailureReason, LockError, Record
from leaderelection.core import ElectorCore, Version
from leaderelection.metrics import PrometheusElectorMetrics
from tests.leaderelection.arena import Arena
from tests.leaderelection.faulty_lock import FaultyLock
from workqueue.testing import FakeClock

LONG = 20.0
THROTTLED = LockError("slow down", reason=FailureReason.THROTTLED, retry_after=3.5)


def leader(now: float) -> ElectorCore:
    core = ElectorCore("a", Config(15, 10, 2))
    core.campaign()
    write = core.on_read(Record(version=Version("u", "1")), now, 1)
    assert write is not None
    core.on_write(write, now)
    core.on_write_response(write.record, now)
    assert core.term is not None
    return core


@pytest.mark.parametrize(
    ("retry_after", "expected"),
    [
        (0, 104),  # as planned
        (1, 104),
        (3.5, 105.5),
        (30, 106),  # the deadline is 110, and a request may take 4 s
    ],
)
def test_a_leader_waits_as_long_as_the_server_asks_but_not_until_its_deadline(
    retry_after: float, expected: float
) -> None:
    assert leader(100).next_attempt(planned=104, now=102, retry_after=retry_after) == expected


@pytest.mark.parametrize(("retry_after", "expected"), [(0, 104), (5, 107), (3600, 117)])
def test_a_candidate_waits_as_long_as_the_server_asks_but_at_most_one_lease_duration(
    retry_after: float, expected: float
) -> None:
    core = ElectorCore("a", Config(15, 10, 2))
    assert core.next_attempt(planned=104, now=102, retry_after=retry_after) == expected


def test_a_throttled_leader_keeps_its_lease_and_sends_fewer_requests(arena: Arena, lock: FaultyLock) -> None:
    one = arena.candidate("a").start()
    assert one.started.wait(LONG)
    lock.fail_next("update", THROTTLED)
    arena.until(lambda: one.elector.failed_attempts == 1, within=2.2)
    calls = len(lock.calls)
    arena.let_pass(3)
    assert len(lock.calls) == calls
    arena.until(lambda: len(lock.calls) > calls, within=1)
    assert one.elector.is_leader()


def test_failed_attempts_are_counted_and_reported_by_reason(arena: Arena, lock: FaultyLock) -> None:
    provider = PrometheusElectorMetrics()
    lock.fail_next("get", LockError("no", reason=FailureReason.FORBIDDEN))
    lock.fail_next("get", ValueError("odd"))
    one = arena.candidate("a", name="mine", metrics=provider).start()
    arena.until(one.started.is_set, within=10)

    def read(reason: str) -> float | None:
        labels = {"name": "mine", "reason": reason}
        return provider.registry.get_sample_value("leader_election_failed_attempts_total", labels)

    assert (read("forbidden"), read("other"), read("timeout")) == (1, 1, 0)
    reported = [(event.reason, event.message) for event in one.events_of("AttemptFailed")]
    assert reported == [("forbidden", "no"), ("other", "ValueError: odd")]


def test_a_lost_race_is_reported_as_a_conflict_and_not_counted_as_a_failure(arena: Arena, lock: FaultyLock) -> None:
    def win(verb: str) -> None:
        if verb == "update":
            lock.hook = None
            lock.write(Record("other", 15, 1, 1, 1))

    lock.hook = win
    one = arena.candidate("a").start()
    arena.until(lambda: bool(one.events_of("AttemptFailed")), within=1)
    assert one.events_of("AttemptFailed")[0].reason is FailureReason.CONFLICT
    assert one.elector.failed_attempts == 0


def test_a_lease_that_was_not_renewed_names_the_last_error(arena: Arena, lock: FaultyLock) -> None:
    one = arena.candidate("a").start()
    assert one.started.wait(LONG)
    for verb in ("get", "update"):
        lock.fail_next(verb, LockError("connection refused"), count=50)
    arena.until(one.ended.is_set, within=11)
    assert (
        one.leadership.lost == "the lease was not renewed within 10 s (renew_deadline); last error: connection refused"
    )


def test_a_lease_taken_by_another_process_is_not_blamed_on_an_earlier_error(arena: Arena, lock: FaultyLock) -> None:
    one = arena.candidate("a").start()
    assert one.started.wait(LONG)
    lock.fail_next("update", LockError("connection refused"))
    arena.until(lambda: one.elector.failed_attempts == 1, within=2.2)
    lock.write(Record("other", 15, 1, 1, 7))
    arena.until(one.ended.is_set, within=3)
    assert one.leadership.lost == "'other' holds the lock"


def test_the_margin_shrinks_by_the_longest_stall_of_the_process(arena: Arena) -> None:
    provider = PrometheusElectorMetrics()
    one = arena.candidate("a", name="mine", metrics=provider).start()
    assert one.started.wait(LONG)

    def margin() -> float:
        value = provider.registry.get_sample_value("leader_election_margin_seconds", {"name": "mine"})
        return -1 if value is None else value

    arena.let_pass(2)
    assert margin() == pytest.approx(5, abs=0.1)
    arena.clock.wait_for_sleepers(2)
    arena.clock.advance(3)  # the threads were due after 0.25 s
    arena.until(lambda: margin() < 4, within=1)
    assert 2 <= margin() <= 2.5
    arena.let_pass(5)
    assert 2 <= margin() <= 2.5
    assert one.elector.is_leader()


def test_the_margin_does_not_shrink_by_the_time_that_a_callback_takes(
    arena: Arena, lock: FaultyLock, clock: FakeClock
) -> None:
    hung, go_on, reported = threading.Event(), threading.Event(), threading.Event()

    def hang(verb: str) -> None:
        hung.set()
        go_on.wait(LONG)

    def report(event: ElectionEvent) -> None:
        if event.type == "Lost":
            clock.advance(100)
            reported.set()

    provider = PrometheusElectorMetrics()
    one = arena.candidate("a", name="mine", metrics=provider)
    one.events = SimpleNamespace(append=report)
    one.finish.clear()
    one.start()
    assert one.started.wait(LONG)
    clock.wait_for_sleepers(2)
    lock.hook = hang
    clock.advance(2)
    assert hung.wait(LONG)  # so the thread that measures the stalls also reports the loss
    clock.wait_for_sleepers(1)
    clock.advance(8)
    assert reported.wait(LONG)
    for _ in range(2):
        clock.wait_for_sleepers(1)
        clock.advance(0.25)
    clock.wait_for_sleepers(1)
    margin = provider.registry.get_sample_value("leader_election_margin_seconds", {"name": "mine"})
    go_on.set()
    assert margin == pytest.approx(5 - 7.75)


@pytest.mark.parametrize(
    ("reasons", "is_reported"),
    [
        (["forbidden"], True),
        (["not_found"], True),
        (["forbidden", "timeout"], True),
        (["timeout"], False),
        (["throttled", "unreachable"], False),
    ],
)
def test_only_a_failure_that_someone_must_fix_fails_the_check_of_the_access(
    arena: Arena, lock: FaultyLock, reasons: list[str], is_reported: bool
) -> None:
    for reason in reasons:
        lock.fail_next("get", LockError(f"the server says {reason}", reason=FailureReason(reason)))
    one = arena.candidate("a")
    with pytest.raises(LockError, match="first attempt"):
        one.elector.check_access()
    one.start()
    arena.until(lambda: one.elector.failed_attempts == len(reasons), within=10)
    with pytest.raises(LockError, match=f"says {reasons[0]}") if is_reported else nullcontext():
        one.elector.check_access()
    arena.until(one.started.is_set, within=10)
    one.elector.check_access()
