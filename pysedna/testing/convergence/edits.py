"""Lists the fields of an example object, and generates alternative values for each field. All functions are pure.

The example object is the object that the user passes to `assert_converges`. The generated values are ordinary and close
to that object's values, because arbitrary values would mostly test how a controller rejects nonsense. For fields
without a schema, the structure and types are inferred from the object.
"""

import base64
import re
from collections import deque
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from informers import Json
from pysedna.testing.apiserver.registry.schema import INT_OR_STRING, PRESERVE, StructuralSchema
from pysedna.testing.convergence import built_in_types

ABSENT: Any = ...
TEXTS = ("alpha", "1", "1.0.0", "10s", "1Gi", "https://example.com", "0 0 * * *", "2026-01-01T00:00:00Z")
_NOT_EDITED = ("apiVersion", "kind", "metadata", "status")
_DEPTH = 3  # how many levels to descend into fields that the schema declares but the edited object does not have
_TRIES = 3
_TYPES = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}

type Path = tuple[str | int, ...]


class EditedField(NamedTuple):
    """A field that can be edited.

    `missing` is the number of elements of `path` that do not exist in the object. For example, it is 2 for the path
    spec.tls.port if the object has `spec` but no `spec.tls`. `is_built_in` says whether the field is a part of an
    embedded built-in type, such as a pod template.
    """

    path: Path
    schema: Json
    value: Any
    optional: bool
    missing: int
    is_built_in: bool = False

    @property
    def name(self) -> str:
        """The path, such as "spec.ports.0.name"."""
        return re.sub(r"\s", "_", ".".join(map(str, self.path)))

    @property
    def current(self) -> Any:
        """The field's value, or its default if it is absent, or None if it has no default either."""
        return self.schema.get("default") if self.value is ABSENT else self.value


def fields(obj: Json, schema: Json) -> Iterator[EditedField]:
    """Yield the editable fields of `obj`, which are all fields other than apiVersion, kind, metadata and status.

    The fields that exist in the object come first. The fields that exist only in the schema follow, ordered by how many
    levels of their path are missing from the object. Within an embedded built-in type, only existing fields count.
    """
    roots = [field for field in _parts(EditedField((), schema, obj, False, 0)) if field.path[0] not in _NOT_EDITED]
    queues: list[deque[EditedField]] = [deque(roots), *(deque() for _ in range(_DEPTH))]
    for queue in queues:
        while queue:
            field = queue.popleft()
            parts = [*_parts(field)]
            if len(field.path) > 1 or not parts:
                yield field
            for part in parts:
                if part.missing <= _DEPTH:
                    queues[part.missing].append(part)


def _parts(field: EditedField) -> Iterator[EditedField]:
    is_built_in = field.is_built_in or (len(field.path) > 0 and built_in_types.sample(field.schema) is not None)
    for part in _declared_parts(field):
        if not (is_built_in and part.missing):
            yield part._replace(is_built_in=part.is_built_in or is_built_in)


def _declared_parts(field: EditedField) -> Iterator[EditedField]:
    path, schema, value, _, missing, _ = field
    if isinstance(value, list) and value:
        yield EditedField((*path, 0), schema.get("items", {}), value[0], False, missing)
    elif "properties" in schema.get("items", ()):
        yield from _parts(EditedField((*path, 0), schema["items"], ABSENT, False, max(missing, 1)))
    known, present = schema.get("properties", {}), value if isinstance(value, dict) else {}
    if isinstance(values := schema.get("additionalProperties"), dict):
        for key in [*present][:1] if "properties" in values else ():
            yield from _parts(EditedField((*path, key), values, present[key], False, missing))
        return
    for name in known | (present if schema.get(PRESERVE) or not known else {}):
        optional = name in known and name not in schema.get("required", ())
        yield EditedField(
            (*path, name), known.get(name, {}), present.get(name, ABSENT), optional, missing + (name not in present)
        )


def changes(field: EditedField, texts: Sequence[str] = ()) -> list[list[Any]]:
    """Return the ways to change a field, such as increasing it or removing it.

    Each way is a list of alternative values for the field. The caller only needs the first value that the API server
    and the controller accept.

    :param texts: if given, new string values are taken only from this list.
    """
    ways = _changes(field.schema, field.current, field.name, texts)
    removal = [[ABSENT]] if field.optional and field.value not in (ABSENT, field.schema.get("default", ABSENT)) else []
    return [way[:_TRIES] for way in ways if way] + removal


