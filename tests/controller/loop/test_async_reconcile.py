"""`async def reconcile`: it is awaited on the manager's event loop, and cancelled when its run is over."""

import asyncio
import threading
from collections.abc import Callable
from functools import partial
from typing import Any

import pytest

from informers import ObjectKey
from pysedna.controller import Context, Controller, Manager, NotLeading, Result, RunnableFailed, ShutdownTimeout
from pysedna.controller.context import ReconcileContext
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.event_loop import EventLoop
from pysedna.testing import FakeClient
from tests.support.managers import RunManager
from tests.support.waiting import TIMEOUT, eventually
from workqueue.testing import FakeClock

CONFIG_MAP = ("v1", "ConfigMap")


def manage(reconcile: Any, *, names: tuple[str, ...] = ("one",), clock: Any = None, **options: Any) -> Controller:
    """A controller of some ConfigMaps and, as `controller.manager`, its manager."""
    client = FakeClient(
        *({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": n, "namespace": "ns"}} for n in names)
    )
    graceful = options.pop("graceful_timeout", 30.0)
    manager = Manager(client, name="m", http=None, clock=clock, graceful_timeout=graceful)
    controller = manager.controller("maps", CONFIG_MAP, reconcile, **options)
    controller.manager = manager  # type: ignore[attr-defined]
    return controller


def metric(controller: Any, name: str, **labels: str) -> float:
    labels["controller"] = "maps"
    return controller.manager.registry.get_sample_value(f"controller_runtime_reconcile_{name}", labels) or 0.0


async def hour(key: ObjectKey, context: Context) -> Result:
    await asyncio.sleep(0)
    return Result(requeue_after=3600)


class Method:
    async def reconcile(self, key: ObjectKey, context: Context) -> Result:
        return await hour(key, context)


class Call:
    async def __call__(self, key: ObjectKey, context: Context) -> Result:
        return await hour(key, context)


@pytest.mark.parametrize(
    "reconcile",
    [hour, Method(), Call(), partial(hour), lambda key, context: hour(key, context)],
    ids=["function", "method", "callable object", "partial", "function that returns a coroutine"],
)
def test_any_function_that_returns_an_awaitable_is_awaited(reconcile: Any, run: RunManager) -> None:
    controller = manage(reconcile)
    run(controller.manager)
    eventually(lambda: metric(controller, "total", result="requeue_after") == 1)
    assert controller.status().failures == 0


def test_an_exception_is_retried_like_any_other(run: RunManager) -> None:
    errors: list[Exception] = [OSError("broken pipe")]

    async def reconcile(key: ObjectKey, context: Context) -> None:
        if errors:
            raise errors.pop()

    controller = manage(reconcile)
    run(controller.manager)
    eventually(lambda: metric(controller, "total", result="success") == 1)
    assert controller.status().last_error == "OSError: broken pipe"


def test_runs_of_several_workers_share_one_loop(run: RunManager) -> None:
    both = asyncio.Barrier(2)

    async def reconcile(key: ObjectKey, context: Context) -> None:
        await both.wait()

    controller = manage(reconcile, names=("one", "two"), workers=2)
    run(controller.manager)
    eventually(lambda: metric(controller, "total", result="success") == 2)


class Waiting:
    """Waits until it is cancelled, and then cleans up, with a request if it is told to."""

    def __init__(self, *, delete: bool = False) -> None:
        self.begun, self.cleaned_up = threading.Event(), threading.Event()
        self._delete = delete

    async def reconcile(self, key: ObjectKey, context: Context) -> None:
        self.begun.set()
        try:
            await asyncio.Event().wait()
        finally:
            await asyncio.sleep(0)
            if self._delete:
                await context.async_client.resource(CONFIG_MAP).delete(key)
            self.cleaned_up.set()


def test_a_run_is_cancelled_when_its_time_is_up(run: RunManager) -> None:
    clock, waiting = FakeClock(), Waiting()
    controller = manage(waiting, clock=clock, timeout=2.0)
    run(controller.manager)
    assert waiting.begun.wait(TIMEOUT)
    assert not waiting.cleaned_up.wait(0.05)
    clock.advance(2)
    assert waiting.cleaned_up.wait(TIMEOUT)
    eventually(lambda: controller.status().last_error == "Cancelled: the reconcile has exceeded its timeout")
    assert metric(controller, "timeouts_total") == 1


def test_a_run_is_cancelled_when_the_manager_stops_and_may_clean_up(
    run: RunManager, living_threads: Callable[[], list[str]]
) -> None:
    waiting = Waiting(delete=True)
    controller = manage(waiting)
    running = run(controller.manager)
    assert waiting.begun.wait(TIMEOUT)
    assert running.stop() is None
    assert waiting.cleaned_up.is_set()
    assert controller.manager.client.stored(*CONFIG_MAP) == ()
    assert controller.status().failures == 0
    assert "maps-event-loop" not in living_threads()


@pytest.mark.slow
def test_a_manager_stops_while_a_run_waits_for_an_object_without_a_limit(run: RunManager) -> None:
    begun = threading.Event()

    async def reconcile(key: ObjectKey, context: Context) -> None:
        begun.set()
        await context.async_client.resource(CONFIG_MAP).wait_until(key, lambda obj: obj is None)

    running = run(manage(reconcile).manager)
    assert begun.wait(TIMEOUT)
    assert running.stop() is None


def test_a_run_that_ignores_its_cancellation_keeps_its_key_and_is_named_at_the_stop(run: RunManager) -> None:
    clock, ignored, runs, release = FakeClock(), threading.Event(), [], threading.Event()

    async def reconcile(key: ObjectKey, context: Context) -> None:
        runs.append(key)
        while not release.is_set():
            try:
                await asyncio.sleep(0.01)
            except asyncio.CancelledError:
                ignored.set()

    controller = manage(reconcile, clock=clock, timeout=1.0, workers=2, graceful_timeout=0.1)
    running = run(controller.manager)
    eventually(lambda: runs)
    clock.advance(1)
    assert ignored.wait(TIMEOUT)
    controller.enqueue(runs[0])
    error = running.stop()
    assert isinstance(error, ShutdownTimeout)
    assert error.names == ("maps",)
    assert len(runs) == 1
    release.set()
    eventually(lambda: controller.status().active == 0)


def test_a_run_is_cancelled_when_the_lease_is_lost() -> None:
    lost, waiting = threading.Event(), Waiting()

    def gate() -> None:
        if lost.is_set():
            raise NotLeading("lost")

    attempt = Attempt(FakeClient(), clock=FakeClock(), gate=gate)
    threading.Thread(target=lambda: waiting.begun.wait(TIMEOUT) and lost.set()).start()
    loop = EventLoop("test", threads=lambda: 1)
    with pytest.raises(NotLeading):
        loop.run(waiting.reconcile(ObjectKey("", "one"), ReconcileContext(attempt)), attempt)
    assert waiting.cleaned_up.is_set()
    loop.close()


def test_a_coroutine_that_cancels_itself_has_failed(run: RunManager) -> None:
    async def reconcile(key: ObjectKey, context: Context) -> None:
        raise asyncio.CancelledError

    controller = manage(reconcile)
    run(controller.manager)
    eventually(lambda: metric(controller, "total", result="error"))
    assert controller.status().last_error == "RuntimeError: something other than the controller cancelled the reconcile"


def test_a_coroutine_that_wants_to_end_the_process_ends_the_manager_and_the_other_runs(run: RunManager) -> None:
    both = asyncio.Barrier(2)

    async def reconcile(key: ObjectKey, context: Context) -> None:
        await both.wait()
        if key.name == "one":
            raise SystemExit(3)
        await asyncio.Event().wait()

    error = run(manage(reconcile, names=("one", "two"), workers=2).manager).wait()  # type: ignore[attr-defined]
    assert isinstance(error, RunnableFailed)
    assert isinstance(error.__cause__, SystemExit)
