"""Locks, metrics and callbacks are foreign code: whatever they answer or raise, the elector stays safe and goes on."""

import math
import threading
from dataclasses import replace
from typing import Any

import pytest

from leaderelection import Config, ElectionConfigError, LeaderElector, LockError, Record, Version
from leaderelection.core import ElectorCore, token_of
from tests.leaderelection.arena import Arena
from tests.leaderelection.faulty_lock import FaultyLock

LONG = 20.0
WALL = 1_700_000_000_000_000


class LyingLock(FaultyLock):
    """Answers one verb with something else than what is stored, as long as `lies` is set."""

    def __init__(self, verb: str, answer: Any) -> None:
        super().__init__()
        self.verb, self.answer, self.lies = verb, answer, True

    def _call(self, verb: str, do: Any) -> Any:
        result: Any = super()._call(verb, do)
        return self.answer if self.lies and verb == self.verb else result


@pytest.mark.parametrize("answer", ["garbage", 5, {}, object()], ids=["str", "int", "dict", "object"])
@pytest.mark.parametrize("verb", ["get", "update"])
def test_a_response_that_is_not_a_record_counts_as_a_failed_attempt(arena: Arena, verb: str, answer: Any) -> None:
    lock = LyingLock(verb, answer)
    one = arena.candidate("a", lock=lock).start()
    arena.until(lambda: one.elector.failed_attempts >= 1, within=0.1)
    assert one.elector.leader == ""
    lock.lies = False
    arena.until(one.started.is_set, within=5)


@pytest.mark.parametrize("answer", [None, "garbage"])
def test_a_leader_keeps_its_term_if_renewal_responses_have_no_record(arena: Arena, answer: Any) -> None:
    lock = LyingLock("update", answer)
    lock.lies = False
    one = arena.candidate("a", lock=lock).start()
    assert one.started.wait(LONG)
    lock.lies = True
    arena.let_pass(30)
    assert one.log == ["started"]


def test_an_elector_stops_cleanly_if_the_release_response_has_no_record(arena: Arena) -> None:
    lock = LyingLock("update", None)
    lock.lies = False
    one = arena.candidate("a", lock=lock).start()
    assert one.started.wait(LONG)
    lock.lies = True
    one.stop.set()
    arena.until(one.ended.is_set, within=1)
    assert one.error is None


def test_requests_of_a_leader_are_cut_at_its_deadline(arena: Arena) -> None:
    timeouts: list[float] = []

    class Watched(FaultyLock):
        def update(self, record: Any, version: Any, timeout: float) -> Any:
            timeouts.append(round(timeout, 2))
            if len(timeouts) > 2:  # after the acquisition
                raise LockError("down")
            return super().update(record, version, timeout)

        def get(self, timeout: float) -> Any:
            timeouts.append(round(timeout, 2))
            return super().get(timeout)

    one = arena.candidate("a", lock=Watched()).start()
    assert one.started.wait(LONG)
    arena.until(one.ended.is_set, within=11)
    assert timeouts[:3] == [4, 4, 4]
    assert timeouts[-1] == pytest.approx(2, abs=0.5)


@pytest.mark.parametrize(
    "members",
    [
        {"holder": None},
        {"holder": 5},
        {"transitions": "5"},
        {"lease_duration": "15"},
        {"lease_duration": 15.0},
        {"lease_duration": math.nan},
        {"lease_duration": 0},
        {"lease_duration": -5},
        {"renew_time": 1.5},
        {"acquire_time": "now"},
        {"version": None},
        {"version": ("u", "1")},
        {"version": Version("u", 1)},  # type: ignore[arg-type]
    ],
    ids=repr,
)
def test_an_invalid_record_is_refused_on_construction(members: dict[str, Any]) -> None:
    with pytest.raises((TypeError, ValueError)):
        Record(**members)


def test_a_leader_whose_write_is_answered_with_another_holder_stops_at_once() -> None:
    me = ElectorCore("me", Config())
    me.campaign()
    write = me.on_read(Record(version=Version("u", "0")), 0, WALL)
    assert write is not None
    me.on_write(write, 0)
    me.on_write_response(replace(write.record, version=Version("u", "1")), 0)
    renewal = me.begin(1, WALL)
    assert renewal is not None
    me.on_write(renewal, 1)
    me.on_write_response(replace(renewal.record, holder="other", version=Version("u", "2")), 1)
    assert not me.leads(1)
    assert me.loss == "'other' holds the lock"


def test_a_standby_sees_a_renewal_even_if_the_version_does_not_change() -> None:
    me = ElectorCore("me", Config(15, 10, 2))
    me.campaign()
    for now in range(0, 60, 2):
        seen = Record("other", 15, 1, 1 + now, 0, Version("", ""))
        assert me.on_read(seen, now, WALL) is None
    assert me.on_read(seen, 58 + 15, WALL) is not None


@pytest.mark.parametrize("version", ["9" * 5000, "abc", "", "-5", "²"])
def test_an_unparsable_version_still_gives_a_token(version: str) -> None:
    assert token_of(Record("me", version=Version("u", version))).resource_version == 0


class BrokenMetrics:
    def elector(self, name: str) -> Any:
        return self

    def leading(self, leads: bool) -> None:
        raise RuntimeError("full")

    def slow_path(self) -> None:
        raise RuntimeError("full")


def test_failing_metrics_do_not_end_the_term(arena: Arena, lock: FaultyLock) -> None:
    one = arena.candidate("a", metrics=BrokenMetrics()).start()
    assert one.started.wait(LONG)
    lock.write(lock.record)  # type: ignore[arg-type] # so that a renewal has to read first
    arena.let_pass(15)
    one.stop.set()
    arena.until(one.ended.is_set, within=1)
    assert one.error is None
    assert one.log == ["started", "returned", "stopped"]


@pytest.mark.parametrize("callback", ["on_new_leader", "on_event"])
def test_an_elector_that_was_ended_by_a_callback_that_exits_does_not_lead(lock: FaultyLock, callback: str) -> None:
    def leave(_: object) -> None:
        raise SystemExit(3)

    elector = LeaderElector(lock, "a", on_started_leading=lambda _: None, **{callback: leave})  # type: ignore[arg-type]
    with pytest.raises(SystemExit):
        elector.run(threading.Event())
    assert not elector.is_leader()
    elector.check()


@pytest.mark.parametrize("timeout", [math.nan, -1])
def test_an_invalid_worker_timeout_is_refused(lock: FaultyLock, timeout: float) -> None:
    with pytest.raises(ElectionConfigError, match="worker_timeout"):
        LeaderElector(lock, "a", on_started_leading=lambda _: None, worker_timeout=timeout)


@pytest.mark.parametrize(("identity", "error"), [("", ElectionConfigError), (None, TypeError), (5, TypeError)])
def test_an_empty_or_non_string_identity_is_refused(lock: FaultyLock, identity: Any, error: type[Exception]) -> None:
    with pytest.raises(error, match="identity"):
        LeaderElector(lock, identity, on_started_leading=lambda _: None)


@pytest.mark.parametrize("value", [math.nan, -1.0])
@pytest.mark.parametrize("name", ["drift", "stall", "exit_time"])
def test_no_margin_is_computed_from_an_invalid_duration(name: str, value: float) -> None:
    for bound in (Config().margin, Config().max_overlap, Config().safe):
        with pytest.raises(ValueError, match=name):
            bound(**{name: value})