def _changes(schema: Json, value: Any, name: str, texts: Sequence[str]) -> list[list[Any]]:
    if "enum" in schema:
        return [[each] for each in schema["enum"] if each not in (value, None)]
    if value in (None, [], {}):
        return [[each for each in _samples(schema, name, texts) if each != value]]
    if isinstance(value, bool):
        return [[not value]]
    if isinstance(value, int | float):
        # A value of 0 often makes no sense. Unless the schema states a minimum, do not lower a positive value below 1.
        lowest = schema.get("minimum", 1 if value > 0 else 0)
        nearby = dict.fromkeys([value + 1, value - 1, *([0] if lowest == 0 else [])])
        return [_valid(schema, [each]) for each in nearby if each != value and each >= min(lowest, value)]
    if isinstance(value, str):
        return [_valid(schema, [each for each in texts or (_next_text(value), *TEXTS) if each != value])]
    if isinstance(value, list):
        items = schema.get("items") or {"type": _TYPES.get(type(value[0]))}
        others = [*_siblings(value[-1]), *_samples(items, name, texts)]
        return [[[*value, each] for each in others if each not in value], [value[:-1]]]
    if isinstance(items := schema.get("additionalProperties"), dict):
        key, *rest = value
        added = [value | each for each in _samples(schema, name, texts, taken=[*value])]
        changed = [[value | {key: each} for each in way] for way in _changes(items, value[key], name, texts)[:1]]
        return [added, *changed, [{other: value[other] for other in rest}]]
    return []


def _next_text(text: str) -> str:
    """Increment the last number in a text, so that "shop:1" becomes "shop:2" and "1Gi" becomes "2Gi"."""
    raised, count = re.subn(r"\d+(?=\D*$)", lambda number: str(int(number[0]) + 1), text)
    return raised if count else f"{text}2"


def _siblings(item: Any) -> Iterator[Any]:
    if isinstance(item, dict) and isinstance(item.get("name"), str):
        yield item | {"name": _next_text(item["name"])}


def _samples(schema: Json, name: str, texts: Sequence[str] = (), taken: Sequence[str] = ()) -> list[Any]:
    """Return a few small values that match a schema. If the schema describes a map, avoid the keys in `taken`."""
    if "enum" in schema:
        return [each for each in schema["enum"] if each is not None]
    if (sample := built_in_types.sample(schema)) and _valid(schema, [sample]):
        return [sample]
    if "properties" in schema:
        required = {key: _samples(schema["properties"].get(key, {}), key, texts) for key in schema.get("required", ())}
        return [{key: values[0] for key, values in required.items()}] if all(required.values()) else []
    if isinstance(items := {"type": "string"} if schema.get(PRESERVE) else schema.get("additionalProperties"), dict):
        is_resource = name.endswith(("requests", "limits", "resources"))
        keys = [key for key in (("memory", "cpu") if is_resource else ("team", "tier")) if key not in taken]
        values = _samples(items, name, texts or (("1", "1Gi") if is_resource else ()))
        return [{key: value} for key in keys[:1] for value in values]
    if schema.get(INT_OR_STRING):  # a port, a percentage or a quantity
        return _valid(schema, texts or ("1", 1, "1Gi", "50%"))
    match schema.get("type"):
        case "array":
            return [[item] for item in _samples(schema.get("items", {}), name, texts)]
        case "boolean":
            return [True, False]
        case "integer" | "number":
            return _valid(schema, [2, 1, *(schema[limit] for limit in ("minimum", "maximum") if limit in schema)])
        case "string":
            return _valid(schema, texts or TEXTS)
    return []


def _valid(schema: Json, values: Sequence[Any]) -> list[Any]:
    check = StructuralSchema({"type": "object", "properties": {"value": schema}})
    return [value for value in values if not check.problems({"value": value})]


def put(obj: Any, schema: Json, path: Path, value: Any) -> Any:
    """Return a copy of `obj` with `value` at `path`. Missing parent objects are created with their required fields."""
    if not path:
        return value
    key = path[0]
    if isinstance(key, int):
        first, *rest = obj if obj not in (ABSENT, None, []) else [ABSENT]
        return [put(first, schema.get("items", {}), path[1:], value), *rest]
    parent = obj if isinstance(obj, dict) else next(iter(_samples(schema, "")), {})
    inner = schema.get("properties", {}).get(key, schema.get("additionalProperties"))
    result = parent | {key: put(parent.get(key, ABSENT), inner if isinstance(inner, dict) else {}, path[1:], value)}
    return {name: item for name, item in result.items() if item is not ABSENT}


def with_string_data(obj: Json) -> Json:
    """Return a Secret with its data decoded into `stringData` for editing. Other objects are returned unchanged."""
    if obj["kind"] != "Secret" or not obj.get("data"):
        return obj
    try:
        texts = {key: base64.b64decode(value).decode() for key, value in obj["data"].items()}
    except ValueError:
        return obj
    return obj | {"data": {}, "stringData": texts | obj.get("stringData", {})}


def texts_in(value: Any) -> set[str]:
    """Return all strings that occur in a nested value, not including dict keys."""
    if isinstance(value, dict | list):
        return set().union(*map(texts_in, value.values() if isinstance(value, dict) else value))
    return {value} if isinstance(value, str) else set()
