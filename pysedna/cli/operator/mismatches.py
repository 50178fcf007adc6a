"""Finds fields that a class declares but its hand-written CRD schema lacks. Does no I/O.

The API server drops such fields, so the operator would always read their default values.
"""

import dataclasses
import re
from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from types import NoneType
from typing import Any, get_args

import msgspec

from informers import Json
from workqueue.type_hints import alternatives, field_hints, origin_of

_IN_EVERY_KIND = ("apiVersion", "api_version", "kind", "metadata")
# If a class inherits a field from one of the packages below, we do not report that the CRD lacks the field. The fields
# of pysedna's `Status` are optional in a CRD. The models of lightkube and of the Kubernetes client may have fields that
# were added to Kubernetes after the CRD was written.
_LIBRARIES = ("pysedna.controller.", "lightkube.", "kubernetes.")


def mismatches(cls: type, schema: Json) -> list[str]:
    """Return a message for each field of `cls` that is missing from `schema`, with advice on how to fix it.

    `schema` is the openAPIV3Schema of the class's kind.
    """
    return list(_compare(cls, schema, ""))


def _compare(hint: Any, schema: Json, path: str) -> Iterator[str]:
    """Compare each member of a union such as ``A | B``, and report on the member that matches the schema best."""
    members = (member for member in alternatives(hint) if member is not NoneType)
    yield from min((list(_compare_member(member, schema, path)) for member in members), key=len, default=[])


def _compare_member(hint: Any, schema: Json, path: str) -> Iterator[str]:
    origin, arguments = origin_of(hint), get_args(hint)
    if not isinstance(origin, type):
        return
    if arguments and issubclass(origin, Mapping):
        if isinstance(values := schema.get("additionalProperties"), dict):
            yield from _compare(arguments[-1], values, f"{path}[]")
    elif arguments and issubclass(origin, Collection):
        if "items" in schema:
            yield from _compare(arguments[0], schema["items"], f"{path}[]")
    else:
        yield from _compare_fields(origin, schema, path)


def _compare_fields(cls: type, schema: Json, path: str) -> Iterator[str]:
    properties = schema.get("properties") or {}
    is_closed = properties and not schema.get("x-kubernetes-preserve-unknown-fields")
    for name, key, hint in _fields(cls):
        if (not path and key in _IN_EVERY_KIND) or _is_from_library(cls, name):
            continue
        actual = key if key in properties else next((each for each in properties if _fold(each) == _fold(key)), None)
        problem = f"{cls.__name__}.{name} stands for {f'{path}.{key}'.lstrip('.')}"
        if actual is None:
            if is_closed:
                yield f"{problem}, which the CRD lacks, so the server drops it: add it to the CRD, or remove it"
            continue
        if actual != key:
            yield f"{problem}, but the CRD calls it {actual}: {_fix(cls, name, actual)}"
        yield from _compare(hint, properties[actual], f"{path}.{actual}")


def _fields(cls: type) -> list[tuple[str, str, Any]]:
    """Return a tuple (Python name, JSON name, type) for each field of a class."""
    with suppress(NameError):  # an annotation that cannot be resolved is reported later, when an object is decoded
        if issubclass(cls, msgspec.Struct):
            return [(field.name, field.encode_name, field.type) for field in msgspec.structs.fields(cls)]
    if dataclasses.is_dataclass(cls):
        hints = field_hints(cls)
        return [(field.name, field.name, hints[field.name]) for field in dataclasses.fields(cls)]
    model: Any = cls
    if not hasattr(model, "model_fields"):
        return []
    model.model_rebuild(raise_errors=False)  # its fields may still lack names from further down
    return [(name, field.alias or name, field.annotation) for name, field in model.model_fields.items()]


def _is_from_library(cls: type, name: str) -> bool:
    bases = (base for base in cls.__mro__ if base.__module__.startswith(_LIBRARIES))
    return any(name in getattr(base, "__struct_fields__", ()) for base in bases)


def _fold(name: str) -> str:
    return re.sub(r"[-_]", "", name).lower()


def _fix(cls: type, name: str, actual: str) -> str:
    if not issubclass(cls, msgspec.Struct):
        return f'give it Field(alias="{actual}")' if hasattr(cls, "model_fields") else f"rename it to {actual}"
    if re.sub(r"_(.)", lambda match: match[1].upper(), name) == actual:
        return f'add rename="camel" to the class {cls.__name__}'
    return f'give it msgspec.field(name="{actual}")'
