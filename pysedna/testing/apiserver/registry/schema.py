"""Structural schemas of custom resources: pruning, defaulting and validation of objects.

Objects are validated with the library jsonschema. That library does not know the Kubernetes extensions (nullable,
int-or-string), so they are rewritten as plain JSON Schema. The library's errors are reworded to match the API server's
messages. Patterns use RE2 syntax, and are skipped without google-re2. Pruning and defaulting are implemented in this
module, and CEL rules in the module `rules`.
"""

import copy
import re
from collections.abc import Iterator, Mapping
from datetime import datetime
from functools import cached_property
from typing import Any

from jsonschema import Draft4Validator, FormatChecker, validators
from jsonschema.exceptions import ValidationError
from jsonschema.protocols import Validator

from informers import Json
from pysedna.crds.patterns import has_re2, matches
from pysedna.testing.apiserver.registry.keyed_lists import duplicates
from pysedna.testing.apiserver.registry.rules import UNCHECKED, Rules
from pysedna.testing.apiserver.store import FieldError

PRESERVE = "x-kubernetes-preserve-unknown-fields"
EMBEDDED = "x-kubernetes-embedded-resource"
INT_OR_STRING = "x-kubernetes-int-or-string"
_OBJECT_FIELDS = frozenset({"apiVersion", "kind", "metadata"})
JUNCTORS = ("allOf", "anyOf", "oneOf")
_JUNCTOR_TEXTS = {
    "anyOf": "must validate at least one schema (anyOf)",
    "oneOf": "must validate one and only one schema (oneOf)",
    "not": "must not validate the schema (not)",
}
_COPIED = frozenset({"enum", "format", "multipleOf", "pattern", "required", "uniqueItems"}).union(
    f"{end}{what}" for end in ("min", "max") for what in ("imum", "Length", "Items", "Properties")
) | {"exclusiveMinimum", "exclusiveMaximum"}

# After an error with one of these reasons, CEL rules are not evaluated, because a value might have an unexpected type.
_BLOCKING = frozenset(f"FieldValue{what}" for what in ("NotSupported", "Required", "TooLong", "TooMany", "TypeInvalid"))

format_checker = FormatChecker(formats=())


@format_checker.checks("date-time")
def _is_date_time(value: object) -> bool:
    if not isinstance(value, str):
        return True
    if not re.match(r"\d{4}-\d\d-\d\d[Tt ]\d\d:\d\d:\d\d(\.\d+)?([Zz]|[+-]\d\d:\d\d)\Z", value):
        return False
    try:
        datetime.fromisoformat(value.upper())
    except ValueError:
        return False
    return True


@format_checker.checks("int32")
def _is_int32(value: object) -> bool:
    return not isinstance(value, int) or -(1 << 31) <= value < 1 << 31


def _check_pattern(validator: Validator, pattern: str, value: object, schema: Json) -> Iterator[ValidationError]:
    if isinstance(value, str) and not matches(pattern, value):
        yield ValidationError(f"does not match {pattern}")


