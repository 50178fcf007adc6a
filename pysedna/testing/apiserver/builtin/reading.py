"""Decodes objects of built-in kinds according to their Go types, as the API server does.

A value of the wrong JSON type raises a 400 error, null counts as absent, and unknown fields are dropped. The result
looks as if Go had encoded the object again: struct fields are present even if they are empty, and most other empty
fields are omitted.
"""

import base64
import binascii
import builtins
import re
from collections.abc import Callable
from functools import cache
from typing import Any

from informers import BadRequestError, Json
from informers.objects import exact_quantity
from pysedna.testing.apiserver.builtin.types import fields, type_of
from pysedna.testing.apiserver.store.failures import quote
from pysedna.testing.apiserver.store.types import ResourceType

type Reader = Callable[[Any, Place], Any]
_METADATA = "meta.v1.ObjectMeta"
_MANAGED_FIELDS = "[]meta.v1.ManagedFieldsEntry"
_SCHEMA = "apiextensions.v1.JSONSchemaProps"
_LIST, _MAP = "[]", "map[string]"
_TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)")
_MICRO_TIME = re.compile(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}(Z|[+-]\d\d:\d\d)")
_BAD_QUANTITY = "quantities must match the regular expression '^([+-]?[0-9.]+)([eEinumkKMGTP]*[-+]?[0-9]*)$'"
_JSON_NAMES = {str: "string", int: "number", float: "number", bool: "bool", list: "array", dict: "object"}
_ZERO: dict[str, Any] = {"string": "", "[]uint8": "", "bool": False, "int32": 0, "int64": 0, "float64": 0.0}
"""The zero values that replace a null item of a list or map. For all other types, null becomes an empty object."""
_ZERO_STRUCTS = {"intstr.IntOrString": 0, "meta.v1.MicroTime": None, "meta.v1.Time": None, "resource.Quantity": "0"}
"""The zero values of the Go structs that are encoded as a scalar in JSON."""
_UNCHECKED = {"string": str, "bool": bool}
"""Maps a Go type to a Python class. Every instance of the class is valid for the Go type, and needs no decoding."""


type Place = "tuple[Place | list[str], str | int, str]"
"""The position of a value in an object, as a tuple of three items.

The three items are the `Place` of the enclosing value, the value's field name or index, and the Go type that declares
the field. The top-level object has no enclosing value, so the first item of its `Place` has another use. That item is a
list, to which the decoder appends the path of each unknown field that it drops.
"""


class _Unreadable(ValueError):
    """A value cannot be decoded. The message has the same wording as in Go's decoder."""


def read(resource: ResourceType, obj: Json, old: Json | None = None) -> tuple[Json, list[str]]:
    """Return a copy of an object as the API server decodes it, and the paths of the dropped fields.

    `old` is the object before the write, if there is one. After a patch, `obj` shares its unchanged top-level fields
    with `old`, and these fields are not decoded again. For custom resources only the metadata is decoded, because the
    other fields depend on the CRD's schema. Raises BadRequestError if a value cannot be decoded.
    """
    dropped: list[str] = []
    type = type_of(resource.api_version, resource.kind)
    try:
        if type is None:
            place = ((dropped, "", resource.kind), "metadata", resource.kind)
            metadata = _reader(_METADATA)({} if obj.get("metadata") is None else obj["metadata"], place)
            result = {**obj, "metadata": metadata}
        else:
            same = {name: value for name, value in obj.items() if name in old and value is old[name]} if old else {}
            new = {name: value for name, value in obj.items() if name not in same} if same else obj
            result = {**_reader(type)(new, (dropped, "", resource.kind)), **same}
    except _Unreadable as error:
        text = f'{resource.kind} in version "{resource.version}" cannot be handled as a {resource.kind}: {error}'
        raise BadRequestError(text) from None
    return result, sorted(dropped)


def read_metadata(metadata: Any, path: str) -> tuple[Json, list[str]]:
    """Return the metadata of an embedded resource as the API server decodes it, and the paths of the dropped fields.

    Raises ValueError if a value cannot be decoded.
    """
    dropped: list[str] = []
    result = _reader(_METADATA)({} if metadata is None else metadata, (dropped, path, _METADATA))
    return {name: value for name, value in result.items() if value is not None}, dropped


