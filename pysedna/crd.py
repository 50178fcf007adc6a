"""Generates CustomResourceDefinitions from Python types.

msgspec generates JSON Schema for a type. The API server accepts a subset of OpenAPI v3 instead, called a structural
schema: no references, no unions, a type for each part. This module converts the one to the other.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import msgspec
from msgspec import inspect

__all__ = ["crd", "rule", "structural_schema"]

_REF = "#/$defs/{name}"
_OPEN = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
_ROOT = {"apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": {"type": "object"}}
_COLUMN_TYPES = {"integer": "integer", "number": "number", "boolean": "boolean"}

# Keywords of JSON Schema that a structural schema does not allow.
_DROPPED = ("$ref", "title", "examples", "contentEncoding", "propertyNames")


def crd(
    type_: type[msgspec.Struct],
    api_version: str = "",
    *,
    plural: str = "",
    short_names: Sequence[str] = (),
    categories: Sequence[str] = (),
    columns: Mapping[str, str] | None = None,
    wide_columns: Mapping[str, str] | None = None,
    namespaced: bool = True,
) -> dict[str, Any]:
    """Return the CustomResourceDefinition of the kind that `type_` describes.

    Fields without a default are required, and docstrings become descriptions. The API server fills in defaults and
    checks constraints such as `Annotated[int, Meta(ge=1)]` and each `rule`. `Object.decode(type_)` reads an object.

    >>> import msgspec
    >>> class BackupSpec(msgspec.Struct):
    ...     schedule: str
    >>> class Backup(msgspec.Struct):
    ...     spec: BackupSpec
    >>> crd(Backup, "example.com/v1", columns={"Schedule": ".spec.schedule"})["metadata"]
    {'name': 'backups.example.com'}

    :param type_: has the name of the kind and its fields, such as `spec`; without `status`, any status is allowed
    :param api_version: "group/version"; if empty, the default of the field `apiVersion`
    :param plural: in lower case; by default the English plural of the kind
    :param short_names: abbreviations for kubectl
    :param categories: groups of kinds for `kubectl get`, such as "all"
    :param columns: {title: JSONPath} of what `kubectl get` shows besides name and age
    :param wide_columns: the same for `kubectl get -o wide`
    :param namespaced: False makes the kind cluster-scoped
    :raises TypeError: a field has no structural schema, for example because it is a union
    :raises ValueError: `api_version` is invalid, or a column shows a field that does not exist
    """
    if not api_version:
        fields = {field.encode_name: field.default for field in msgspec.structs.fields(type_)}
        api_version = fields.get("apiVersion", getattr(type_, "api_version", ""))
    if not isinstance(api_version, str) or not re.fullmatch(r"[a-z0-9-]+(\.[a-z0-9-]+)+/v[a-z0-9]+", api_version):
        raise ValueError(f"api_version: expected 'group/version' such as 'example.com/v1', got {api_version!r}")
    group, _, version = api_version.partition("/")
    kind = type_.__name__
    plural = plural or _plural(kind.lower())
    schema = structural_schema(type_)
    schema["properties"] = {**schema["properties"], **_ROOT}
    schema["properties"].setdefault("status", _OPEN)
    shown = [_column(title, path, schema) for title, path in (columns or {}).items()]
    shown += [{**_column(title, path, schema), "priority": 1} for title, path in (wide_columns or {}).items()]
    shown.append({"name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"})
    names: dict[str, Any] = {"kind": kind, "listKind": f"{kind}List", "plural": plural, "singular": kind.lower()}
    if categories:
        names["categories"] = list(categories)
    if short_names:
        names["shortNames"] = list(short_names)
    served = {
        "name": version,
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "additionalPrinterColumns": shown,
        "schema": {"openAPIV3Schema": schema},
    }
    scope = "Namespaced" if namespaced else "Cluster"
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"{plural}.{group}"},
        "spec": {"group": group, "names": names, "scope": scope, "versions": [served]},
    }


def rule(expression: str, message: str) -> msgspec.Meta:
    """Return a rule for the annotated field, in CEL. The API server refuses other values with the message.

    In the expression, `self` is the value, and `oldSelf` what it was before an update. So a rule can compare fields:
    `Annotated[Replicas, rule("self.min <= self.max", "min must be less than or equal to max")]`. Annotate an optional
    struct as a whole: `Annotated[Replicas | None, rule(...)]`.

    :param expression: true for valid values; becomes an entry of ``x-kubernetes-validations``
    :param message: what the user reads after the path of the field
    """
    return msgspec.Meta(extra_json_schema={"x-kubernetes-validations": [{"rule": expression, "message": message}]})


def structural_schema(type_: type[msgspec.Struct]) -> dict[str, Any]:
    """Return the structural schema of a type.

    :raises TypeError: it has none; the message names the field
    """
    for part in _parts(inspect.type_info(type_), set()):
        if isinstance(part, inspect.Field) and isinstance(part.type, inspect.UnionType):
            _check_choices(part.name, part.type)
    (root,), definitions = msgspec.json.schema_components((type_,), ref_template=_REF)
    return _convert(root, definitions, type_.__name__, ())


def _parts(node: object, seen: set[int]) -> Iterator[object]:
    """Yield the description of a type, and those of all types in it."""
    if isinstance(node, tuple):
        for item in node:
            yield from _parts(item, seen)
    elif isinstance(node, inspect.Type | inspect.Field) and id(node) not in seen:
        seen.add(id(node))
        yield node
        for name in node.__struct_fields__:
            yield from _parts(getattr(node, name), seen)


def _check_choices(field: str, union: inspect.UnionType) -> None:
    """Raise TypeError for a rule that msgspec leaves out of the schema."""
    for choice in union.types:
        if (
            isinstance(choice, inspect.Metadata)
            and isinstance(choice.type, inspect.StructType)
            and choice.extra_json_schema
        ):
            name = choice.type.cls.__name__
            raise TypeError(f"{field}: write Annotated[{name} | None, ...] instead of Annotated[{name}, ...] | None")


def _plural(noun: str) -> str:
    if re.search(r"(s|x|z|ch|sh)$", noun):
        return f"{noun}es"
    return re.sub(r"(?<=[^aeiou])y$", "ie", noun) + "s"


def _column(title: str, path: str, schema: Mapping[str, Any]) -> dict[str, Any]:
    """Return a column whose type is that of the field. A path with a filter always shows text."""
    field: Mapping[str, Any] = schema
    for name in path.removeprefix(".").split(".") if re.fullmatch(r"(\.\w+)+", path) else ():
        known = field.get("properties", {})
        if name not in known and known and field is not _ROOT["metadata"]:
            raise ValueError(f"column {title!r}: there is no field {path}; {name!r} is not one of {', '.join(known)}")
        field = known.get(name, {})
    type_ = "date" if field.get("format") == "date-time" else _COLUMN_TYPES.get(field.get("type", ""), "string")
    return {"name": title, "type": type_, "jsonPath": path}


def _convert(
    given: Mapping[str, Any], definitions: Mapping[str, Any], path: str, seen: tuple[str, ...]
) -> dict[str, Any]:
    """Return `given`, a part of a JSON Schema, as a part of a structural one."""
    schema = _one_choice(given, path)
    if (reference := schema.get("$ref")) is not None:
        name = str(reference).rpartition("/")[2]
        if name in seen:
            raise TypeError(f"{path}: {name} refers to itself, which a structural schema does not allow")
        schema = _one_choice({**definitions[name], **schema}, path)
        seen = (*seen, name)
    if "prefixItems" in schema:
        raise TypeError(f"{path}: a structural schema has no tuples of several types; use a list or a struct")
    schema = dict(schema)
    for limit in ("Minimum", "Maximum"):  # OpenAPI v3.0 has a flag where JSON Schema has a second limit
        if (value := schema.pop(f"exclusive{limit}", None)) is not None:
            schema |= {limit.lower(): value, f"exclusive{limit}": True}
    if schema.pop("uniqueItems", False):
        schema["x-kubernetes-list-type"] = "set"
    if schema.get("format") == "duration":  # of ISO 8601 in msgspec, of Go in Kubernetes
        del schema["format"]
    if "enum" in schema:
        schema["enum"] = [value for value in schema["enum"] if value is not None]
        schema.setdefault("type", "integer" if all(isinstance(value, int) for value in schema["enum"]) else "string")
    result = {key: value for key, value in schema.items() if key not in _DROPPED}
    # The API server drops empty values, so the stored schema would differ from the applied one.
    for key in ("required", "properties", "default"):
        if key in result and result[key] in ([], {}, (), None):
            del result[key]
    if "properties" in result:
        properties = result["properties"].items()
        result["properties"] = {name: _convert(part, definitions, f"{path}.{name}", seen) for name, part in properties}
        result.pop("additionalProperties", None)
    for key in ("items", "additionalProperties"):
        if isinstance(result.get(key), Mapping):
            result[key] = _convert(result[key], definitions, f"{path}[]", seen)
    any_type = "type" not in result and "x-kubernetes-int-or-string" not in result
    any_fields = schema.get("type") == "object" and not schema.keys() & {"properties", "additionalProperties"}
    if any_type or any_fields:
        result["x-kubernetes-preserve-unknown-fields"] = True
    return result


def _one_choice(schema: Mapping[str, Any], path: str) -> Mapping[str, Any]:
    """Remove the union from a schema, if it has one. `T | None` is a field that is not required."""
    if "anyOf" not in schema:
        return schema
    rest = {key: value for key, value in schema.items() if key != "anyOf"}
    choices = [choice for choice in schema["anyOf"] if choice != {"type": "null"}]
    types = {choice.get("type") for choice in choices}
    if types == {"integer", "number"}:
        return {"type": "number", **rest}
    if types == {"integer", "string"}:
        return {"x-kubernetes-int-or-string": True, **rest}
    if len(choices) != 1:
        raise TypeError(f"{path}: a structural schema does not allow a union of several types")
    return {**choices[0], **rest}
