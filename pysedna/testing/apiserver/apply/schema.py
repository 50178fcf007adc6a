"""`Schema` describes which values a field may have, and whether field managers own a value as a whole or in parts."""

from collections.abc import Callable, Mapping
from functools import cached_property
from typing import Any, Literal

from informers import Json

type Form = Literal["map", "list", "scalar"]
type ScalarType = Literal["", "boolean", "numeric", "string", "untyped"]
_SCALARS: dict[type, ScalarType] = {bool: "boolean", int: "numeric", float: "numeric", str: "string"}


class Schema:
    """The schema of a value. A schema allows a map, a list, a scalar, or several of these three forms."""

    def __init__(
        self,
        *,
        scalar: ScalarType = "",
        is_map: bool = False,
        items: Schema | None = None,
        keys: tuple[str, ...] | None = None,
        rest: Schema | None = None,
        atomic: bool = False,
    ) -> None:
        self.scalar = scalar
        """The type of the scalars that are allowed, or "" if the value cannot be a scalar."""
        self.is_map = is_map
        self.items = items
        """The schema of the items, if the value may be a list."""
        self.keys = keys
        """The fields that identify an item of a list.

        The tuple is empty if the list is a set. The value is None if a field manager owns the list as a whole.
        """
        self.atomic = atomic
        """Whether a field manager owns a map as a whole, instead of owning its individual fields."""
        self.read_fields: Callable[[], dict[str, Schema]] = dict
        self.rest = rest
        """The schema of the fields that are not declared in `fields`, or None if such fields are not allowed."""
        self.defaults: Json = {}
        """The default values of this map's fields.

        If the map is a list item and omits one of the fields that identify it, that field's default value is used.
        """
        self.empty: Json = {}
        """The fields that an object has even if no field manager has set them. Used only in the top-level schema."""

    @cached_property
    def fields(self) -> dict[str, Schema]:
        """The declared fields of a map. They are read on first use, because most of a large schema is never used."""
        return self.read_fields()

    def form(self, value: Any) -> Form:
        """Return whether a value is a map, a list or a scalar. For null, return the form that the schema expects."""
        if value is None:
            return "map" if self.is_map else "scalar" if self.scalar else "list"
        return "map" if isinstance(value, dict) else "list" if isinstance(value, list) else "scalar"

    def allows(self, value: Any) -> bool:
        """Return whether a value has a type that the schema allows. Null is always allowed."""
        if isinstance(value, dict | list):
            return self.is_map if isinstance(value, dict) else self.items is not None
        return value is None or self.scalar in ("untyped", _SCALARS[type(value)])

    def is_whole(self, form: Form) -> bool:
        """Return whether a value of this form (map, list or scalar) is owned as a single field without children.

        If the schema does not allow the form, the result is always True.
        """
        if form == "map":
            return self.atomic or not self.is_map
        return form == "scalar" or self.keys is None

    def child(self, name: str) -> Schema | None:
        """Return the schema of a field of a map, or None if there is no such field."""
        return self.fields.get(name, self.rest)


SCALAR = Schema(scalar="untyped")
BOOLEAN, NUMERIC, STRING = Schema(scalar="boolean"), Schema(scalar="numeric"), Schema(scalar="string")
ANY = Schema(scalar="untyped", is_map=True, atomic=True)
"""A schema that allows any value. A field manager owns the value as a whole."""
ANY.items = ANY.rest = ANY
FREE = Schema(scalar="untyped", is_map=True, items=ANY)
"""A schema that allows any value. Field managers own the fields of a map individually, but own a list as a whole."""
FREE.rest = FREE


def custom_schema(openapi: Mapping[str, Any] | None, metadata: Schema) -> Schema:
    """Return the `Schema` of a custom resource, given its openAPIV3Schema or None if it has no schema."""
    schema = Schema(is_map=True, rest=FREE) if openapi is None else _convert(openapi, metadata, preserve=False)
    schema.is_map = True
    schema.fields |= _object_fields(metadata)
    return schema


def _object_fields(metadata: Schema) -> dict[str, Schema]:
    return {"apiVersion": STRING, "kind": STRING, "metadata": metadata}


def _convert(openapi: Mapping[str, Any], metadata: Schema, *, preserve: bool) -> Schema:
    """Convert an OpenAPI schema to a `Schema`. `preserve` says whether an enclosing schema preserves unknown fields."""
    preserve = preserve or bool(openapi.get("x-kubernetes-preserve-unknown-fields"))
    type_ = "" if openapi.get("x-kubernetes-int-or-string") else openapi.get("type", "")
    if type_ == "string":
        return STRING if openapi.get("format") in (None, "", "byte") else SCALAR
    if type_ in ("boolean", "integer", "number"):
        return BOOLEAN if type_ == "boolean" else NUMERIC
    schema = Schema(scalar="" if type_ else "untyped")
    if type_ in ("", "array"):
        items, kind = openapi.get("items"), openapi.get("x-kubernetes-list-type", "atomic")
        schema.items = _convert(items, metadata, preserve=preserve) if items else ANY
        if kind != "atomic":
            schema.keys = () if kind == "set" else tuple(openapi.get("x-kubernetes-list-map-keys") or ())
    if type_ in ("", "object"):
        schema.is_map = True
        schema.atomic = openapi.get("x-kubernetes-map-type") == "atomic"
        properties, more = openapi.get("properties") or {}, openapi.get("additionalProperties")
        schema.read_fields = lambda: {
            name: _convert(child, metadata, preserve=preserve) for name, child in properties.items()
        }
        schema.defaults = {
            name: child["default"] for name, child in properties.items() if child.get("default") is not None
        }
        if isinstance(more, Mapping) and more:
            schema.rest = _convert(more, metadata, preserve=preserve)
        elif more or (more is None and (preserve or not properties)):
            schema.rest = FREE
        if openapi.get("x-kubernetes-embedded-resource"):
            schema.fields |= _object_fields(metadata)
    return schema
