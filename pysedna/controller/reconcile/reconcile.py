"""The types that a controller accepts as its reconcile function, and their validation."""

from __future__ import annotations

import inspect
from collections.abc import Awaitable, Callable
from typing import Any, Protocol, cast

from informers import ObjectKey
from pysedna.controller.arguments import expect
from pysedna.controller.reconcile.context import Context
from pysedna.controller.reconcile.result import Result

Outcome = Result | None | Awaitable[Result | None]
ReconcileFunction = Callable[[ObjectKey, Context], Outcome]


class Reconciler(Protocol):
    """An object with a method `reconcile`, which may be `async`."""

    def reconcile(self, key: ObjectKey, context: Context, /) -> Outcome: ...


Reconcile = ReconcileFunction | Reconciler


def reconcile_function(reconcile: Reconcile) -> ReconcileFunction:
    """Return the function to call for each key. Raises TypeError if every call of it would fail."""
    expect(not inspect.isclass(reconcile), "reconcile", "an instance", reconcile)
    function: Any = getattr(reconcile, "reconcile", reconcile)
    expect(callable(function), "reconcile", "a function or an object with a method reconcile", reconcile)
    has_yield = inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)
    expect(not has_yield, "reconcile", "a function without yield", reconcile)
    expect(_takes_two_arguments(function), "reconcile", "a function of (key, context)", reconcile)
    return cast(ReconcileFunction, function)


def _takes_two_arguments(function: Callable[..., object]) -> bool:
    try:
        inspect.signature(function).bind(None, None)
    except TypeError:
        return False
    except ValueError:  # some functions written in C have no signature
        return True
    return True
