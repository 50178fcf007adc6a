"""The CEL validation rules of custom resources (`x-kubernetes-validations`).

Rules are compiled when their CustomResourceDefinition is written, and evaluated at each write of an object. In a rule,
`self` is the value whose schema has the rule, and `oldSelf` is the same value before an update.

Rules are compiled without knowing the types of the fields. A misspelled field name in a rule therefore causes an error
only when an object is written. A real API server detects this mistake earlier and rejects the CustomResourceDefinition.
A rule that only a real API server can evaluate is skipped. Without the CEL engine, so are all other rules,
except the rule that makes a field immutable: operators rely on that rule, and their tests would fail without it.
"""

import base64
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from informers import Json
from pysedna.testing.apiserver.registry.expressions import (
    BOOL,
    NO_ENGINE,
    STRING,
    UNKNOWN,
    Expressions,
    has_engine,
    unsupported_function,
)
from pysedna.testing.apiserver.registry.schema.formats import has_format
from pysedna.testing.apiserver.registry.schema.values import ABSENT, LIST_TYPE, Value, field_schema, identity
from pysedna.testing.apiserver.store import FieldError

RULES = "x-kubernetes-validations"
UNCHECKED = FieldError.invalid(
    "<nil>",
    None,
    "some validation rules were not checked because the object was invalid; "
    "correct the existing errors to complete validation",
)
"""The error that says that the CEL rules were not evaluated.

This error is reported after a serious schema violation, such as a value of the wrong type, because evaluating the rules
on such a value could fail.
"""

# Matches the errors that come from limitations of our evaluator, and not from a mistake in the rule. Unlike our
# evaluator, a real API server supports dates and durations. It also allows more iterations.
_OWN_LIMIT = re.compile("No matching overloads found.*|Iteration budget exceeded")
_RESERVED = re.compile(
    "as|break|const|continue|else|false|for|function|if|import|in|let|loop|namespace|null|package|return|true"
    "|var|void|while"
)
_ESCAPES = {"__": "__underscores__", ".": "__dot__", "-": "__dash__", "/": "__slash__"}
_EXPRESSIONS = Expressions("self", "oldSelf")


def definition_problems(schema: Json, path: str, *, has_old: bool = True) -> Iterator[FieldError]:
    """Yield the errors in the rules of one schema node, which is at `path` in the CustomResourceDefinition.

    `has_old` says whether the rules of this node may use `oldSelf`, which is the node's value before an update.
    `oldSelf` is not available inside a list, unless the list's `x-kubernetes-list-type` is "map".
    """
    for index, rule in enumerate(schema.get(RULES) or ()):
        where = f"{path}.{RULES}[{index}]"
        if not rule.get("rule"):
            yield FieldError.required(f"{where}.rule", "rule is not specified")
        elif _is_transition(rule) and not has_old:
            text = f"oldSelf cannot be used within a list unless its {LIST_TYPE} is map"
            yield FieldError.invalid(f"{where}.rule", rule["rule"], text)
        for word, type_ in (("rule", BOOL), ("messageExpression", STRING)):
            text = _EXPRESSIONS.compile_error(rule[word], type_, UNKNOWN, skippable=True) if rule.get(word) else ""
            if text and not rule.get("optionalOldSelf"):
                yield FieldError.invalid(f"{where}.{word}", rule[word], text)


def has_rules(schema: Any) -> bool:
    """Return whether a schema, or any schema within it, has CEL rules."""
    if not isinstance(schema, dict):
        return False
    children = *(schema.get("properties") or {}).values(), schema.get("items"), schema.get("additionalProperties")
    return bool(schema.get(RULES)) or any(map(has_rules, children))


def problems(value: Value, skipped: dict[str, str]) -> Iterator[FieldError]:
    """Yield an error for each rule that is violated within a value. Adds each rule that is skipped to `skipped`.

    If an update leaves a value unchanged, that value is checked only by the rules that refer to `oldSelf`.
    """
    for rule in value.schema.get(RULES) or ():
        if _applies(rule, value) and (text := _violation(rule, value, skipped)):
            yield _field_error(rule, value.path, value.new, text)
    # The items of most lists have no old values, so nothing within such a list is checked if the list is unchanged.
    if not (isinstance(value.new, list) and value.schema.get(LIST_TYPE) != "map" and value.is_unchanged):
        for child in value.children:
            yield from problems(child, skipped)