@cache
def _reader(type: str) -> Reader:
    """Return the function that decodes values of a Go type."""
    special = _SPECIAL.get(type)
    if special is not None:
        return special
    if type.startswith(_LIST):
        return _list_of(type, _reader(type.removeprefix(_LIST)))
    if type.startswith(_MAP):
        return _map_of(type, _reader(type.removeprefix(_MAP)))
    declared = fields(type)
    if declared is None:
        return _anything
    return _reader(declared[""].type) if "" in declared else _struct(type)


def _struct(type: str) -> Reader:
    def read(value: Any, place: Place) -> Json:
        if not isinstance(value, dict):
            raise _mismatch(value, place, type)
        plan = _plan(type)
        result = dict(empty(type))
        for name, content in value.items():
            rule = plan.get(name)
            if rule is None:
                _drop((place, name, type))
            elif content is not None:
                reader, exact, optional = rule
                if content.__class__ is not exact:
                    content = reader(content, (place, name, type))
                if content or not optional:
                    result[name] = content
        return _with_addresses(result) if type == "core.v1.PodStatus" else result

    return read


def _with_addresses(status: Json) -> Json:
    """Return a pod's status, adjusted so that `podIP` is the first entry of `podIPs`."""
    addresses = status.get("podIPs") or []
    if "podIP" in status:
        if not addresses or addresses[0].get("ip") != status["podIP"]:
            status["podIPs"] = [{"ip": status["podIP"]}]
    elif addresses:
        status["podIP"] = addresses[0].get("ip", "")
    return status


@cache
def _plan(type: str) -> dict[str, tuple[Reader, builtins.type | None, bool]]:
    """Return how to decode each field of a Go type.

    Each tuple holds three items: the function that decodes the field, the Python class whose values need no decoding
    (or None), and whether the field is omitted when it is empty.
    """
    return {
        name: (
            _reader(field.type),
            _UNCHECKED.get(field.type),
            not (field.pointer or field.always or _is_struct(field.type) or field.type == _MANAGED_FIELDS),
        )
        for name, field in (fields(type) or {}).items()
    }


@cache
def empty(type: str) -> Json:
    """Return the zero value of a struct as Go encodes it in JSON.

    The result contains the nested structs, and the scalar fields that lack `omitempty`. Go also writes null for the
    lists and maps that lack `omitempty`. These nulls are left out here, because Python clients do not expect them.
    """
    found: Json = {}
    for name, field in (fields(type) or {}).items():
        if field.pointer or field.omitzero:
            continue
        if _is_struct(field.type):
            found[name] = empty(field.type)
        elif field.type in _ZERO_STRUCTS:
            found[name] = _ZERO_STRUCTS[field.type]
        elif field.always and field.type in _ZERO:
            found[name] = _ZERO[field.type]
    return found


def _is_struct(type: str) -> bool:
    declared = fields(type)
    return declared is not None and "" not in declared


def _list_of(type: str, item: Reader) -> Reader:
    zero = _ZERO.get(type.removeprefix(_LIST), {})

    def read(value: Any, place: Place) -> list[Any]:
        if not isinstance(value, list):
            raise _mismatch(value, place, type)
        return [
            zero if element is None else item(element, (place, index, place[2])) for index, element in enumerate(value)
        ]

    return read


def _map_of(type: str, item: Reader) -> Reader:
    zero = _ZERO.get(type.removeprefix(_MAP), {})

    def read(value: Any, place: Place) -> Json:
        if not isinstance(value, dict):
            raise _mismatch(value, place, type)
        return {name: zero if element is None else item(element, place) for name, element in value.items()}

    return read


def _scalar(type: str, *allowed: type) -> Reader:
    def read(value: Any, place: Place) -> Any:
        # True is an int in Python, but not in JSON.
        if value.__class__ not in allowed:
            raise _mismatch(value, place, type)
        return value

    return read


def _integer(type: str, bits: int) -> Reader:
    limit = 1 << (bits - 1)

    def read(value: Any, place: Place) -> Any:
        if value.__class__ is not int or not -limit <= value < limit:
            raise _mismatch(value, place, type)
        return value

    return read


def _time(value: Any, place: Place) -> Any:
    return _check_pattern(value, place, "Time", _TIME, "2006-01-02T15:04:05Z07:00")


