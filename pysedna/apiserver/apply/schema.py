"""`Shape`: the values that a field may have, and whether managers own them as a whole or in parts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

from informers.objects.views import Json

Form = Literal["map", "list", "scalar"]


class Shape:
    """The shape of a value. It may be a map, a list, a scalar, or any of several of these."""

    __slots__ = ("atomic", "defaults", "empty", "fields", "is_map", "items", "keys", "rest", "scalar")

    def __init__(
        self,
        *,
        scalar: bool = False,
        is_map: bool = False,
        items: Shape | None = None,
        keys: tuple[str, ...] | None = None,
        rest: Shape | None = None,
        atomic: bool = False,
    ) -> None:
        self.scalar = scalar
        self.is_map = is_map
        self.items = items
        """The shape of the items, if the value may be a list."""
        self.keys = keys
        """The fields that identify an item of a list; empty for a set. None if the list is owned as a whole."""
        self.atomic = atomic
        """Whether a map is owned as a whole."""
        self.fields: dict[str, Shape] = {}
        self.rest = rest
        """The shape of fields that are not in `fields`, if a map may have any."""
        self.defaults: Json = {}
        """The defaults of the fields that can be keys of a list."""
        self.empty: Json = {}
        """Of an object: the fields that exist even if nobody has set them."""

    def form(self, value: Any) -> Form:
        """Return what a value is. Null is an empty value of the form that it should have."""
        if value is None:
            return "map" if self.is_map else "scalar" if self.scalar else "list"
        return "map" if isinstance(value, dict) else "list" if isinstance(value, list) else "scalar"

    def allows(self, form: Form) -> bool:
        """Whether a value may have this form."""
        return self.is_map if form == "map" else self.scalar if form == "scalar" else self.items is not None

    def is_whole(self, form: Form) -> bool:
        """Whether a value of this form is one field, without fields below it, like all values of a wrong form."""
        if form == "map":
            return self.atomic or not self.is_map
        return form == "scalar" or self.keys is None

    def member(self, name: str) -> Shape | None:
        """Return the shape of a field of a map, or None if there is no such field."""
        return self.fields.get(name, self.rest)


SCALAR = Shape(scalar=True)
ANY = Shape(scalar=True, is_map=True, atomic=True)
"""Any value, owned as a whole."""
ANY.items = ANY.rest = ANY
FREE = Shape(scalar=True, is_map=True, items=ANY)
"""Any value: managers share the fields of maps, and own lists as a whole."""
FREE.rest = FREE


def custom_shape(schema: Mapping[str, Any] | None, metadata: Shape) -> Shape:
    """Return the shape of a custom resource from its openAPIV3Schema, if it has one."""
    shape = Shape(is_map=True, rest=FREE) if schema is None else _convert(schema, metadata, preserve=False)
    shape.is_map = True
    shape.fields |= _object_fields(metadata)
    return shape


def _object_fields(metadata: Shape) -> dict[str, Shape]:
    return {"apiVersion": SCALAR, "kind": SCALAR, "metadata": metadata}


def _convert(schema: Mapping[str, Any], metadata: Shape, *, preserve: bool) -> Shape:
    """`preserve` is whether an enclosing schema preserves unknown fields."""
    preserve = preserve or bool(schema.get("x-kubernetes-preserve-unknown-fields"))
    type_ = "" if schema.get("x-kubernetes-int-or-string") else schema.get("type", "")
    if type_ in ("boolean", "integer", "number", "string"):
        return SCALAR
    shape = Shape(scalar=type_ == "")
    if type_ in ("", "array"):
        items, kind = schema.get("items"), schema.get("x-kubernetes-list-type", "atomic")
        shape.items = _convert(items, metadata, preserve=preserve) if items else ANY
        if kind != "atomic":
            shape.keys = () if kind == "set" else tuple(schema.get("x-kubernetes-list-map-keys") or ())
    if type_ in ("", "object"):
        shape.is_map = True
        shape.atomic = schema.get("x-kubernetes-map-type") == "atomic"
        properties, more = schema.get("properties") or {}, schema.get("additionalProperties")
        shape.fields = {name: _convert(child, metadata, preserve=preserve) for name, child in properties.items()}
        shape.defaults = {
            name: child["default"] for name, child in properties.items() if child.get("default") is not None
        }
        if isinstance(more, Mapping) and more:
            shape.rest = _convert(more, metadata, preserve=preserve)
        elif more or (more is None and (preserve or not properties)):
            shape.rest = FREE
        if schema.get("x-kubernetes-embedded-resource"):
            shape.fields |= _object_fields(metadata)
    return shape
