"""Keyed lists: lists whose items must be unique, because their ``x-kubernetes-list-type`` is "set" or "map"."""

from collections import Counter
from collections.abc import Iterator
from typing import Any

from informers import Json
from pysedna.testing.apiserver.store import FieldError
from pysedna.testing.apiserver.store.failures import quote

LIST_TYPE = "x-kubernetes-list-type"
MAP_KEYS = "x-kubernetes-list-map-keys"


def identity(item: Any, schema: Json) -> str:
    """Return the JSON text that identifies an item of a list with this schema.

    In a list of type "map", the key fields identify an item. In other lists, the whole item does.
    """
    if schema.get(LIST_TYPE) == "map" and isinstance(item, dict):
        return quote({key: item[key] for key in schema.get(MAP_KEYS) or () if key in item})
    return quote(item)


def duplicates(value: Any, schema: Json, path: str = "") -> Iterator[FieldError]:
    """Yield an error for the second occurrence of each duplicated item, in all keyed lists within a value."""
    if isinstance(value, dict):
        properties, others = schema.get("properties") or {}, schema.get("additionalProperties")
        for name, child in value.items():
            if name in properties:
                yield from duplicates(child, properties[name], f"{path}.{name}" if path else name)
            elif isinstance(others, dict):
                yield from duplicates(child, others, f"{path}[{name}]")
    elif isinstance(value, list):
        seen: Counter[str] = Counter()
        for index, item in enumerate(value):
            if schema.get(LIST_TYPE) in ("map", "set"):
                seen[key := identity(item, schema)] += 1
                if seen[key] == 2:
                    yield FieldError(f"{path}[{index}]", f"Duplicate value: {key}", "FieldValueDuplicate")
            yield from duplicates(item, schema.get("items") or {}, f"{path}[{index}]")
