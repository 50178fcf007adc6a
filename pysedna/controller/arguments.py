"""Validates arguments, so that a mistake is reported by the call that contains it and not later on a worker."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection
from contextlib import suppress

from informers.arguments import expect as expect
from informers.objects.models import kind_of

KIND = 'the model class of a kind, or a pair (api_version, kind) such as ("apps/v1", "Deployment")'


def is_kind(value: object) -> bool:
    """Return True if `value` stands for a kind. API versions are lower case, so ("Pod", "v1") does not."""
    if isinstance(value, type):
        with suppress(TypeError):
            value = kind_of(value)
    if not isinstance(value, tuple | list) or len(value) != 2:
        return False
    return all(isinstance(part, str) and part for part in value) and value[0] == value[0].lower()


def is_collection(value: object, of: Callable[[object], bool]) -> bool:
    """Return True if `value` is a collection whose items all pass `of`."""
    return isinstance(value, Collection) and all(of(item) for item in value)


def expect_names(value: object, argument: str) -> None:
    """Raise TypeError unless `value` is a collection of names. A single string would pass for its letters."""
    valid = not isinstance(value, str) and is_collection(value, lambda name: isinstance(name, str) and name != "")
    expect(valid, argument, "a list of names", value)


def takes_two_arguments(function: Callable[..., object]) -> bool:
    """Return True if `function` can be called with two positional arguments."""
    try:
        inspect.signature(function).bind(None, None)
    except TypeError:
        return False
    except ValueError:  # some functions written in C have no signature
        return True
    return True
