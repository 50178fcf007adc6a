"""A completed Job that has been deleted stays completed when a release of the operator changes `Owns.update`."""

import pytest

from pysedna.testing import FakeClient
from tests.controller.children.apps import JOB, App, definition, job


@pytest.mark.parametrize(
    ("before", "after", "image", "runs_again"),
    [
        (True, False, "restore:1", False),
        (True, False, "restore:2", False),
        (False, True, "restore:1", False),
        (False, True, "restore:2", True),
    ],
)
def test_only_a_changed_pod_with_updates_runs_a_job_again(
    before: bool, after: bool, image: str, runs_again: bool
) -> None:
    app = App(FakeClient(kinds=[definition()]))
    jobs = app.client.resource(JOB)
    app.apply([job("restore:1")], update=before)
    app.edit(JOB, {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}, subresource="status")
    app.apply([job("restore:1")], update=before)
    jobs.delete(app.key, propagation="Background")
    app.apply([job(image)], update=after)
    assert bool(jobs.list().items) == runs_again
