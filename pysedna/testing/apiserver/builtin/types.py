"""The types of the built-in kinds: what an API server knows of each field.

The table `types.json` is derived from the Go types and OpenAPI definitions of Kubernetes (Apache-2.0);
tests/kube/built_in_types.py generates it. A type lists its fields as `NAME: "NUMBER TYPE WORDS..."`; the words are the
attributes of `FieldType`. The file is read on first use.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

import msgspec


@dataclass(frozen=True, slots=True)
class FieldType:
    """A field of a type."""

    type: str
    """The Go type without its pointer: a scalar (`string`, `int32`, `int64`, `float64`, `bool`), `[]uint8`, `[]TYPE`,
    `map[string]TYPE`, or the name of another type, such as `core.v1.Container` or `meta.v1.Time`."""
    pointer: bool = False
    """Whether Go tells an unset value from a zero one."""
    numbers: tuple[int, ...] = ()
    """The field number in protobuf, after those of the messages around it that JSON does not have. Empty if the field
    is not in protobuf."""
    always: bool = False
    """Whether JSON has the field even if it is empty: it lacks Go's `omitempty`."""
    omitzero: bool = False
    """Whether JSON omits the field if it is a zero struct."""
    required: bool = False
    """Whether the OpenAPI requires the field."""
    keys: tuple[str, ...] = ()
    """Apply merges this list by item; these fields identify an item."""
    set: bool = False
    """Apply merges this list of scalars as a set. Lists with neither `keys` nor `set` are replaced as a whole."""
    atomic: bool = False
    """Apply replaces this object as a whole."""
    default: str = ""
    """The default value, if the OpenAPI has one that is not empty."""


def type_of(api_version: str, kind: str) -> str | None:
    """Return the name of a kind's type, or None if it is not in the table."""
    name: str | None = _table()["kinds"].get(f"{api_version} {kind}")
    return name


@cache
def fields(type: str) -> Mapping[str, FieldType] | None:
    """Return the fields of a type by their JSON names, or None for a type without fields.

    A type with one field named "" has the JSON form of that field.
    """
    found = _table()["types"].get(type)
    return None if found is None else {name: _parse_field(text) for name, text in found.items()}


def is_atomic(type: str) -> bool:
    """Whether apply replaces objects of a type as a whole, wherever they are."""
    return type in _table()["atomic"]


@cache
def _table() -> dict[str, Any]:
    table: dict[str, Any] = msgspec.json.decode((Path(__file__).parent / "types.json").read_bytes())
    return table


def _parse_field(text: str) -> FieldType:
    numbers, type, *words = text.split(" ")
    values = dict(word.split("=", 1) for word in words if "=" in word)
    return FieldType(
        type.removeprefix("*"),
        pointer=type.startswith("*"),
        numbers=() if numbers == "0" else tuple(map(int, numbers.split("."))),
        always="always" in words,
        omitzero="omitzero" in words,
        required="required" in words,
        keys=tuple(values["keys"].split(",")) if "keys" in values else (),
        set="set" in words,
        atomic="atomic" in words,
        default=values.get("default", ""),
    )
