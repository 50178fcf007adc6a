"""The JSONPath dialect of printer columns, as k8s.io/client-go/util/jsonpath evaluates it.

The dialect differs from RFC 9535 in three ways:

- A backslash escapes a dot in a name, even between quotes.
- Indexes apply only to lists.
- A filter is a single comparison, which is false if the compared field is missing.
"""

import json
import operator
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from functools import partial
from typing import Any

type _Step = Callable[[Any], Iterable[Any]]
_NAME = r"(?:\\.|[^\s.,\[\]$@{}])"
_TOKEN = re.compile(
    rf"""[\s$@]+ | (?P<descent>\.\.)(?P<below>\w{_NAME}*)? | \.(?P<field>{_NAME}*)
    | \[\?\((?P<filter>(?:"[^"]*"|'[^']*'|[^)"'])*)\)\] | \[(?P<subscripts>[^]]*)\]""",
    re.VERBOSE,
)
_COMPARISON = re.compile(r"([^!<>=]+)([!<>=]+)(.+)")
_OPERATORS = {
    "==": operator.eq,
    "!=": operator.ne,
    "<": operator.lt,
    "<=": operator.le,
    ">": operator.gt,
    ">=": operator.ge,
}


class JSONPath:
    """A compiled path, such as ``.status.conditions[-1:].type``. Raises ValueError if it cannot be parsed."""

    def __init__(self, text: str) -> None:
        self._steps: list[_Step] = []
        position = 0
        while position < len(text):
            token = _TOKEN.match(text, position)
            if token is None:
                raise ValueError(f"invalid JSONPath {text!r}: unexpected {text[position:]!r}")
            self._steps += _steps(token)
            position = token.end()

    def find(self, value: Any) -> list[Any]:
        """Return all matching values, in order.

        The result is empty if a step of the path does not apply to its value, such as an index applied to a map.
        """
        with suppress(LookupError, TypeError):
            return self._evaluate(value)
        return []

    def _evaluate(self, value: Any) -> list[Any]:
        values = [value]
        for step in self._steps:
            values = [found for each in values for found in step(each)]
        return values


def _steps(token: re.Match[str]) -> Iterator[_Step]:
    if token["descent"]:
        yield _containers
    if (name := token["below"] or token["field"]) is not None:
        yield _children if name == "*" else partial(_field, name.replace("\\", ""))
    elif token["filter"] is not None:
        test = _test(token["filter"])
        yield lambda value: filter(test, _list(value))
    elif token["subscripts"] is not None:
        choices = [_subscript(text.strip()) for text in token["subscripts"].split(",")]
        yield lambda value: [found for choice in choices for found in choice(value)]


def _subscript(text: str) -> _Step:
    if quoted := re.fullmatch("'([^']*)'", text):
        return JSONPath(f".{quoted[1]}")._evaluate
    if re.fullmatch(r"-?\d+", text):
        return lambda value: [] if value is None else [_list(value)[int(text)]]
    if not re.fullmatch(r"\*|(-?\d+)?(:(-?\d+)?(:([1-9]\d*)?)?)?", text):
        raise ValueError(f"invalid JSONPath: expected an index, a slice, * or a name in single quotes, got {text!r}")
    part = slice(*(int(bound) if bound else None for bound in text.strip("*").split(":")))
    return partial(_slice, part)


def _test(text: str) -> Callable[[Any], bool]:
    comparison = _COMPARISON.fullmatch(text)
    if comparison is None:
        path = JSONPath(text)
        return lambda item: bool(path.find(item))
    left, right = _operand(comparison[1].strip()), _operand(comparison[3].strip())

    def test(item: Any) -> bool:
        pairs = [(first, second) for first in left(item) for second in right(item)]
        if len(pairs) > 1 or any(type(first) is not type(second) for first, second in pairs):
            raise TypeError("a filter compares two values of one type")
        return bool(pairs) and _OPERATORS[comparison[2]](*pairs[0])

    return test


def _operand(text: str) -> _Step:
    if re.fullmatch(r"""'[^']*'|"[^"]*"|true|false|-?\d+(\.\d+)?""", text):
        constant = text[1:-1] if text[0] == "'" else json.loads(text)
        return lambda _: [constant]
    return JSONPath(text)._evaluate


def _field(name: str, value: Any) -> list[Any]:
    return [value[name]] if isinstance(value, dict) and name in value else []


def _slice(part: slice, value: Any) -> list[Any]:
    items = _list(value)
    if any(abs(bound or 0) > len(items) for bound in (part.start, part.stop)):
        raise IndexError(part)
    return items[part]


def _list(value: Any) -> list[Any]:
    if value is not None and not isinstance(value, list):
        raise TypeError("not a list")
    return value or []


def _children(value: Any) -> list[Any]:
    return list(value.values()) if isinstance(value, dict) else value if isinstance(value, list) else []


def _containers(value: Any) -> Iterator[Any]:
    """Yield the value and its descendants, but only the maps and lists that are not empty."""
    if children := _children(value):
        yield value
        for child in children:
            yield from _containers(child)
