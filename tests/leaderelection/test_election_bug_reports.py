"""Public bug reports about leader election, in Go, Python and other languages: what they describe cannot happen here.

`ELSEWHERE` maps each report to the test of the rule that prevents it; the tests below prevent the others. The second
part of the table are faults of client-go 0.37 and of the official Python client 37.0 for which there is no report.
"""

from __future__ import annotations

import random
import re
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from dataclasses import replace
from itertools import pairwise
from pathlib import Path

import pytest

import leaderelection.elector
from informers.errors import ConflictError, RequestTimeout
from leaderelection import Config, LeaderElector, LeaseLock, LockError, MemoryLock, Record
from pysedna.testing import FakeClient
from tests.leaderelection.arena import Arena
from workqueue.testing import FakeClock

TESTS = Path(__file__).parent.parent
CORE, ELECTOR, LEASE, CONFIG, MANAGER = (
    *(f"leaderelection/test_{name}" for name in ("election_core", "elector", "lease_lock", "election_config")),
    "controller/manager/test_election",
)
LONG = 20.0
OTHER = Record("other", 15, 1, 1, 7)

ELSEWHERE = {
    "kubernetes#44887, #65090: a request that hangs keeps an old leader alive":
        f"{ELECTOR}.test_a_hung_request_does_not_keep_the_term_alive",
    "kubernetes#23731, #81306, client-go: a leader goes on after it has seen another holder":
        f"{ELECTOR}.test_a_leader_that_sees_another_holder_stops_at_once",
    "kubernetes#67651, fabric8#7160, client-go: the deadline counts from the response, so terms overlap":
        f"{CORE}.test_the_deadline_counts_from_when_the_write_was_sent",
    "client-go#448, java#4913, csharp#1599: expiry is to be judged by renewTime":
        f"{CORE}.test_the_timestamps_in_the_record_do_not_affect_expiry",
    "client-go#762: the API server rejects a release with a lease duration of 0":
        f"{CORE}.test_release_empties_the_holder_and_keeps_the_term",
    "kubernetes#22775, #61151, bootkube#156: replicas with the same identity all lead":
        f"{CORE}.test_a_record_with_our_identity_that_we_did_not_write_counts_as_another_holder",
    "external-provisioner#690: the identity is the host name": f"{MANAGER}.test_generated_identities_differ",
    "HAMi#2154: node-1 takes itself for node-10": f"{CORE}.test_identities_are_compared_exactly",
    "controller-runtime#2873: an elector that cannot be created hangs the manager":
        f"{MANAGER}.test_an_unsafe_configuration_is_refused_when_the_manager_is_created",
    "cilium#42920: stop hooks run past the deadline, so two operators act":
        f"{MANAGER}.test_a_lost_lease_ends_the_manager_without_waiting_and_its_runs_may_not_act",
    "controller-runtime#2719: a candidate that shuts down starts its controllers":
        f"{MANAGER}.test_a_standby_that_is_stopped_does_not_become_leader",
    "kubernetes#70819: the elector hangs, and the process looks healthy":
        f"{ELECTOR}.test_check_fails_if_a_worker_outlives_its_lease",
    "kubernetes#107678: a dead connection is used again after an outage":
        "informers/transport/test_transport.test_a_connection_that_timed_out_is_not_used_again",
    "kubernetes#109554, datadog-agent#32331: threads outlive the elector":
        "leaderelection/test_release_watcher.test_a_candidate_that_stops_leaves_no_thread",
    "client-go#1187: OnStoppedLeading is called without a term":
        f"{ELECTOR}.test_a_stopped_candidate_exits_soon_and_does_not_touch_the_lock",
    "client-go#879, java#714, fabric8#6020, flink#24132: after one term it never competes again":
        f"{ELECTOR}.test_an_elector_may_run_again_after_a_loss_and_takes_the_next_term",
    "fabric8#7343: callbacks are called twice in a term": f"{ELECTOR}.test_on_new_leader_is_called_once_per_term",
    "fabric8#4616: each renewal counts as a transition":
        f"{ELECTOR}.test_renewals_move_the_deadline_and_count_no_term",
    "fabric8#4246: an exception ends the renewals, and nobody is told":
        f"{ELECTOR}.test_any_lock_error_counts_as_a_failed_attempt_and_is_retried",
    "kubernetes_asyncio#387, python#2690: times without microseconds are not understood":
        f"{LEASE}.test_missing_or_invalid_lease_fields_count_as_unset",
    "python#2075, #1669: the worker has died, but the lease is renewed for ever":
        f"{ELECTOR}.test_a_worker_that_raises_ends_the_term_and_run_raises_worker_failed",
    "noobaa-core#9765, ovn-kubernetes#3959: the durations leave no margin": (
        f"{CONFIG}.test_margin_and_overlap_follow_from_the_durations_and_the_drift"
    ),

    "client-go: a lease of 1.9 s is written as 1 s": f"{CONFIG}.test_validate_names_the_rule_and_the_numbers",
    "client-go: a deleted Lease makes any candidate the leader at once":
        f"{CORE}.test_the_creator_of_a_missing_lock_leads_only_after_one_lease_duration",
    "client-go: two renewals within one second look like one":
        f"{CORE}.test_any_change_of_uid_or_version_restarts_the_wait",
    "client-go: the lease is released before the worker is told to stop":
        f"{ELECTOR}.test_on_stop_the_lock_is_released_only_after_the_worker_returns",
    "client-go: a renewal drops fields that it does not know":
        f"{LEASE}.test_update_keeps_labels_annotations_and_members_it_does_not_know",
    "controller-runtime: the counter of slow renewals is never exported":
        f"{ELECTOR}.test_metrics_show_who_leads_and_slow_renewals",
    "python: a candidate waits for its own lease duration, not for that of the holder":
        f"{CORE}.test_a_standby_waits_for_the_lease_duration_in_the_record",
    "python: a live lease that lacks a field is taken at once":
        f"{CORE}.test_a_holder_that_wrote_no_duration_gets_our_own",
    "python: leaseTransitions is never written":
        f"{LEASE}.test_a_missing_lease_gives_no_record_and_create_writes_client_gos_format",
    "python: the worker is not told to stop, and nobody waits for it":
        f"{ELECTOR}.test_on_stop_the_lock_is_released_only_after_the_worker_returns",
    "python: a worker that returns keeps the lease":
        f"{ELECTOR}.test_a_worker_that_returns_ends_the_term_and_the_lock_is_released",
    "python: invalid durations end the process":
        f"{CONFIG}.test_the_elector_refuses_an_invalid_config_and_an_empty_identity",
}  # fmt: skip


