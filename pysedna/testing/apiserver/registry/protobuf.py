"""Converts the protobuf request bodies that client-go sends for built-in kinds to the equivalent JSON.

The JSON form depends on Go's rules for empty values: `omitempty` omits empty lists, maps and strings, zero numbers and
unset pointers, but never structs.
"""

import base64
import struct
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any

from informers import Json
from informers.objects import format_micro_time, rfc3339
from pysedna.testing.apiserver import documents
from pysedna.testing.apiserver.builtin.types import FieldType, fields, type_of

MEDIA_TYPE = "application/vnd.kubernetes.protobuf"
_MAGIC = b"k8s\0"
_LIST, _MAP = "[]", "map[string]"
_SCHEMA = "apiextensions.v1.JSONSchemaProps"

type Value = int | memoryview | None
"""The raw value of a protobuf field: an int for a varint, bytes for other wire types, or None if it is absent."""
type Message = Mapping[int, list[Value]]
type Reader = Callable[[Value], Any]


class ProtobufError(ValueError):
    """The body is not a protobuf message of a known kind."""


def decode(body: bytes) -> Json:
    """Return the object in a request body. Raises ProtobufError if the body cannot be decoded."""
    if not body.startswith(_MAGIC):
        raise ProtobufError("the body does not start with k8s\\x00")
    try:
        envelope = _message(memoryview(body)[len(_MAGIC) :])
        identity = _message(_last(envelope, 1))
        version, kind = _string(_last(identity, 1)), _string(_last(identity, 2))
        # Each API group has its own DeleteOptions kind, but they all have the same fields, so use the core group's.
        name = type_of("v1" if kind == "DeleteOptions" else version, kind)
        if name is None:
            raise ProtobufError(f"{kind or 'an object without kind'} in {version or 'no version'} has no protobuf form")
        return {**_reader(name)(_last(envelope, 2)), "apiVersion": version, "kind": kind}
    except ProtobufError:
        raise
    except (IndexError, OverflowError, RecursionError, ValueError, struct.error) as error:
        raise ProtobufError(f"malformed message: {error}") from error


# The wire format


def _message(value: Value) -> Message:
    """Split a message into its values, grouped by field number. Each group keeps the order of the message."""
    data, at, found = _bytes(value), 0, dict[int, list[Value]]()
    while at < len(data):
        key, at = _varint(data, at)
        number, wire_type = key >> 3, key & 7
        if wire_type == 0:
            item, at = _varint(data, at)
            found.setdefault(number, []).append(item)
            continue
        if wire_type == 2:
            size, at = _varint(data, at)
        elif wire_type in (1, 5):
            size = 8 if wire_type == 1 else 4
        else:
            raise ProtobufError(f"field {number} has the unknown wire type {wire_type}")
        if at + size > len(data):
            raise ProtobufError(f"field {number} is longer than its message")
        found.setdefault(number, []).append(data[at : at + size])
        at += size
    return found


def _varint(data: memoryview, at: int) -> tuple[int, int]:
    """Return the varint that starts at position `at`, and the position after it."""
    result = shift = 0
    while shift < 64:
        byte = data[at]
        at += 1
        result |= (byte & 0x7F) << shift
        if byte < 0x80:
            return result, at
        shift += 7
    raise ProtobufError("a number has more than 64 bits")


def _last(message: Message, number: int) -> Value:
    """Return the last value of a field, or None if the field is absent.

    If a field that is not a list occurs several times in a message, protobuf uses the last value.
    """
    values = message.get(number)
    return values[-1] if values else None


def _bytes(value: Value) -> memoryview:
    if isinstance(value, int):
        raise ProtobufError(f"expected bytes, got the number {value}")
    return memoryview(b"") if value is None else value


# Go types


@cache
def _reader(type: str) -> Reader:
    """Return the function that decodes a protobuf value of a Go type.

    If that function is called with None (an absent field), it returns the type's zero value.
    """
    special = _SPECIAL.get(type)
    if special is not None:
        return special
    children = fields(type)
    if children is None:
        raise ProtobufError(f"{type} has no protobuf form")
    if "" in children:
        return lambda value: _field(children[""], _message(value)) or []
    sent = {name: field for name, field in children.items() if field.numbers}

    def read(value: Value) -> Json:
        messages: dict[tuple[int, ...], Message] = {(): _message(value)}
        result = {}
        for name, field in sent.items():
            *outer, _ = field.numbers
            for depth in range(1, len(outer) + 1):  # in protobuf, each embedded Go struct is a nested message
                *above, number = path = field.numbers[:depth]
                if path not in messages:
                    messages[path] = _message(_last(messages[tuple(above)], number))
            child = _field(field, messages[tuple(outer)])
            if field.always or not _is_omitted(field, child):
                result[name] = child
        return result

    return read


