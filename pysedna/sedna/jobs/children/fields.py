"""Reads the fields of a pod template that the API server has not validated yet."""

from collections.abc import Mapping
from typing import Any


def mapping_at(value: Any, *path: str) -> Mapping[str, Any]:
    """Return the nested mapping at `path`, or an empty mapping if the field is missing or malformed.

    A malformed field needs no error here, because the API server will reject the pod.
    """
    for name in path:
        value = value.get(name) if isinstance(value, Mapping) else None
    return value if isinstance(value, Mapping) else {}


def mappings_in(fields: Mapping[str, Any], name: str) -> list[Mapping[str, Any]]:
    """Return the mappings in a list field. Malformed values are skipped, because the API server rejects them."""
    items = fields.get(name)
    return [item for item in items if isinstance(item, Mapping)] if isinstance(items, list) else []
