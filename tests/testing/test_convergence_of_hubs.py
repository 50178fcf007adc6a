"""`assert_converges` treats a member cluster like the own cluster."""

from contextlib import suppress

import pytest

from informers import NotFoundError
from pysedna import Watch
from pysedna.testing import ConvergenceWarning, FakeClient, assert_converges

CONFIG_MAP, WORK, EDGE = ("v1", "ConfigMap"), ("example.com/v1", "Work"), "hub/edge"
SECRET = {"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "hub", "name": "edge", "labels": {"m": ""}}}
EXAMPLE = {"apiVersion": WORK[0], "kind": WORK[1], "metadata": {"name": "w"}, "spec": {"color": "red"}}
LOCAL = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "default", "name": "local"}}


def copy_of(work):
    return {"metadata": {"namespace": "default", "name": work["metadata"]["name"]}, "data": work.get("spec")}


def copies(context):
    return context.cluster(EDGE).client.resource(CONFIG_MAP)


def apply(work, context):
    copies(context).apply(copy_of(work), field_manager="hub", force=True)


def create_once(work, context):
    if context.cluster(EDGE).get(CONFIG_MAP, "default/w") is None:
        copies(context).create(copy_of(work))


def create_with_a_generated_name(work, context):
    if not work.setdefault("status", {}).get("copy"):
        work["status"]["copy"] = (
            copies(context).create({"metadata": {"namespace": "default", "generateName": "w-"}}).name
        )


def delete(work, context):
    with suppress(NotFoundError):
        copies(context).delete(f"default/{work.get('status', {}).get('copy', 'w')}")


def hub(reconcile=apply, finalize=delete, keys=lambda copy: [copy.key]):
    def setup(manager):
        controller = manager.reconciler(WORK, reconcile, finalize=finalize, add_on=False)
        manager.clusters(namespaces="hub", label_selector="m", watches={controller: [Watch(CONFIG_MAP, keys)]})

    return setup


def check(setup, member, **options):
    options.setdefault("skip", ["edit:Secret*", "edit:metadata.name"])
    return assert_converges(setup, EXAMPLE, objects=[SECRET], clusters={EDGE: member}, budget=1500, **options)


@pytest.mark.parametrize(
    ("setup", "replay", "report"),
    [
        (hub(finalize=None), "life", r"left after the deletion:\n\+ ConfigMap/default/w@hub/edge"),
        (hub(create_once), "edit:spec.color:2", r"depends on the history.*\n  ConfigMap/default/w@hub/edge"),
        (hub(create_with_a_generated_name), "life lost-response:1:2", r"\+ ConfigMap/default/w-\*@hub/edge"),
        (hub(keys=lambda copy: []), "life delete-child:1:ConfigMap/default/w@hub/edge", r"- ConfigMap/default/w@hub"),
    ],
    ids=["a leftover", "a missed edit", "a duplicate after a lost response", "no repair"],
)
def test_a_mistake_in_a_member_is_found(setup, replay, report):
    with pytest.raises(AssertionError, match=report):
        check(setup, FakeClient(), replay=replay)


@pytest.mark.slow
def test_each_run_has_a_fresh_copy_of_the_member_that_the_functions_of_the_test_can_read():
    def invariant(client):
        seen.update(each.name for each in member.stored(*CONFIG_MAP))

    seen, member = set(), FakeClient(LOCAL)
    coverage = check(hub(), member, invariant=invariant)
    assert {"crash", "lost-response", "late-write", "lag", "delete-child", "edit-child"} <= coverage.faults.keys()
    assert seen == {"local", "w"}
    assert [each.name for each in member.stored(*CONFIG_MAP)] == ["local"]


def test_a_leftover_that_may_be_shared_is_a_warning_as_in_the_own_cluster():
    def share(work, context):
        copies(context).apply(LOCAL, field_manager="hub")

    setup = hub(share, None)
    with pytest.warns(ConvergenceWarning, match="ConfigMap/default/local@hub/edge. Only finalize can delete"):
        check(setup, FakeClient(), skip=["*"])


def test_a_member_that_cannot_be_simulated_is_named():
    setup = hub(lambda work, context: None, None)
    with pytest.warns(ConvergenceWarning, match="these members were not checked: hub/edge"):
        check(setup, FakeClient().wrap(lambda backend: backend), skip=["*"])
