"""Functions that run when the resource manager calls the plugin."""

import logging
import queue
import sys
import threading
from types import SimpleNamespace
from typing import Any

import pytest

from qrm.enhancement import HandlerRegistry, Phase


def test_handlers_run_in_order_with_the_plugins_data() -> None:
    handlers, calls = HandlerRegistry(), []
    for key in ("b", "a"):
        handlers.register(Phase.REMOVE_POD, key, lambda *arguments, key=key: calls.append((key, *arguments)))
    handlers.register("Allocate", "c", lambda *_: calls.append("never"))
    handlers.run("RemovePod", "ctx", "request", {"uid": {}})
    assert calls == [("b", "ctx", "request", {"uid": {}}), ("a", "ctx", "request", {"uid": {}})]


def test_a_failing_handler_is_named_and_counted_and_hides_no_other(caplog: pytest.LogCaptureFixture) -> None:
    handlers, calls = HandlerRegistry(), []
    handlers.register(Phase.REMOVE_POD, "broken", lambda *_: 1 / 0)
    handlers.register(Phase.REMOVE_POD, "works", lambda *_: calls.append("works"))
    for _ in range(2):
        handlers.run(Phase.REMOVE_POD, None, None, {})
    assert calls == ["works", "works"]
    assert handlers.failures == {(Phase.REMOVE_POD, "broken"): 2}
    assert "the handler broken for RemovePod failed" in caplog.text


def test_the_same_phase_and_key_replace_a_handler_and_log_it(caplog: pytest.LogCaptureFixture) -> None:
    handlers, calls = HandlerRegistry(), []
    handlers.register(Phase.REMOVE_POD, "key", lambda *_: calls.append("old"))
    assert caplog.text == ""
    with caplog.at_level(logging.WARNING):
        handlers.register(Phase.REMOVE_POD, "key", lambda *_: calls.append("new"))
    assert "the handler key for RemovePod was replaced" in caplog.text
    handlers.run(Phase.REMOVE_POD, None, None, {})
    assert calls == ["new"]


def test_an_unknown_phase_is_an_error_instead_of_a_handler_that_never_runs() -> None:
    with pytest.raises(ValueError, match="removePod"):
        HandlerRegistry().register("removePod", "key", print)


async def coroutine(*arguments: object) -> None:
    """Nothing would await this handler."""


@pytest.mark.parametrize("handler", [None, coroutine])
def test_a_handler_that_could_never_run_is_rejected(handler: Any) -> None:
    with pytest.raises(TypeError, match="expected a function that is not async"):
        HandlerRegistry().register("RemovePod", "key", handler)


def test_a_handler_that_exits_is_called_again() -> None:
    handlers = HandlerRegistry()
    handlers.register(Phase.REMOVE_POD, "exits", lambda *_: sys.exit())
    for _ in range(2):
        handlers.run(Phase.REMOVE_POD, None, None, {})
    assert handlers.failures == {(Phase.REMOVE_POD, "exits"): 2}


def test_a_stuck_handler_is_awaited_only_once_and_later_catches_up_on_a_bounded_backlog(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    handlers, let_go, late, others = HandlerRegistry(), threading.Event(), queue.Queue[int](), queue.Queue[int]()
    handlers.register(Phase.REMOVE_POD, "stuck", lambda _, request, __: (let_go.wait(), late.put(request)))
    monkeypatch.setattr("qrm.enhancement.MAX_BACKLOG", 3)
    monkeypatch.setattr("qrm.enhancement.WAIT_SECONDS", 0)
    handlers.run(Phase.REMOVE_POD, None, 0, {})
    monkeypatch.setattr("qrm.enhancement.WAIT_SECONDS", 3600)
    handlers.register(Phase.REMOVE_POD, "works", lambda _, request, __: others.put(request))
    for request in range(1, 5):
        handlers.run(Phase.REMOVE_POD, None, request, {})
        assert others.get_nowait() == request
    assert handlers.failures == {(Phase.REMOVE_POD, "stuck"): 2}
    let_go.set()
    assert [late.get(timeout=30) for _ in range(3)] == [0, 1, 2]


def test_all_handlers_of_a_call_share_two_seconds(monkeypatch: pytest.MonkeyPatch) -> None:
    handlers, let_go, waits = HandlerRegistry(), threading.Event(), list[float]()

    class SimulatedEvent(threading.Event):
        def wait(self, timeout: Any = None) -> bool:
            waits.append(max(0, timeout))
            return self.is_set()

    for key in "abc":
        handlers.register(Phase.REMOVE_POD, key, lambda *_: let_go.wait())
    monkeypatch.setattr("qrm.enhancement.time", SimpleNamespace(monotonic=lambda: sum(waits)))
    monkeypatch.setattr("qrm.enhancement.threading", SimpleNamespace(Event=SimulatedEvent, Thread=threading.Thread))
    handlers.run(Phase.REMOVE_POD, None, None, {})
    let_go.set()
    assert sum(waits) == 2
