"""Builds the JSON Schema of a type that msgspec can decode.

`msgspec.json.schema` is not used, because its schemas are more lenient than the decoder: they allow any string for a
datetime or an integer key. That function also drops the CEL rules of an optional struct, and its errors do not name the
field.
"""

from collections.abc import Collection, Mapping, Sequence
from typing import Any, Literal, NotRequired, Required, get_origin

import msgspec
from msgspec import inspect

from informers import Json
from pysedna.crds.descriptions import class_description, field_descriptions
from pysedna.crds.formats import FORMATS
from pysedna.crds.patterns import for_server
from workqueue.type_hints import field_hints, is_recursive, origin_of, unaliased

type _Class = inspect.StructType | inspect.DataclassType | inspect.TypedDictType
_NO_RECURSION = "refers to itself, which a structural schema does not allow"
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
    _reject_what_crashes_msgspec(type_, type_.__name__, {})
    try:
        info = inspect.type_info(type_)
    except TypeError as error:
        raise TypeError(f"{type_.__name__}{_undecodable_field(type_, ())}: {error}") from None
    return _schema(info, type_.__name__, ())


def _reject_what_crashes_msgspec(hint: Any, path: str, seen: dict[int, object]) -> None:
    """Raise TypeError if the type contains a recursive alias or a fixed-length tuple, neither of which has a schema.

    msgspec 0.23 overflows the stack on such an alias, and segfaults on a union of such a tuple and a constrained type.
    """
    if id(hint) in seen:
        return
    # A hint might be unhashable. Storing the hint keeps it alive, so that Python cannot give its id to another object.
    seen[id(hint)] = hint
    hint = unaliased(hint)
    if is_recursive(hint):
        raise TypeError(f"{path}: {hint.__name__} {_NO_RECURSION}")
    if get_origin(hint) is tuple and hasattr(hint, "__args__") and ... not in hint.__args__:
        raise TypeError(f"{path}: {_NO_TUPLES}")
    for step, part in _parts(hint):
        _reject_what_crashes_msgspec(part, path + step, seen)


def _undecodable_field(hint: Any, parents: tuple[Any, ...]) -> str:
    """Search a type for a field that msgspec cannot decode, and return the path of that field."""
    for step, part in _parts(unaliased(hint)):
        try:
            inspect.type_info(part.__args__[0] if get_origin(part) in (Required, NotRequired) else part)
        except TypeError:
            if part not in parents:
                return step + _undecodable_field(part, (*parents, hint))
    return ""


def _parts(hint: Any) -> list[tuple[str, Any]]:
    """Return the types that a type consists of, each with the segment that it adds to a path, such as ".name"."""
    origin = origin_of(hint)
    if origin is Literal:
        return []
    step = "[]" if isinstance(origin, type) and issubclass(origin, Collection) else ""
    parts = [(step, argument) for argument in getattr(hint, "__args__", ()) if argument is not ...]
    if inner := getattr(hint, "__supertype__", None) or getattr(hint, "__bound__", None):  # a NewType or a TypeVar
        parts.append(("", inner))
    if isinstance(origin, type) and issubclass(origin, msgspec.Struct):
        parts += [(f".{field.encode_name}", field.type) for field in msgspec.structs.fields(origin)]
    elif isinstance(origin, type):
        parts += [(f".{name}", field) for name, field in field_hints(origin).items()]
    return parts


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
        case inspect.DictType() | inspect.FrozenDictType():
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
    cls = origin_of(info.cls)
    if info.cls in parents:
        raise TypeError(f"{path}: {cls.__name__} {_NO_RECURSION}")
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
