"""The OpenAPI documents. They list the name and type of each field of the served kinds, but have no descriptions.

`kubectl explain` shows the schemas. The `paths` section tells kubectl that the server supports `fieldValidation`.
"""

from collections.abc import Iterable

from informers import Json
from pysedna.testing.apiserver.builtin.types import FieldType, fields, type_of
from pysedna.testing.apiserver.registry.kinds import Kind

_SCHEMAS = "#/components/schemas/"
_METADATA = "meta.v1.ObjectMeta"
_SCALARS: dict[str, Json] = {
    "[]uint8": {"type": "string", "format": "byte"},
    "bool": {"type": "boolean"},
    "float64": {"type": "number", "format": "double"},
    "int32": {"type": "integer", "format": "int32"},
    "int64": {"type": "integer", "format": "int64"},
    "meta.v1.MicroTime": {"type": "string", "format": "date-time"},
    "meta.v1.Time": {"type": "string", "format": "date-time"},
    "string": {"type": "string"},
}
_WITHOUT_FIELDS: dict[str, Json] = {
    "intstr.IntOrString": {"oneOf": [{"type": "integer"}, {"type": "string"}], "format": "int-or-string"},
    "meta.v1.FieldsV1": {"type": "object"},
    "resource.Quantity": {"oneOf": [{"type": "string"}, {"type": "number"}]},
    "runtime.RawExtension": {"type": "object"},
}


def v2(accept: str) -> tuple[bytes, str]:
    """Return an empty OpenAPI v2 document and its content type.

    Before kubectl reports that a kind is unknown, it requests this document in protobuf format.
    """
    if "proto-openapi.spec.v2" in accept:
        content = "application/com.github.proto-openapi.spec.v2.v1.0+protobuf"
        return b"\x0a\x032.0", content  # field 1, swagger: "2.0"
    return (
        b'{"swagger":"2.0","info":{"title":"pysedna embedded cluster","version":"v1"},"paths":{}}',
        "application/json",
    )


def v3(kinds: Iterable[Kind], prefix: str, version: str) -> Json:
    """Return the OpenAPI v3 document for the kinds below one URL prefix, such as `apis/apps/v1`.

    :param version: the Kubernetes version to report.
    """
    parameters = [
        {"name": name, "in": "query", "schema": {"type": "string", "uniqueItems": True}}
        for name in ("dryRun", "fieldManager", "fieldValidation")
    ]
    paths: Json = {}
    schemas: Json = {}
    for kind in kinds:
        resource = kind.resource
        scope = "namespaces/{namespace}/" if resource.namespaced else ""
        identity = {"group": resource.group, "version": kind.version, "kind": resource.kind}
        operation = {"parameters": parameters, "x-kubernetes-group-version-kind": identity, "responses": {}}
        path = f"/{prefix}/{scope}{resource.plural}"
        paths[path] = {"post": {**operation, "x-kubernetes-action": "post"}}
        paths[path + "/{name}"] = {
            "patch": {**operation, "x-kubernetes-action": "patch"},
            "put": {**operation, "x-kubernetes-action": "put"},
        }
        name = type_of(kind.api_version, resource.kind) or f"{resource.group}.{kind.version}.{resource.kind}"
        schema = _custom(kind.custom.openapi, schemas) if kind.custom is not None else _add_type(name, schemas)
        schemas[name] = {**schema, "x-kubernetes-group-version-kind": [identity]}
    info = {"title": "pysedna embedded cluster", "version": version}
    return {"openapi": "3.0.0", "info": info, "paths": paths, "components": {"schemas": schemas}}


def _custom(schema: Json, schemas: Json) -> Json:
    """Return the schema of a custom resource, with apiVersion, kind and metadata added."""
    common = {"apiVersion": {"type": "string"}, "kind": {"type": "string"}, "metadata": _schema(_METADATA, schemas)}
    return {**schema, "properties": {**(schema.get("properties") or {}), **common}}


def _add_type(type: str, schemas: Json) -> Json:
    """Return the schema of a type, after adding it to `schemas` together with the types of its fields."""
    if type not in schemas:
        schema: Json = {"type": "object"}
        schemas[type] = schema  # register the type before visiting its fields, because a type may contain itself
        declared = fields(type)
        if declared is None:
            schema = schemas[type] = _WITHOUT_FIELDS.get(type, {})
        elif "" in declared:
            schema = schemas[type] = _schema(declared[""].type, schemas)
        else:
            schema["properties"] = {name: _property(field, schemas) for name, field in declared.items()}
            required = [name for name, field in declared.items() if field.required]
            schema |= {"required": required} if required else {}
    found: Json = schemas[type]
    return found


def _property(field: FieldType, schemas: Json) -> Json:
    schema = _schema(field.type, schemas)
    return {**schema, "default": field.default} if field.default else schema


def _schema(type: str, schemas: Json) -> Json:
    """Return the schema of a value of a Go type."""
    if type in _SCALARS:
        return _SCALARS[type]
    if type.startswith("[]"):
        return {"type": "array", "items": _schema(type.removeprefix("[]"), schemas)}
    if type.startswith("map[string]"):
        return {"type": "object", "additionalProperties": _schema(type.removeprefix("map[string]"), schemas)}
    _add_type(type, schemas)
    return {"allOf": [{"$ref": _SCHEMAS + type}]}