def _field(field: FieldType, message: Message) -> Any:
    """Return the JSON value of a field. The value is None for an unset pointer, an empty list or an empty map."""
    type, values = field.type, message.get(field.numbers[-1])
    if values is None and (field.pointer or type == "[]uint8"):
        return None
    if type.startswith(_LIST) and type != "[]uint8":
        return [_reader(type.removeprefix(_LIST))(element) for element in values or ()] or None
    if type.startswith(_MAP):
        entries = map(_message, values or ())
        read = _reader(type.removeprefix(_MAP))
        return {_string(_last(entry, 1)): read(_last(entry, 2)) for entry in entries} or None
    return _reader(type)(values[-1] if values else None)


def _is_omitted(field: FieldType, value: Any) -> bool:
    """Return whether Go omits a value from JSON because of `omitempty` or `omitzero`."""
    if value is None:
        return field.pointer or field.omitzero or field.type.startswith((_LIST, _MAP))
    return not field.pointer and field.type in _SCALARS and not value


def _string(value: Value) -> str:
    return str(_bytes(value), "utf-8")


def _integer(value: Value) -> int:
    if isinstance(value, memoryview):
        raise ProtobufError("expected a number, got bytes")
    return value - (1 << 64) if value and value >> 63 else value or 0


def _float(value: Value) -> float:
    number: float = struct.unpack("<d", _bytes(value))[0] if value is not None else 0.0
    return number


def _json(value: Value) -> Any:
    """Decode a message whose field 1 contains JSON text."""
    text = _bytes(_last(_message(value), 1))
    return documents.read(text) if text else None


def _timestamp(value: Value) -> tuple[int, int] | None:
    """Return a timestamp as seconds and nanoseconds since 1970, or None for Go's zero time."""
    message = _message(value)
    return (_integer(_last(message, 1)), _integer(_last(message, 2))) if message else None


def _time(value: Value) -> str | None:
    moment = _timestamp(value)
    return None if moment is None else rfc3339(moment[0])


def _micro_time(value: Value) -> str | None:
    moment = _timestamp(value)
    return None if moment is None else format_micro_time(moment[0] * 1_000_000 + moment[1] // 1000)


def _int_or_string(value: Value) -> int | str:
    message = _message(value)
    return _string(_last(message, 3)) if _integer(_last(message, 1)) else _integer(_last(message, 2))


def _schema_or(other: Callable[[Message], Any], *, schema: int) -> Reader:
    """Return the function that decodes a union type, which holds either a JSON schema or some other value.

    :param other: the function that decodes the message if the message holds no JSON schema
    :param schema: the number of the protobuf field that holds the JSON schema
    """

    def read(value: Value) -> Any:
        message = _message(value)
        return _reader(_SCHEMA)(_last(message, schema)) if schema in message else other(message)

    return read


_SCALARS: dict[str, Reader] = {
    "[]uint8": lambda value: base64.b64encode(_bytes(value)).decode(),
    "bool": lambda value: bool(_integer(value)),
    "float64": _float,
    "int32": _integer,
    "int64": _integer,
    "string": _string,
}
_SPECIAL: dict[str, Reader] = {
    **_SCALARS,
    "apiextensions.v1.JSON": _json,
    "apiextensions.v1.JSONSchemaPropsOrArray": _schema_or(
        lambda message: [_reader(_SCHEMA)(element) for element in message.get(2, ())] or None, schema=1
    ),
    "apiextensions.v1.JSONSchemaPropsOrBool": _schema_or(lambda message: bool(_integer(_last(message, 1))), schema=2),
    "apiextensions.v1.JSONSchemaPropsOrStringArray": _schema_or(
        lambda message: [_string(element) for element in message.get(2, ())] or None, schema=1
    ),
    "intstr.IntOrString": _int_or_string,
    "meta.v1.FieldsV1": _json,
    "meta.v1.MicroTime": _micro_time,
    "meta.v1.Time": _time,
    "resource.Quantity": lambda value: _string(_last(_message(value), 1)) or "0",
    "runtime.RawExtension": _json,
}
"""The decoding functions for Go types with a special JSON form, that is, other than an object with the Go fields."""
