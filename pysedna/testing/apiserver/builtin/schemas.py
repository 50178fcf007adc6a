"""Builds the server-side apply schemas of the built-in kinds from the table of their Go types."""

from collections.abc import Callable
from functools import cache

from informers import Json
from pysedna.testing.apiserver.apply.schema import ANY, BOOLEAN, FREE, NUMERIC, SCALAR, STRING, Schema, custom_schema
from pysedna.testing.apiserver.builtin.reading import empty
from pysedna.testing.apiserver.builtin.types import FieldType, fields, is_atomic, type_of
from pysedna.testing.apiserver.store.types import ResourceType

_METADATA = "meta.v1.ObjectMeta"
_LIST, _MAP = "[]", "map[string]"
_ANYTHING = {"meta.v1.FieldsV1": ANY, "runtime.RawExtension": ANY} | {
    f"apiextensions.v1.{name}": FREE
    for name in ("JSON", "JSONSchemaPropsOrArray", "JSONSchemaPropsOrBool", "JSONSchemaPropsOrStringArray")
}
"""The schemas of the Go types that hold arbitrary JSON. Any other Go type that has no fields is treated as a scalar."""
_SCALARS = {
    "bool": BOOLEAN,
    "float64": NUMERIC,
    "int32": NUMERIC,
    "int64": NUMERIC,
    "string": STRING,
    "[]uint8": STRING,
}
_KEY_DEFAULTS = {"string": "", "int32": 0, "int64": 0, "bool": False}
"""The value to assume, by Go type, if a list item omits a required field that is part of the item's key."""


def schema_of(resource: ResourceType) -> Schema:
    """Return the server-side apply schema of a kind.

    For a custom resource without an OpenAPI schema, field managers own each field of each map individually.
    """
    if resource.schema is not None:
        return resource.schema()
    name = type_of(resource.api_version, resource.kind)
    return _schemaless() if name is None else _built_in(name)


def lazy_schema(openapi: Json | None) -> Callable[[], Schema]:
    """Return a function that returns the server-side apply schema for the openAPIV3Schema of a custom resource.

    The schema is converted only when that function is first called.
    """
    return cache(lambda: custom_schema(openapi, _built_in(_METADATA)))


_schemaless = lazy_schema(None)


@cache
def _built_in(type: str) -> Schema:
    schema = _struct(type, {})
    schema.empty = _empty(type)
    return schema


def _empty(type: str) -> Json:
    """Return the fields that an object of a Go type has even if no field manager has set them.

    The function `reading.empty` is similar, but leaves out the lists and maps that Go encodes as null. This function
    includes them.
    """
    found = dict(empty(type))
    for name, field in (fields(type) or {}).items():
        if isinstance(found.get(name), dict):
            found[name] = _empty(field.type)
        elif field.always:
            found.setdefault(name)
    return found


def _struct(type: str, known: dict[str, Schema]) -> Schema:
    """Return the schema of a Go struct.

    Types may be recursive, so `known` holds the schemas that are already built or still being built.
    """
    schema = known.get(type)
    if schema is None:
        schema = known[type] = Schema(is_map=True, atomic=is_atomic(type))
        for name, field in (fields(type) or {}).items():
            schema.fields[name] = _field(field, known)
            default = field.default or (_KEY_DEFAULTS.get(field.type) if field.required else None)
            if default is not None:
                schema.defaults[name] = default
    return schema


def _field(field: FieldType, known: dict[str, Schema]) -> Schema:
    schema = _of_type(field.type, known)
    if schema.items is not None and (field.keys or field.set):
        return Schema(items=schema.items, keys=field.keys)
    if field.atomic and not schema.atomic:
        return Schema(is_map=True, atomic=True, rest=ANY)
    return schema


def _of_type(type: str, known: dict[str, Schema]) -> Schema:
    declared = fields(type)
    if declared is not None:
        return _of_type(declared[""].type, known) if "" in declared else _struct(type, known)
    if type.startswith(_MAP):
        return Schema(is_map=True, rest=_of_type(type.removeprefix(_MAP), known))
    if type.startswith(_LIST) and type != "[]uint8":
        return Schema(items=_of_type(type.removeprefix(_LIST), known))
    return _ANYTHING.get(type) or _SCALARS.get(type, SCALAR)