class StructuralSchema:
    """An openAPIV3Schema, which is compiled when it first validates an object."""

    def __init__(self, schema: Json) -> None:
        self._schema = schema
        self._skipped_patterns: dict[str, str] = {}

    @cached_property
    def _validator(self) -> Validator:
        keywords = {"pattern": _check_pattern if has_re2() else self._skip_pattern}
        extended: type[Validator] = validators.extend(Draft4Validator, keywords)  # type: ignore[no-untyped-call]
        return extended(_rewrite(self._schema), format_checker=format_checker)

    def _skip_pattern(self, validator: Validator, pattern: str, value: object, schema: Json) -> None:
        self._skipped_patterns[pattern] = "google-re2 is not installed"

    @cached_property
    def _rules(self) -> Rules:
        return Rules(self._schema)

    @property
    def skipped_rules(self) -> Mapping[str, str]:
        """The CEL rules and patterns that `problems` has skipped so far, with the reasons."""
        return self._rules.skipped | self._skipped_patterns

    def prune(self, obj: Json) -> tuple[Json, list[str]]:
        """Return a copy of the object without the fields that the schema does not specify, and the dropped paths."""
        dropped: list[str] = []
        return _prune_object(obj, self._schema, "", dropped, root=True), sorted(dropped)

    def default(self, obj: Json) -> Json:
        """Return a copy of the object with defaults for missing fields, and without nulls that the schema forbids."""
        result: Json = _set_defaults(obj, self._schema)
        return result

    def problems(self, obj: Json, old: Json | None = None) -> list[FieldError]:
        """Return the validation errors of an object, ordered by field. `old` is the object before an update."""
        errors = (error for error in self._validator.iter_errors(obj) if not _is_ratcheted(error, obj, old))
        found = [problem for error in errors for problem in _field_errors(error)]
        repeated = list(duplicates(obj, self._schema))
        # If any list of the old object already had duplicate items, tolerate duplicates in all lists of the new object.
        if repeated and not any(duplicates(old, self._schema)):
            found += repeated
        if self._rules and any(problem.reason in _BLOCKING for problem in found):
            found.append(UNCHECKED)
        elif self._rules:
            found += self._rules.problems(obj, old)
        return sorted(dict.fromkeys(found), key=lambda problem: problem.field)

    def null_problems(self, obj: Json) -> list[FieldError]:
        """Return the validation errors about null values. Call this before `default`, which removes such nulls."""
        errors = (error for error in self._validator.iter_errors(obj) if error.instance is None)
        return [problem for error in errors for problem in _field_errors(error)]


def _is_ratcheted(error: ValidationError, new: Any, old: Any) -> bool:
    """Return whether an error is about a value that the update leaves unchanged.

    Kubernetes ignores such errors, which it calls validation ratcheting (KEP-4008). A value inside a list counts as
    unchanged only if the whole list is unchanged.
    """
    if old is not None and not error.absolute_path:
        return all(new.get(name) == old.get(name) for name in {*new, *old} - {"metadata", "status"})
    for step in error.absolute_path:
        if isinstance(new, list) or not isinstance(old, dict):
            break
        new, old = new[step], old.get(step)
    return old is not None and bool(new == old)


def _prune(value: Any, schema: Json, path: str, dropped: list[str]) -> Any:
    if isinstance(value, dict):
        return _prune_object(value, schema, path, dropped, root=bool(schema.get(EMBEDDED)))
    if isinstance(value, list):
        items = schema.get("items") or {}
        return [_prune(item, items, f"{path}[{index}]", dropped) for index, item in enumerate(value)]
    return value


def _prune_object(value: Json, schema: Json, path: str, dropped: list[str], *, root: bool) -> Json:
    properties = schema.get("properties") or {}
    additional = schema.get("additionalProperties")
    kept: Json = {}
    for name, child in value.items():
        where = f"{path}.{name}" if path else name
        if root and name in _OBJECT_FIELDS:
            kept[name] = child
        elif name in properties:
            kept[name] = _prune(child, properties[name], where, dropped)
        elif isinstance(additional, Mapping):
            kept[name] = _prune(child, dict(additional), where, dropped)
        elif schema.get(PRESERVE) or additional is True:
            kept[name] = child
        else:
            dropped.append(where)
    return kept


def _set_defaults(value: Any, schema: Mapping[str, Any]) -> Any:
    if isinstance(value, dict):
        properties = schema.get("properties") or {}
        additional = schema.get("additionalProperties")
        filled: Json = {}
        for name, child in value.items():
            child_schema = properties.get(name) or (additional if isinstance(additional, Mapping) else {})
            if child is None and child_schema and not child_schema.get("nullable") and not child_schema.get(PRESERVE):
                continue
            filled[name] = _set_defaults(child, child_schema)
        for name, child_schema in properties.items():
            if name not in filled and "default" in child_schema:
                filled[name] = _set_defaults(copy.deepcopy(child_schema["default"]), child_schema)
        return filled
    if isinstance(value, list):
        items = schema.get("items") or {}
        return [_set_defaults(item, items) for item in value]
    return value


