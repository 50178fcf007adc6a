"""The agent: when it synchronizes, what it does about failures, and how it reacts to kills."""

import queue
import threading
import time
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Any

import pytest

from qrm import QrmError
from qrm.agent import SETTLE_SECONDS, SYNC_SECONDS, Agent
from qrm.bpf import Kill
from qrm.ceilings import MIRROR_KEY
from qrm.oom.order import Container
from qrm.pods import Pod
from tests.support.waiting import TIMEOUT
from workqueue.testing import FakeClock

WEB = Pod("shop", "web", "uid-web", containers={"main": "a" * 64})


class Pods:
    """A source of pods whose answers the test chooses."""

    def __init__(self, clock: FakeClock) -> None:
        self.clock = clock
        self.answer: list[Pod] | Exception = [WEB]
        self.known = True

    def start(self, changed: Callable[[], object]) -> None:
        self.notify = changed
        if self.known:
            self.changed()

    def changed(self) -> None:
        """Report a change, and let the time pass until it is applied."""
        self.notify()
        self.clock.advance(SETTLE_SECONDS)

    def pods(self) -> list[Pod]:
        if isinstance(self.answer, Exception):
            raise self.answer
        return self.answer

    def stop(self) -> None:
        """Nothing to do."""


class Recording:
    """A backend that notes its calls, and fails with `failure`."""

    def __init__(self) -> None:
        self.calls: queue.Queue[tuple[str, Any]] = queue.Queue()
        self.failure: Exception | None = None
        self.containers = [Container("shop/web", 5, 0, uid=WEB.uid, cgroup="/pod/web", processes={7: 0})]

    def next(self) -> tuple[str, Any]:
        return self.calls.get(timeout=TIMEOUT)

    def _note(self, name: str, argument: object) -> None:
        self.calls.put((name, argument))
        if self.failure is not None:
            raise self.failure

    def sync(self, pods: Collection[Pod]) -> None:
        self._note("sync", pods)

    def on_kills(self, pids: Iterable[int]) -> None:
        self._note("killed", list(pids))

    def on_entered(self, cgroups: Collection[str]) -> None:
        self._note("entered", list(cgroups))

    def remove(self, uid: str) -> None:
        self._note("remove", uid)

    def close(self) -> None:
        self._note("close", None)


class Kills:
    """A source of kills that the test fills."""

    local_ids = True

    def __init__(self) -> None:
        self.waiting: queue.Queue[list[Kill]] = queue.Queue()

    def wait(self, timeout: float) -> list[Kill]:
        try:
            return self.waiting.get(timeout=0.05)
        except queue.Empty:
            return []

    def complete(self, kills: Sequence[Kill]) -> Sequence[Kill]:
        return kills


class Starts:
    """A source of new containers that the test fills."""

    def __init__(self) -> None:
        self.waiting: queue.Queue[str] = queue.Queue(maxsize=1)
        self.started: dict[str, str] = {}
        self.joined: list[str] = []

    def wait(self, timeout: float) -> bool:
        try:
            self.started = {"new": self.waiting.get(timeout=0.05)}
        except queue.Empty:
            return False
        return True

    def entered(self) -> list[str]:
        return [self.joined.pop()] if self.joined else []

    def complete(self, pods: Iterable[Pod]) -> list[Pod]:
        return [replace(pod, containers={**pod.containers, **self.started}) for pod in pods]


class Setup:
    """An agent with two backends; the second knows the containers."""

    def __init__(self) -> None:
        self.clock = FakeClock()
        self.pods, self.first, self.second, self.kills = Pods(self.clock), Recording(), Recording(), Kills()
        self.events: queue.Queue[tuple[str, str, str]] = queue.Queue()
        backends = {"first": self.first, "second": self.second}
        self.starts = Starts()
        self.agent = Agent(
            self.pods,
            backends,
            self.second,
            self.record,
            kills=self.kills,
            starts=self.starts,
            clock=self.clock,
        )

    def record(self, pod: Any, type: str, reason: str, message: str) -> None:
        self.events.put((pod["metadata"]["name"], reason, message))


@pytest.fixture
def setup() -> Iterator[Setup]:
    made = Setup()
    yield made
    made.first.failure = made.second.failure = None
    made.agent.stop()


