"""Finds the descriptions that `kubectl explain` shows, in class docstrings and in the docstrings below fields."""

import ast
import inspect
import re
import sys
from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise

# The models of lightkube list their fields in the docstring of the class.
_FIELD_LIST = "**parameters**"
_LISTED_FIELD = re.compile(r"^\s*\* \*\*(\w+)\*\* ``.*?`` -", re.MULTILINE)


def class_description(cls: type) -> str:
    """Return the docstring that the author of a class wrote, or ""."""
    text = inspect.cleandoc(vars(cls).get("__doc__") or "")
    is_signature = text.startswith(f"{cls.__name__}(")  # @dataclass uses the signature if there is no docstring
    return "" if is_signature else text.partition(_FIELD_LIST)[0].strip()


def field_descriptions(cls: type) -> dict[str, str]:
    """Return the descriptions of a class's fields, including inherited fields, keyed by their Python names."""
    if listed := (cls.__doc__ or "").partition(_FIELD_LIST)[2]:
        _, *parts = _LISTED_FIELD.split(listed)
        return {name: " ".join(text.split()) for name, text in zip(parts[::2], parts[1::2], strict=True)}
    found: dict[str, str] = {}
    for base in reversed(cls.__mro__):
        try:
            found |= _parse(inspect.getsource(sys.modules[base.__module__])).get(base.__qualname__, {})
        except KeyError, OSError, TypeError, SyntaxError:  # the source is not available
            continue
    return found


@lru_cache(maxsize=32)
def _parse(source: str) -> dict[str, dict[str, str]]:
    return dict(_classes(ast.parse(source).body, ""))


def _classes(body: list[ast.stmt], prefix: str) -> Iterator[tuple[str, dict[str, str]]]:
    for node in body:
        if isinstance(node, ast.ClassDef):
            yield prefix + node.name, dict(_docstrings(node))
            yield from _classes(node.body, f"{prefix}{node.name}.")
        elif isinstance(node, ast.FunctionDef):
            yield from _classes(node.body, f"{prefix}{node.name}.<locals>.")


def _docstrings(node: ast.ClassDef) -> Iterator[tuple[str, str]]:
    for pair in pairwise(node.body):
        match pair:
            case ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text))):
                yield name, inspect.cleandoc(text)
