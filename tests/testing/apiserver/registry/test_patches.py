"""Merge patches, strategic merge patches and their directives, as pure functions."""

from typing import Any

import pytest

from informers.errors import BadRequestError, InvalidError
from pysedna.testing.apiserver.apply.schema import FREE, Schema, custom_schema
from pysedna.testing.apiserver.registry.patches import json_patch, merge_patch
from pysedna.testing.apiserver.registry.strategic_merge import strategic_merge


@pytest.mark.parametrize(
    ("target", "patch", "result"),
    [
        ({"a": 1}, {"b": 2}, {"a": 1, "b": 2}),
        ({"a": {"b": 1, "c": 2}}, {"a": {"b": None}}, {"a": {"c": 2}}),
        ({"a": [1, 2]}, {"a": [3]}, {"a": [3]}),
        ({"a": 1}, {"a": {"b": {"c": None}}}, {"a": {"b": {}}}),
        ({}, {"a": None}, {}),
    ],
)
def test_merge_patches_follow_rfc_7386(target: Any, patch: Any, result: Any) -> None:
    assert merge_patch(target, patch) == result


def keyed(*keys: str, **members: Any) -> dict[str, Any]:
    merged = {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": list(keys)}
    return {"type": "array", "items": {"type": "object", "properties": members}, **merged}


def schema() -> Schema:
    """The lists of pods that are merged by item."""
    members = {
        "containers": keyed("name", env=keyed("name")),
        "finalizers": {"type": "array", "items": {"type": "string"}, "x-kubernetes-list-type": "set"},
        "ports": keyed("containerPort", "protocol"),
    }
    return custom_schema({"type": "object", "properties": members}, FREE)


def container(name: str, **members: Any) -> dict[str, Any]:
    return {"name": name, **members}


AB = {"containers": [container("a", image="1", env=[{"name": "X", "value": "1"}]), container("b", image="2")]}


@pytest.mark.parametrize(
    ("target", "patch", "result"),
    [
        pytest.param(
            AB,
            {"containers": [container("b", image="3"), container("c", image="4")]},
            {"containers": [AB["containers"][0], container("b", image="3"), container("c", image="4")]},
            id="items are merged by key, the server's earlier ones stay in front",
        ),
        pytest.param(
            AB,
            {"containers": [container("a", env=[{"name": "Y", "value": "2"}, {"name": "X", "$patch": "delete"}])]},
            {
                "containers": [
                    container("a", image="1", env=[{"name": "Y", "value": "2"}]),
                    container("b", image="2"),
                ]
            },
            id="$patch delete takes one item away, nested lists are merged too",
        ),
        pytest.param(
            AB,
            {"containers": [container("c"), {"$patch": "replace"}]},
            {"containers": [container("c")]},
            id="$patch replace in a list replaces it",
        ),
        pytest.param(
            {"strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1}}},
            {"strategy": {"$retainKeys": ["type"], "type": "Recreate"}},
            {"strategy": {"type": "Recreate"}},
            id="$retainKeys drops the other members",
        ),
        pytest.param(
            {"labels": {"a": "1", "b": "2"}},
            {"labels": {"$patch": "replace", "c": "3"}},
            {"labels": {"c": "3"}},
            id="$patch replace in a map replaces it",
        ),
        pytest.param({"a": {"b": 1}}, {"a": {"$patch": "delete"}}, {}, id="$patch delete in a map removes it"),
        pytest.param({"args": ["a", "b"]}, {"args": ["c"]}, {"args": ["c"]}, id="other lists are replaced"),
        pytest.param(
            {"finalizers": ["a", "b"]},
            {"finalizers": ["b", "c"]},
            {"finalizers": ["a", "b", "c"]},
            id="finalizers join",
        ),
        pytest.param(
            {"finalizers": ["a", "b"]},
            {"$deleteFromPrimitiveList/finalizers": ["a"]},
            {"finalizers": ["b"]},
            id="$deleteFromPrimitiveList",
        ),
        pytest.param(
            AB,
            {
                "$setElementOrder/containers": [{"name": "c"}, {"name": "b"}, {"name": "a"}],
                "containers": [container("c")],
            },
            {"containers": [container("c"), AB["containers"][1], AB["containers"][0]]},
            id="$setElementOrder",
        ),
        pytest.param(
            {"ports": [{"containerPort": 80, "name": "x"}]},
            {"ports": [{"containerPort": 80, "name": "y"}, {"containerPort": 81}]},
            {"ports": [{"containerPort": 80, "name": "y"}, {"containerPort": 81}]},
            id="the first of several keys counts",
        ),
        pytest.param(
            AB,
            {"containers": [container("c")]},
            {"containers": [container("c"), *AB["containers"]]},
            id="new items lead",
        ),
        pytest.param({"a": 1}, {"a": None, "b": {"c": None}}, {"b": {}}, id="null removes"),
    ],
)
def test_a_strategic_merge_patch_gives_the_expected_object(target: Any, patch: Any, result: Any) -> None:
    assert strategic_merge(target, patch, schema()) == result


def test_a_missing_merge_key_or_an_unknown_patch_directive_is_refused() -> None:
    with pytest.raises(BadRequestError, match="does not contain declared merge key: name"):
        strategic_merge(AB, {"containers": [{"image": "x"}]}, schema())
    with pytest.raises(BadRequestError, match="Unknown patch type"):
        strategic_merge({}, {"$patch": "jump"}, schema())


def test_a_strategic_merge_does_not_modify_its_target() -> None:
    before = {"containers": [container("a", image="1")]}
    strategic_merge(before, {"containers": [container("a", image="2")]}, schema())
    assert before == {"containers": [container("a", image="1")]}


def test_a_json_patch_cannot_multiply_an_object_without_limit() -> None:
    target = {"data": {"a": "x" * 1000}}
    copies = [{"op": "copy", "from": "/data", "path": f"/data/{number}"} for number in range(40)]  # each doubles it
    assert len(json_patch(copies[:3], target)["data"]) == 4
    with pytest.raises(InvalidError, match="may add at most 3145728 bytes"):
        json_patch(copies, target)
    assert target == {"data": {"a": "x" * 1000}}
