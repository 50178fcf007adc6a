"""Server-side apply: who owns which fields after a write, and what an applied configuration changes."""

from collections.abc import Iterable
from functools import reduce
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers.objects.views import Json
from pysedna.testing.apiserver.apply import managers, ownership
from pysedna.testing.apiserver.apply.fields import Fields, Path, SchemaError, difference, format_path, paths, union
from pysedna.testing.apiserver.apply.ownership import ConflictsError, Writer
from pysedna.testing.apiserver.apply.schema import FREE, Schema, custom_schema

TEXT = {"type": "string"}
RULE = {"type": "object", "properties": {"name": TEXT, "port": {"type": "integer", "default": 80}, "to": TEXT}}
SPEC = {
    "size": TEXT,
    "replicas": {"type": "integer"},
    "rules": {
        "type": "array",
        "items": RULE,
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["name", "port"],
    },
    "tags": {"type": "array", "items": TEXT, "x-kubernetes-list-type": "set"},
    "order": {"type": "array", "items": TEXT},
    "options": {"type": "object", "additionalProperties": TEXT},
    "whole": {"type": "object", "additionalProperties": TEXT, "x-kubernetes-map-type": "atomic"},
    "inner": {"type": "object", "properties": {"a": TEXT, "b": TEXT}},
    "free": {"type": "object", "x-kubernetes-preserve-unknown-fields": True},
}
SCHEMA = custom_schema({"type": "object", "properties": {"spec": {"type": "object", "properties": SPEC}}}, FREE)


class Shared:
    """An object that several managers write, one after the other."""

    def __init__(self, schema: Schema = SCHEMA) -> None:
        self.schema = schema
        self.object: Json | None = None
        self.managers: managers.Managers = {}
        self.writes = 0

    def _writer(self, manager: str, subresource: str) -> Writer:
        self.writes += 1
        return Writer(manager, subresource, f"2026-01-01T00:00:{self.writes:02}Z")

    def apply(self, manager: str, *, force: bool = False, **spec: Any) -> Shared:
        writer = self._writer(manager, "")
        self.object, self.managers = ownership.apply(
            self.schema, self.object, _widget(spec), self.managers, writer, force=force
        )
        return self

    def update(self, manager: str, *, subresource: str = "", **spec: Any) -> Shared:
        """Replace the members of the spec that are given; None removes one."""
        spec = {**(self.object or {}).get("spec", {}), **spec}
        new = _widget({name: value for name, value in spec.items() if value is not None})
        writer = self._writer(manager, subresource)
        self.managers = ownership.update(self.schema, self.object, new, self.managers, writer)
        self.object = new
        return self

    @property
    def spec(self) -> Json:
        assert self.object is not None
        spec: Json = self.object["spec"]
        return spec

    @property
    def owners(self) -> dict[str, set[str]]:
        """The owned fields below `spec`, by manager."""
        return {
            identity.manager: {format_path(path).removeprefix(".spec.") for path in paths(entry.fields)} - {".spec"}
            for identity, entry in self.managers.items()
        }


def _widget(spec: Json) -> Json:
    return {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "w", "uid": "1"}, "spec": spec}


def test_an_applier_owns_the_fields_it_sent_except_the_identity_of_the_object() -> None:
    one = Shared().apply("a", size="1", inner={"a": "1"}, options={"x": "1"}, whole={"x": "1"}, order=["x", "y"])
    assert one.owners == {"a": {"size", "inner.a", "options.x", "whole", "order"}}


def test_equal_values_are_shared() -> None:
    both = Shared().apply("a", size="1").apply("b", size="1", replicas=1)
    assert both.owners == {"a": {"size"}, "b": {"size", "replicas"}}


def test_changing_the_fields_of_other_managers_is_a_conflict() -> None:
    shared = Shared().apply("a", size="1", replicas=1).update("b", options={"x": "1"})
    with pytest.raises(ConflictsError) as one:
        shared.apply("c", size="2")
    assert str(one.value) == 'Apply failed with 1 conflict: conflict with "a": .spec.size'
    with pytest.raises(ConflictsError) as three:
        shared.apply("c", size="2", replicas=2, options={"x": "2"})
    assert str(three.value) == (
        'Apply failed with 3 conflicts: conflicts with "a":\n- .spec.replicas\n- .spec.size\n'
        'conflicts with "b" using example.com/v1:\n- .spec.options.x'
    )
    message = 'conflict with "b" using example.com/v1'
    assert three.value.causes[2] == {"reason": "FieldManagerConflict", "message": message, "field": ".spec.options.x"}
    assert shared.spec == {"size": "1", "replicas": 1, "options": {"x": "1"}}


