"""A Job that `finalize` starts, such as a last backup, ends before the object and its other children are deleted."""

import pytest

from informers import Json
from pysedna.controller import Context
from tests.controller.children.apps import APP, JOB, MAP, App, child, condition, job, naming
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
