"""An async function that is passed to `Manager.add`: where it runs, and how it ends."""

import asyncio
import threading
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from queue import SimpleQueue
from typing import Any

import pytest

from leaderelection import Config
from pysedna.controller import ControllerError, LeaderElection, LeadershipLost, Manager, RunnableFailed
from pysedna.testing import FakeClient
from tests.support.managers import RunManager
from tests.support.waiting import TIMEOUT

LEASE, KEY = ("coordination.k8s.io/v1", "Lease"), "default/lock"
SHORT_MARGIN = Config(61, 60.9, 0.2)


@asynccontextmanager
async def event_loop(manager: Manager) -> AsyncIterator[asyncio.AbstractEventLoop]:
    yield asyncio.get_running_loop()


@pytest.fixture
def client() -> FakeClient:
    return FakeClient({"apiVersion": LEASE[0], "kind": LEASE[1], "metadata": {"name": "lock"}})


def replica(client: FakeClient, name: str, function: Callable[[Manager], Any], **options: Any) -> Manager:
    manager = Manager(client, name=name, http=None, leader_election=LeaderElection(KEY, SHORT_MARGIN, name))
    manager.lifespan(event_loop)
    manager.add(function, **options)
    return manager


def steal_the_lease(client: FakeClient) -> None:
    client.resource(LEASE).patch(KEY, {"spec": {"holderIdentity": "thief"}})


def test_the_cleanup_of_the_leader_ends_before_the_next_leader_starts(client: FakeClient, run: RunManager) -> None:
    history: SimpleQueue[tuple[str, str, bool]] = SimpleQueue()
    may_end = threading.Event()

    async def job(manager: Manager) -> None:
        history.put((manager.name, "started", manager.state(event_loop) is asyncio.get_running_loop()))
        try:
            await asyncio.Future()
        finally:
            history.put((manager.name, "cancelled", True))
            await asyncio.to_thread(may_end.wait, TIMEOUT)
            history.put((manager.name, "ended", manager.is_leader()))

    first = run(replica(client, "a", job))
    assert history.get(timeout=TIMEOUT) == ("a", "started", True)
    run(replica(client, "b", job))
    first.request_stop()
    assert history.get(timeout=TIMEOUT) == ("a", "cancelled", True)
    may_end.set()
    assert [history.get(timeout=TIMEOUT) for _ in range(2)] == [("a", "ended", True), ("b", "started", True)]
    assert first.wait() is None


def test_a_call_in_a_thread_ends_before_the_lease_is_released(client: FakeClient, run: RunManager) -> None:
    leads: SimpleQueue[bool] = SimpleQueue()
    is_cancelled = threading.Event()

    def write(manager: Manager) -> None:
        leads.put(manager.is_leader())
        is_cancelled.wait(TIMEOUT)
        with suppress(TimeoutError):  # a manager that does not wait releases the Lease within milliseconds
            client.resource(LEASE).wait_until(KEY, lambda lease: not lease["spec"].get("holderIdentity"), timeout=1)
        leads.put(manager.is_leader())

    async def job(manager: Manager) -> None:
        try:
            await asyncio.to_thread(write, manager)
        finally:
            is_cancelled.set()

    running = run(replica(client, "a", job))
    assert leads.get(timeout=TIMEOUT)
    running.request_stop()
    assert leads.get(timeout=TIMEOUT)
    assert running.wait() is None


def test_a_function_that_needs_no_leadership_runs_on_a_standby(client: FakeClient, run: RunManager) -> None:
    async def job(manager: Manager) -> None:
        leads.put(manager.is_leader())

    leads: SimpleQueue[bool] = SimpleQueue()
    steal_the_lease(client)
    running = run(replica(client, "a", job, needs_leadership=False))
    assert not leads.get(timeout=TIMEOUT)
    assert running.stop() is None


def test_after_a_lost_lease_the_function_is_cancelled_until_it_ends(
    client: FakeClient, run: RunManager, caplog: pytest.LogCaptureFixture
) -> None:
    started, ended = threading.Event(), threading.Event()

    async def stubborn(manager: Manager) -> None:
        started.set()
        for _ in range(3):
            with suppress(asyncio.CancelledError):
                await asyncio.Future()
        ended.set()

    running = run(replica(client, "a", stubborn))
    assert started.wait(TIMEOUT)
    steal_the_lease(client)
    assert isinstance(running.wait(), LeadershipLost)
    assert ended.wait(TIMEOUT)
    assert "stubborn still runs after the lease was lost" in caplog.text


def test_a_guard_that_raises_after_the_loss_is_no_failure(
    client: FakeClient, run: RunManager, caplog: pytest.LogCaptureFixture
) -> None:
    async def job(manager: Manager) -> None:
        steal_the_lease(client)
        manager.leadership.stop.wait(TIMEOUT)  # blocks the loop, so that no cancellation comes first
        manager.leadership.guard()

    assert isinstance(run(replica(client, "a", job)).wait(), LeadershipLost)
    assert "job failed" not in caplog.text


@pytest.mark.parametrize(
    ("error", "cause"), [(OSError(), OSError), (SystemExit(1), SystemExit), (asyncio.CancelledError(), RuntimeError)]
)
def test_an_exception_stops_the_manager(
    client: FakeClient, run: RunManager, error: BaseException, cause: type[BaseException]
) -> None:
    async def job(manager: Manager) -> None:
        raise error

    failure = run(replica(client, "a", job)).wait()
    assert isinstance(failure, RunnableFailed)
    assert isinstance(failure.__cause__, cause)


def test_a_lifespan_that_was_added_but_is_not_open_is_explained() -> None:
    manager = Manager(FakeClient(), name="a")
    with pytest.raises(ControllerError, match=r"call manager.lifespan\(event_loop\)"):
        manager.state(event_loop)
    manager.lifespan(event_loop)
    with pytest.raises(ControllerError, match="open only while the manager runs"):
        manager.state(event_loop)