def _micro_time(value: Any, place: Place) -> Any:
    return _check_pattern(value, place, "MicroTime", _MICRO_TIME, "2006-01-02T15:04:05.000000Z07:00")


def _check_pattern(value: Any, place: Place, type: str, pattern: re.Pattern[str], layout: str) -> Any:
    if not isinstance(value, str):
        raise _mismatch(value, place, "string")
    if not pattern.fullmatch(value):
        raise _Unreadable(f'parsing time {quote(value)} as "{layout}": cannot parse {quote(value)}')
    return value


def _quantity(value: Any, place: Place) -> Any:
    try:
        exact_quantity(value)
    except ValueError:
        raise _Unreadable(_BAD_QUANTITY) from None
    return str(value)


def _managed_fields(value: Any, place: Place) -> Any:
    """Check that `managedFields` is a list, and return it without decoding its entries.

    Decoding is skipped because the list is long and seldom changes. The entries are validated later, by
    `pysedna.testing.apiserver.apply.managers`.
    """
    if not isinstance(value, list):
        raise _mismatch(value, place, _MANAGED_FIELDS)
    return value


def _bytes(value: Any, place: Place) -> Any:
    if not isinstance(value, str):
        raise _mismatch(value, place, "[]uint8")
    try:
        base64.b64decode(value.replace("\n", "").replace("\r", ""), validate=True)
    except binascii.Error, ValueError:
        legal = re.match(r"[A-Za-z0-9+/\r\n]*", value)
        raise _Unreadable(f"illegal base64 data at input byte {legal.end() if legal else 0}") from None
    return value


def _nested_schema(value: Any, place: Place) -> Any:
    """Decode a field that holds either a JSON schema or something else (a list or a bool).

    Go decodes such a field with a separate decoder, which does not report unknown fields inside the nested schema.
    This function does not report them either.
    """
    return _reader(_SCHEMA)(value, ([], _path(place), _SCHEMA)) if isinstance(value, dict) else value


def _anything(value: Any, place: Place) -> Any:
    return value


def _path(place: Place, *, indexes: bool = True) -> str:
    """Return the path of a position in an object, such as `spec.containers[0].image`.

    With `indexes=False`, list indexes are omitted, as in the messages of Go's decoder.
    """
    around, name, _ = place
    if isinstance(around, list):
        return str(name)
    above = _path(around, indexes=indexes)
    if isinstance(name, int):
        return f"{above}[{name}]" if indexes else above
    return f"{above}.{name}" if above else name


def _drop(place: Place) -> None:
    """Add the path of an unknown field to the list of dropped fields, which the outermost `Place` holds."""
    around = place[0]
    while not isinstance(around, list):
        around = around[0]
    around.append(_path(place))


def _mismatch(value: Any, place: Place, type: str) -> _Unreadable:
    found = _JSON_NAMES[value.__class__]
    if found == "number" and type in ("int32", "int64"):
        found = f"number {value}"
    field = _path(place, indexes=False)
    where = f"Go struct field {_short(place[2])}.{field}" if field else "Go value"
    return _Unreadable(f"json: cannot unmarshal {found} into {where} of type {_go(type)}")


def _short(type: str) -> str:
    """Return the name of a type without its package: `core.v1.EnvVar` -> `EnvVar`."""
    return type.rpartition(".")[2]


def _go(type: str) -> str:
    """Return the type as Go prints it: `[]core.v1.Container` -> `[]v1.Container`."""
    return re.sub(r"\w+\.(v\d\w*\.)", r"\1", type)


_SPECIAL: dict[str, Reader] = {
    _MANAGED_FIELDS: _managed_fields,
    f"{_SCHEMA}OrArray": _nested_schema,
    f"{_SCHEMA}OrBool": _nested_schema,
    "[]uint8": _bytes,
    "bool": _scalar("bool", bool),
    "float64": _scalar("float64", float, int),
    "int32": _integer("int32", 32),
    "int64": _integer("int64", 64),
    "intstr.IntOrString": _scalar("intstr.IntOrString", int, str),
    "meta.v1.MicroTime": _micro_time,
    "meta.v1.Time": _time,
    "resource.Quantity": _quantity,
    "string": _scalar("string", str),
}
"""The decoding functions for Go types that need special rules, or that are not an ordinary struct, list or map."""
