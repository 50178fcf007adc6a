"""How managers share the fields of built-in objects, from the table of their types."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache

from informers.objects.views import Json
from pysedna.apiserver.apply.schema import ANY, FREE, SCALAR, Shape, custom_shape
from pysedna.apiserver.builtin.reading import empty
from pysedna.apiserver.builtin.types import Field, fields, is_atomic, type_of
from pysedna.apiserver.store.types import ResourceType

__all__ = ["lazy_shape", "shape_of"]

_METADATA = "meta.v1.ObjectMeta"
_LIST, _MAP = "[]", "map[string]"
_ANYTHING = {"meta.v1.FieldsV1": ANY, "runtime.RawExtension": ANY} | {
    f"apiextensions.v1.{name}": FREE
    for name in ("JSON", "JSONSchemaPropsOrArray", "JSONSchemaPropsOrBool", "JSONSchemaPropsOrStringArray")
}
"""Types of arbitrary values. All others without fields are scalars."""
_KEY_DEFAULTS = {"string": "", "int32": 0, "int64": 0, "bool": False}
"""The value of a required field that is missing in the key of a list."""


def shape_of(resource: ResourceType) -> Shape:
    """Return the shape of a kind. Without a schema, managers share the members of all maps of a custom resource."""
    if resource.shape is not None:
        return resource.shape()
    name = type_of(resource.api_version, resource.kind)
    return _schemaless() if name is None else _built_in(name)


def lazy_shape(schema: Json | None) -> Callable[[], Shape]:
    """Return a function that converts the openAPIV3Schema of a custom resource when it is first called."""
    return cache(lambda: custom_shape(schema, _built_in(_METADATA)))


_schemaless = lazy_shape(None)


@cache
def _built_in(type: str) -> Shape:
    shape = _struct(type, {})
    shape.empty = _empty(type)
    return shape


def _empty(type: str) -> Json:
    """Return an empty object with the lists and maps that are null in Go, because these fields always exist."""
    found = dict(empty(type))
    for name, field in (fields(type) or {}).items():
        if isinstance(found.get(name), dict):
            found[name] = _empty(field.type)
        elif field.always:
            found.setdefault(name)
    return found


def _struct(type: str, known: dict[str, Shape]) -> Shape:
    """Return the shape of a type with fields. `known` has those that were begun, because types may be recursive."""
    shape = known.get(type)
    if shape is None:
        shape = known[type] = Shape(is_map=True, atomic=is_atomic(type))
        for name, field in (fields(type) or {}).items():
            shape.fields[name] = _field(field, known)
            default = field.default or (_KEY_DEFAULTS.get(field.type) if field.required else None)
            if default is not None:
                shape.defaults[name] = default
    return shape


def _field(field: Field, known: dict[str, Shape]) -> Shape:
    shape = _typed(field.type, known)
    if shape.items is not None and (field.keys or field.set):
        return Shape(items=shape.items, keys=field.keys)
    if field.atomic and not shape.atomic:
        return Shape(is_map=True, atomic=True, rest=ANY)
    return shape


def _typed(type: str, known: dict[str, Shape]) -> Shape:
    members = fields(type)
    if members is not None:
        return _typed(members[""].type, known) if "" in members else _struct(type, known)
    if type.startswith(_MAP):
        return Shape(is_map=True, rest=_typed(type.removeprefix(_MAP), known))
    if type.startswith(_LIST) and type != "[]uint8":
        return Shape(items=_typed(type.removeprefix(_LIST), known))
    return _ANYTHING.get(type, SCALAR)