@pytest.mark.parametrize("report", ELSEWHERE)
def test_reports_covered_elsewhere_refer_to_existing_tests(report: str) -> None:
    file, name = ELSEWHERE[report].split(".")
    assert re.search(rf"^def {name}\(", (TESTS / f"{file}.py").read_text(), re.MULTILINE), ELSEWHERE[report]


# -- releasing


def test_a_release_waits_for_a_renewal_in_flight(arena: Arena, lock: MemoryLock) -> None:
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
    arena: Arena, lock: MemoryLock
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
    arena: Arena, lock: MemoryLock, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The official Python client takes a live lease when the wall clock is set forward by an hour."""
    wall = random.Random(1)
    monkeypatch.setattr(leaderelection.elector, "_wall", lambda: wall.randrange(2 * 10**15))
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


def test_a_lease_duration_of_more_than_a_minute_is_written_in_seconds(arena: Arena, lock: MemoryLock) -> None:
    """csharp#653: of 90 s, only 30 are written."""
    assert arena.candidate("a", Config(90, 60, 2)).start().started.wait(LONG)
    assert lock.record is not None
    assert lock.record.lease_duration == 90


def test_each_wait_of_a_candidate_has_its_own_jitter(arena: Arena, lock: MemoryLock, clock: FakeClock) -> None:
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
