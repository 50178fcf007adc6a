"""The throttle of child writes in a busy operator: only the time in which an object needs no reconcile is a rest."""

from typing import Any

import pytest

from pysedna.controller import Context, Result
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, MAP, App, Json, child, definition
from tests.controller.children.program import Programs


def is_taken_for_a_loop(
    *, pause: float, wait: float, run: float = 0.0, timer: bool = False, writes_every: int = 1, **options: Any
) -> bool:
    """Reconcile an object whose manifest always changes, and return whether its writes are slowed down.

    :param pause: the seconds from the end of a reconcile to the next event, or to the function's own timer
    :param wait: the seconds for which the object then waits for a worker
    :param run: the seconds that a reconcile takes
    :param writes_every: the other reconciles return before they apply the child
    """
    calls = 0

    def reconcile(_: Json, context: Context) -> Result | None:
        nonlocal calls
        calls += 1
        programs.clock.advance(run / 2)
        if calls % writes_every == 0:
            context.apply_children([child(MAP, data={"token": str(calls)})])
        programs.clock.advance(run / 2)
        return Result(requeue_after=pause) if timer else None

    with Programs(FakeClient(kinds=[definition()])) as programs:
        app = App(programs.client)
        programs.start(APP, reconcile, owns=[MAP], **options)
        programs.settle()
        for number in range(15 * writes_every):
            programs.clock.advance(pause)
            if not timer:
                app.edit(APP, {"metadata": {"labels": {"event": str(number)}}})
                programs.deliver_events()
            programs.settle(wait)
        assert calls >= 15 * writes_every
        return any(event.reason == "ChildKeepsChanging" for event in programs.recorder.events)


@pytest.mark.parametrize(
    "scene",
    [
        pytest.param({"pause": 1, "wait": 0}, id="an idle operator"),
        pytest.param({"pause": 1, "wait": 40}, id="a long wait"),
        pytest.param({"pause": 1, "wait": 9000}, id="a wait of hours"),
        pytest.param({"pause": 1, "wait": 0, "run": 80}, id="a slow reconcile"),
        pytest.param({"pause": 1, "wait": 40, "writes_every": 3}, id="several waits between two writes"),
        pytest.param({"pause": 1, "wait": 40, "min_interval": 5}, id="a short min_interval"),
    ],
)
def test_waiting_for_a_worker_and_running_are_no_rest(scene: dict[str, Any]) -> None:
    assert is_taken_for_a_loop(**scene)


@pytest.mark.parametrize("wait", [0, 0.7, 100])
@pytest.mark.parametrize(
    "scene",
    [
        pytest.param({"pause": 600}, id="rare events"),
        pytest.param({"pause": 30, "run": 80}, id="a slow reconcile"),
        pytest.param({"pause": 0.1, "timer": True, "run": 0.3}, id="a short timer"),
        pytest.param({"pause": 60, "timer": True}, id="a long timer"),
        pytest.param({"pause": 10, "writes_every": 3}, id="several pauses between two writes"),
        pytest.param({"pause": 60, "min_interval": 60}, id="a long min_interval"),
    ],
)
def test_a_change_after_a_rest_is_no_loop_however_busy_the_workers_are(scene: dict[str, Any], wait: float) -> None:
    assert not is_taken_for_a_loop(wait=wait, **scene)


def test_min_interval_is_a_rest_even_if_the_object_spends_it_in_the_queue() -> None:
    assert not is_taken_for_a_loop(pause=1, wait=70, min_interval=60)
