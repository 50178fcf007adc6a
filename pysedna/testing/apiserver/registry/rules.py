"""The CEL validation rules of custom resources (`x-kubernetes-validations`).

Rules are compiled when their CustomResourceDefinition is written, and evaluated at each write of an object. In a rule,
`self` is the value whose schema has the rule, and `oldSelf` is the same value before an update.

Rules are compiled without knowing the types of the fields. A misspelled field name in a rule therefore causes an error
only when an object is written. A real API server detects this mistake earlier and rejects the CustomResourceDefinition.
A rule that only a real API server can evaluate is skipped. Without the CEL engine, so are all other rules,
except the rule that makes a field immutable: operators rely on that rule, and their tests would fail without it.
"""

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
from pysedna.testing.apiserver.registry.keyed_lists import LIST_TYPE, identity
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
_EACH = None  # a path step that stands for every item of a list, or every field of a map
type _Steps = tuple[str | None, ...]
_ROOT = {name: {"type": "string"} for name in ("apiVersion", "kind")} | {
    "metadata": {"properties": {name: {"type": "string"} for name in ("name", "generateName")}}
}
_RESERVED = re.compile(
    "as|break|const|continue|else|false|for|function|if|import|in|let|loop|namespace|null|package|return|true"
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


class Rules:
    """All CEL rules in the schema of a custom resource. An instance is falsy if the schema has no rules."""

    def __init__(self, schema: Json) -> None:
        self._root = {**schema, "properties": {**(schema.get("properties") or {}), **_ROOT}}
        self._places = tuple(_places(self._root, ()))
        self.skipped: dict[str, str] = {}
        """The rules that have been skipped so far, with the reasons."""

    def __bool__(self) -> bool:
        return bool(self._places)

    def problems(self, obj: Json, old: Json | None) -> Iterator[FieldError]:
        """Yield an error for each rule that an object violates.

        If an update leaves a value unchanged, that value is checked only by the rules that refer to the previous value
        (`oldSelf`). A real API server does the same.
        """
        for steps, schema in self._places:
            for path, value, before in _values(obj, old, self._root, steps, ""):
                rules = [rule for rule in schema[RULES] if _applies(rule, value, before)]
                variables = {"self": _to_cel(value, schema), "oldSelf": _to_cel(before, schema)} if rules else {}
                for rule in rules:
                    if text := self._violation(rule, variables):
                        yield _field_error(rule, path, value, text)

    def _violation(self, rule: Mapping[str, str], variables: Mapping[str, Any]) -> str:
        """Return the error message for a violated rule, or "" if the rule is satisfied or skipped."""
        if rule.get("optionalOldSelf"):
            return self._skip(rule, "optionalOldSelf is not supported")
        failure = rule.get("message") or f"failed rule: {rule['rule'].strip()}"
        if not has_engine():
            if "".join(rule["rule"].split()) not in ("self==oldSelf", "oldSelf==self"):
                return self._skip(rule, NO_ENGINE)
            return "" if variables["self"] == variables["oldSelf"] else failure
        try:
            if _EXPRESSIONS.evaluate(rule["rule"], variables) is True:
                return ""
        except RuntimeError as error:
            if function := unsupported_function(error):
                return self._skip(rule, f"{function!r} is not supported")
            if limit := _OWN_LIMIT.search(str(error)):
                return self._skip(rule, limit[0])
            return f"{error} evaluating rule: {rule['rule']}"
        message = ""
        with suppress(RuntimeError):
            message = str(_EXPRESSIONS.evaluate(rule.get("messageExpression") or "''", variables)).strip()
        return message or failure

    def _skip(self, rule: Mapping[str, str], why: str) -> str:
        self.skipped[rule["rule"]] = why
        return ""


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


def _places(schema: Json, steps: _Steps) -> Iterator[tuple[_Steps, Json]]:
    """Yield each schema node that has CEL rules, together with the path steps to the values that the node describes.

    A step is a field name, or `_EACH` for all items of a list or map.
    """
    if schema.get(RULES):
        yield steps, schema
    for name, child in (schema.get("properties") or {}).items():
        yield from _places(child, (*steps, name))
    for word in ("items", "additionalProperties"):
        if isinstance(schema.get(word), dict):
            yield from _places(schema[word], (*steps, _EACH))


def _values(value: Any, old: Any, schema: Json, steps: _Steps, path: str) -> Iterator[tuple[str, Any, Any]]:
    """Follow `steps` from `value`, and yield the path, new value and old value of each non-null value at their end.

    A step is a field name, or `_EACH` for all items of a list or map.
    """
    if value is None:
        return
    if not steps:
        yield path, value, old
        return
    step, rest = steps[0], steps[1:]
    before = old if isinstance(old, dict) else {}
    if isinstance(value, list):
        is_keyed = schema.get(LIST_TYPE) == "map" and isinstance(old, list)
        earlier = {identity(item, schema): item for item in old} if is_keyed else {}
        for index, item in enumerate(value):
            same = earlier.get(identity(item, schema)) if earlier else None
            yield from _values(item, same, schema.get("items") or {}, rest, f"{path}[{index}]")
    elif step is _EACH:
        for name, child in value.items():
            yield from _values(
                child, before.get(name), schema.get("additionalProperties") or {}, rest, f"{path}[{name}]"
            )
    elif step in value:
        where = f"{path}.{step}" if path else str(step)
        yield from _values(value[step], before.get(step), schema["properties"][step], rest, where)


def _to_cel(value: Any, schema: Mapping[str, Any]) -> Any:
    """Return a value as CEL rules see it: with only the fields that the schema declares, and their names escaped."""
    if isinstance(value, list):
        return [_to_cel(item, schema.get("items") or {}) for item in value]
    if isinstance(value, dict):
        if properties := schema.get("properties"):
            return {_escape(name): _to_cel(value[name], properties[name]) for name in value if name in properties}
        children = schema.get("additionalProperties")
        return {name: _to_cel(child, children if isinstance(children, dict) else {}) for name, child in value.items()}
    return float(value) if schema.get("type") == "number" and value is not None else value


def _escape(name: str) -> str:
    if _RESERVED.fullmatch(name):
        return f"__{name}__"
    return re.sub(r"__|[./-]", lambda found: _ESCAPES[found[0]], name)


def _applies(rule: Mapping[str, str], value: object, before: object) -> bool:
    if rule.get("optionalOldSelf"):
        return True
    return before is not None if _is_transition(rule) else value != before


def _is_transition(rule: Mapping[str, str]) -> bool:
    return re.search(r"\boldSelf\b", rule["rule"]) is not None
