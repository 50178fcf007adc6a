"""The Go types of the built-in kinds, with the properties of each field that an API server needs.

The table `types.json` is derived from the Go types and OpenAPI definitions of Kubernetes (Apache-2.0), and is generated
by tests/kube/built_in_types.py. In the table, a type lists its fields as `NAME: "NUMBER TYPE WORDS..."`, where WORDS
names the attributes of `FieldType` that are set. The file is read on first use.
"""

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
    """Whether the Go field is a pointer, so that an unset value differs from the zero value."""
    numbers: tuple[int, ...] = ()
    """The protobuf field numbers that lead to this field, or an empty tuple if the field is not in protobuf.

    The last number is the number of the field itself. Earlier numbers belong to embedded Go structs. In protobuf, such
    a struct is a nested message. In JSON, its fields appear directly in the enclosing object.
    """
    always: bool = False
    """Whether the field lacks Go's `omitempty`, so that it appears in JSON even if it is empty."""
    omitzero: bool = False
    """Whether JSON omits the field if it is a zero struct."""
    required: bool = False
    """Whether the OpenAPI definition requires the field."""
    keys: tuple[str, ...] = ()
    """The fields that identify an item, if server-side apply merges this list item by item."""
    set: bool = False
    """Whether server-side apply merges this list of scalars as a set.

    A list with neither `keys` nor `set` is replaced as a whole.
    """
    atomic: bool = False
    """Whether server-side apply replaces the object in this field as a whole."""
    default: str = ""
    """The default value, if the OpenAPI definition has a default that is not empty."""


def type_of(api_version: str, kind: str) -> str | None:
    """Return the name of a kind's type, or None if it is not in the table."""
    name: str | None = _table()["kinds"].get(f"{api_version} {kind}")
    return name


@cache
def fields(type: str) -> Mapping[str, FieldType] | None:
    """Return the fields of a type by their JSON names, or None for a type without fields.

    Some types are encoded in JSON as a plain value instead of an object. Such a type has a single field, named "".
    """
    found = _table()["types"].get(type)
    return None if found is None else {name: _parse_field(text) for name, text in found.items()}


def is_atomic(type: str) -> bool:
    """Return whether server-side apply always replaces a value of this type as a whole, whichever field holds it."""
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
