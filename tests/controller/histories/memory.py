"""Finds what a manager still holds of deleted objects, by following every reference from it."""

import gc
import logging
from collections import deque
from collections.abc import Callable, Iterator
from types import CodeType, FrameType, FunctionType, ModuleType

# These lead out of the manager, to the whole process.
_OUTSIDE = (type, ModuleType, CodeType, FrameType, logging.Logger)
_SKIPPED_MODULES = (
    "tests.controller.histories.apps",  # the test's own state
    "tests.controller.histories.replicas",
    "informers.record",  # a bounded cache of recent events, in order to count repetitions
    "informers.objects.source",  # a bounded cache of the fields that the client has decoded last
)
# A finding names the last attribute on its path that belongs to a class of these modules.
_NAMED_MODULES = ("pysedna.", "informers.cache.", "workqueue.")


def holders(root: object, is_trace: Callable[[object], bool]) -> set[str]:
    """Return the attributes, as "Class.name", through which `root` holds a value for which `is_trace` is true."""
    found, seen = set(), {id(root): root}
    todo = deque([(root, type(root).__name__)])
    while todo:
        obj, holder = todo.popleft()
        for attribute, value in _references(obj):
            where = f"{type(obj).__name__}.{attribute}" if attribute else holder
            if is_trace(value):
                found.add(where)
            elif id(value) not in seen and not _is_skipped(value):
                seen[id(value)] = value
                todo.append((value, where))
    return found


def _is_skipped(value: object) -> bool:
    return isinstance(value, _OUTSIDE) or str(type(value).__module__).startswith(_SKIPPED_MODULES)


def _references(obj: object) -> Iterator[tuple[str, object]]:
    """Yield what `obj` refers to, with the name of the attribute if there is one."""
    if isinstance(obj, FunctionType):
        yield from (("", cell) for cell in obj.__closure__ or ())
        return
    if isinstance(obj, dict):  # the garbage collector does not report keys that are strings
        yield from (("", key) for key in [*obj])
    elif str(type(obj).__module__).startswith(_NAMED_MODULES):
        yield from getattr(obj, "__dict__", {}).copy().items()
        yield from ((name, getattr(obj, name, None)) for name in getattr(obj, "__slots__", ()))
    yield from (("", value) for value in gc.get_referents(obj))
