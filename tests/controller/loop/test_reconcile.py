"""What a controller does with the outcomes of its reconcile, and what a run is given."""

import asyncio
import inspect
import logging
import threading
from collections.abc import Callable
from typing import Any

import pytest

from informers import ObjectKey
from informers.errors import ConflictError, NotFoundError
from pysedna.controller import (
    Cancelled,
    Context,
    Controller,
    Manager,
    Result,
    TemporaryError,
    TerminalError,
    add_finalizer,
    create_or_update,
    remove_finalizer,
)
from tests.support.cluster import Cluster
from tests.support.managers import RunManager
from tests.support.waiting import TIMEOUT, eventually
from workqueue.testing import FakeClock

CONFIG_MAP = ("v1", "ConfigMap")


class Script:
    """A reconcile that does one thing after the other, and says when it did how many.

    A step is a result, an exception, or a function of the context and the ConfigMaps. Steps that send requests are
    coroutines, and run on the event loop if `is_async`, else with the blocking client.
    """

    def __init__(self, *steps: Any, is_async: bool = False) -> None:
        self._steps = list(steps)
        self.is_async = is_async
        self.contexts: list[Context] = []
        self._changed = threading.Condition()

    def reconcile(self, key: ObjectKey, context: Context) -> Any:
        with self._changed:
            self.contexts.append(context)
            step = self._steps.pop(0) if self._steps else None
            self._changed.notify_all()
        if self.is_async:
            return self._do(step, context, context.async_client.resource(CONFIG_MAP))
        return finish(self._do(step, context, Blocking(context.client.resource(CONFIG_MAP))))

    async def _do(self, step: Any, context: Context, maps: Any) -> Any:
        if isinstance(step, Exception):
            raise step
        done = step(context, maps) if callable(step) else step
        return await done if inspect.isawaitable(done) else done

    def ran(self, times: int) -> None:
        with self._changed:
            assert self._changed.wait_for(lambda: len(self.contexts) >= times, TIMEOUT)
            assert len(self.contexts) == times


class Blocking:
    """Lets a coroutine await the methods of a blocking client, which have returned by then."""

    def __init__(self, resource: Any) -> None:
        self._resource = resource

    def __getattr__(self, method: str) -> Any:
        async def call(*arguments: Any, **options: Any) -> Any:
            return getattr(self._resource, method)(*arguments, **options)

        return call


