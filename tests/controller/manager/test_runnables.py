"""Groups of runnables."""

import threading

import pytest

from pysedna.controller import Cancelled, ManagerStopped
from pysedna.controller.manager.runnables import RunnableGroup
from tests.support.threads import Threads
from tests.support.waiting import TIMEOUT


class Recording:
    def __init__(self, name: str) -> None:
        self.name = name
        self.running = threading.Event()

    def run(self, stop: threading.Event) -> None:
        self.running.set()
        stop.wait()


class Raising:
    name = "raising"

    def __init__(self, error: BaseException, *, when_stopped: bool = False) -> None:
        self.error = error
        self.when_stopped = when_stopped

    def run(self, stop: threading.Event) -> None:
        if self.when_stopped:
            stop.wait()
        raise self.error


class Stubborn:
    def __init__(self) -> None:
        self.release = threading.Event()

    def run(self, stop: threading.Event) -> None:
        self.release.wait(TIMEOUT)


@pytest.fixture
def failures() -> list[tuple[str, BaseException]]:
    return []


@pytest.fixture
def group(failures: list[tuple[str, BaseException]]) -> RunnableGroup:
    return RunnableGroup("leaders", lambda name, error: failures.append((name, error)))


def test_a_runnable_added_before_the_start_waits_for_it(group: RunnableGroup) -> None:
    early = Recording("early")
    group.add(early)
    assert not early.running.is_set()
    group.start()
    assert early.running.wait(TIMEOUT)
    group.request_stop()
    assert group.join(TIMEOUT) == []


def test_a_runnable_added_after_the_start_starts_at_once(group: RunnableGroup) -> None:
    group.start()
    late = Recording("late")
    group.add(late)
    assert late.running.wait(TIMEOUT)
    group.request_stop()
    assert group.join(TIMEOUT) == []


def test_nothing_can_be_added_to_a_group_that_stops(group: RunnableGroup) -> None:
    group.start()
    group.request_stop()
    with pytest.raises(ManagerStopped, match="late: leaders is stopping"):
        group.add(Recording("late"))


def test_a_group_that_was_stopped_does_not_start(group: RunnableGroup) -> None:
    waiting = Recording("waiting")
    group.add(waiting)
    group.request_stop()
    group.start()
    assert group.join(TIMEOUT) == []
    assert not waiting.running.is_set()


def test_a_failure_is_reported_with_the_name_of_the_runnable(
    group: RunnableGroup, failures: list[tuple[str, BaseException]]
) -> None:
    error = RuntimeError("boom")
    group.add(Raising(error))
    group.start()
    group.request_stop()
    assert group.join(TIMEOUT) == []
    assert failures == [("raising", error)]


def test_a_runnable_cancelled_by_the_stop_has_not_failed(
    group: RunnableGroup, failures: list[tuple[str, BaseException]]
) -> None:
    group.add(Raising(Cancelled("stopping"), when_stopped=True))
    group.start()
    group.request_stop()
    assert group.join(TIMEOUT) == []
    assert failures == []


def test_a_runnable_that_returns_early_has_not_failed(
    group: RunnableGroup, failures: list[tuple[str, BaseException]]
) -> None:
    class Short:
        def run(self, stop: threading.Event) -> None:
            return

    group.add(Short())
    group.start()
    assert group.join(TIMEOUT) == []
    assert failures == []


def test_runnables_that_ignore_the_stop_are_named(group: RunnableGroup, own_threads: Threads) -> None:
    stubborn = Stubborn()
    group.add(stubborn)
    group.add(Recording("willing"))
    group.start()
    group.request_stop()
    own_threads.settle()
    assert group.join(0) == ["Stubborn"]
    stubborn.release.set()
    assert group.join(TIMEOUT) == []
