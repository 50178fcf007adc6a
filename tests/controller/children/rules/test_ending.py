"""What happens to each child when its owner is deleted or opts out. The rows are those of the table in `ending`."""

from typing import Any

import pytest

from informers import Object
from pysedna.controller.children.model.tracking import CONTROLLER, PAUSED, Owner
from pysedna.controller.children.rules.ending import Ending, expects_late_children, plan_cleanup
from pysedna.controller.children.rules.propagation import Policy
from pysedna.controller.children.rules.retention import Stored
from tests.controller.children.rules.test_retention import DEPLOYMENT, MAP, NAMESPACE, OWNER, child

CLAIM, STATEFUL_SET = ("v1", "PersistentVolumeClaim"), ("apps/v1", "StatefulSet")
POLICIES = ("Cascade", "Orphan", None)


def edited(obj: Object, spec: Any = None, **metadata: Any) -> Object:
    content = obj.to_dict() | ({"spec": spec} if spec else {})
    return Object.from_dict(content | {"metadata": content["metadata"] | metadata})


def changed(stored: Stored, spec: Any = None, **metadata: Any) -> Stored:
    return stored._replace(obj=edited(stored.obj, spec, **metadata))


def deleted(**metadata: Any) -> Owner:
    return Owner(edited(OWNER.obj, deletionTimestamp="2030-01-01T00:00:00Z", **metadata), OWNER.reconciler)


DELETED = deleted()
DELETES_CLAIMS = {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}
# The names say what is special about each child. The names of the children outside the namespace start with "far-".
CHILDREN = [
    child(MAP, "ns/config", referenced=True),
    child(CLAIM, "ns/data", referenced=True),
    child(DEPLOYMENT, "ns/web", referenced=True),
    child(DEPLOYMENT, "ns/orphan"),
    child(MAP, "other/far-config"),
    child(CLAIM, "other/far-data"),
    changed(child(STATEFUL_SET, "other/far-database"), DELETES_CLAIMS),
    child(MAP, "ns/kept", keep=True),
    child(MAP, "far-with-kept/far-kept", keep=True),
    child(NAMESPACE, "far-with-kept", prune=True),
    changed(child(MAP, "other/far-without-label"), labels={CONTROLLER: "someone-else"}),
]


@pytest.mark.parametrize(
    ("owner", "ending", "delete", "in_doubt"),
    [
        (OWNER, Ending(has_opted_out=True), "config web orphan far-config far-database", ""),
        (DELETED, Ending("Cascade"), "web far-config far-data far-database", ""),
        (DELETED, Ending("Orphan"), "web", ""),
        (DELETED, Ending(None), "web", "far-config far-data far-database"),
        (DELETED, Ending("Cascade", has_opted_out=True), "web far-config far-database", ""),
        (DELETED, Ending("Orphan", has_opted_out=True), "web", ""),
        (DELETED, Ending(None, has_opted_out=True), "web", "far-config far-database"),
    ],
    ids=[
        "opted out",
        "deleted, cascade",
        "deleted, orphan",
        "deleted, unknown",
        "opted out and deleted, cascade",
        "opted out and deleted, orphan",
        "opted out and deleted, unknown",
    ],
)
def test_each_ending_deletes_exactly_the_children_of_its_row(
    owner: Owner, ending: Ending, delete: str, in_doubt: str
) -> None:
    """The Deployment "web" still has its owner reference, so the garbage collector would delete it in every row."""
    plan = plan_cleanup(ending, owner, CHILDREN)
    assert {each.obj.name for each in plan.delete} == {*delete.split()}
    assert {each.obj.name for each in plan.in_doubt} == {*in_doubt.split()}
    assert plan.paused is None


@pytest.mark.parametrize("policy", POLICIES)
def test_no_child_inside_the_namespace_is_deleted_while_the_garbage_collector_orphans(policy: Policy | None) -> None:
    plan = plan_cleanup(Ending(policy), deleted(finalizers=["orphan"]), CHILDREN)
    assert not [each for each in plan.delete if each.obj.namespace == "ns"]


@pytest.mark.parametrize("policy", POLICIES)
def test_the_garbage_collector_is_left_alone_if_all_children_are_inside_the_namespace(policy: Policy | None) -> None:
    inside = [each for each in CHILDREN if each.obj.namespace == "ns"]
    assert not any(plan_cleanup(Ending(policy), DELETED, inside))


@pytest.mark.parametrize(
    ("owner", "ending", "waits", "deletes_others"),
    [
        pytest.param(DELETED, Ending("Cascade"), True, False, id="a deletion waits, and deletes nothing meanwhile"),
        pytest.param(DELETED, Ending("Orphan"), False, False, id="an orphan causes no wait"),
        pytest.param(OWNER, Ending(has_opted_out=True), False, True, id="an opt-out leaves the paused child"),
    ],
)
def test_a_paused_child_is_never_deleted(owner: Owner, ending: Ending, waits: bool, deletes_others: bool) -> None:
    paused, other = child(MAP, "other/paused"), child(MAP, "other/a")
    paused = changed(paused, annotations={**paused.obj.annotations, PAUSED: "true"})
    plan = plan_cleanup(ending, owner, [paused, other])
    assert (plan.paused, [*plan.delete]) == (paused.id if waits else None, [other] * deletes_others)


@pytest.mark.parametrize("policy", POLICIES)
def test_late_children_are_expected_only_if_we_would_have_to_delete_them(policy: Policy | None) -> None:
    ending = Ending(policy)
    assert expects_late_children(ending, OWNER, has_unanswered_write=False)
    assert not expects_late_children(ending, DELETED, has_unanswered_write=False)
    assert expects_late_children(ending, DELETED, has_unanswered_write=True) is (policy == "Cascade")
