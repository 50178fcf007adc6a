"""Functions that run when the resource manager calls the plugin."""

from __future__ import annotations

import logging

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