def finish(coroutine: Any) -> Any:
    """Run a coroutine that never has to wait."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value
    raise AssertionError("the coroutine waits for something")


@pytest.fixture(params=[False, True], ids=["blocking", "async"])
def is_async(request: pytest.FixtureRequest) -> bool:
    """Most rules are the same for both forms of reconciles, so their tests run twice."""
    return bool(request.param)


@pytest.fixture
def begin(
    cluster: Cluster, namespace: str, run: RunManager, is_async: bool
) -> Callable[..., tuple[Manager, Controller]]:
    """Runs a script over one object."""

    def begin(script: Script, **options: Any) -> tuple[Manager, Controller]:
        script.is_async = is_async
        body = {"metadata": {"name": "one", "namespace": namespace}}
        cluster.client.resource(CONFIG_MAP).create(body)
        clock = options.pop("clock", None)
        manager = Manager(cluster.client, name="m", namespaces=[namespace], http=None, clock=clock)
        controller = manager.controller("maps", CONFIG_MAP, script, **options)
        run(manager)
        return manager, controller

    return begin


def metric(manager: Manager, name: str, **labels: str) -> float:
    return manager.registry.get_sample_value(name, {"controller": "maps", **labels}) or 0.0


def test_an_error_is_retried_with_backoff_and_shown(
    begin: Callable[..., tuple[Manager, Controller]], namespace: str, caplog: pytest.LogCaptureFixture
) -> None:
    script = Script(ConflictError("changed meanwhile"), ConflictError("again"), None)
    manager, controller = begin(script)
    script.ran(3)
    eventually(lambda: controller.status().runs == 3 and controller.status().active == 0)
    status = controller.status()
    assert (status.failures, status.last_error) == (2, "ConflictError: again [409 Conflict]")
    assert metric(manager, "controller_runtime_reconcile_total", result="error") == 2
    assert metric(manager, "controller_runtime_reconcile_total", result="success") == 1
    assert metric(manager, "controller_runtime_reconcile_errors_total") == 2
    assert metric(manager, "controller_runtime_reconcile_panics_total") == 0
    record = next(record for record in caplog.records if record.levelno == logging.ERROR)
    assert f"maps {namespace}/one: reconcile failed and will be retried: ConflictError" in record.getMessage()
    assert (record.controller, record.key) == ("maps", f"{namespace}/one")  # type: ignore[attr-defined]
    assert record.reconcile_id == script.contexts[0].reconcile_id  # type: ignore[attr-defined]


def test_failures_are_forgotten_after_a_success(
    begin: Callable[..., tuple[Manager, Controller]], namespace: str
) -> None:
    script = Script(OSError("x"), None)
    _, controller = begin(script)
    script.ran(2)
    eventually(lambda: controller.queue.num_requeues(ObjectKey(namespace, "one")) == 0)


def test_an_error_of_the_program_is_counted_apart_and_logged_with_its_trace(
    begin: Callable[..., tuple[Manager, Controller]], caplog: pytest.LogCaptureFixture
) -> None:
    script = Script(KeyError("spec"), None)
    manager, _ = begin(script)
    script.ran(2)
    eventually(lambda: metric(manager, "controller_runtime_reconcile_panics_total") == 1)
    assert any(record.exc_info for record in caplog.records)


def test_a_temporary_error_is_retried_and_logged_without_a_trace(
    begin: Callable[..., tuple[Manager, Controller]], caplog: pytest.LogCaptureFixture
) -> None:
    script = Script(TemporaryError("quota exceeded"), None)
    manager, _ = begin(script)
    script.ran(2)
    eventually(lambda: metric(manager, "controller_runtime_reconcile_errors_total") == 1)
    assert metric(manager, "controller_runtime_reconcile_panics_total") == 0
    (record,) = [record for record in caplog.records if "quota exceeded" in record.getMessage()]
    assert record.exc_info is None


def test_a_terminal_error_is_not_retried_before_the_object_changes(
    begin: Callable[..., tuple[Manager, Controller]], cluster: Cluster, namespace: str
) -> None:
    script = Script(TerminalError("no such image"))
    manager, controller = begin(script)
    script.ran(1)
    eventually(lambda: metric(manager, "controller_runtime_terminal_reconcile_errors_total") == 1)
    assert controller.queue.statistics().waiting == 0
    cluster.client.resource(CONFIG_MAP).patch(f"{namespace}/one", {"data": {"a": "b"}})
    script.ran(2)


def test_an_invalid_reconcile_result_is_an_error(begin: Callable[..., tuple[Manager, Controller]]) -> None:
    script = Script(lambda context, maps: True, None)
    _, controller = begin(script)
    script.ran(2)
    eventually(lambda: controller.status().last_error)
    assert controller.status().last_error == "TypeError: reconcile must return a Result or None, not bool"


def test_requeue_after_reconciles_again_after_the_delay(begin: Callable[..., tuple[Manager, Controller]]) -> None:
    clock = FakeClock()
    script = Script(Result(requeue_after=60.0, priority=-5), None)
    _, controller = begin(script, clock=clock)
    script.ran(1)
    eventually(lambda: controller.queue.statistics().waiting == 1)
    clock.advance(59)
    script.ran(1)
    clock.advance(1)
    script.ran(2)
    assert script.contexts[1].priority == -5


def test_a_retry_keeps_its_priority(begin: Callable[..., tuple[Manager, Controller]]) -> None:
    script = Script(OSError("x"), None)
    begin(script)
    script.ran(2)
    assert [context.priority for context in script.contexts] == [-100, -100]


def test_a_run_that_outlives_its_timeout_is_counted_and_its_requests_are_not_sent(
    begin: Callable[..., tuple[Manager, Controller]], cluster: Cluster, namespace: str
) -> None:
    clock = FakeClock()
    seen: list[Any] = []

    async def slow(context: Context, maps: Any) -> None:
        seen.append(context.remaining())
        clock.advance(3)
        seen.append(context.remaining())
        with pytest.raises(Cancelled) as caught:
            await maps.get(f"{namespace}/one")
        seen.append(caught.value.timed_out)
        context.check()

    script = Script(slow, None)
    manager, controller = begin(script, clock=clock, timeout=2.0)
    script.ran(1)
    eventually(lambda: controller.queue.statistics().waiting == 1)
    assert seen == [2.0, 0.0, True]
    assert metric(manager, "controller_runtime_reconcile_timeouts_total") == 1
    assert metric(manager, "controller_runtime_reconcile_total", result="error") == 1
    clock.advance(1)
    script.ran(2)


def test_a_run_that_is_late_but_succeeds_is_counted_as_both(begin: Callable[..., tuple[Manager, Controller]]) -> None:
    clock = FakeClock()
    manager, _ = begin(Script(lambda context, maps: clock.advance(3)), clock=clock, timeout=2.0)
    eventually(lambda: metric(manager, "controller_runtime_reconcile_total", result="success") == 1)
    assert metric(manager, "controller_runtime_reconcile_timeouts_total") == 1


def test_a_request_ends_with_the_time_of_its_run(
    begin: Callable[..., tuple[Manager, Controller]], namespace: str
) -> None:
    done = threading.Event()

    async def waits(context: Context, maps: Any) -> None:
        with pytest.raises((TimeoutError, Cancelled, asyncio.CancelledError)):
            await maps.wait_until(f"{namespace}/one", lambda obj: obj is None)
        done.set()

    begin(Script(waits), timeout=0.3)
    assert done.wait(TIMEOUT)


def test_check_raises_when_the_manager_stops_but_requests_may_finish(
    begin: Callable[..., tuple[Manager, Controller]], run: RunManager, cluster: Cluster, namespace: str
) -> None:
    begun, results = threading.Event(), list[Any]()

    async def reconcile(context: Context, maps: Any) -> None:
        begun.set()
        context.stop.wait(TIMEOUT)
        results.append((await maps.get(f"{namespace}/one")).name)
        try:
            context.check()
        except Cancelled as error:
            results.append(error.timed_out)
            raise

    body = {"metadata": {"name": "one", "namespace": namespace}}
    cluster.client.resource(CONFIG_MAP).create(body)
    manager = Manager(cluster.client, name="m", namespaces=[namespace], http=None)
    manager.controller("maps", CONFIG_MAP, Script(reconcile))
    running = run(manager)
    assert begun.wait(TIMEOUT)
    assert running.stop() is None
    assert results == ["one", False]
    assert metric(manager, "controller_runtime_reconcile_errors_total") == 0


def test_a_reconcile_that_outlives_the_manager_cannot_write(
    run: RunManager, cluster: Cluster, namespace: str, is_async: bool
) -> None:
    begun, go_on, outcome = threading.Event(), threading.Event(), list[Any]()
    over = threading.Event()

    async def reconcile(context: Context, maps: Any) -> None:
        begun.set()
        go_on.wait(TIMEOUT)
        try:
            await maps.delete(f"{namespace}/one")
        except Cancelled as error:
            outcome.append(str(error))
        finally:
            over.set()

    cluster.client.resource(CONFIG_MAP).create({"metadata": {"name": "one", "namespace": namespace}})
    manager = Manager(cluster.client, name="m", namespaces=[namespace], http=None, graceful_timeout=0)
    manager.controller("maps", CONFIG_MAP, Script(reconcile, is_async=is_async))
    running = run(manager)
    assert begun.wait(TIMEOUT)
    running.stop()
    go_on.set()
    assert over.wait(TIMEOUT)
    assert outcome == ["the manager has stopped and no longer waits for this reconcile"]
    assert cluster.client.resource(CONFIG_MAP).get(f"{namespace}/one").name == "one"


# Helpers that write


def test_create_or_update_writes_only_what_differs(cluster: Cluster, namespace: str) -> None:
    resource = cluster.client.resource(CONFIG_MAP)
    desired = {"metadata": {"name": "x", "namespace": namespace}}

    def want(value: str) -> Callable[[dict], None]:
        return lambda obj: obj.setdefault("data", {}).update(a=value)

    made, first = create_or_update(resource, desired, want("1"))
    same, second = create_or_update(resource, desired, want("1"))
    changed, third = create_or_update(resource, desired, want("2"))
    assert (first, second, third) == ("created", "unchanged", "updated")
    assert made.resource_version == same.resource_version != changed.resource_version
    assert changed["data"] == {"a": "2"}
    assert desired == {"metadata": {"name": "x", "namespace": namespace}}


def test_finalizers_are_added_and_removed_once(cluster: Cluster, namespace: str) -> None:
    resource = cluster.client.resource(CONFIG_MAP)
    obj = resource.create({"metadata": {"name": "x", "namespace": namespace, "finalizers": ["example.com/other"]}})
    held = add_finalizer(resource, obj, "example.com/mine")
    assert list(held.finalizers) == ["example.com/other", "example.com/mine"]
    assert add_finalizer(resource, held, "example.com/mine") is held
    with pytest.raises(ConflictError):
        remove_finalizer(
            resource,
            obj.from_dict(
                {**held.to_dict(), "metadata": {**held.to_dict()["metadata"], "resourceVersion": obj.resource_version}}
            ),
            "example.com/mine",
        )
    resource.delete(held.key)
    marked = resource.get(held.key)
    left = remove_finalizer(resource, marked, "example.com/mine")
    assert left is not None
    assert list(left.finalizers) == ["example.com/other"]
    remove_finalizer(resource, left, "example.com/other")
    with pytest.raises(NotFoundError):
        resource.get(held.key)
    assert remove_finalizer(resource, left, "example.com/other") is None
