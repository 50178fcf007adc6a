"""What an object is to an owner, for the tracking annotations that the other tests do not produce."""

from typing import Any

import pytest

from informers import Object, ObjectKey
from pysedna.controller.children.model import tracking
from pysedna.controller.children.model.tracking import CONTROLLER, OWNER, OWNER_UID, WRITTEN_FOR, Owner, Relation
from tests.controller.builders import make_object

APP = make_object("app", kind="App")
OURS = {CONTROLLER: "shop", OWNER: "ns/app", OWNER_UID: "uid-app", WRITTEN_FOR: "ConfigMap ns/one"}
OLD = OURS | {OWNER_UID: "old"}
OWN, RESTORED, HANDED_OVER, FREE, RELOCATED, FOREIGN = Relation


def stored(annotations: dict[str, str], *, owner: str = "", controller: bool = True, label: str = "") -> Object:
    reference = {"apiVersion": "v1", "kind": "App", "name": "app", "uid": owner, "controller": controller}
    metadata: dict[str, Any] = {"annotations": annotations, "ownerReferences": [reference] if owner else []}
    return make_object(metadata=metadata | {"labels": {CONTROLLER: label} if label else {}})


@pytest.mark.parametrize(
    ("child", "by_default", "with_adopt"),
    [
        pytest.param(stored(OURS, label="edited"), OWN, OWN, id="edited label"),
        pytest.param(stored(OURS, owner="other"), FOREIGN, FOREIGN, id="taken by another controller"),
        pytest.param(stored(OLD, owner="old"), FOREIGN, FOREIGN, id="of an earlier owner of that name"),
        pytest.param(stored(OLD), RESTORED, RESTORED, id="restored"),
        pytest.param(stored(OURS | {CONTROLLER: "x"}, label="x"), FOREIGN, FOREIGN, id="of another reconciler"),
        pytest.param(stored(OURS | {CONTROLLER: "x"}, owner="uid-app"), FREE, FREE, id="the same without its label"),
        pytest.param(stored({}, owner="uid-app"), HANDED_OVER, HANDED_OVER, id="controller reference"),
        pytest.param(stored({}, owner="uid-app", controller=False), FOREIGN, HANDED_OVER, id="plain reference"),
        pytest.param(stored({}), FOREIGN, FREE, id="unrelated"),
        pytest.param(stored(OLD | {OWNER: "ns/other"}), FOREIGN, FOREIGN, id="kept child of another owner"),
        pytest.param(stored(OLD | {OWNER: "there/app"}), RELOCATED, RELOCATED, id="owner has moved"),
        pytest.param(stored(OURS | {WRITTEN_FOR: "ConfigMap there/one"}), FREE, FREE, id="child has moved"),
        pytest.param(stored(OURS | {WRITTEN_FOR: "ConfigMap ns/two"}), FOREIGN, FREE, id="copy with another name"),
        pytest.param(stored(OURS | {WRITTEN_FOR: "Secret ns/one"}), FOREIGN, FREE, id="copy of another kind"),
        pytest.param(stored(OURS | {WRITTEN_FOR: "ConfigMap.x.io ns/one"}), FOREIGN, FREE, id="copy of another group"),
        pytest.param(stored(OURS | {WRITTEN_FOR: "ConfigMap a/b/c"}), FOREIGN, FREE, id="malformed origin"),
        pytest.param(stored({OWNER: "a/b/c"}), FOREIGN, FREE, id="malformed owner"),
    ],
)
def test_a_child_is_classified_by_its_labels_annotations_and_owner_references(
    child: Object, by_default: Relation, with_adopt: Relation
) -> None:
    assert [tracking.relation(child, Owner(APP, "shop", adopt)) for adopt in (False, True)] == [by_default, with_adopt]


@pytest.mark.parametrize(
    ("owner", "written_for", "expected"),
    [
        ("there/app", "ns/one", ObjectKey("there", "app")),
        ("there/app", "there/one", ObjectKey("ns", "app")),
        ("there/app", "there/two", None),
        ("there/app", "third/one", None),
        ("app", "there/one", None),
    ],
)
def test_the_owner_key_follows_a_restored_child_only_if_both_shared_a_namespace(
    owner: str, written_for: str, expected: ObjectKey | None
) -> None:
    assert tracking.owner_key(stored({OWNER: owner, WRITTEN_FOR: f"ConfigMap {written_for}"})) == expected


@pytest.mark.parametrize(
    ("child", "explanation"),
    [
        (stored(OLD | {OWNER: "ns/other"}), "but to ns/other: use another name, or hand it over"),
        (stored({}), "loses its other fields, and is deleted with the owner"),
        (stored(OLD, owner="old"), "but to an earlier one of that name"),
        (stored({CONTROLLER: "x"}, label="x"), "If that reconciler no longer exists, remove the label"),
    ],
)
def test_a_conflict_names_the_other_owner(child: Object, explanation: str) -> None:
    assert explanation in tracking.explain_foreign_child(child, Owner(APP, "shop"))


def test_without_tracking_removes_only_ownership_labels_and_annotations() -> None:
    keep = {"pysedna.io/keep": "true"}
    metadata = {"name": "a", "labels": {CONTROLLER: "x"}, "annotations": OURS | keep | {f"{tracking.COMPLETED}x": ""}}
    assert tracking.without_tracking(metadata) == {"name": "a", "labels": {}, "annotations": keep}
