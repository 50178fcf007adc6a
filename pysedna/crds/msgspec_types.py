"""Builds the JSON Schema of a type that msgspec can decode.

`msgspec.json.schema` is not used, because its schemas are more lenient than the decoder: they allow any string for a
datetime or an integer key. That function also drops the CEL rules of an optional struct, and its errors do not name the
field.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from types import UnionType
from typing import Any, ClassVar, get_origin, get_type_hints

import msgspec
from msgspec import inspect

from informers import Json
from pysedna.crds.descriptions import class_description, field_descriptions
from pysedna.crds.formats import FORMATS
from pysedna.crds.patterns import for_server

_Class = inspect.StructType | inspect.DataclassType | inspect.TypedDictType
_NO_TUPLES = "a structural schema has no tuples of several types; use a list or a struct"

# The types whose schema is always the same. These types are supported only with the constraints that are listed here.
# For example, a time that forbids a time zone is not supported.
_FIXED: Sequence[tuple[inspect.Type, Mapping[str, object]]] = (
    (inspect.AnyType(), {}),
    (inspect.RawType(), {}),
    (inspect.NoneType(), {"type": "null"}),
    (inspect.BoolType(), {"type": "boolean"}),
    (inspect.DateTimeType(), FORMATS["date-time"]),
    (inspect.DateTimeType(tz=True), FORMATS["date-time"]),
    (inspect.DateType(), FORMATS["date"]),
    (inspect.TimeType(), FORMATS["time"]),
    (inspect.TimeDeltaType(), FORMATS["duration"]),
    (inspect.UUIDType(), FORMATS["uuid"]),
    (inspect.DecimalType(), FORMATS["decimal"]),
    (inspect.BytesType(), FORMATS["base64"]),
    (inspect.ByteArrayType(), FORMATS["base64"]),
)


def json_schema(type_: type) -> Json:
    """Return the schema of a type. If a field has no schema, raise TypeError with the path of that field."""
    _reject_tuples(type_, type_.__name__, {})
    try:
        info = inspect.type_info(type_)
    except TypeError as error:
        raise TypeError(f"{type_.__name__}{_undecodable_field(type_, ())}: {error}") from None
    return _schema(info, type_.__name__, ())


def _reject_tuples(hint: Any, path: str, seen: dict[int, object]) -> None:
    """Raise TypeError if the type contains a fixed-length tuple.

    This check must run before msgspec inspects the type, because msgspec 0.23 segfaults on a union that contains both a
    fixed-length tuple and a constrained type.
    """
    origin, arguments = get_origin(hint), getattr(hint, "__args__", ())
    if id(hint) in seen or origin is ClassVar:
        return
    # The dict `seen` holds the type hints that were already checked. It is keyed by `id(hint)`, because a hint might be
    # unhashable. Storing the hint as the value keeps it alive, so that Python cannot give its id to another object.
    seen[id(hint)] = hint
    if origin is tuple and hasattr(hint, "__args__") and ... not in arguments:
        raise TypeError(f"{path}: {_NO_TUPLES}")
    base = origin or hint
    # Follow a `type` alias to its value, a NewType to its supertype, and a TypeVar to its bound.
    parts = [("", getattr(base, name, None)) for name in ("__value__", "__supertype__", "__bound__")]
    step = "[]" if isinstance(origin, type) and issubclass(origin, Collection) else ""
    parts += [(step, argument) for argument in arguments]
    if isinstance(hint, type):
        parts += _field_hints(hint)
    elif isinstance(origin, type) and origin is not UnionType:
        parts.append(("", origin))
    for step, part in parts:
        _reject_tuples(part, path + step, seen)


def _field_hints(cls: type) -> list[tuple[str, Any]]:
    """Return the path segment (such as ".name") and the type of each field of a class."""
    with suppress(NameError, TypeError):  # if an unresolvable annotation matters, msgspec reports it later
        if issubclass(cls, msgspec.Struct):
            return [(f".{field.encode_name}", field.type) for field in msgspec.structs.fields(cls)]
        return [(f".{name}", hint) for name, hint in get_type_hints(cls).items()]
    return []


def _undecodable_field(type_: Any, seen: tuple[Any, ...]) -> str:
    """Search `type_` for a field that msgspec cannot decode, and return the path of that field."""
    if isinstance(type_, type):
        parts = [(f".{name}", hint) for name, hint in get_type_hints(type_, include_extras=True).items()]
    else:
        parts = [("", argument) for argument in getattr(type_, "__args__", ())]
    for step, part in parts:
        try:
            inspect.type_info(part)
        except TypeError:
            if part not in seen:
                return step + _undecodable_field(part, (*seen, type_))
    return ""


def _schema(info: inspect.Type, path: str, parents: tuple[type, ...]) -> Json:
    match info:
        case inspect.Metadata():
            return _merge(_schema(info.type, path, parents), info.extra_json_schema or {})
        case inspect.UnionType():
            return {"anyOf": [_schema(choice, path, parents) for choice in info.types]}
        case inspect.ListType() | inspect.VarTupleType() | inspect.SetType() | inspect.FrozenSetType():
            return _keywords(
                type="array",
                items=_schema(info.item_type, f"{path}[]", parents),
                minItems=info.min_length,
                maxItems=info.max_length,
                uniqueItems=isinstance(info, inspect.SetType | inspect.FrozenSetType),
            )
        case inspect.DictType():
            return _keywords(
                type="object",
                propertyNames=_schema(info.key_type, path, parents),
                additionalProperties=_schema(info.value_type, f"{path}[]", parents),
                minProperties=info.min_length,
                maxProperties=info.max_length,
            )
        case inspect.TupleType() | inspect.NamedTupleType() | inspect.StructType(array_like=True):
            raise TypeError(f"{path}: {_NO_TUPLES}")
        case inspect.StructType() | inspect.DataclassType() | inspect.TypedDictType():
            return _object(info, path, parents)
    return _scalar(info, path)


def _scalar(info: inspect.Type, path: str) -> Json:
    match info:
        case inspect.IntType() | inspect.FloatType():
            return _keywords(
                type="integer" if isinstance(info, inspect.IntType) else "number",
                minimum=info.ge,
                exclusiveMinimum=info.gt,
                maximum=info.le,
                exclusiveMaximum=info.lt,
                multipleOf=info.multiple_of,
            )
        case inspect.StrType():
            pattern = info.pattern and for_server(info.pattern, path)
            return _keywords(type="string", pattern=pattern, maxLength=info.max_length, minLength=info.min_length)
        case inspect.LiteralType():
            return {"enum": list(info.values)}
        case inspect.EnumType():
            values = sorted(member.value for member in info.cls)
            return _keywords(description=class_description(info.cls) or None, enum=values)
    for known, schema in _FIXED:
        if info == known:
            return dict(schema)
    name = getattr(info, "cls", info)
    raise TypeError(f"{path}: the API server cannot validate {name}; use a string, number, list, dict or struct")


def _object(info: _Class, path: str, parents: tuple[type, ...]) -> Json:
    cls = get_origin(info.cls) or info.cls
    if info.cls in parents:
        raise TypeError(f"{path}: {cls.__name__} refers to itself, which a structural schema does not allow")
    descriptions = field_descriptions(cls)
    properties: Json = {}
    if isinstance(info, inspect.StructType) and info.tag_field:
        properties[info.tag_field] = {"enum": [info.tag]}
    for field in info.fields:
        where = f"{path}.{field.encode_name}"
        schema = properties[field.encode_name] = _schema(field.type, where, (*parents, info.cls))
        if description := descriptions.get(field.name):
            schema["description"] = description
        if field.default is not msgspec.NODEFAULT:
            try:
                schema["default"] = msgspec.json.decode(msgspec.json.encode(field.default, order="deterministic"))
            except TypeError as error:
                raise TypeError(f"{where}: the default is not JSON: {error}") from None
    return _keywords(
        description=class_description(cls) or None,
        type="object",
        properties=properties,
        required=[field.encode_name for field in info.fields if field.required],
        additionalProperties=False if getattr(info, "forbid_unknown_fields", False) else None,
    )


def _keywords(**keywords: Any) -> Json:
    return {name: value for name, value in keywords.items() if value is not None}


def _merge(schema: Json, extra: Json) -> Json:
    """Add ``Meta(extra_json_schema=...)`` to a schema as msgspec does: merge dicts, and join lists."""
    result = dict(schema)
    for name, value in extra.items():
        match result.get(name), value:
            case dict(old), dict():
                result[name] = _merge(old, value)
            case list(old), list():
                result[name] = [*old, *value]
            case _:
                result[name] = value
    return result
