"""A stage waits for a custom child whose controller has not written a status yet."""

import pytest

from pysedna.testing import FakeClient
from tests.controller.children.apps import ANYTHING, MAP, App, child, condition, definition, job

CLUSTER = ("ray.example.com/v1", "Cluster")


def new_app(*, subresource=True):
    return App(FakeClient(kinds=[definition(), definition(CLUSTER, subresource=subresource)]))


def test_the_next_stage_waits_until_the_child_has_a_status():
    app = new_app()
    for _ in range(2):
        app.apply([child(CLUSTER)], [child(MAP)])
    assert app.get(MAP) is None
    assert "ready=" in condition(app.get())["message"]

    app.edit(CLUSTER, {"status": {"state": "running"}}, subresource="status")
    app.apply([child(CLUSTER)], [child(MAP)])
    assert app.get(MAP)


@pytest.mark.parametrize(
    ("first", "subresource", "options"),
    [
        pytest.param(child(CLUSTER), False, {}, id="no status subresource"),
        pytest.param(child(CLUSTER), True, {"ready": lambda child: True}, id="the author's rule"),
        pytest.param(
            child(("batch/v1", "CronJob"), spec={"schedule": "@daily", "jobTemplate": {"spec": job()["spec"]}}),
            True,
            {},
            id="a built-in kind",
        ),
    ],
)
def test_the_next_stage_waits_for_no_status_that_may_never_come(first, subresource, options):
    app = new_app(subresource=subresource)
    app.apply([first], [child(MAP)], **options)
    assert app.get(MAP)


@pytest.mark.parametrize("default", [{}, {"conditions": []}, {"observedGeneration": -1}])
def test_a_status_that_the_crd_fills_in_does_not_start_the_next_stage(default):
    app = App(FakeClient(kinds=[definition(), definition(CLUSTER, ANYTHING | {"default": default})]))
    app.apply([child(CLUSTER)])
    app.edit(CLUSTER, {"status": default}, subresource="status")
    app.apply([child(CLUSTER)], [child(MAP)])
    assert app.get(MAP) is None


@pytest.mark.parametrize("empty_stages", [[], [[]]])
def test_a_child_of_the_last_stage_needs_no_status(empty_stages):
    app = new_app()
    app.apply([child(MAP)], [child(CLUSTER)], *empty_stages)
    assert condition(app.get())["status"] == "True"
