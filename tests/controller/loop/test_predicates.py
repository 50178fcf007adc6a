"""Which changes reach the queue."""

from typing import Any

import pytest

from informers import Object
from pysedna.controller import (
    Predicate,
    all_of,
    any_of,
    field_changed,
    generation_changed,
    label_selector,
    negate,
    owned_by,
)
from tests.controller.builders import make_event, make_object

label_changed = field_changed("metadata.labels")
annotation_changed = field_changed("metadata.annotations")
resource_version_changed = field_changed("metadata.resourceVersion")
CHANGES = [generation_changed, label_changed, annotation_changed, resource_version_changed]


@pytest.mark.parametrize("predicate", CHANGES)
def test_additions_and_deletions_pass(predicate: Predicate) -> None:
    assert predicate(make_event(None, make_object()))
    assert predicate(make_event(make_object(), None))


@pytest.mark.parametrize("predicate", CHANGES)
def test_the_start_of_a_deletion_passes(predicate: Predicate) -> None:
    deleted = make_object(metadata={"deletionTimestamp": "2030-01-01T00:00:00Z"})
    assert predicate(make_event(make_object(), deleted))


@pytest.mark.parametrize("predicate", CHANGES)
def test_an_update_that_changes_nothing_is_held_back(predicate: Predicate) -> None:
    assert not predicate(make_event(make_object(), make_object()))


@pytest.mark.parametrize(
    ("predicate", "before", "after", "passes"),
    [
        (resource_version_changed, {"resourceVersion": "1"}, {"resourceVersion": "2"}, True),
        (generation_changed, {"generation": 1}, {"generation": 2}, True),
        (generation_changed, {"generation": 1}, {"generation": 1, "labels": {"a": "b"}}, False),
        (label_changed, {"labels": {"a": "b"}}, {"labels": {"a": "c"}}, True),
        (label_changed, {}, {"labels": {"a": "b"}}, True),
        (label_changed, {"labels": {"a": "b"}}, {}, True),
        (label_changed, {"labels": {"a": "b"}}, {"labels": {"a": "b"}, "annotations": {"x": "y"}}, False),
        (annotation_changed, {}, {"annotations": {"a": "b"}}, True),
        (annotation_changed, {"annotations": {"a": "b"}}, {"annotations": {"a": "b"}, "labels": {"x": "y"}}, False),
    ],
)
def test_an_update_passes_when_that_part_changed(predicate: Predicate, before: dict, after: dict, passes: bool) -> None:
    assert predicate(make_event(make_object(metadata=before), make_object(metadata=after))) is passes


@pytest.mark.parametrize(
    ("change", "passes"), [({"data": {"a": "2"}}, True), ({"spec": {}}, True), ({"status": {"a": "2"}}, False)]
)
def test_without_a_generation_a_change_of_the_content_passes(change: dict, passes: bool) -> None:
    before = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}, "data": {"a": "1"}}
    assert generation_changed(make_event(Object.from_dict(before), Object.from_dict(before | change))) is passes


@pytest.mark.parametrize("selector", ["app in (a,b)", {"matchLabels": {"app": "a"}}])
def test_a_label_selector_tests_the_current_state_of_the_object(selector: Any) -> None:
    predicate = label_selector(selector)
    inside, outside = make_object(metadata={"labels": {"app": "a"}}), make_object(metadata={"labels": {"app": "z"}})
    assert predicate(make_event(None, inside))
    assert predicate(make_event(outside, inside))
    assert not predicate(make_event(inside, outside))
    assert predicate(make_event(inside, None))


def test_a_selector_that_cannot_be_read_is_refused_at_once() -> None:
    with pytest.raises(ValueError, match="app"):
        label_selector("app in (a")


@pytest.mark.parametrize(
    ("before", "after", "passes"),
    [
        ({"spec": {"size": 1}}, {"spec": {"size": 2}}, True),
        ({}, {"spec": {"size": 2}}, True),
        ({"spec": {"size": [1]}}, {"spec": {"size": [1], "other": 1}}, False),
        ({"spec": "text"}, {}, False),
    ],
)
def test_a_field_may_be_watched(before: Any, after: Any, passes: bool) -> None:
    assert field_changed("spec.size")(make_event(make_object(**before), make_object(**after))) is passes
    assert field_changed("spec.size")(make_event(make_object(**before), None))


def test_owned_by_passes_current_and_former_children_of_the_kind() -> None:
    owner = {"apiVersion": "apps/v1beta1", "kind": "Deployment", "name": "web", "uid": "u", "controller": True}
    child, free = make_object(metadata={"ownerReferences": [owner]}), make_object()
    predicate = owned_by(("apps/v1", "Deployment"))
    assert [predicate(make_event(*pair)) for pair in ((None, child), (child, free), (None, free))] == [
        True,
        True,
        False,
    ]
    assert not owned_by(("apps/v1", "ReplicaSet"))(make_event(None, child))


@pytest.mark.parametrize("path", ["", "spec..size"])
def test_a_path_that_names_no_field_is_refused_at_once(path: Any) -> None:
    with pytest.raises(ValueError, match="path: expected names joined by dots"):
        field_changed(path)


def test_predicates_combine() -> None:
    event = make_event(None, make_object())
    yes: Predicate = lambda event: True  # noqa: E731
    no = negate(yes)
    assert [p(event) for p in (any_of(no, yes), any_of(no, no), any_of())] == [True, False, False]
    assert [p(event) for p in (all_of(yes, yes), all_of(yes, no), all_of())] == [True, False, True]
    assert not no(event)
