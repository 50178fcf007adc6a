"""By default, the claims of a StatefulSet are not lost by pruning."""

import pytest

from pysedna.controller import Owns
from pysedna.testing import FakeClient
from tests.controller.children.apps import (
    APP,
    SECRET,
    STATEFUL_SET,
    App,
    child,
    condition,
    definition,
    naming,
    workload,
)

CLAIM = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}


def database(when_deleted="Retain", *, has_claims=True, container=None):
    templates = [{"metadata": {"name": "data"}, "spec": CLAIM}] * has_claims
    policy = {"whenDeleted": when_deleted}
    return workload(
        STATEFUL_SET,
        container,
        serviceName="a",
        volumeClaimTemplates=templates,
        persistentVolumeClaimRetentionPolicy=policy,
    )


@pytest.fixture
def app():
    return App(FakeClient(kinds=[definition()]))


@pytest.mark.parametrize("opts_out", [False, True], ids=["no longer desired", "opt-out"])
@pytest.mark.parametrize("metadata_only", [False, True], ids=["whole", "only metadata"])
@pytest.mark.parametrize(
    ("manifest", "prune", "stays"),
    [
        pytest.param(database("Delete"), None, True, id="claims would go"),
        pytest.param(database("Delete"), True, False, id="prune=True"),
        pytest.param(database("Delete", has_claims=False), None, False, id="no claims"),
        pytest.param(database("Retain"), None, False, id="claims stay"),
    ],
)
def test_a_stateful_set_is_pruned_only_if_no_claim_goes_with_it(app, manifest, prune, stays, metadata_only, opts_out):
    owns = Owns(STATEFUL_SET, prune=prune, metadata_only=metadata_only)
    app.reconcile(naming([manifest]), owns, manages=lambda _: True)
    app.reconcile(naming([]), owns, manages=lambda _: not opts_out)
    assert bool(app.get(STATEFUL_SET)) == stays
    if not opts_out:
        assert bool(condition(app.get(), "ChildrenLeft")) == stays


def test_pruning_does_not_read_the_spec_of_a_stateful_set_that_is_desired(app):
    def reads(prune):
        def reconcile(_, context):
            context.apply_children([database()], prune=prune)

        app.client.clear_actions()
        app.reconcile(reconcile, owns)
        return [(action.verb, action.kind) for action in app.client.actions].count(("get", "StatefulSet"))

    owns = Owns(STATEFUL_SET, metadata_only=True)
    app.reconcile(naming([database()]), owns)
    assert reads(prune=True) == reads(prune=False)


def test_a_stateful_set_that_stays_after_an_opt_out_keeps_what_its_pods_use_and_is_named(app, caplog):
    manifest = database("Delete", container={"envFrom": [{"secretRef": {"name": "used"}}]})
    reconcile = naming([manifest, child(SECRET, "used"), child(SECRET, "unused")])
    app.reconcile(reconcile, STATEFUL_SET, SECRET, manages=lambda _: True)
    app.reconcile(reconcile, STATEFUL_SET, SECRET, manages=lambda _: False)
    assert [secret.name for secret in app.client.resource(SECRET).list()] == ["used"]
    assert "StatefulSet default/a keeps running" in caplog.text


def test_finalize_can_prune_a_stateful_set_whose_claims_go_with_the_deleted_owner(app):
    app.reconcile(naming([database("Delete")]), STATEFUL_SET, finalize=naming([]))
    app.client.resource(APP).delete(app.key)
    app.reconcile(naming([database("Delete")]), STATEFUL_SET, finalize=lambda obj, context: context.delete_children())
    assert not app.get(STATEFUL_SET)