def _rewrite(schema: Json) -> Json:
    """Return the schema as plain JSON Schema, without descriptions."""
    result: Json = {name: value for name, value in schema.items() if name in _COPIED and value is not None}
    kind = schema.get("type")
    if schema.get(INT_OR_STRING):
        result["type"] = ["integer", "string"]
    elif kind:
        result["type"] = kind
    if schema.get("nullable") and "type" in result:
        types = result["type"] if isinstance(result["type"], list) else [result["type"]]
        result["type"] = [*types, "null"]
        if "enum" in result:
            result["enum"] = [*result["enum"], None]
    if schema.get(EMBEDDED):
        result["required"] = [*result.get("required", ()), "apiVersion", "kind"]
    properties = schema.get("properties")
    if properties:
        result["properties"] = {name: _rewrite(child) for name, child in properties.items()}
    for name in ("items", "additionalProperties", "not"):
        if name in schema and not (name == "additionalProperties" and isinstance(schema[name], bool)):
            result[name] = _rewrite(schema[name])
    for name in JUNCTORS:
        # The anyOf of an int-or-string field only repeats that the value is an integer or a string. The rewritten
        # schema already allows these two types, so leave the anyOf out.
        if schema.get(name) and not (schema.get(INT_OR_STRING) and name == "anyOf"):
            result[name] = [_rewrite(branch) for branch in schema[name]]
    return result


def _field_errors(error: ValidationError) -> Iterator[FieldError]:
    path = _path(error)
    limit: Any = error.validator_value
    value: Any = error.instance
    rule = error.validator
    where = path or "<root>"
    match rule:
        case "required":
            for name in limit:
                if name not in value:
                    yield FieldError.required(f"{path}.{name}" if path else name)
        case "type":
            expected = [limit] if isinstance(limit, str) else [choice for choice in limit if choice != "null"]
            found = _type_name(value)
            text = f'{where} in body must be of type {",".join(expected)}: "{found}"'
            yield FieldError(where, f'Invalid value: "{found}": {text}', "FieldValueTypeInvalid")
        case "enum":
            yield FieldError.unsupported(where, value, [choice for choice in limit if choice is not None])
        case "format":
            text = f'{where} in body must be of type {limit}: "{value}"'
            yield FieldError(where, f'Invalid value: "{value}": {text}', "FieldValueTypeInvalid")
        case "maxLength":
            yield FieldError(where, f"Too long: may not be more than {limit} bytes", "FieldValueTooLong")
        case "maxItems" | "maxProperties":
            text = f"Too many: {len(value)}: must have at most {limit} items"
            yield FieldError(where, text, "FieldValueTooMany")
        case "minItems" | "minProperties":
            what = "items" if rule == "minItems" else "properties"
            yield FieldError.invalid(where, len(value), f"{where} in body should have at least {limit} {what}")
        case "anyOf" | "oneOf" | "not":
            yield FieldError("<nil>", f'Invalid value: "": "{where}" {_JUNCTOR_TEXTS[rule]}')
        case _:
            yield FieldError.invalid(where, value, f"{where} in body {_rule_text(str(rule), limit, error)}")


def _rule_text(rule: str, limit: object, error: ValidationError) -> str:
    """Return the error text for a violated schema keyword, such as `minimum`.

    Common keywords get the wording of the API server. All other keywords get the message from jsonschema.
    """
    exclusive = isinstance(error.schema, Mapping) and error.schema.get(f"exclusive{rule.capitalize()}")
    bound = f"{'' if exclusive else 'or equal to '}{limit}"
    texts = {
        "minimum": f"should be greater than {bound}",
        "maximum": f"should be less than {bound}",
        "minLength": f"should be at least {limit} chars long",
        "pattern": f"should match '{limit}'",
        "multipleOf": f"should be a multiple of {limit}",
    }
    return texts.get(rule, f"is invalid: {error.message}")


def _path(error: ValidationError) -> str:
    path = ""
    for step in error.absolute_path:
        if isinstance(step, int):
            path += f"[{step}]"
        else:
            path = f"{path}.{step}" if path else str(step)
    return path


def _type_name(value: object) -> str:
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "boolean"
    names = {int: "integer", float: "number", str: "string", list: "array", dict: "object"}
    return names.get(type(value), type(value).__name__)
