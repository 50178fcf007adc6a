"""A controller without a manager: when a reconcile may start, and that a key is kept until then."""

import threading
from collections.abc import Iterator
from contextlib import nullcontext
from queue import SimpleQueue
from unittest.mock import Mock
from uuid import UUID

import pytest
from prometheus_client import CollectorRegistry

from informers import InformerStopped, ObjectKey, SharedInformer, Timeout
from informers.testing import FakeListWatch
from leaderelection import NotLeading
from pysedna.controller import Cancelled, Context, Controller, Watch
from pysedna.controller.context import ReconcileContext
from pysedna.controller.loop.reporting.metrics import ControllerMetrics
from pysedna.controller.loop.runtime import Runtime
from pysedna.controller.loop.watching.watches import own_key
from pysedna.testing import FakeClient
from tests.support.waiting import TIMEOUT, eventually
from workqueue import WorkQueue
from workqueue.testing import FakeClock

KEY = ObjectKey("ns", "one")


class Harness:
    """A controller of one object, whose informer the test starts."""

    def __init__(self) -> None:
        self.clock = FakeClock()
        self.gate = Mock()
        self.informer = SharedInformer(FakeListWatch([{"metadata": {"namespace": KEY.namespace, "name": KEY.name}}]))
        self.calls: SimpleQueue[tuple[ObjectKey, Context]] = SimpleQueue()
        self.controller = Controller(
            "pods",
            lambda key, attempt: self.calls.put((key, ReconcileContext(attempt))),
            [(Watch(("v1", "Pod"), own_key), self.informer)],
            client=FakeClient(),
            queue=WorkQueue(clock=self.clock),
            clock=self.clock,
            gate=self.gate,
            metrics=ControllerMetrics(CollectorRegistry()),
            runtime=Runtime(None, "test", lambda error: None),
        )
        self.stop = Mock(wraps=threading.Event())

    def assert_postponed(self) -> None:
        eventually(lambda: self.controller.status().queue.waiting == 1)
        eventually(lambda: self.controller.status().queue.processing == 0)
        assert self.calls.empty()
        self.clock.advance(1)
        assert self.calls.get(timeout=TIMEOUT)[0] == KEY


@pytest.fixture
def harness() -> Iterator[Harness]:
    harness = Harness()
    thread = threading.Thread(target=harness.controller.run, args=(harness.stop,), daemon=True)
    thread.start()
    yield harness
    harness.stop.set()
    thread.join(TIMEOUT)
    harness.informer.stop()


def test_no_reconcile_starts_before_the_cache_has_synced(harness: Harness) -> None:
    harness.controller.enqueue(KEY)
    eventually(lambda: harness.stop.wait.call_count >= 2, "the controller has waited once")
    assert harness.calls.empty()
    harness.informer.start()
    assert harness.calls.get(timeout=TIMEOUT)[0] == KEY


@pytest.mark.parametrize("error", [NotLeading("lost"), Cancelled("stopping")], ids=repr)
def test_a_key_is_postponed_while_the_gate_is_closed(error: Exception, harness: Harness) -> None:
    harness.gate.side_effect = [error, None]
    harness.informer.start()
    harness.assert_postponed()


@pytest.mark.parametrize("error", [Timeout("late"), InformerStopped("stopped")], ids=repr)
def test_a_key_is_postponed_while_the_cache_lacks_its_last_writes(
    error: Exception, harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    wait = Mock(side_effect=[error, None])
    monkeypatch.setattr(harness.controller.processor.own_writes, "wait", wait)
    harness.informer.start()
    harness.assert_postponed()
    wait.assert_called_with(KEY, 1.0)


@pytest.mark.parametrize("is_stopping", [True, False])
def test_an_informer_that_stops_during_the_start_is_an_error_unless_the_controller_stops_too(
    is_stopping: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    harness = Harness()

    def become_ready() -> bool:
        if is_stopping:
            harness.stop.set()
        harness.informer.stop()
        return True

    monkeypatch.setattr(harness.controller, "is_ready", become_ready)
    with nullcontext() if is_stopping else pytest.raises(InformerStopped):
        harness.controller.run(harness.stop)


def test_each_reconcile_has_its_own_uuid(harness: Harness) -> None:
    harness.informer.start()
    _, first = harness.calls.get(timeout=TIMEOUT)
    harness.controller.enqueue(KEY)
    _, second = harness.calls.get(timeout=TIMEOUT)
    assert UUID(first.reconcile_id) != UUID(second.reconcile_id)
