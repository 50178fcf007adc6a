"""Computes the JSON patch (RFC 6902) that a mutating webhook returns.

A webhook usually changes a few fields of a large object, and `jsonpatch` is slow to compare all the other fields. So
this module skips what has not changed, and leaves only the hard case to `jsonpatch`: a list that has grown or shrunk.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import jsonpatch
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
    elif not (isinstance(old, list) and isinstance(new, list | tuple)):
        yield {"op": "replace", "path": path, "value": new}
    elif len(old) == len(new):
        for index, value in enumerate(new):
            if _differ(old[index], value):
                yield from json_patch(old[index], value, f"{path}/{index}")
    else:
        for operation in jsonpatch.make_patch(old, [*new]).patch:
            yield operation | {name: path + operation[name] for name in ("path", "from") if name in operation}


def _differ(old: Any, new: Any) -> bool:
    return bool(old != new) or msgspec.json.encode(old) != msgspec.json.encode(new)  # in Python, 1 equals True


def _pointer(path: str, name: str) -> str:
    return f"{path}/{name.replace('~', '~0').replace('/', '~1')}"
