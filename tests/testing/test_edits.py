"""The fields that `assert_converges` finds in an example, and the values that it gives them."""

from copy import deepcopy
from typing import Any

import msgspec
import pytest
from lightkube.models.core_v1 import PodTemplateSpec, Toleration

from informers.objects.views import Json
from pysedna import crd
from pysedna.testing.apiserver.registry.schema import INT_OR_STRING, PRESERVE
from pysedna.testing.convergence.edits import ABSENT, EditedField, Path, changes, fields, put

TEXT, NUMBER = {"type": "string"}, {"type": "integer"}


def record(*required: str, **properties: Json) -> Json:
    return {"type": "object", "properties": properties, "required": [*required]}


def list_of(items: Json) -> Json:
    return {"type": "array", "items": items}


def map_of(values: Json) -> Json:
    return {"type": "object", "additionalProperties": values}


PORT = record("port", port=NUMBER, name=TEXT)
POD_TEMPLATE = {"spec": {"containers": [{"name": "web", "ports": [{"containerPort": 80}]}, {"name": "proxy"}]}}
FIELDS: dict[str, tuple[Json, Json, str]] = {
    "present ones first": (record(a=TEXT, b=TEXT), {"b": "x"}, "b a"),
    "no schema": ({}, {"a": {"b": 1}, "c": None}, "a c a.b"),
    "white space": ({}, {"a b": 1}, "a_b"),
    "first item of a list": (record(a=list_of(PORT)), {"a": [{"port": 1}, {"port": 2}]}, "a a.0 a.0.port a.0.name"),
    "empty list of objects": (record(a=list_of(PORT)), {"a": []}, "a a.0.port a.0.name"),
    "null object": (record(a=PORT | {"nullable": True}), {"a": None}, "a a.port a.name"),
    "map of strings": (record(a=map_of(TEXT)), {"a": {"k": "v"}}, "a"),
    "map of objects": (record(a=map_of(PORT)), {"a": {"k": {"port": 1}, "l": {"port": 2}}}, "a a.k.port a.k.name"),
    "map of anything": (record(a={"additionalProperties": True}), {"a": {"k": 1}}, "a a.k"),
    "unknown fields": (record(a={PRESERVE: True}), {"a": {"b": 1}}, "a a.b"),
    "known and unknown fields": (record(a=TEXT) | {PRESERVE: True}, {"a": "x", "b": 1}, "a b"),
    "pruned fields": (record(a=TEXT), {"a": "x", "b": 1}, "a"),
    "three absent levels": (record(a=record(b=record(c=record(d=TEXT)))), {}, "a a.b a.b.c"),
}


@pytest.mark.parametrize(("schema", "spec", "names"), FIELDS.values(), ids=FIELDS)
def test_fields_come_from_the_schema_and_the_example(schema: Json, spec: Json, names: str) -> None:
    found = fields({"spec": spec}, record(spec=schema))
    assert [field.name.removeprefix("spec.") for field in found] == names.split()


def test_identity_and_status_are_not_edited() -> None:
    obj = {"apiVersion": "v1", "kind": "K", "metadata": {"name": "a"}, "status": {"a": 1}, "data": {"a": "1"}, "b": 1}
    assert [field.name for field in fields(obj, {})] == ["b", "data.a"]


def test_every_level_of_a_pod_template_in_the_example_is_edited() -> None:
    obj = {"spec": {"template": POD_TEMPLATE}}
    *_, deepest = fields(obj, record(spec=record(template={"type": "object", PRESERVE: True})))
    edited = put(obj, {}, deepest.path, changes(deepest)[0][0])
    assert edited["spec"]["template"]["spec"]["containers"] == [
        {"name": "web", "ports": [{"containerPort": 81}]},
        {"name": "proxy"},
    ]


def test_an_embedded_built_in_type_is_edited_only_where_it_is_set_or_else_as_a_whole() -> None:
    parts = [("head", PodTemplateSpec), ("worker", PodTemplateSpec | None, None), ("taints", list[Toleration], [])]
    kind = msgspec.defstruct("Fleet", [("spec", msgspec.defstruct("Spec", parts))])
    schema = crd(kind, "example.com/v1")["spec"]["versions"][0]["schema"]["openAPIV3Schema"]
    found = {field.name: field for field in fields({"spec": {"head": {"spec": {"hostname": "a"}}}}, schema)}
    assert [*found] == ["spec.head", "spec.head.spec", "spec.head.spec.hostname", "spec.worker", "spec.taints"]
    assert changes(found["spec.worker"])[0][0]["spec"]["containers"]
    assert changes(found["spec.taints"]) == [[[{"key": "team", "operator": "Exists"}]]]