def test_all_backends_are_synchronized_at_the_start_after_each_change_and_every_five_seconds(setup: Setup) -> None:
    setup.agent.start()
    for trigger in (lambda: None, setup.pods.changed, lambda: setup.clock.advance(SYNC_SECONDS)):
        trigger()
        assert setup.first.next() == setup.second.next() == ("sync", [WEB])


def test_pods_that_change_all_the_time_cause_at_most_ten_synchronizations_per_second(setup: Setup) -> None:
    setup.agent.start()
    assert setup.first.next() == setup.second.next() == ("sync", [WEB])
    for _ in range(3):
        for _ in range(100):
            setup.pods.notify()
        setup.clock.advance(SETTLE_SECONDS)
        setup.second.next()
    setup.agent.stop()
    assert [setup.first.next()[0] for _ in range(4)] == ["sync", "sync", "sync", "close"]


def test_the_first_sync_waits_five_seconds_for_the_pod_source(setup: Setup) -> None:
    start, reads = setup.clock.now(), []

    def pods() -> list[Pod]:
        reads.append(setup.clock.now() - start)
        return [WEB]

    setup.pods.known, setup.pods.pods = False, pods  # type: ignore[method-assign]
    setup.agent.start()
    for container in "abc":  # those that are already running; each is taken after the agent has handled the one before
        setup.starts.waiting.put(container, timeout=TIMEOUT)
    setup.clock.advance(SYNC_SECONDS)
    setup.first.next()
    assert reads == [SYNC_SECONDS]


def test_a_backend_that_fails_is_reported_and_does_not_stop_the_others(setup: Setup) -> None:
    setup.first.failure = QrmError("the map is gone")
    setup.agent.start()
    assert setup.second.next() == ("sync", [WEB])
    with pytest.raises(QrmError, match="the map is gone"):
        setup.agent.check("first")
    setup.first.failure = None
    setup.pods.changed()
    setup.second.next()
    setup.agent.check("first")


@pytest.mark.parametrize("failure", [KeyError("a bug")])
def test_a_bug_in_a_backend_is_reported_too(setup: Setup, failure: Exception) -> None:
    setup.first.failure = failure
    setup.agent.start()
    setup.second.next()
    assert "KeyError" in setup.agent.status().problems["first"]


def test_a_bug_is_logged_with_its_traceback_once_and_not_at_each_synchronization(
    setup: Setup, caplog: pytest.LogCaptureFixture
) -> None:
    setup.first.failure = KeyError("a bug")
    setup.agent.start()
    for _ in range(3):
        setup.second.next()
        setup.pods.changed()
    setup.second.next()
    assert [record.getMessage() for record in caplog.records if record.exc_info] == ["first: KeyError: 'a bug'"]


@pytest.mark.parametrize("failure", [QrmError("the API server does not answer"), TypeError("a bug")])
def test_nothing_is_changed_while_the_pods_are_not_known(setup: Setup, failure: Exception) -> None:
    setup.pods.answer = failure
    setup.agent.start()
    while setup.agent.status().problems["pods"] == "not synchronized yet":
        time.sleep(0.01)  # pytest's time limit ends this
    setup.pods.answer = [WEB]
    setup.clock.advance(SYNC_SECONDS)
    assert setup.first.next() == ("sync", [WEB])
    assert setup.agent.status().pods == 1


def test_a_kill_reaches_the_backend_at_once_and_becomes_an_event(setup: Setup) -> None:
    setup.agent.start()
    assert setup.second.next()[0] == "sync"
    setup.kills.waiting.put([Kill(7)])
    assert setup.second.next() == ("killed", [7])
    assert setup.events.get(timeout=TIMEOUT) == ("web", "OOMKilled", "the kernel killed shop/web (priority 5)")


def test_a_kill_does_not_wait_for_a_synchronization(setup: Setup) -> None:
    entered, blocked = threading.Event(), threading.Event()
    setup.first.sync = lambda pods: (entered.set(), blocked.wait())  # type: ignore[assignment, method-assign, return-value, func-returns-value]
    setup.agent.start()
    try:
        assert entered.wait(TIMEOUT)
        setup.kills.waiting.put([Kill(7)])
        assert setup.second.next() == ("killed", [7])
    finally:
        blocked.set()


