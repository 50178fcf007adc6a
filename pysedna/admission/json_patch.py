"""Computes the JSON patch (RFC 6902) that a mutating webhook returns.

A webhook usually changes a few fields of a large object. The library `jsonpatch` is slow to compare all the other
fields, and its search for a short patch takes quadratic time on a long list. The API server applies the patch to
exactly the object that it has sent, so the patch only has to be correct.
"""

from collections.abc import Iterator
from typing import Any

import msgspec

from informers import Json


def json_patch(old: Any, new: Any, path: str = "") -> Iterator[Json]:
    """Yield the operations that turn the JSON value `old` into `new`. Both values are at the JSON pointer `path`.

    >>> [*json_patch({"labels": {}, "spec": [1]}, {"labels": {"a/b": "c"}, "spec": [1]})]
    [{'op': 'add', 'path': '/labels/a~1b', 'value': 'c'}]
    """
    if isinstance(old, dict) and isinstance(new, dict):
        for name in old:
            if name not in new:
                yield {"op": "remove", "path": _pointer(path, name)}
        for name, value in new.items():
            if name not in old:
                yield {"op": "add", "path": _pointer(path, name), "value": value}
            elif _differ(old[name], value):
                yield from json_patch(old[name], value, _pointer(path, name))
    elif isinstance(old, list) and isinstance(new, list | tuple):
        yield from _list_patch([*old], [*new], path)
    else:
        yield {"op": "replace", "path": path, "value": new}


def _list_patch(old: list[Any], new: list[Any], path: str) -> Iterator[Json]:
    # Drop the common end first. Otherwise an item that is inserted at the front would change all items after it.
    while old and new and not _differ(old[-1], new[-1]):
        del old[-1], new[-1]
    for index in reversed(range(len(new), len(old))):
        yield {"op": "remove", "path": f"{path}/{index}"}
    for index, value in enumerate(new):
        if index >= len(old):
            yield {"op": "add", "path": f"{path}/{index}", "value": value}
        elif _differ(old[index], value):
            yield from json_patch(old[index], value, f"{path}/{index}")


def _differ(old: Any, new: Any) -> bool:
    return bool(old != new) or msgspec.json.encode(old) != msgspec.json.encode(new)  # in Python, 1 equals True


def _pointer(path: str, name: str) -> str:
    return f"{path}/{name.replace('~', '~0').replace('/', '~1')}"
