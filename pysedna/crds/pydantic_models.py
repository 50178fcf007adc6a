"""Describes pydantic models as JSON Schema.

This module is imported only when a pydantic model is used, so pydantic is not a required dependency.
"""

from __future__ import annotations

import re
from typing import Any, get_args

import msgspec
from pydantic import BaseModel
from pydantic.json_schema import GenerateJsonSchema
from pydantic_core import SchemaValidator, core_schema

from informers import Json
from pysedna.crds.descriptions import field_descriptions
from pysedna.crds.formats import FORMATS
from pysedna.crds.patterns import for_server

# Temporary keys with which the class `_Generator` passes information to the function `_inline`. `_Generator` adds the
# keys to a schema. `_inline` acts on them, because only `_inline` knows the path of the field for an error message.
_PROBLEM = "x-problem"  # marks a part that cannot be expressed as a schema
_ENGINE = "x-regex-engine"  # names the regex engine with which pydantic checks a string's pattern
_LIMITS = {"ge", "gt", "le", "lt", "now_op"}


def json_schema(model: type[BaseModel]) -> Json:
    """Return the schema of a model. If a field has no schema, raise TypeError with the path of that field."""
    schema = model.model_json_schema(schema_generator=_Generator)
    return _inline(schema, schema.pop("$defs", {}), model.__name__, ())


class _Generator(GenerateJsonSchema):
    """A schema generator that keeps some details which pydantic normally leaves out of its schemas."""

    def handle_invalid_for_json_schema(self, schema: Any, error_info: str) -> Json:
        return {_PROBLEM: error_info}

    def generate_inner(self, schema: Any) -> Json:
        is_time = schema["type"] in ("datetime", "date", "time", "timedelta")
        zones = (None, "aware") if schema["type"] == "datetime" else (None,)
        if is_time and (schema.keys() & _LIMITS or schema.get("tz_constraint") not in zones):
            return {_PROBLEM: f"the constraints of this {schema['type']}"}
        return super().generate_inner(schema)

    def str_schema(self, schema: Any) -> Json:
        result = super().str_schema(schema)
        if "pattern" in schema:
            is_compiled = isinstance(schema["pattern"], re.Pattern)
            result[_ENGINE] = "python-re" if is_compiled else schema.get("regex_engine", self._config.regex_engine)
        return result

    def dict_schema(self, schema: Any) -> Json:
        keys = self.generate_inner(schema.get("keys_schema", {"type": "any"}))
        return {**super().dict_schema(schema), "propertyNames": keys}

    def model_schema(self, schema: Any) -> Json:
        result, descriptions = super().model_schema(schema), field_descriptions(schema["cls"])
        for name, field in schema["cls"].model_fields.items():
            part = result.get("properties", {}).get(field.alias or name, {})
            if name in descriptions:
                part.setdefault("description", descriptions[name])
            if _has_meta(field.annotation):
                part[_PROBLEM] = "a rule inside the type of a pydantic field; annotate the whole field"
            for meta in field.metadata:
                if isinstance(meta, msgspec.Meta):
                    for rule in (meta.extra_json_schema or {}).get("x-kubernetes-validations", ()):
                        part.setdefault("x-kubernetes-validations", []).append(rule)
        return result


def _has_meta(annotation: object) -> bool:
    return isinstance(annotation, msgspec.Meta) or any(map(_has_meta, get_args(annotation)))


def _rust_search(pattern: str, text: str) -> bool:
    return SchemaValidator(core_schema.str_schema(pattern=pattern)).isinstance_python(text)


def _inline(given: Json, definitions: Json, path: str, parents: tuple[str, ...]) -> Json:
    schema = dict(given)
    while name := schema.pop("$ref", "").rpartition("/")[2]:
        if name in parents:
            raise TypeError(f"{path}: {name} refers to itself, which a structural schema does not allow")
        schema, parents = {**definitions[name], **schema}, (*parents, name)
    if _PROBLEM in schema:
        raise TypeError(f"{path}: the API server cannot validate {schema[_PROBLEM]}")
    if engine := schema.pop(_ENGINE, ""):
        schema["pattern"] = for_server(schema["pattern"], path, re.search if engine == "python-re" else _rust_search)
    if schema.get("type") == "string" and (format_ := schema.pop("format", "")):
        if format_ not in FORMATS:
            raise TypeError(f"{path}: the API server does not validate {format_} as pydantic does; use a pattern")
        schema |= FORMATS[format_]
    if "const" in schema:
        schema["enum"] = [schema.pop("const")]
    if choices := schema.pop("anyOf", None) or schema.pop("oneOf", None):
        schema["anyOf"] = [_inline(choice, definitions, path, parents) for choice in choices]
    if "properties" in schema:
        fields = schema["properties"].items()
        schema["properties"] = {name: _inline(part, definitions, f"{path}.{name}", parents) for name, part in fields}
    for keyword in ("items", "additionalProperties"):
        if isinstance(schema.get(keyword), dict):
            schema[keyword] = _inline(schema[keyword], definitions, f"{path}[]", parents)
    return schema
