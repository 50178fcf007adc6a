"""A custom child is not ready before its controller has written a status."""

import pytest

from pysedna.testing import FakeClient
from tests.controller.children.apps import ANYTHING, APP, MAP, App, child, condition, definition, job, naming
from tests.controller.children.program import Programs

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


@pytest.mark.parametrize("subresource", [True, False])
def test_the_owner_is_ready_only_when_a_child_of_the_last_stage_has_a_status(subresource):
    with Programs((app := new_app(subresource=subresource)).client) as programs:
        programs.start(APP, naming([child(MAP)], [child(CLUSTER)]), owns=[MAP, CLUSTER])
        for number in range(3):  # the later reconciles reuse what the first has found out about the child
            app.edit(APP, {"spec": {"number": number}})
            programs.settle(1)
            assert condition(app.get())["status"] == str(not subresource)

        app.edit(CLUSTER, {"status": {"state": "running"}}, subresource="status" if subresource else None)
        programs.settle(1)
        assert condition(app.get())["status"] == "True"


def test_the_result_of_apply_children_is_not_ready_before_the_child_has_a_status():
    def reconcile(obj, context):
        context.apply_children([child(MAP)] if context.apply_children([child(CLUSTER)], prune=False).ready else [])

    app = new_app()
    app.reconcile(reconcile, MAP, CLUSTER)
    assert app.get(MAP) is None

    app.edit(CLUSTER, {"status": {"state": "running"}}, subresource="status")
    app.reconcile(reconcile, MAP, CLUSTER)
    assert app.get(MAP)
