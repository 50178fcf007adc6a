"""A Job that `finalize` starts, such as a last backup, ends before the object and its other children are deleted."""

import time
from unittest.mock import Mock

import pytest

from informers import Json
from pysedna.controller import Context
from pysedna.testing import FakeClient
from tests.controller.children.apps import APP, JOB, MAP, App, child, condition, definition, job, naming
from tests.controller.children.program import Programs


def back_up(_: Json, context: Context) -> None:
    context.apply_children([job("backup:1")], prune=False)


@pytest.mark.parametrize(("end", "waits"), [("Complete", False), ("Failed", True)])
def test_the_object_stays_until_the_job_has_succeeded(programs: Programs, end: str, waits: bool) -> None:
    app = App(programs.client)
    programs.start(APP, naming([child(MAP)]), finalize=back_up, owns=[MAP, JOB])
    programs.settle()
    programs.client.resource(APP).delete("default/a")
    programs.settle(1)
    assert "Job default/a" in condition(app.get())["message"]
    assert app.get(MAP)

    app.edit(JOB, {"status": {"conditions": [{"type": end, "status": "True"}]}}, subresource="status")
    programs.settle(1)
    assert bool(programs.client.resource(APP).list().items) == waits


def test_in_a_deletion_in_the_foreground_the_job_starts_after_the_garbage_collector_has_finished(
    programs: Programs,
) -> None:
    app = App(programs.client)
    programs.start(APP, naming([]), finalize=back_up, owns=[JOB])
    programs.settle()
    programs.client.resource(APP).delete("default/a", propagation="Foreground")
    programs.settle(1)
    assert not app.get(JOB)

    ours = [each for each in app.get().finalizers if each != "foregroundDeletion"]
    app.edit(APP, {"metadata": {"finalizers": ours}})
    programs.settle(1)
    assert app.get(JOB)
    assert "Job default/a" in condition(app.get())["message"]


def test_a_job_from_before_the_deletion_does_not_hold_up_the_deletion() -> None:
    now = Mock(return_value=time.time())
    with Programs(FakeClient(kinds=[definition()], now=now)) as programs:
        App(programs.client)
        programs.start(APP, back_up, finalize=back_up, owns=[JOB])
        programs.settle()
        now.return_value += 60
        programs.client.resource(APP).delete("default/a")
        programs.settle(1)
        assert not programs.client.resource(APP).list().items
