"""Converts JSON Schema to a structural schema, the subset of OpenAPI v3.0 that the API server accepts.

A structural schema has no references and no unions, each part has a type, and each default is valid. These rules come
from ``pkg/apis/apiextensions/validation`` in apiextensions-apiserver.
"""

import math
import re
from datetime import datetime
from typing import Any

from informers import Json
from pysedna.crds import msgspec_types, patterns

PRESERVE = "x-kubernetes-preserve-unknown-fields"
_INT_OR_STRING = "x-kubernetes-int-or-string"
_RULES = "x-kubernetes-validations"
_SCALARS = {str: "string", int: "integer", float: "number", bool: "boolean"}
_TYPES = {**_SCALARS, list: "array", dict: "object"}
_SIZES: dict[type, str] = {str: "Length", list: "Items", dict: "Properties"}
_COMMENTS = {"title", "examples", "deprecated", "readOnly", "writeOnly"}
_KEYWORD = re.compile(
    "type|format|description|default|nullable|enum|pattern|multipleOf|items|properties|additionalProperties|required"
    "|(m|exclusiveM)(in|ax)imum|(min|max)(Length|Items|Properties)|allOf|oneOf|not|example|externalDocs|x-kubernetes-.+"
)


def structural_schema(type_: type) -> Json:
    """Return the structural schema of a type.

    :raises TypeError: the type cannot be expressed as a structural schema; the message names the field
    """
    return to_structural(json_schema(type_), type_.__name__)


def json_schema(type_: type) -> Json:
    """Return the JSON Schema, without references, of a pydantic model or a type that msgspec decodes."""
    if not hasattr(type_, "model_json_schema"):
        return msgspec_types.json_schema(type_)
    from pysedna.crds import pydantic_models

    return pydantic_models.json_schema(type_)


def to_structural(given: Json, path: str, *, optional: bool = False) -> Json:
    """Convert `given`, the part of a JSON Schema at `path`, to a structural schema.

    :param optional: whether `given` describes a field that may be absent
    :raises TypeError: `given` cannot be expressed as a structural schema
    """
    schema = {name: value for name, value in _without_union(given, path).items() if name not in _COMMENTS}
    if "enum" in schema:
        _convert_enum(schema, path)
    _convert_constraints(schema, path)
    if schema.get("type") == "array":
        _convert_array(schema, path)
    elif schema.get("type") == "object":
        _convert_object(schema, path)
    elif "type" not in schema and _INT_OR_STRING not in schema:
        schema |= {PRESERVE: True, "nullable": True}
    if unknown := [name for name in schema if not _KEYWORD.fullmatch(name)]:
        raise TypeError(f"{path}: a structural schema does not allow {', '.join(unknown)}")
    default = schema.pop("default", None)
    if optional and default is None and "nullable" not in given:
        schema.pop("nullable", None)  # without `nullable`, the API server treats a null as an omitted field
    # Leave two kinds of default out of the schema: empty values, which the API server drops, and values that contain
    # null, which kubectl drops. The Python class still fills in such a default when an object is decoded.
    if default not in (None, [], {}) and (default := _default(default, schema, path)) != {} and not _has_null(default):
        schema["default"] = default
    return schema


def unobserved_status(root: Json) -> Json | None:
    """Return a default status whose observedGeneration shows that no generation has been observed yet.

    Helm and Flux wait for an object while its observedGeneration differs from its generation (see the library kstatus).
    They skip this check if the object has no observedGeneration. The default status therefore makes them wait for a
    new object until its controller has handled it.

    Returns None if the schema does not allow such a default.
    """
    status = root["properties"]["status"]
    field = status.get("properties", {}).get("observedGeneration", {})
    if field.get("type") != "integer":
        return None
    if _RULES in status or _RULES in field or any("status" in each["rule"] for each in root.get(_RULES, ())):
        # The schema has a CEL rule that might apply to the status. We cannot evaluate CEL, so we cannot tell whether a
        # default status satisfies the rule. If it did not, the API server would reject the CRD or every update.
        return None
    for generation in (-1, 0):  # both values are less than 1, which is the generation of a new object
        default = {**status.get("default", {}), "observedGeneration": generation}
        if _is_valid(generation, field) and _is_valid(default, status):
            return default
    return None


def _without_union(schema: Json, path: str) -> Json:
    if schema.get("type") == "null":
        raise TypeError(f"{path}: a structural schema has no type whose only value is None")
    if "anyOf" not in schema:
        return schema
    rest = {name: value for name, value in schema.items() if name != "anyOf"}
    choices = [_without_union(choice, path) for choice in schema["anyOf"] if choice.get("type") != "null"]
    if len(choices) < len(schema["anyOf"]):
        rest["nullable"] = True
    merged = choices[0] if len(choices) == 1 else _merge_choices(choices, path)
    if _RULES in merged and _RULES in rest:
        rest[_RULES] = [*merged[_RULES], *rest[_RULES]]
    return {**merged, **rest}


def _merge_choices(choices: list[Json], path: str) -> Json:
    if all("enum" in choice for choice in choices):
        return {"enum": [value for choice in choices for value in choice["enum"]]}
    match sorted(choices, key=lambda choice: choice.get("type", "string")):
        case [{"type": "integer", **first}, {"type": "number", **second}] if first == second:
            return {"type": "number", **first}
        case [{"type": "integer", **first}, {"type": "string", **second}]:
            # The other keywords of the integer schema and the string schema can be merged into one schema, because each
            # of these keywords applies only to integers or only to strings.
            if not {*first, *second} & {"enum", "format", _RULES}:
                return {_INT_OR_STRING: True, **first, **second}
    raise TypeError(f"{path}: a structural schema does not allow a union of several types, except int | str")


