"""Converts objects between the versions of a custom kind, and configures CRDs to use the conversion webhook.

As in controller-runtime, one version of a kind is the hub, and each other version (a spoke) converts to and from it.
The user's functions convert the fields that differ between the versions. This module copies everything else.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass
from functools import cache
from typing import Any

import msgspec

from informers import Json, MalformedObjectError, kind_of, to_json
from informers.objects import from_object
from informers.support import checked
from pysedna.controller.webhooks.configurations import with_path
from pysedna.controller.webhooks.partial import convert_partial
from pysedna.crds.definition import without_descriptions
from pysedna.crds.structural import structural_schema

CONVERSION_PATH = "/convert"


@checked
@dataclass(frozen=True, slots=True)
class Conversion:
    """The functions that convert between two versions of a kind. See `Manager.conversion`.

    :param hub: the class of the version that all others convert to and from
    :param spoke: the class of another version of the same kind
    :param to_hub: converts an instance of `spoke` to an instance of `hub`
    :param from_hub: converts an instance of `hub` to an instance of `spoke`
    :raises TypeError: a class is not the model of a kind, or a function is missing or async
    :raises ValueError: the classes are not two versions of one kind
    """

    hub: type[Any]
    spoke: type[Any]
    _: KW_ONLY
    to_hub: Callable[[Any], Any]
    from_hub: Callable[[Any], Any]

    def __post_init__(self) -> None:
        if _name(self.hub) != _name(self.spoke):
            raise ValueError(f"spoke: expected a version of {_name(self.hub)}, got {_name(self.spoke)}")
        if _version(self.hub) == _version(self.spoke):
            raise ValueError(f"spoke: expected a version other than that of the hub, got {_version(self.spoke)}")


def check_addition(conversions: Iterable[Conversion], new: Conversion) -> None:
    """Raise ValueError if `new` conflicts with one of the existing `conversions`.

    A kind can have only one hub (the version that all others convert to and from), and only one conversion for each
    other version.
    """
    name = _name(new.hub)
    for known in _of_kind(conversions, name):
        if _version(known.hub) != _version(new.hub):
            raise ValueError(f"hub: {name} already has the hub {_version(known.hub)}, got {_version(new.hub)}")
        if _version(known.spoke) == _version(new.spoke):
            raise ValueError(f"spoke: {name} already has a conversion for {_version(new.spoke)}")


def with_conversion_webhook(
    definitions: Iterable[Mapping[str, Any]], conversions: Sequence[Conversion], client_config: Mapping[str, Any]
) -> list[Json]:
    """Return the CRDs, with ``spec.conversion`` set in each CRD whose kind has conversions.

    :param client_config: a ``WebhookClientConfig`` with a ``url`` or a ``service``; the path is added to it
    :raises ValueError: see `check_conversions`
    """
    result = [dict(definition) for definition in definitions]
    check_conversions(result, conversions)
    webhook = {"conversionReviewVersions": ["v1"], "clientConfig": with_path(client_config, CONVERSION_PATH)}
    for definition in result:
        if _of_kind(conversions, _defined_name(definition)):
            definition["spec"] = {**definition["spec"], "conversion": {"strategy": "Webhook", "webhook": webhook}}
    return result


def check_conversions(definitions: Iterable[Mapping[str, Any]], conversions: Sequence[Conversion]) -> None:
    """Raise ValueError if a CRD version lacks a required conversion, or if a conversion uses an undefined version."""
    by_name = {_defined_name(definition): definition for definition in definitions}
    for conversion in conversions:
        if _name(conversion.hub) not in by_name:
            call = f"crd({conversion.hub.__name__}, versions=[{conversion.spoke.__name__}])"
            raise ValueError(f"{_name(conversion.hub)} has a conversion but no CRD: add CRD = {call}")
    for name, definition in by_name.items():
        defined = [version["name"] for version in definition["spec"]["versions"]]
        converted = {_version(cls): cls for each in _of_kind(conversions, name) for cls in (each.hub, each.spoke)}
        for version, cls in converted.items():
            if version not in defined:
                raise ValueError(
                    f"{name} has a conversion for {version}, but its CRD has only {', '.join(defined)}: "
                    f"add {cls.__name__} to crd(..., versions=[...])"
                )
        missing = [version for version in defined if version not in converted]
        if missing and (converted or needs_conversion(definition)):
            raise ValueError(
                f"{name} needs a conversion for {', '.join(missing)}, because its versions differ: "
                "call manager.conversion(Hub, Spoke, to_hub=..., from_hub=...) in setup"
            )


def needs_conversion(definition: Mapping[str, Any]) -> bool:
    """Return whether a CRD has the conversion strategy Webhook, but no webhook is configured in it."""
    conversion = definition["spec"].get("conversion") or {}
    return conversion.get("strategy") == "Webhook" and not conversion.get("webhook")


def convert(obj: Json, api_version: str, conversions: Iterable[Conversion]) -> Json:
    """Return `obj` converted to `api_version`. `obj` itself is not changed.

    All conversions lead to or from one version, the hub. If neither the object's version nor `api_version` is the hub,
    the object is converted in two steps, through the hub. Exceptions from the conversion functions propagate.

    :raises LookupError: there is no conversion for one of the versions
    :raises MalformedObjectError: the object, or what a function returns, does not match its class
    :raises TypeError: a function returns an instance of the wrong class
    """
    if obj["apiVersion"] == api_version:
        return obj
    name = f"{obj['kind']}.{obj['apiVersion'].partition('/')[0]}"
    known = _of_kind(conversions, name)
    spokes = {kind_of(conversion.spoke).api_version: conversion for conversion in known}
    hubs = {kind_of(conversion.hub).api_version for conversion in known}
    for version in (obj["apiVersion"], api_version):
        if version not in spokes and version not in hubs:
            raise LookupError(f"{name} has no conversion for {version}")
    if first := spokes.get(obj["apiVersion"]):
        obj = _call(first.to_hub, obj, first.spoke, first.hub)
    if second := spokes.get(api_version):
        obj = _call(second.from_hub, obj, second.hub, second.spoke)
    return obj


def encode(model: object) -> Json:
    """Encode a model like `to_json`, but keep None in nullable fields.

    `to_json` omits fields that are None. The API server would fill in the default value of an omitted field, so an
    explicit null would not survive the conversion.
    """
    cls: type = type(model)
    data = to_json(model)
    if hasattr(model, "model_dump"):  # pydantic
        with_nulls = model.model_dump(mode="json", by_alias=True)
    else:
        with_nulls = msgspec.json.decode(msgspec.json.encode(model))
    _restore_nulls(data, with_nulls, _schema(cls))
    return data


def _restore_nulls(data: Any, with_nulls: Any, schema: Json) -> None:
    if isinstance(data, list):
        for item, full in zip(data, with_nulls, strict=True):
            _restore_nulls(item, full, schema.get("items", {}))
    elif isinstance(data, dict):
        for name, full in with_nulls.items():
            field = schema.get("properties", {}).get(name) or schema.get("additionalProperties", {})
            if full is None and field.get("nullable"):
                data[name] = None
            _restore_nulls(data.get(name), full, field)


def _call(function: Callable[[Any], Any], obj: Json, source: type, target: type) -> Json:
    """Convert an object with the user's function. Carry over the metadata and, where possible, the status."""
    try:
        argument: object = from_object(obj, source)
    except MalformedObjectError:
        if (partial := convert_partial(obj, _schema(source), _schema(target))) is None:
            raise
        return {"apiVersion": kind_of(target).api_version, "kind": obj["kind"], **partial}
    before = encode(argument)
    returned = function(argument)
    called = getattr(function, "__name__", "the conversion function")
    if returned.__class__ is not target:  # not isinstance, because a subclass may be the model of another version
        raise TypeError(f"{called} must return a {target.__name__}, got {type(returned).__name__}")
    result = encode(returned)
    result["metadata"] = _metadata(obj, before, to_json(argument), result)
    try:
        from_object(result, target)  # validate here, because the API server does not validate converted objects
    except MalformedObjectError as error:
        raise MalformedObjectError(f"{called} returned an invalid object: {error}") from None
    status = result.pop("status", None)
    unset = encode(from_object(result, target)).get("status")
    if "status" in obj and status in (unset, before.get("status")) and _same_status_schema(source, target):
        return {**result, "status": obj["status"]}
    return result if status == unset else {**result, "status": status}


