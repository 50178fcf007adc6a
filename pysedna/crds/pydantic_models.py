"""Describes pydantic models as JSON Schema.

This module is imported only when a pydantic model is used, so pydantic is not a required dependency.
"""

import re
from collections.abc import Iterator
from types import NoneType
from typing import Annotated, Any, Union, get_args, get_origin

import msgspec
from pydantic import BaseModel
from pydantic.json_schema import GenerateJsonSchema
from pydantic_core import SchemaValidator, core_schema

from informers import Json
from pysedna.crds.descriptions import field_descriptions
from pysedna.crds.formats import FORMATS
from pysedna.crds.patterns import for_server
from workqueue.type_hints import field_hints, origin_of, unaliased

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
        model, result = schema["cls"], super().model_schema(schema)
        model.model_rebuild(raise_errors=False)  # its fields may still lack names from further down
        descriptions = field_descriptions(model)
        for name, part in [("root", result)] if schema.get("root_model") else _properties(result, schema):
            if name in descriptions:
                part.setdefault("description", descriptions[name])
            _add_rules(part, model.model_fields[name].rebuild_annotation())
        return result

    def dataclass_schema(self, schema: Any) -> Json:
        return _with_rules_of_fields(super().dataclass_schema(schema), schema)

    def typed_dict_schema(self, schema: Any) -> Json:
        return _with_rules_of_fields(super().typed_dict_schema(schema), schema)


def _properties(result: Json, core: Any) -> Iterator[tuple[str, Json]]:
    """Yield the Python name of each field in pydantic's core schema of a class, with the field's part of `result`."""
    while "schema" in core:  # the class and its validators wrap the fields
        core = core["schema"]
    fields = core.get("fields", {})
    for name, field in fields.items() if isinstance(fields, dict) else ((each["name"], each) for each in fields):
        key = alias if isinstance(alias := field.get("validation_alias"), str) else name
        if key in result.get("properties", {}):
            yield name, result["properties"][key]


def _with_rules_of_fields(result: Json, core: Any) -> Json:
    hints = field_hints(origin_of(core.get("cls", object)))
    for name, part in _properties(result, core):
        _add_rules(part, hints.get(name))
    return result


def _add_rules(schema: Json, hint: Any) -> None:
    """Add the CEL rules in a field's type to its schema. pydantic ignores them, because they are msgspec's objects."""
    hint = unaliased(hint)
    bare, *metadata = get_args(hint) if get_origin(hint) is Annotated else [hint]
    members = [member for member in get_args(bare) if member is not NoneType] if get_origin(bare) is Union else []
    if len(members) == 1:  # the API server does not apply rules to null
        _add_rules(schema, members[0])
    elif _has_meta(bare):
        schema[_PROBLEM] = "a rule inside the type of a pydantic field; annotate the whole field"
    for meta in metadata:
        if isinstance(meta, msgspec.Meta):
            for rule in (meta.extra_json_schema or {}).get("x-kubernetes-validations", ()):
                schema.setdefault("x-kubernetes-validations", []).append(rule)


def _has_meta(hint: object) -> bool:
    return isinstance(hint, msgspec.Meta) or any(map(_has_meta, get_args(unaliased(hint))))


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
    for keyword in ("items", "additionalProperties", "propertyNames"):
        if isinstance(schema.get(keyword), dict):
            schema[keyword] = _inline(schema[keyword], definitions, f"{path}[]", parents)
    return schema