def test_force_takes_the_fields_over() -> None:
    shared = Shared().apply("a", size="1", replicas=1).apply("b", size="2", force=True)
    assert shared.spec == {"size": "2", "replicas": 1}
    assert shared.owners == {"a": {"replicas"}, "b": {"size"}}


@pytest.mark.parametrize(
    ("first", "second", "left"),
    [
        pytest.param({"size": "1", "replicas": 1}, {"replicas": 1}, {"replicas": 1}, id="a scalar"),
        pytest.param({"inner": {"a": "1", "b": "1"}}, {"inner": {"a": "1"}}, {"inner": {"a": "1"}}, id="a member"),
        pytest.param({"inner": {"a": "1"}, "size": "1"}, {"size": "1"}, {"size": "1"}, id="a map with its last member"),
        pytest.param(
            {"rules": [{"name": "a", "to": "x"}, {"name": "b"}]},
            {"rules": [{"name": "a"}]},
            {"rules": [{"name": "a"}]},
            id="an item, and a member of another one",
        ),
        pytest.param({"tags": ["a", "b"]}, {"tags": ["b"]}, {"tags": ["b"]}, id="a value of a set"),
    ],
)
def test_fields_that_a_manager_no_longer_applies_are_removed(first: Json, second: Json, left: Json) -> None:
    assert Shared().apply("a", **first).apply("a", **second).spec == left


def test_a_field_shared_with_another_manager_is_kept() -> None:
    shared = Shared().apply("a", size="1", tags=["x", "y"]).apply("b", size="1", tags=["x"]).apply("a", replicas=1)
    assert shared.spec == {"size": "1", "tags": ["x"], "replicas": 1}
    assert shared.owners == {"a": {"replicas"}, "b": {"size", 'tags[="x"]'}}


def test_a_map_that_another_manager_still_claims_becomes_null() -> None:
    shared = Shared().apply("a", options={"x": "1"}).update("b", options={"x": "1", "y": "1"}).apply("a", size="1")
    assert shared.spec == {"options": {"y": "1"}, "size": "1"}
    claimed = Shared().apply("a", options={}).apply("b", options={"x": "1"}).apply("b", size="1")
    assert claimed.spec == {"options": None, "size": "1"}


def test_an_update_takes_the_fields_that_it_changes_from_all_others() -> None:
    shared = Shared().apply("a", size="1", replicas=1).apply("b", size="1").update("c", size="2")
    assert shared.owners == {"a": {"replicas"}, "c": {"size"}}
    assert shared.update("d", size=None).owners == {"a": {"replicas"}}


def test_the_first_apply_records_earlier_writers() -> None:
    shared = Shared().update("a", size="1")
    shared.managers = {}
    shared.apply("b", replicas=1)
    assert shared.owners == {"before-first-apply": {"size"}, "b": {"replicas"}}


def test_a_manager_whose_apply_changes_nothing_gets_no_timestamp() -> None:
    shared = Shared().apply("a", size="1").apply("b", size="1")
    first, second = managers.encode(shared.managers)
    assert ("time" in first, "time" in second) == (False, True)
    assert first["manager"] == "b"


def test_scaling_makes_no_owner_for_a_field_that_had_none() -> None:
    shared = Shared().apply("a", size="1").update("s", subresource="scale", replicas=2)
    assert shared.owners == {"a": {"size"}}
    shared.apply("a", size="1", replicas=2).update("s", subresource="scale", replicas=3)
    assert shared.owners == {"a": {"size"}, "s": {"replicas"}}


@pytest.mark.parametrize(
    ("live", "applied", "result"),
    [
        ("abc", "", "abc"),
        ("abc", "ca", "bca"),
        ("abc", "xb", "axbc"),
        ("abc", "cx", "abcx"),
        ("ab", "xy", "abxy"),
        ("abcd", "dxb", "acdxb"),
    ],
)
def test_applied_items_keep_their_order_among_the_others(live: str, applied: str, result: str) -> None:
    shared = Shared().update("u", tags=list(live), rules=[{"name": name} for name in live])
    shared.apply("a", tags=list(applied), rules=[{"name": name} for name in applied])
    assert "".join(shared.spec["tags"]) == result
    assert "".join(rule["name"] for rule in shared.spec["rules"]) == result