def _metadata(obj: Json, before: Json, after: Json, result: Json) -> Json:
    """Return the metadata of `obj`, with the conversion function's changes to labels and annotations.

    The API server allows a conversion to change only the labels and annotations in the metadata.

    :param obj: the object that the API server sent. Labels and annotations that its model class drops are restored
        from `obj`
    :param before: the argument of the conversion function, as JSON, before the call
    :param after: the same argument after the call, since the function may modify its argument
    :param result: the return value of the conversion function
    """
    metadata = dict(obj.get("metadata", {}))
    for field in ("labels", "annotations"):
        given, left, returned = (part.get("metadata", {}).get(field, {}) for part in (before, after, result))
        undeclared = {key: value for key, value in (metadata.pop(field, None) or {}).items() if key not in given}
        if merged := undeclared | left | returned:
            metadata[field] = merged
    return metadata


@cache
def _schema(cls: type) -> Json:
    return structural_schema(cls)


@cache
def _same_status_schema(*classes: type) -> bool:
    first, second = (without_descriptions(_schema(cls)["properties"].get("status", {})) for cls in classes)
    return first == second


def _of_kind(conversions: Iterable[Conversion], name: str) -> list[Conversion]:
    return [conversion for conversion in conversions if _name(conversion.hub) == name]


def _name(cls: type[Any]) -> str:
    """Return the kind and the group, such as "CronJob.example.com"."""
    api_version, kind = kind_of(cls)
    return f"{kind}.{api_version.partition('/')[0]}"


def _defined_name(definition: Mapping[str, Any]) -> str:
    return f"{definition['spec']['names']['kind']}.{definition['spec']['group']}"


def _version(cls: type[Any]) -> str:
    return kind_of(cls).api_version.partition("/")[2]
