"""Reads type hints, so that each way to spell a type means the same. All functions are pure.

The argument checker, `crd` and the reconciler read hints only through this module. It sees through ``type`` aliases and
qualifiers such as ``ReadOnly``, and it tolerates names that are imported only under ``TYPE_CHECKING``.

This module is part of `workqueue` because the other packages import `workqueue` anyway.
"""

import functools
import inspect
from annotationlib import Format, get_annotations
from collections.abc import Callable, Iterator
from typing import (
    Annotated,
    Any,
    ClassVar,
    Final,
    NotRequired,
    ReadOnly,
    Required,
    TypeVar,
    Union,
    get_args,
    get_origin,
    get_type_hints,
)

_QUALIFIERS = (Final, NotRequired, ReadOnly, Required)

signature = functools.partial(inspect.signature, annotation_format=Format.FORWARDREF)
"""Like `inspect.signature`, but a name that is undefined at run time becomes a `ForwardRef`."""


def field_hints(cls: type) -> dict[str, Any]:
    """Return the hints of a class's fields by their Python names. An undefined name becomes a `ForwardRef`."""
    hints = get_type_hints(cls, include_extras=True, format=Format.FORWARDREF)
    return {name: hint for name, hint in hints.items() if origin_of(hint) is not ClassVar}


def return_hint(function: Callable[..., Any]) -> Any:
    """Return the return annotation of a function, or `Any` if the function has no such annotation.

    Use this function if you do not need the parameters, because `signature` is much slower.
    """
    return get_annotations(function, format=Format.FORWARDREF).get("return", Any)


def origin_of(hint: Any) -> Any:
    """Return a hint without its type arguments: `list` for both ``list[int]`` and `list`."""
    return get_origin(hint) or hint


def unaliased(hint: Any) -> Any:
    """Return the type that a hint stands for, without a ``type`` alias or a qualifier at its top level.

    A recursive alias is returned unchanged, so a caller that descends into the type arguments comes to an end.

    >>> type Many[T] = list[T]
    >>> unaliased(ReadOnly[Many[int]])
    list[int]
    """
    origin, arguments = origin_of(hint), get_args(hint)
    if arguments and origin in _QUALIFIERS:
        return unaliased(arguments[0])
    if arguments and origin is Annotated:
        return Annotated[unaliased(arguments[0]), *arguments[1:]]
    if (value := _value_of(origin)) is None or is_recursive(origin):
        return hint
    given = dict(zip(origin.__type_params__, arguments, strict=False))
    if isinstance(value, TypeVar):
        value = _argument_for(value, given)
    elif get_origin(value) and value.__parameters__:
        value = value[*(_argument_for(parameter, given) for parameter in value.__parameters__)]
    return unaliased(value)


def alternatives(hint: Any) -> Iterator[Any]:
    """Yield each member of a union without its `Annotated` metadata. Any other hint is its own only member."""
    hint = unaliased(hint)
    if get_origin(hint) is Annotated:
        yield from alternatives(get_args(hint)[0])
    elif get_origin(hint) is Union:
        for member in get_args(hint):
            yield from alternatives(member)
    else:
        yield hint


def is_recursive(hint: Any) -> bool:
    """Return whether a hint is a ``type`` alias whose value refers to that alias."""
    alias, visited = origin_of(hint), set[int]()
    pending = [_value_of(alias)]
    while pending:
        part = pending.pop()
        pending += part if isinstance(part, list) else get_args(part)  # the parameters of a Callable are a list
        if (value := _value_of(origin := origin_of(part))) is not None and id(origin) not in visited:
            visited.add(id(origin))
            pending.append(value)
    return id(alias) in visited


def _value_of(hint: Any) -> Any:
    """Return the value of a ``type`` alias. Return None for another hint, or if the value has an undefined name."""
    try:
        return getattr(hint, "__value__", None)  # `isinstance` would miss the aliases of typing_extensions
    except NameError:
        return None


def _argument_for(parameter: Any, given: dict[Any, Any]) -> Any:
    return given.get(parameter, parameter.__default__ if parameter.has_default() else parameter)
