"""Checks a value against the keywords of its schema, and words the errors as the API server does.

A library for JSON Schema cannot do this: Kubernetes has its own rules for null, for numbers, for formats and for
unchanged values, and its own message for each keyword. Patterns use RE2 syntax, and are skipped without google-re2.
"""

import math
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from informers import Json
from pysedna.crds.patterns import has_re2, matches
from pysedna.testing.apiserver.builtin.reading import read_metadata
from pysedna.testing.apiserver.registry.schema.formats import has_format
from pysedna.testing.apiserver.registry.schema.values import (
    ABSENT,
    EMBEDDED,
    INT_OR_STRING,
    LIST_TYPE,
    Value,
    identity,
    join,
)
from pysedna.testing.apiserver.store import FieldError
from pysedna.testing.apiserver.store.failures import quote
from pysedna.testing.apiserver.store.naming import embedded_metadata_problems

JUNCTORS = ("allOf", "anyOf", "oneOf")
_TYPES = {bool: "boolean", int: "integer", float: "number", str: "string", list: "array", dict: "object"}
_HEADER = {"apiVersion": re.compile("([^/]*/)?[^/]+"), "kind": re.compile("(?ai)[a-z]([-a-z0-9]{0,61}[a-z0-9])?")}


def problems(value: Value, skipped: dict[str, str]) -> list[FieldError]:
    """Return the violations of OpenAPI keywords within a value. Adds each pattern that is skipped to `skipped`."""
    found = [*_type_problems(value)]
    if (choices := value.schema.get("enum")) and not _is_one_of(value.new, choices):
        found.append(FieldError.unsupported(_where(value), value.new, choices))
    if value.new is not None:
        found += _junctor_problems(value, skipped)
    if isinstance(value.new, str):
        found += _string_problems(value, skipped)
    elif isinstance(value.new, dict | list):
        found += _collection_problems(value)
        found += (problem for child in value.children for problem in problems(child, skipped))
    elif isinstance(value.new, int | float) and not isinstance(value.new, bool):
        found += _number_problems(value)
    return [] if found and value.is_unchanged else found


def _where(value: Value) -> str:
    return value.dotted_path or "<root>"


def _invalid(value: Value, shown: object, text: str) -> FieldError:
    return FieldError.invalid(_where(value), shown, f"{_where(value)} in body {text}")


def _wrong_type(value: Value, expected: str, found: object) -> FieldError:
    error = _invalid(value, str(found), f'must be of type {expected}: "{found}"')
    return replace(error, reason="FieldValueTypeInvalid")


def _type_problems(value: Value) -> Iterator[FieldError]:
    expected = "integer,string" if value.schema.get(INT_OR_STRING) else value.schema.get("type")
    found = _TYPES.get(type(value.new), "null")
    is_whole = found in ("integer", "number") and value.new.is_integer()
    types = {"integer", "number"} if is_whole else {found}
    if expected and types.isdisjoint(expected.split(",")) and not (found == "null" and value.schema.get("nullable")):
        yield _wrong_type(value, expected, found)


def _is_one_of(value: Any, choices: list[Any]) -> bool:
    # Null matches no choice, not even null. In Python, True equals 1.
    return value is not None and any(
        value == choice and isinstance(value, bool) == isinstance(choice, bool) for choice in choices
    )


def _number_problems(value: Value) -> Iterator[FieldError]:
    number, schema = value.new, value.schema
    if schema.get("type") == "integer" and schema.get("format") == "int32" and not -(2**31) <= number < 2**31:
        yield _wrong_type(value, "int32", number)
    # For an integer, Kubernetes cuts off the fractions of the keywords. So `multipleOf: 0.5` rejects all integers.
    keywords = {name: schema[name] for name in ("multipleOf", "minimum", "maximum") if schema.get(name) is not None}
    limits = {name: int(limit) for name, limit in keywords.items()} if isinstance(number, int) else keywords
    if (step := limits.get("multipleOf")) == 0:
        text = f"factor MultipleOf declared for {_where(value)} must be positive: 0"
        yield FieldError.invalid(_where(value), 0, text)
    elif step and not math.isclose(number / step, round(number / step)):
        yield _invalid(value, number, f"should be a multiple of {step}")
    for keyword, word, sign in (("Minimum", "greater", -1), ("Maximum", "less", 1)):
        limit, is_exclusive = limits.get(keyword.lower()), schema.get(f"exclusive{keyword}")
        if limit is not None and (sign * number > sign * limit or (is_exclusive and number == limit)):
            yield _invalid(value, number, f"should be {word} than {'' if is_exclusive else 'or equal to '}{limit}")