def _convert_enum(schema: Json, path: str) -> None:
    schema["enum"] = [value for value in schema["enum"] if value is not None]
    types = {type(value) for value in schema["enum"]}
    if types == {int, str}:
        schema[_INT_OR_STRING] = True
    elif len(types) == 1 and types <= _SCALARS.keys():
        schema.setdefault("type", _SCALARS[types.pop()])
    else:
        raise TypeError(f"{path}: expected choices that are strings or integers, got {schema['enum']}")


def _convert_constraints(schema: Json, path: str) -> None:
    for limit, flag, stricter in (("minimum", "exclusiveMinimum", max), ("maximum", "exclusiveMaximum", min)):
        if not isinstance(schema.get(flag, False), bool):  # OpenAPI v3.0 has a flag where JSON Schema has a number
            schema[limit] = stricter(schema[name] for name in (flag, limit) if name in schema)
            schema[flag] = schema[limit] == schema[flag]
    if "format" in schema and schema.get("type") == "string":
        # kube-apiserver 1.34 wrongly accepts a list as the value of a string field that has a format. As a workaround,
        # add two contradictory limits, which apply only to lists: at least 1 item, and at most 0 items.
        schema |= {"minItems": 1, "maxItems": 0}
    if "multipleOf" in schema and schema.get("type") == "number":
        raise TypeError(f"{path}: the API server rounds when it checks multiple_of on a float; use an integer")
    if "pattern" in schema and (error := patterns.syntax_error(schema["pattern"])):
        raise TypeError(f"{path}: the pattern is not valid in the API server's syntax (RE2): {error}")


def _convert_array(schema: Json, path: str) -> None:
    if "prefixItems" in schema:
        raise TypeError(f"{path}: a structural schema has no tuples of several types; use a list or a struct")
    items = schema["items"] = to_structural(schema.get("items", {}), f"{path}[]")
    if schema.pop("uniqueItems", False):
        if items.get("nullable") or items.get("type") in ("array", "object"):
            raise TypeError(f"{path}: a set can only hold strings, numbers or booleans; use a list")
        schema["x-kubernetes-list-type"] = "set"


def _convert_object(schema: Json, path: str) -> None:
    keys = schema.pop("propertyNames", {})
    if keys.get("type", "string") != "string" or keys.keys() - {"type", "description", *_COMMENTS}:
        raise TypeError(f"{path}: a structural schema cannot restrict the keys of a dict; use str, and a rule")
    values = schema.pop("additionalProperties", "properties" not in schema)
    fields, required = schema.pop("properties", {}), schema.pop("required", [])
    if fields:
        schema["properties"] = {
            name: to_structural(part, f"{path}.{name}", optional=name not in required) for name, part in fields.items()
        }
    if required:
        schema["required"] = required
    if values in (True, {}):
        schema[PRESERVE] = True
    elif values and not fields:
        schema["additionalProperties"] = to_structural(values, f"{path}[]")


def _default(value: Any, schema: Json, path: str) -> Any:
    """Return a default value without the fields that the API server would prune. Raise TypeError if it is invalid."""
    if value is not None and not _is_valid(value, schema):
        raise TypeError(f"{path}: the default {value!r} does not satisfy the type and constraints of the field")
    if isinstance(value, list):
        return [_default(item, schema.get("items", {}), f"{path}[]") for item in value]
    if not isinstance(value, dict):
        return value
    others = schema.get("additionalProperties", {} if PRESERVE in schema or not schema else None)
    result = {}
    for name, item in value.items():
        part = schema.get("properties", {}).get(name, others)
        if part is None:
            continue
        if item is not None or not part or part.get("nullable") or name in schema.get("required", ()):
            result[name] = _default(item, part, f"{path}.{name}")
    return result


def _is_valid(value: Any, schema: Json) -> bool:
    """Return whether a value satisfies a schema, without checking the values nested in it.

    The jsonschema package could do this, but it is too heavy a dependency for this one check.
    """
    actual = _TYPES.get(type(value))
    types = ("integer", "string") if _INT_OR_STRING in schema else (schema.get("type", actual),)
    checks = [actual in types or (actual == "integer" and "number" in types), value in schema.get("enum", [value])]
    if size := _SIZES.get(type(value)):
        checks.append(schema.get(f"min{size}", 0) <= len(value) <= schema.get(f"max{size}", math.inf))
    if actual == "string":
        if "pattern" in schema and patterns.has_re2():
            checks.append(patterns.matches(schema["pattern"], value))
        checks.append(schema.get("format") not in ("date", "date-time") or _is_date(value))
    elif actual == "array" and schema.get("x-kubernetes-list-type") == "set":
        checks.append(all(value.count(item) == 1 for item in value))
    elif actual == "object":
        checks.append(value.keys() >= set(schema.get("required", ())))
    elif actual in ("integer", "number"):
        low, high = schema.get("minimum", -math.inf), schema.get("maximum", math.inf)
        checks.append(low < value if schema.get("exclusiveMinimum") else low <= value)
        checks.append(value < high if schema.get("exclusiveMaximum") else value <= high)
        checks.append(actual == "number" or (-(2**63) <= value < 2**63 and value % schema.get("multipleOf", 1) == 0))
    return all(checks)


def _is_date(text: str) -> bool:
    try:
        datetime.fromisoformat(text)
    except ValueError:
        return False
    return True


def _has_null(value: Any) -> bool:
    if isinstance(value, dict | list):
        return any(map(_has_null, value.values() if isinstance(value, dict) else value))
    return value is None
