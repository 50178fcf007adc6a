"""Models: classes that stand for a kind, and their conversion from and to JSON. Pure functions.

A model is a model or resource of lightkube, a model of the official client, or a msgspec struct, dataclass or pydantic
model with a class attribute ``api_version``. They are recognized by their attributes, so none of these libraries is
imported here.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterable, Mapping
from functools import lru_cache
from types import SimpleNamespace
from typing import TYPE_CHECKING, Annotated, Any, TypeAlias, cast

import msgspec

from informers.errors import MalformedObjectError
from informers.key import Model
from informers.kinds import GroupVersionKind
from informers.objects.client_models import official_kind
from informers.objects.object import Object
from informers.objects.timestamps import format_micro_time, parse_micro_time
from informers.objects.views import plain
from informers.redaction import brief_repr
from informers.support.arguments import checked, expect
from workqueue.arguments import Rule

if TYPE_CHECKING:  # type variables have defaults only since Python 3.13
    from typing_extensions import TypeVar

    ModelT = TypeVar("ModelT", default=Object)
else:
    from typing import TypeVar

    ModelT = TypeVar("ModelT")


KIND_RULE = Rule(
    'a kind (a model class, or a pair such as ("apps/v1", "Deployment"); a class of your own needs a class attribute '
    "api_version)",
    lambda value: _parse_kind(value) is not None,
)
Kind: TypeAlias = Annotated[type[Any] | tuple[str, str], KIND_RULE]
"""A model class, or a pair (api_version, kind)."""

OBJECT = Rule(
    "an informers.Object, a model or a dict",
    lambda value: isinstance(value, Mapping) or (hasattr(value, "metadata") and not isinstance(value, type)),
)
ObjectLike: TypeAlias = Annotated[Mapping[str, Any] | Model, OBJECT]
"""A Kubernetes object in any form: an `Object`, an instance of a model class, or a dict."""

# The server requires six digits after the second in these fields, but encoders omit them if they are all 0.
_MICRO_TIMES = {
    "Event": ["eventTime", "series.lastObservedTime"],
    "Lease": ["spec.acquireTime", "spec.renewTime"],
    "LeaseCandidate": ["spec.pingTime", "spec.renewTime"],
}


def kind_of(kind: Kind) -> GroupVersionKind:
    """Return the kind that a class stands for, like controller-runtime's ``GVKForObject``.

    >>> import msgspec
    >>> class Widget(msgspec.Struct):
    ...     api_version = "example.com/v1"
    >>> kind_of(Widget)
    GroupVersionKind(api_version='example.com/v1', kind='Widget')

    :param kind: a model class, or a pair (api_version, kind). A class of your own stands for the kind of its name,
        unless it has a class attribute ``kind``
    :raises TypeError: it is neither
    """
    if (parsed := _parse_kind(kind)) is None:
        raise TypeError(f"kind: expected {KIND_RULE.expected}, got {brief_repr(kind)}")
    return parsed


def _parse_kind(kind: Any) -> GroupVersionKind | None:
    match _declared_kind(kind) if isinstance(kind, type) else kind:
        case str(api_version), str(name) if api_version.islower() and name:  # which rejects ("Pod", "v1")
            return GroupVersionKind(api_version, name)
    return None


def as_kind(api_version: Kind | str, kind: str | None = None) -> GroupVersionKind:
    """Like `kind_of`, but also accepts two strings."""
    given: Any = api_version if kind is None else (api_version, kind)
    return kind_of(given)


@lru_cache(maxsize=1024)
def _declared_kind(cls: type[Any]) -> tuple[str, str] | None:
    if isinstance(api_version := getattr(cls, "api_version", None), str):
        kind = getattr(cls, "kind", None)
        return api_version, kind if isinstance(kind, str) else cls.__name__
    for base in cls.__mro__:
        if base.__module__.startswith("kubernetes.client.") and "kind" in getattr(base, "attribute_map", ()):
            return official_kind(base.__name__)
        if base.__module__.startswith("lightkube.models.") and (set_kind := vars(base).get("__post_init__")):
            set_kind(instance := SimpleNamespace())  # a real instance would need all required fields
            return instance.apiVersion, instance.kind
    return None


def kind_name(obj: object) -> str:
    """Return the kind that an object or a model class declares, such as "Pod"; "" if it declares none."""
    if isinstance(obj, Mapping):
        kind = obj.get("kind") or ""
        return "" if kind == "PartialObjectMetadata" else str(kind)
    cls: Any = obj if isinstance(obj, type) else type(obj)
    return declared[1] if (declared := _declared_kind(cls)) else ""


def expect_field(obj: object, path: str) -> None:
    """Raise TypeError if `obj` is a model whose class lacks a field, such as "metadata.ownerReferences".

    A model drops the fields that its class lacks. A helper that reads such a field would conclude that it is empty.
    """
    section, _, name = path.partition(".")
    fields = None if isinstance(obj, Mapping) else getattr(obj, section, None)
    if fields is not None and not isinstance(fields, Mapping):
        in_snake_case = re.sub(r"[A-Z]", lambda letter: f"_{letter[0].lower()}", name)
        has_field = hasattr(fields, name) or hasattr(fields, in_snake_case)
        expect(has_field, "obj", f"a model with a field for {path}, or the untyped object", obj)


def from_object(obj: Mapping[str, Any], cls: type[ModelT]) -> ModelT:
    """Return a new model of an object. Fields that the class does not know are skipped.

    :param obj: an `Object` or a manifest
    :param cls: a model class; or `Object`, which needs no conversion
    :raises MalformedObjectError: the object does not match the class; the message has the path
    """
    obj = Object.from_dict(obj)
    return cast(ModelT, obj) if cls is Object else obj.decode(cls)


def as_mapping(obj: object) -> Mapping[str, Any]:
    """Return the fields of an object under their names in JSON. A mapping is not copied. Raises TypeError."""
    if isinstance(obj, Mapping):
        return obj
    checked.value(obj, "obj", OBJECT)
    return to_json(obj)


def as_object(obj: ObjectLike, argument: str = "obj") -> Object:
    """Return an object in any form as an `Object`. Every helper that takes an object uses this or `as_mapping`.

    Raises TypeError for any other value, and MalformedObjectError for an object without metadata.
    """
    if isinstance(obj, Object):
        return obj
    checked.value(obj, argument, OBJECT)
    try:
        return Object.from_dict(to_json(obj))
    except MalformedObjectError as error:
        raise MalformedObjectError(f"{argument}: {error}") from None


def to_json(model: object) -> dict[str, Any]:
    """Return a model as a new dict of plain data, with apiVersion and kind if its class stands for a kind.

    Fields that are None are omitted. In a dict, None is kept.

    :param model: a model or a part of one; or a mapping, which may contain models
    :raises TypeError: it cannot be converted to a JSON object
    """
    data = _to_builtins(model)
    if not isinstance(data, dict):
        raise TypeError(f"model: expected a model or a mapping, got {type(model).__name__}")
    if (declared := _declared_kind(cast(Any, type(model)))) is None:
        return data
    api_version, kind = declared
    for path in _MICRO_TIMES.get(kind, ()):
        section, _, name = path.rpartition(".")
        fields = data.get(section, {}) if section else data
        if (micros := parse_micro_time(fields.get(name))) is not None:
            fields[name] = format_micro_time(micros)
    if data.get("status") == {} and _omits_empty_status(cast(Any, type(model))):
        del data["status"]
    data.pop("api_version", None)  # a dataclass with an annotation on it has it as a field
    return data | {"apiVersion": data.get("apiVersion") or api_version, "kind": data.get("kind") or kind}


def _omits_empty_status(cls: type[Any]) -> bool:
    """Whether a struct omits its defaults, and creates that of its status. msgspec does not recognize such a one."""
    return (
        issubclass(cls, msgspec.Struct)
        and cls.__struct_config__.omit_defaults
        and any(field.name == "status" and callable(field.default_factory) for field in msgspec.structs.fields(cls))
    )


def _to_builtins(value: Any) -> Any:
    if isinstance(value, Object):
        return value.to_dict()
    encoded = _encode(value)
    data = msgspec.json.decode(encoded)  # `msgspec.to_builtins` would keep tuples
    if b"null" in encoded:
        _omit_none(value, data)
    return data


def _encode_foreign(value: Any) -> Any:
    if hasattr(type(value), "attribute_map"):  # the official client
        fields = {key: getattr(value, name) for name, key in value.attribute_map.items()}
        return {key: field for key, field in fields.items() if field is not None}
    if hasattr(type(value), "model_dump"):  # pydantic
        return value.model_dump(mode="json", by_alias=True, exclude_none=True)
    return plain(value)


_encode = msgspec.json.Encoder(enc_hook=_encode_foreign).encode


def _omit_none(value: Any, data: Any) -> None:
    """Remove from `data`, the JSON of `value`, all fields of structs and dataclasses that are None."""
    if isinstance(data, list) and isinstance(value, list | tuple):
        for item, encoded in zip(value, data, strict=True):
            _omit_none(item, encoded)
    elif isinstance(data, dict) and isinstance(value, Mapping):
        for key, item in value.items():
            _omit_none(item, data.get(key))
    elif isinstance(data, dict):
        for name, key in _field_names(value):
            if (encoded := data.get(key)) is None:
                data.pop(key, None)
            elif encoded and isinstance(encoded, (dict, list)):
                _omit_none(getattr(value, name), encoded)


def _field_names(value: Any) -> Iterable[tuple[str, str]]:
    """Return the names of the fields of a struct or dataclass, in Python and in JSON."""
    if hasattr(value, "__struct_fields__"):
        return zip(value.__struct_fields__, value.__struct_encode_fields__, strict=True)
    return [(field.name, field.name) for field in dataclasses.fields(value)] if dataclasses.is_dataclass(value) else ()