def _violation(rule: Mapping[str, str], value: Value, skipped: dict[str, str]) -> str:
    """Return the error message for a violated rule, or "" if the rule is satisfied or skipped."""

    def skip(why: str) -> str:
        skipped[rule["rule"]] = why
        return ""

    if rule.get("optionalOldSelf"):
        return skip("optionalOldSelf is not supported")
    sides = {"self": value.new, "oldSelf": value.old} if _is_transition(rule) else {"self": value.new}
    variables = {name: _to_cel(side, value.schema, sort=len(sides) > 1) for name, side in sides.items()}
    failure = rule.get("message") or f"failed rule: {rule['rule'].strip()}"
    if not has_engine():
        if "".join(rule["rule"].split()) not in ("self==oldSelf", "oldSelf==self"):
            return skip(NO_ENGINE)
        return "" if variables["self"] == variables["oldSelf"] else failure
    try:
        if _EXPRESSIONS.evaluate(rule["rule"], variables) is True:
            return ""
    except RuntimeError as error:
        if function := unsupported_function(error):
            return skip(f"{function!r} is not supported")
        if limit := _OWN_LIMIT.search(str(error)):
            return skip(limit[0])
        return f"{error} evaluating rule: {rule['rule']}"
    message = ""
    with suppress(RuntimeError):
        message = str(_EXPRESSIONS.evaluate(rule.get("messageExpression") or "''", variables)).strip()
    return message or failure


def _field_error(rule: Mapping[str, str], path: str, value: object, text: str) -> FieldError:
    path = (path + re.sub(r"\['(.*?)'\]", r"[\1]", rule.get("fieldPath") or "")).removeprefix(".") or "<nil>"
    if rule.get("reason") == "FieldValueRequired":
        return FieldError.required(path, text)
    if rule.get("reason") == "FieldValueForbidden":
        return FieldError.forbidden(path, text)
    if rule.get("reason") == "FieldValueDuplicate":
        return FieldError(path, "Duplicate value", "FieldValueDuplicate")
    if isinstance(value, dict | list):
        return FieldError(path, f"Invalid value: {text}")
    return FieldError.invalid(path, value, text)


def _to_cel(value: Any, schema: Json, *, sort: bool) -> Any:
    """Return a value as CEL rules see it. A field that is null counts as absent.

    :param sort: sort the lists of type "set" and "map", because Kubernetes ignores their order when it compares them
    """
    if isinstance(value, list):
        if sort and schema.get(LIST_TYPE) in ("map", "set"):
            value = sorted(value, key=lambda item: identity(item, schema))
        return [_to_cel(item, schema.get("items") or {}, sort=sort) for item in value]
    if isinstance(value, dict):
        declared = schema.get("properties") or {}
        return {
            spelling: _to_cel(child, field_schema(schema, name) or {}, sort=sort)
            for name, child in value.items()
            if child is not None or name not in declared
            for spelling in (_spellings(name) if name in declared else [name])
        }
    if isinstance(value, str) and schema.get("format") == "byte" and has_format(value, "byte"):
        return base64.b64decode(value)
    return float(value) if schema.get("type") == "number" and isinstance(value, int) else value


def _spellings(name: str) -> list[str]:
    """Return the names by which a rule can refer to a field."""
    if _RESERVED.fullmatch(name):
        return [name, f"__{name}__"]
    return [re.sub(r"__|[./-]", lambda found: _ESCAPES[found[0]], name)]


def _applies(rule: Mapping[str, str], value: Value) -> bool:
    if value.new is None:
        return False
    if rule.get("optionalOldSelf"):
        return True
    return value.old not in (ABSENT, None) if _is_transition(rule) else not value.is_unchanged


def _is_transition(rule: Mapping[str, str]) -> bool:
    return re.search(r"\boldSelf\b", rule["rule"]) is not None
