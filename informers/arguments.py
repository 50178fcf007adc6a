"""Validates arguments, so that a mistake is reported with the argument's name instead of deep inside a call."""

from collections.abc import Iterable, Mapping
from typing import TypeVar

from informers.redaction import brief_repr

T = TypeVar("T")


def expect(valid: object, argument: str, expected: str, value: object) -> None:
    """Raise TypeError with the argument's name, the expected type and the value unless `valid` is true."""
    if not valid:
        raise TypeError(f"{argument}: expected {expected}, got {brief_repr(value)}")


def as_list(values: Iterable[T], argument: str) -> list[T]:
    """Return `values` as a list. Raises TypeError for a single string or dict, whose letters or keys would pass."""
    expect(isinstance(values, Iterable) and not isinstance(values, str | Mapping), argument, "a list", values)
    return list(values)


def check_namespace(namespace: object) -> None:
    """Raise TypeError unless `namespace` is one name or None."""
    expect(namespace is None or isinstance(namespace, str), "namespace", "one name, or None for all", namespace)
