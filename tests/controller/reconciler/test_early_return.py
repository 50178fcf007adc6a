"""A reconcile that has not applied its children never makes an object look healthy."""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest

from informers import ServiceUnavailableError
from pysedna.controller import Context, TemporaryError, readiness
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, MAP, App, Json, child, condition, definition, naming
from tests.controller.children.program import Programs


def wait(obj: Json, context: Context) -> None:
    """Return early."""


def fail(obj: Json, context: Context) -> None:
    raise TemporaryError("no licence")


@pytest.mark.parametrize("new_spec", [False, True])
@pytest.mark.parametrize(
    ("before", "expected"),
    [
        (wait, ("Unknown", "NotApplied")),
        (naming([child(MAP)]), ("Unknown", "NotApplied")),
        (fail, ("False", "ReconcileFailed")),
    ],
    ids=["new", "ready", "failed"],
)
def test_an_early_return_keeps_a_failure_and_claims_nothing_else(
    before: Callable[[Json, Context], None], expected: tuple[str, str], new_spec: bool
) -> None:
    app = App(FakeClient(kinds=[definition()]))
    with suppress(TemporaryError):
        app.reconcile(before, MAP)
    if new_spec:
        app.edit(APP, {"spec": {"paused": True}})
    app.reconcile(wait, MAP)
    assert (condition(app.get())["status"], condition(app.get())["reason"]) == expected
    assert not readiness(app.get()).ready


def test_the_ready_of_a_function_does_not_speak_for_a_spec_that_it_has_not_applied() -> None:
    def succeed(obj: Json, context: Context) -> None:
        obj["status"]["conditions"] = [{"type": "Ready", "status": "True", "reason": "Done"}]

    app = App(FakeClient(kinds=[definition()]))
    app.reconcile(succeed, MAP)
    app.reconcile(wait, MAP)
    assert condition(app.get())["reason"] == "Done"
    app.edit(APP, {"spec": {"paused": True}})
    app.reconcile(wait, MAP)
    assert condition(app.get())["reason"] == "NotApplied"


def test_an_outage_of_the_server_is_no_longer_reported_after_an_early_return() -> None:
    errors: list[Any] = [ServiceUnavailableError("restarting")]

    def reconcile(obj: Json, context: Context) -> None:
        if errors:
            raise errors.pop()

    with Programs(FakeClient(kinds=[definition()])) as programs:
        app = App(programs.client)
        programs.start(APP, reconcile, owns=[MAP])
        programs.settle()
        assert condition(app.get())["reason"] == "ReconcileFailed"
        programs.settle(1)
        assert condition(app.get())["reason"] == "NotApplied"