def _string_problems(value: Value, skipped: dict[str, str]) -> Iterator[FieldError]:
    text, schema = value.new, value.schema
    pattern = schema.get("pattern")
    if (most := schema.get("maxLength")) is not None and len(text) > most:
        yield FieldError(_where(value), f"Too long: may not be more than {most} bytes", "FieldValueTooLong")
    elif len(text) < (least := schema.get("minLength") or 0):
        yield _invalid(value, text, f"should be at least {least} chars long")
    elif pattern and not has_re2():
        skipped[pattern] = "google-re2 is not installed"
    elif pattern and not matches(pattern, text):
        yield _invalid(value, text, f"should match '{pattern}'")
    if schema.get("format") and not has_format(text, schema["format"]):
        yield _wrong_type(value, schema["format"], text)


def _collection_problems(value: Value) -> Iterator[FieldError]:
    size, schema = len(value.new), value.schema
    unit = "Items" if isinstance(value.new, list) else "Properties"
    if size < (least := schema.get(f"min{unit}") or 0):
        yield _invalid(value, size, f"should have at least {least} {unit.lower()}")
    if (most := schema.get(f"max{unit}")) is not None and size > most:
        yield FieldError(_where(value), f"Too many: {size}: must have at most {most} items", "FieldValueTooMany")
    if isinstance(value.new, dict):
        for name in schema.get("required") or ():
            if name not in value.new:
                yield FieldError.required(join(value.dotted_path, name))
        if schema.get("additionalProperties") is False:
            for name in value.new.keys() - (schema.get("properties") or {}).keys():
                yield FieldError.invalid(_where(value), name, f"{_where(value)}.{name} in body is a forbidden property")


def _junctor_problems(value: Value, skipped: dict[str, str]) -> Iterator[FieldError]:
    def check(branch: Any) -> list[FieldError]:
        return problems(replace(value, schema=branch, old=ABSENT), skipped)

    def violated(text: str) -> FieldError:
        return FieldError.invalid("<nil>", "", f"{quote(_where(value))} {text}")

    schema = value.schema
    for branch in schema.get("allOf") or ():
        yield from check(branch)
    # The anyOf of an int-or-string field only repeats the two types.
    if schema.get("anyOf") and not schema.get(INT_OR_STRING) and all(map(check, schema["anyOf"])):
        yield violated("must validate at least one schema (anyOf)")
    if schema.get("oneOf") and sum(not check(branch) for branch in schema["oneOf"]) != 1:
        yield violated("must validate one and only one schema (oneOf)")
    if schema.get("not") is not None and not check(schema["not"]):
        yield violated("must not validate the schema (not)")


def duplicates(root: Value) -> Iterator[FieldError]:
    """Yield an error for the second occurrence of each item in a list of type "set" or "map"."""
    for value in root.walk():
        if isinstance(value.new, list) and value.schema.get(LIST_TYPE) in ("map", "set"):
            seen: Counter[str] = Counter()
            for item in value.children:
                seen[key := identity(item.new, value.schema)] += 1
                if seen[key] == 2:
                    yield FieldError(item.path, f"Duplicate value: {key}", "FieldValueDuplicate")


def embedded_problems(root: Value, *, types_only: bool) -> Iterator[FieldError]:
    """Yield the errors in the apiVersion, kind and metadata of each embedded resource.

    :param types_only: check only that these fields can be decoded, as Kubernetes does in a write of the status
    """
    for value in root.walk():
        if isinstance(value.new, dict) and value.schema.get(EMBEDDED):
            for problem in _header_problems(value.new, types_only=types_only):
                yield replace(problem, field=join(value.path, problem.field))


def _header_problems(obj: Json, *, types_only: bool) -> Iterator[FieldError]:
    for name, pattern in _HEADER.items():
        if not isinstance(obj.get(name, ""), str):
            yield FieldError.invalid(name, obj[name], "must be a string")
        elif not types_only and not pattern.fullmatch(obj.get(name, "")):
            text = f"must be a valid {name}"
            yield FieldError.invalid(name, obj[name], text) if name in obj else FieldError.required(name)
    try:
        metadata, _ = read_metadata(obj.get("metadata"), "metadata")
    except ValueError as error:
        yield FieldError.invalid("metadata", obj["metadata"], str(error))
    else:
        yield from () if types_only else embedded_metadata_problems(metadata)
