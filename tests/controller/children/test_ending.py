"""What happens to each child when its owner is deleted or opts out. The rows are those of the table in `ending`."""

from __future__ import annotations

from typing import Any

import pytest

from informers import Object
from pysedna.controller.children.ending import Deletion, Ending, expects_late_children, plan_cleanup
from pysedna.controller.children.retention import Stored
from pysedna.controller.children.tracking import CONTROLLER, PAUSED, Owner
from tests.controller.children.test_retention import DEPLOYMENT, MAP, NAMESPACE, OWNER, child

CLAIM, STATEFUL_SET = ("v1", "PersistentVolumeClaim"), ("apps/v1", "StatefulSet")
CASCADE, ORPHAN, UNKNOWN, UNCONTRADICTED = Deletion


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
        (DELETED, Ending(CASCADE), "web far-config far-data far-database", ""),
        (DELETED, Ending(ORPHAN), "web", ""),
        (DELETED, Ending(UNKNOWN), "web", "far-config far-data far-database"),
        (DELETED, Ending(CASCADE, has_opted_out=True), "web far-config far-database", ""),
        (DELETED, Ending(ORPHAN, has_opted_out=True), "web", ""),
        (DELETED, Ending(UNKNOWN, has_opted_out=True), "web", "far-config far-database"),
        (DELETED, Ending(UNCONTRADICTED, has_opted_out=True), "web far-config", "far-database"),
    ],
    ids=[
        "opted out",
        "deleted, cascade",
        "deleted, orphan",
        "deleted, unknown",
        "opted out and deleted, cascade",
        "opted out and deleted, orphan",
        "opted out and deleted, unknown",
        "opted out and deleted, uncontradicted",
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


@pytest.mark.parametrize("deletion", Deletion)
def test_no_child_inside_the_namespace_is_deleted_while_the_garbage_collector_orphans(deletion: Deletion) -> None:
    plan = plan_cleanup(Ending(deletion), deleted(finalizers=["orphan"]), CHILDREN)
    assert not [each for each in plan.delete if each.obj.namespace == "ns"]


@pytest.mark.parametrize("deletion", Deletion)
def test_the_garbage_collector_is_left_alone_if_all_children_are_inside_the_namespace(deletion: Deletion) -> None:
    inside = [each for each in CHILDREN if each.obj.namespace == "ns"]
    assert not any(plan_cleanup(Ending(deletion), DELETED, inside))


@pytest.mark.parametrize(
    ("owner", "ending", "waits", "deletes_others"),
    [
        pytest.param(DELETED, Ending(CASCADE), True, False, id="a deletion waits, and deletes nothing meanwhile"),
        pytest.param(DELETED, Ending(ORPHAN), False, False, id="an orphan causes no wait"),
        pytest.param(OWNER, Ending(has_opted_out=True), False, True, id="an opt-out leaves the paused child"),
    ],
)
def test_a_paused_child_is_never_deleted(owner: Owner, ending: Ending, waits: bool, deletes_others: bool) -> None:
    paused, other = child(MAP, "other/paused"), child(MAP, "other/a")
    paused = changed(paused, annotations={**paused.obj.annotations, PAUSED: "true"})
    plan = plan_cleanup(ending, owner, [paused, other])
    assert (plan.paused, [*plan.delete]) == (paused.id if waits else None, [other] * deletes_others)


@pytest.mark.parametrize(
    ("seen", "witness", "has_opted_out", "expected"),
    [
        ("Cascade", "web", False, CASCADE),
        ("Cascade", "web", True, CASCADE),
        ("Cascade", "orphan", False, UNKNOWN),
        ("Cascade", "orphan", True, UNKNOWN),
        ("Orphan", "web", False, ORPHAN),
        ("Orphan", "web", True, ORPHAN),
        (None, "web", False, UNKNOWN),
        (None, "web", True, UNCONTRADICTED),
        (None, "orphan", True, UNKNOWN),
    ],
)
def test_only_an_opt_out_can_stand_in_for_the_proof_of_a_cascade(
    seen: Any, witness: str, has_opted_out: bool, expected: Deletion
) -> None:
    witnesses = [each.obj for each in CHILDREN if each.obj.name == witness]
    assert Ending.of(DELETED, seen, lambda: witnesses, has_opted_out=has_opted_out) == Ending(expected, has_opted_out)


@pytest.mark.parametrize("deletion", Deletion)
def test_late_children_are_expected_only_if_we_would_have_to_delete_them(deletion: Deletion) -> None:
    ending = Ending(deletion)
    assert expects_late_children(ending, OWNER, has_unanswered_write=False)
    assert not expects_late_children(ending, DELETED, has_unanswered_write=False)
    assert expects_late_children(ending, DELETED, has_unanswered_write=True) is (deletion not in (ORPHAN, UNKNOWN))


def test_the_namespace_of_a_child_that_is_kept_in_doubt_is_kept_too() -> None:
    children = [child(NAMESPACE, "other", prune=True), changed(child(STATEFUL_SET, "other/database"), DELETES_CLAIMS)]
    plan = plan_cleanup(Ending(UNCONTRADICTED, has_opted_out=True), DELETED, children)
    assert (plan.delete, len(plan.in_doubt)) == ([], 2)
