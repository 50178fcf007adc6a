"""Intercepts a controller's calls to systems outside the cluster, so that faults can be injected into the calls."""

import functools
import inspect
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from types import FunctionType
from typing import Any
from unittest import mock

type Around = Callable[[str], AbstractContextManager[None]]
_FUNCTIONS = (FunctionType, staticmethod, classmethod)


def methods(service: object) -> list[str]:
    """Return the public methods of an object, or the functions that a module defines."""
    names = [name for name in dir(service) if not name.startswith("_")]
    found = [name for name in names if isinstance(inspect.getattr_static(service, name, None), _FUNCTIONS)]
    if inspect.ismodule(service):
        return [name for name in found if getattr(service, name).__module__ == service.__name__]
    return found


@contextmanager
def intercepted(services: Sequence[object], around: Around) -> Iterator[None]:
    """Patch the methods of `services` inside the block, so that each call runs within ``with around(name)``."""
    with ExitStack() as stack:
        for service in services:
            for name in methods(service):
                stack.enter_context(_patch(service, name, around))
        yield


def _patch(service: object, name: str, around: Around) -> AbstractContextManager[object]:
    # Patch the instance's __dict__ directly, because setattr would fail on a frozen object.
    if not inspect.isclass(service) and hasattr(service, "__dict__"):
        return _entry(vars(service), name, _wrap(getattr(service, name), around))
    cls = service if inspect.isclass(service) else type(service)
    method = inspect.getattr_static(cls, name)
    if isinstance(method, staticmethod | classmethod):
        return mock.patch.object(cls, name, type(method)(_wrap(method.__func__, around)))
    return mock.patch.object(cls, name, _wrap(method, around))


@contextmanager
def _entry(entries: dict[str, Any], name: str, value: object) -> Iterator[None]:
    """Temporarily set one dict entry. Unlike `mock.patch.dict`, do not undo changes to other entries on exit."""
    before = {name: entries[name]} if name in entries else {}
    entries[name] = value
    try:
        yield
    finally:
        entries.pop(name, None)
        entries.update(before)


def _wrap(function: Callable[..., Any], around: Around) -> Callable[..., Any]:
    def call(*args: Any, **kwargs: Any) -> Any:
        with around(function.__qualname__):
            return function(*args, **kwargs)

    async def call_async(*args: Any, **kwargs: Any) -> Any:
        with around(function.__qualname__):
            return await function(*args, **kwargs)

    return functools.wraps(function)(call_async if inspect.iscoroutinefunction(function) else call)
