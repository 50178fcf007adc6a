"""Expectations: a controller waits for the events of its own writes, but not for ever."""

from __future__ import annotations

from collections import Counter

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, invariant, rule

from informers import ObjectKey
from pysedna.controller import Expectations, UIDExpectations
from workqueue.testing import FakeClock

WEB, DB = ObjectKey("ns", "web"), ObjectKey("ns", "db")
KEYS, COUNTS, UIDS = st.sampled_from([WEB, DB]), st.integers(0, 3), st.sampled_from("abc")


class CountsMachine(RuleBasedStateMachine):
    """Compares `Expectations` with one counter per kind of event."""

    def __init__(self) -> None:
        super().__init__()
        self.clock = FakeClock()
        self.expectations = Expectations(timeout=10, clock=self.clock)
        self.creations, self.deletions = Counter[ObjectKey](), Counter[ObjectKey]()
        self.since = {WEB: 0.0, DB: 0.0}

    @rule(key=KEYS, creations=COUNTS, deletions=COUNTS)
    def expect(self, key: ObjectKey, creations: int, deletions: int) -> None:
        self.expectations.expect_creations(key, creations)
        self.expectations.expect_deletions(key, deletions)
        self.creations[key] += creations
        self.deletions[key] += deletions
        self.since[key] = self.clock.now()

    @rule(key=KEYS, count=COUNTS)
    def create(self, key: ObjectKey, count: int) -> None:
        self.expectations.creation_observed(key, count)
        self.creations[key] = max(0, self.creations[key] - count)

    @rule(key=KEYS, count=COUNTS)
    def delete(self, key: ObjectKey, count: int) -> None:
        self.expectations.deletion_observed(key, count)
        self.deletions[key] = max(0, self.deletions[key] - count)

    @rule(key=KEYS)
    def forget(self, key: ObjectKey) -> None:
        self.expectations.forget(key)
        self.creations[key] = self.deletions[key] = 0

    @rule(seconds=st.integers(1, 6))
    def wait(self, seconds: int) -> None:
        self.clock.advance(seconds)

    @invariant()
    def satisfied_when_all_was_observed_or_the_time_is_up(self) -> None:
        for key in (WEB, DB):
            if self.clock.now() - self.since[key] >= 10:
                self.creations[key] = self.deletions[key] = 0
            assert self.expectations.satisfied(key) == (self.creations[key] == self.deletions[key] == 0)


class UIDsMachine(RuleBasedStateMachine):
    """Compares `UIDExpectations` with a set of uids."""

    def __init__(self) -> None:
        super().__init__()
        self.expectations = UIDExpectations(clock=FakeClock())
        self.expected: set[str] = set()

    @rule(uids=st.sets(UIDS))
    def expect(self, uids: set[str]) -> None:
        self.expectations.expect_deletions(WEB, uids)
        self.expected |= uids

    @rule(uid=UIDS)
    def delete(self, uid: str) -> None:
        self.expectations.deletion_observed(WEB, uid)
        self.expected.discard(uid)

    @invariant()
    def satisfied_when_each_was_deleted(self) -> None:
        assert self.expectations.satisfied(WEB) == (not self.expected)


TestCounts = CountsMachine.TestCase
TestUIDs = UIDsMachine.TestCase
TestCounts.settings = TestUIDs.settings = settings(max_examples=30, stateful_step_count=20)


def test_a_pod_that_is_marked_and_then_gone_counts_as_one_deletion() -> None:
    expectations = UIDExpectations(clock=FakeClock())
    expectations.expect_deletions(WEB, ["a", "b"])
    expectations.deletion_observed(WEB, "a")
    expectations.deletion_observed(WEB, "a")
    assert not expectations.satisfied(WEB)
    expectations.deletion_observed(WEB, "b")
    assert expectations.satisfied(WEB)


def test_expecting_deletions_does_not_forget_the_creations() -> None:
    expectations = UIDExpectations(clock=FakeClock())
    expectations.expect_creations(WEB, 1)
    expectations.expect_deletions(WEB, ["a"])
    expectations.deletion_observed(WEB, "a")
    assert not expectations.satisfied(WEB)


def test_the_log_names_what_never_happened(caplog: pytest.LogCaptureFixture) -> None:
    clock = FakeClock()
    expectations = Expectations(clock=clock)
    expectations.expect_creations(WEB, 2)
    clock.advance(300)
    assert expectations.satisfied(WEB)
    assert "ns/web: gave up waiting for the events of 2 creations and 0 deletions after 300 s" in caplog.text
