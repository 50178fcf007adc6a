"""A rejected child holds back old children only where it may replace them, and the messages name these children."""

import pytest

from informers import ForbiddenError
from pysedna.controller import ALL_NAMESPACES, Owns
from tests.controller.children.apps import APP, MAP, SECRET, App, child, condition


def at(key, kind=SECRET):
    namespace, name = key.split("/")
    return child(kind) | {"metadata": {"namespace": namespace, "name": name}}


@pytest.fixture(params=[True, False], ids=["raised", "check=False"])
def desire(request, programs):
    """Returns a function that makes the stages desired, and returns the keys of the Secrets afterwards."""

    def reconcile(obj, context):
        context.apply_children(*obj["spec"]["stages"], check=request.param)

    def desire(*stages):
        app.edit(APP, {"spec": {"stages": stages}})
        programs.settle(1)
        return {str(secret.key) for secret in programs.client.resource(SECRET).list()}

    app = App(programs.client)
    owns = [Owns(kind, trusted_namespaces=ALL_NAMESPACES) for kind in (MAP, SECRET)]
    programs.start(APP, reconcile, owns=owns)
    return desire


def reject_next_write(programs, kind):
    programs.client.fail_next("patch", kind[1], ForbiddenError("the namespace is closed"), times=100)


def ready_message(programs):
    return condition(programs.client.resource(APP).get("default/a"))["message"]


def test_a_rejected_child_keeps_no_revoked_child_in_another_namespace(programs, desire):
    desire([at("production/jane")])
    reject_next_write(programs, SECRET)
    assert desire([at("trial/bob")]) == set()
    assert "not pruned" not in ready_message(programs)


def test_a_stage_that_waits_for_a_rejected_child_keeps_no_revoked_child_in_another_namespace(programs, desire):
    desire([], [at("production/jane"), at("production/joe"), at("trial/bob")])
    reject_next_write(programs, MAP)
    assert desire([at("trial/role", MAP)], [at("production/joe")]) == {"production/joe", "trial/bob"}
    assert ready_message(programs).endswith("not pruned: Secret trial/bob")


@pytest.mark.parametrize("successor", ["production/joe", "trial/jane"], ids=["in its namespace", "a namesake"])
def test_ready_and_the_error_name_a_child_that_is_held_back(programs, desire, successor, caplog):
    desire([at("production/jane")])
    reject_next_write(programs, SECRET)
    assert desire([at(successor)]) == {"production/jane"}
    programs.settle(60)
    for message in (ready_message(programs), caplog.messages[-1]):
        assert message.endswith("[403 Forbidden]; meanwhile, these children are not pruned: Secret production/jane")


def test_the_note_that_a_reconcile_adds_to_the_error_stays(programs, caplog):
    def reconcile(obj, context):
        try:
            context.apply_children([child(SECRET)])
        except ForbiddenError as error:
            error.add_note("ask the owner of the namespace")
            raise

    App(programs.client)
    reject_next_write(programs, SECRET)
    programs.start(APP, reconcile, owns=[SECRET])
    programs.settle(0)
    assert "ask the owner of the namespace" in caplog.text
