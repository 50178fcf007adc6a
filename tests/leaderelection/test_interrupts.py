"""Ctrl-C while `LeaderElector.run` runs on the main thread."""

import signal
import threading
from collections.abc import Callable

import pytest

from leaderelection import LeaderElector, Leadership, WorkerStuck
from leaderelection.metrics import PrometheusElectorMetrics
from tests.leaderelection.faulty_lock import FaultyLock
from workqueue.testing import FakeClock

LONG = 20.0


def test_an_interrupt_stops_the_worker_releases_the_lock_and_leaves_no_thread(
    lock: FaultyLock, living_threads: Callable[[], list[str]]
) -> None:
    provider = PrometheusElectorMetrics()

    class Interrupting(FakeClock):
        def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
            if threading.current_thread() is threading.main_thread():
                raise KeyboardInterrupt
            return super().wait(condition, timeout)

    seen: list[Leadership] = []

    def work(leadership: Leadership) -> None:
        seen.append(leadership)
        leadership.stop.wait(LONG)

    clock = Interrupting()
    elector = LeaderElector(lock, "a", on_started_leading=work, clock=clock, name="mine", metrics=provider)
    with pytest.raises(KeyboardInterrupt):
        elector.run(threading.Event())
    assert seen[0].stop.is_set()
    assert not elector.is_leader()
    assert living_threads() == []
    assert lock.record is not None
    assert lock.record.holder == ""
    assert provider.registry.get_sample_value("leader_election_master_status", {"name": "mine"}) == 0
    clock.advance(60)
    elector.check()


def test_a_second_interrupt_does_not_wait_for_the_worker_and_leaves_the_lock_to_expire(lock: FaultyLock) -> None:
    release = threading.Event()

    def work(leadership: Leadership) -> None:
        signal.pthread_kill(main, signal.SIGINT)
        leadership.stop.wait(LONG)
        signal.pthread_kill(main, signal.SIGINT)
        release.wait(LONG)

    main = threading.main_thread().ident
    assert main is not None
    elector = LeaderElector(lock, "a", on_started_leading=work)
    with pytest.raises(KeyboardInterrupt):
        elector.run(threading.Event())
    assert not elector.is_leader()
    assert lock.record is not None
    assert lock.record.holder == "a"
    with pytest.raises(WorkerStuck, match="earlier term"):
        elector.run(threading.Event())
    release.set()
