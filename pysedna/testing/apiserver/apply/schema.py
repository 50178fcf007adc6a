"""`Schema` describes which values a field may have, and whether field managers own a value as a whole or in parts."""

from collections.abc import Mapping
from typing import Any, Literal

from informers import Json

type Form = Literal["map", "list", "scalar"]


class Schema:
    """The schema of a value. A schema allows a map, a list, a scalar, or several of these three forms."""

    __slots__ = ("atomic", "defaults", "empty", "fields", "is_map", "items", "keys", "rest", "scalar")

    def __init__(
        self,
        *,
        scalar: bool = False,
        is_map: bool = False,
        items: Schema | None = None,
        keys: tuple[str, ...] | None = None,
        rest: Schema | None = None,
        atomic: bool = False,
    ) -> None:
        self.scalar = scalar
        self.is_map = is_map
        self.items = items
        """The schema of the items, if the value may be a list."""
        self.keys = keys
        """The fields that identify an item of a list.

        The tuple is empty if the list is a set. The value is None if a field manager owns the list as a whole.
        """
        self.atomic = atomic
        """Whether a field manager owns a map as a whole, instead of owning its individual fields."""
        self.fields: dict[str, Schema] = {}
        self.rest = rest
        """The schema of the fields that are not declared in `fields`, or None if such fields are not allowed."""
        self.defaults: Json = {}
        """The default values of this map's fields.

        If the map is a list item and omits one of the fields that identify it, that field's default value is used.
        """
        self.empty: Json = {}
        """The fields that an object has even if no field manager has set them. Used only in the top-level schema."""

    def form(self, value: Any) -> Form:
        """Return whether a value is a map, a list or a scalar. For null, return the form that the schema expects."""
        if value is None:
            return "map" if self.is_map else "scalar" if self.scalar else "list"
        return "map" if isinstance(value, dict) else "list" if isinstance(value, list) else "scalar"

    def allows(self, form: Form) -> bool:
        """Return whether the schema allows a value of this form (map, list or scalar)."""
        return self.is_map if form == "map" else self.scalar if form == "scalar" else self.items is not None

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


SCALAR = Schema(scalar=True)
ANY = Schema(scalar=True, is_map=True, atomic=True)
"""A schema that allows any value. A field manager owns the value as a whole."""
ANY.items = ANY.rest = ANY
FREE = Schema(scalar=True, is_map=True, items=ANY)
"""A schema that allows any value. Field managers own the fields of a map individually, but own a list as a whole."""
FREE.rest = FREE


def custom_schema(openapi: Mapping[str, Any] | None, metadata: Schema) -> Schema:
    """Return the `Schema` of a custom resource, given its openAPIV3Schema or None if it has no schema."""
    schema = Schema(is_map=True, rest=FREE) if openapi is None else _convert(openapi, metadata, preserve=False)
    schema.is_map = True
    schema.fields |= _object_fields(metadata)
    return schema


def _object_fields(metadata: Schema) -> dict[str, Schema]:
    return {"apiVersion": SCALAR, "kind": SCALAR, "metadata": metadata}


def _convert(openapi: Mapping[str, Any], metadata: Schema, *, preserve: bool) -> Schema:
    """Convert an OpenAPI schema to a `Schema`. `preserve` says whether an enclosing schema preserves unknown fields."""
    preserve = preserve or bool(openapi.get("x-kubernetes-preserve-unknown-fields"))
    type_ = "" if openapi.get("x-kubernetes-int-or-string") else openapi.get("type", "")
    if type_ in ("boolean", "integer", "number", "string"):
        return SCALAR
    schema = Schema(scalar=type_ == "")
    if type_ in ("", "array"):
        items, kind = openapi.get("items"), openapi.get("x-kubernetes-list-type", "atomic")
        schema.items = _convert(items, metadata, preserve=preserve) if items else ANY
        if kind != "atomic":
            schema.keys = () if kind == "set" else tuple(openapi.get("x-kubernetes-list-map-keys") or ())
    if type_ in ("", "object"):
        schema.is_map = True
        schema.atomic = openapi.get("x-kubernetes-map-type") == "atomic"
        properties, more = openapi.get("properties") or {}, openapi.get("additionalProperties")
        schema.fields = {name: _convert(child, metadata, preserve=preserve) for name, child in properties.items()}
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
