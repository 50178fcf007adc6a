"""Pure functions that find and name the fields in which two versions of an object differ, for logs and previews."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import islice
from typing import Any

from informers import Json
from pysedna.controller.children.model import tracking
from pysedna.printable import printable

_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
_NAMED = 3  # how many fields a message names


@dataclass(frozen=True, slots=True)
class FieldChange:
    """The change of one field. `old` or `new` is None if the field is not set.

    The path identifies list items by their name, as in ``spec.ports[http].port``.
    """

    path: str
    old: Any
    new: Any


def differences(old: Any, new: Any, path: str = "") -> Iterator[FieldChange]:
    """Yield the smallest parts in which two values differ."""
    if old == new:
        return
    if isinstance(old, dict) and isinstance(new, dict):
        for name in sorted(old.keys() | new.keys()):
            yield from differences(old.get(name), new.get(name), field_path(path, name))
    elif (before := _items(old)) and (after := _items(new)):
        for name in before | after:
            yield from differences(before.get(name), after.get(name), item_path(path, name))
        order = [name for name in before if name in after], [name for name in after if name in before]
        if order[0] != order[1]:  # the order matters: reordering `env`, for example, restarts the pods
            yield FieldChange(f"{path} (order)", *order)
    else:
        yield FieldChange(path, old, new)


def _items(value: Any) -> dict[Any, Any]:
    """Turn a list of objects into a dict. The keys are the objects' names if these are unique, or else the positions.

    The result is empty if `value` is not a list of objects.
    """
    if not isinstance(value, list) or not all(isinstance(item, dict) for item in value):
        return {}
    named = {item["name"]: item for item in value if isinstance(item.get("name"), str)}
    return named if len(named) == len(value) else dict(enumerate(value))


def field_path(parent: str, name: str) -> str:
    """Return the path of a field or a key, such as ``spec.replicas`` or ``data[index.html]``."""
    return item_path(parent, name) if "." in name else f"{parent}.{name}".removeprefix(".")


def item_path(parent: str, key: object) -> str:
    """Return the path of a list item, given its name or its position."""
    return f"{parent}[{key}]"


def with_fields(cause: str, changes: Iterable[FieldChange]) -> str:
    """Return `cause` with the paths of the first few changes. The values are left out, because they may be secret."""
    if not (paths := [change.path for change in islice(changes, _NAMED + 1)]):
        return cause
    return f"{cause}: {printable(', '.join(paths[:_NAMED]))}{' and more' if len(paths) > _NAMED else ''}"


def authored(obj: Json) -> Json:
    """Return `obj` without its kind, its status, and the metadata that the server or this library maintains."""
    metadata = tracking.without_tracking(obj.get("metadata", {}))
    shown = {
        "labels": metadata.get("labels"),
        "annotations": without(metadata.get("annotations") or {}, _LAST_APPLIED),
        "finalizers": [
            name for name in metadata.get("finalizers") or () if not name.startswith(tracking.finalizer_of(""))
        ],
        "ownerReferences": metadata.get("ownerReferences"),
    }
    content = without(obj, "apiVersion", "kind", "status")
    return content | {"metadata": {name: value for name, value in shown.items() if value}}


def without(values: Json, *names: str) -> Json:
    """Return a copy of a dict without the given keys."""
    return {name: value for name, value in values.items() if name not in names}