CHANGES: dict[str, tuple[Json, Any, list[Any]]] = {
    "boolean": ({"type": "boolean"}, True, [False]),
    "default": ({"type": "boolean", "default": True}, ABSENT, [False]),
    "number": (NUMBER, 3, [4, 2]),
    "one": (NUMBER, 1, [2]),
    "zero": (NUMBER, 0, [1]),
    "named zero": (NUMBER | {"minimum": 0}, 3, [4, 2, 0]),
    "maximum": (NUMBER | {"maximum": 3}, 3, [2]),
    "absent with a minimum": (NUMBER | {"minimum": 1024}, ABSENT, [1024]),
    "enum": (TEXT | {"enum": ["a", "b", "c", None], "nullable": True}, "b", ["a", "c"]),
    "null": (TEXT | {"nullable": True}, None, ["alpha"]),
    "image": (TEXT, "shop:1.9-slim", ["shop:1.10-slim"]),
    "pattern": (TEXT | {"pattern": r"^\d+Gi$"}, ABSENT, ["1Gi"]),
    "pattern without digits": (TEXT | {"pattern": "^[a-z]+$"}, "shop", ["alpha"]),
    "pattern that nothing matches": (TEXT | {"pattern": "^[A-Z]{2}$"}, "DE", []),
    "time": (TEXT | {"format": "date-time"}, ABSENT, ["2026-01-01T00:00:00Z"]),
    "int-or-string with an int": ({INT_OR_STRING: True}, 80, [81, 79]),
    "int-or-string with a string": ({INT_OR_STRING: True}, "25%", ["26%"]),
    "absent int-or-string": ({INT_OR_STRING: True}, ABSENT, ["1"]),
    "list": (list_of(TEXT), ["a"], [["a", "alpha"], []]),
    "list without a schema": ({}, [1], [[1, 2], []]),
    "list of named objects": ({}, [{"name": "a"}], [[{"name": "a"}, {"name": "a2"}], []]),
    "absent list of objects": (list_of(PORT), ABSENT, [[{"port": 2}]]),
    "map": (map_of(TEXT), {"team": "a"}, [{"team": "a", "tier": "alpha"}, {"team": "a2"}, {}]),
    "absent unknown fields": ({PRESERVE: True}, ABSENT, [{"team": "alpha"}]),
    "object": (PORT, {"port": 1}, []),
    "null without a schema": ({}, None, []),
}


@pytest.mark.parametrize(("schema", "value", "expected"), CHANGES.values(), ids=CHANGES)
def test_changes_are_valid_and_close_to_the_example(schema: Json, value: Any, expected: list[Any]) -> None:
    assert [way[0] for way in changes(EditedField(("spec", "a"), schema, value, False, 0))] == expected


@pytest.mark.parametrize(("value", "is_removed"), [(2, True), (1, False), (ABSENT, False)])
def test_an_optional_field_is_removed_if_that_changes_it(value: Any, is_removed: bool) -> None:
    assert ([ABSENT] in changes(EditedField(("a",), NUMBER | {"default": 1}, value, True, 0))) == is_removed


def test_resources_get_quantities() -> None:
    assert changes(EditedField(("limits",), map_of(TEXT), ABSENT, True, 1))[0][0] == {"memory": "1"}


PUTS: dict[str, tuple[Json, Path, Any, Json]] = {
    "replace": ({"one": {"port": 1}}, ("one", "port"), 5, {"one": {"port": 5}}),
    "remove": ({"one": {"port": 1, "name": "a"}}, ("one", "name"), ABSENT, {"one": {"port": 1}}),
    "absent object": ({}, ("one", "name"), "a", {"one": {"port": 2, "name": "a"}}),
    "null object": ({"one": None}, ("one", "name"), "a", {"one": {"port": 2, "name": "a"}}),
    "empty list": ({"many": []}, ("many", 0, "name"), "a", {"many": [{"port": 2, "name": "a"}]}),
    "first item": ({"many": [{"port": 1}, {"port": 2}]}, ("many", 0, "port"), 5, {"many": [{"port": 5}, {"port": 2}]}),
    "within a map": (
        {"map": {"k": {}}},
        ("map", "k", "one", "name"),
        "a",
        {"map": {"k": {"one": {"port": 2, "name": "a"}}}},
    ),
}


@pytest.mark.parametrize(("obj", "path", "value", "expected"), PUTS.values(), ids=PUTS)
def test_put_returns_a_copy_with_the_required_fields(obj: Json, path: Path, value: Any, expected: Json) -> None:
    before = deepcopy(obj)
    assert put(obj, record(one=PORT, many=list_of(PORT), map=map_of(record(one=PORT))), path, value) == expected
    assert obj == before