def test_a_new_container_reaches_all_backends_before_any_time_passes(setup: Setup) -> None:
    setup.agent.start()
    assert setup.first.next() == setup.second.next() == ("sync", [WEB])
    setup.starts.waiting.put("b" * 64)
    both = replace(WEB, containers={**WEB.containers, "new": "b" * 64})
    assert setup.first.next() == setup.second.next() == ("sync", [both])


def test_a_process_that_enters_a_container_reaches_the_tracker(setup: Setup) -> None:
    setup.agent.start()
    assert setup.second.next()[0] == "sync"
    setup.starts.joined.append("/pod/web")
    assert setup.second.next() == ("entered", ["/pod/web"])


def test_a_kill_that_ends_a_container_is_followed_by_a_synchronization_after_a_moment(setup: Setup) -> None:
    setup.second.on_kills = lambda pids: setattr(setup.second, "containers", [])  # type: ignore[method-assign]
    setup.agent.start()
    assert setup.second.next()[0] == "sync"
    setup.kills.waiting.put([Kill(7)])
    assert setup.events.get(timeout=TIMEOUT)[1] == "OOMKilled"
    setup.clock.advance(SETTLE_SECONDS)
    assert setup.second.next()[0] == "sync"


def test_process_ids_of_another_namespace_are_not_taken_for_local_ones(setup: Setup) -> None:
    setup.agent.start()
    assert setup.second.next()[0] == "sync"
    setup.kills.local_ids = False
    setup.kills.waiting.put([Kill(7)])
    assert setup.second.next() == ("killed", [])
    setup.agent.stop()
    assert setup.events.empty()


def test_a_kill_is_reported_even_if_the_backend_fails_to_react(setup: Setup) -> None:
    setup.agent.start()
    assert setup.second.next()[0] == "sync"
    setup.second.failure = QrmError("no permission")
    setup.kills.waiting.put([Kill(7)])
    assert setup.events.get(timeout=TIMEOUT)[1] == "OOMKilled"


def test_a_removed_pod_is_removed_from_all_backends_even_if_one_fails(setup: Setup) -> None:
    setup.first.failure = QrmError("the map is gone")
    with pytest.raises(QrmError, match="uid-web: first: the map is gone"):
        setup.agent.remove(WEB.uid)
    assert setup.second.next() == ("remove", WEB.uid)


def test_stopping_closes_every_backend_and_ends_every_thread(
    setup: Setup, living_threads: Callable[[], list[str]]
) -> None:
    setup.agent.start()
    assert setup.first.next() == setup.second.next() == ("sync", [WEB])
    setup.first.failure = QrmError("cannot write")
    setup.agent.stop()
    assert setup.first.next() == setup.second.next() == ("close", None)
    assert living_threads() == []


def test_an_interrupted_shutdown_has_already_undone_the_priorities(
    setup: Setup, monkeypatch: pytest.MonkeyPatch
) -> None:
    def interrupted() -> None:
        raise KeyboardInterrupt

    setup.agent.start()
    assert setup.first.next()[0] == "sync"
    monkeypatch.setattr(setup.pods, "stop", interrupted)
    with pytest.raises(KeyboardInterrupt):
        setup.agent.stop()
    monkeypatch.undo()
    assert setup.first.next() == ("close", None)


def test_an_agent_whose_synchronization_hangs_is_not_alive(setup: Setup) -> None:
    blocked = threading.Event()
    setup.first.sync = lambda pods: blocked.wait(TIMEOUT)  # type: ignore[assignment, method-assign, return-value]
    setup.agent.start()
    setup.agent.check_alive()
    setup.clock.advance(61)
    with pytest.raises(QrmError, match="61 s ago"):
        setup.agent.check_alive()
    blocked.set()


@pytest.mark.parametrize("mirror", [False, True])
def test_a_deleted_pod_keeps_its_priority_while_it_has_processes_unless_it_is_a_mirror(
    setup: Setup, mirror: bool
) -> None:
    web, other = replace(WEB, annotations={MIRROR_KEY: "1"} if mirror else {}), Pod("shop", "other", "uid-other")
    setup.pods.answer = [other, web]
    setup.agent.start()
    assert setup.second.next() == ("sync", [other, web])
    setup.pods.answer = [other]
    for _ in range(2):
        setup.pods.changed()
        assert setup.second.next() == ("sync", [other] if mirror else [other, web])
    setup.second.containers = []
    setup.pods.changed()
    assert setup.second.next() == ("sync", [other])