def test_items_with_the_same_keys_are_merged_and_defaults_are_part_of_a_key() -> None:
    shared = Shared().update("u", rules=[{"name": "a", "port": 80, "to": "x"}, {"name": "a", "port": 81}])
    shared.apply("a", rules=[{"name": "a"}])
    assert shared.spec["rules"] == [{"name": "a", "port": 80, "to": "x"}, {"name": "a", "port": 81}]
    assert shared.owners["a"] == {'rules[name="a",port=80]', 'rules[name="a",port=80].name'}


@pytest.mark.parametrize(
    ("spec", "problem"),
    [
        ({"typo": 1}, ".spec.typo: field not declared in schema"),
        ({"size": {"a": 1}}, '.spec.size: expected string, got {"a":1}'),
        ({"options": "x"}, '.spec.options: expected map, got "x"'),
        ({"tags": ["a", "a"]}, '.spec.tags: duplicate entries for key [="a"]'),
        ({"rules": [{"to": "x"}]}, None),
        ({"rules": [3]}, ".spec.rules: associative list with keys may not have non-map elements"),
    ],
)
def test_a_configuration_must_have_the_schema_of_its_kind(spec: Json, problem: str | None) -> None:
    if problem is None:
        assert Shared().apply("a", **spec).spec == spec
        return
    with pytest.raises(SchemaError) as error:
        Shared().apply("a", **spec)
    assert str(error.value) == problem


def test_an_update_may_have_any_schema_because_validation_follows() -> None:
    shared = Shared().update("a", size={"a": 1}, options="x", tags="x", typo=1)
    assert shared.owners == {"a": {"size", "options", "tags", "typo"}}
    assert shared.update("b", size="1", options={"x": "1"}).owners["b"] == {"size", "options", "options.x"}


def test_kubectl_takes_over_the_fields_of_client_side_apply() -> None:
    shared = Shared().update("kubectl-client-side-apply", size="1", replicas=1)
    assert shared.object is not None
    last = '{"apiVersion":"example.com/v1","kind":"Widget","metadata":{"name":"w"},"spec":{"size":"1"}}'
    shared.object["metadata"]["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": last}
    with pytest.raises(ConflictsError, match="replicas"):
        shared.apply("kubectl", size="2", replicas=2)
    assert shared.apply("kubectl", size="2").spec == {"size": "2", "replicas": 1}


@pytest.mark.parametrize("last", ["{", "[]", "[" * 200_000], ids=["truncated", "list", "deep"])
def test_kubectl_takes_over_nothing_if_the_last_applied_configuration_is_malformed(last: str) -> None:
    shared = Shared().update("kubectl-client-side-apply", size="1")
    assert shared.object is not None
    shared.object["metadata"]["annotations"] = {"kubectl.kubernetes.io/last-applied-configuration": last}
    with pytest.raises(ConflictsError, match="size"):
        shared.apply("kubectl", size="2")


def test_only_ten_updaters_are_remembered() -> None:
    shared = Shared()
    for number in range(15):
        shared.update(f"m{number:02}", options={**shared.spec["options"], str(number): "1"} if number else {"0": "1"})
    assert sorted(shared.owners) == ["ancient-changes", *(f"m{number:02}" for number in range(6, 15))]
    assert shared.owners["ancient-changes"] == {"options", *(f"options.{number}" for number in range(6))}


sets = st.frozensets(st.lists(st.sampled_from(["f:a", "f:b", 'k:{"name":"x"}']), min_size=1, max_size=4).map(tuple))


def _tree(fields: Iterable[Path]) -> Fields:
    tree: Fields = {}
    for path in fields:
        tree = union(tree, reduce(lambda below, element: {element: below}, reversed(path), {}))
    return tree


@pytest.mark.slow
@given(sets, sets)
def test_trees_of_fields_are_combined_like_sets(some: frozenset[Path], others: frozenset[Path]) -> None:
    assert set(paths(_tree(some))) == some
    assert union(_tree(some), _tree(others)) == _tree(some | others)
    assert difference(_tree(some), _tree(others)) == _tree(some - others)


def test_nothing_is_copied_if_no_field_is_removed() -> None:
    fields = _tree([("f:a",), ("f:a", "f:b")])
    assert difference(fields, _tree([("f:a", "f:c"), ("f:b",)])) is fields
