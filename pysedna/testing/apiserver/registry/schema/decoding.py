"""Prunes custom objects, and fills in their defaults."""

import copy
from contextlib import suppress
from typing import Any

from informers import Json
from pysedna.testing.apiserver.builtin.reading import read_metadata
from pysedna.testing.apiserver.registry.schema.values import EMBEDDED, PRESERVE, field_schema, join

_OBJECT_FIELDS = ("apiVersion", "kind", "metadata")


def prune(obj: Json, schema: Json) -> tuple[Json, list[str]]:
    """Return a copy of an object as the API server decodes it, and the paths of the unknown fields that it has lost.

    A field also goes if it is null, unless it is nullable or has a default. The object's own metadata is left alone.
    """
    dropped: list[str] = []
    header = {name: obj[name] for name in _OBJECT_FIELDS if name in obj}
    body = {name: value for name, value in obj.items() if name not in header}
    return header | _prune(body, schema, "", dropped), sorted(dropped)


def _prune(value: Any, schema: Json, path: str, dropped: list[str], *, preserve: bool = False) -> Any:
    preserve = preserve or bool(schema.get(PRESERVE))
    if isinstance(value, dict):
        return _prune_object(value, schema, path, dropped, preserve=preserve)
    if isinstance(value, list):  # unlike an object, a list passes `preserve` on
        items = schema.get("items") or {}
        return [_prune(item, items, f"{path}[{at}]", dropped, preserve=preserve) for at, item in enumerate(value)]
    return value


def _prune_object(value: Json, schema: Json, path: str, dropped: list[str], *, preserve: bool) -> Json:
    kept: Json = {}
    for name, child in value.items():
        where, known = join(path, name), field_schema(schema, name)
        if child is None and known is not None and not known.get("nullable") and known.get("default") is None:
            continue
        if schema.get(EMBEDDED) and name in _OBJECT_FIELDS:
            kept[name] = _metadata(child, where, dropped) if name == "metadata" else child
        elif known is not None or schema.get("additionalProperties") is not None:
            # `additionalProperties: true` allows any key, but declares no field of the values.
            kept[name] = _prune(child, known or {}, where, dropped)
        elif preserve:
            kept[name] = child
        else:
            dropped.append(where)
    return kept


def _metadata(value: Any, path: str, dropped: list[str]) -> Any:
    with suppress(ValueError):  # validation reports it
        value, unknown = read_metadata(value, path)
        dropped += unknown
    return value


def with_defaults(value: Any, schema: Json | None) -> Any:
    """Return a value with the defaults of its schema, also in the place of each null that the schema forbids."""
    if schema is None:
        return value
    if value is None and not schema.get("nullable"):
        value = copy.deepcopy(schema.get("default"))
    if isinstance(value, list):
        return [with_defaults(item, schema.get("items")) for item in value]
    if not isinstance(value, dict):
        return value
    missing = {
        name: copy.deepcopy(child["default"])
        for name, child in (schema.get("properties") or {}).items()
        if child.get("default") is not None and name not in value
    }
    return {name: with_defaults(child, field_schema(schema, name)) for name, child in (value | missing).items()}


def with_integers(value: Any) -> Any:
    """Return a value in which each whole number is an integer, because Go writes 1.0 as 1."""
    if isinstance(value, dict):
        return {name: with_integers(child) for name, child in value.items()}
    if isinstance(value, list):
        return [with_integers(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() and abs(value) < 2**63 else value
