"""`Field`: reads the strings in one field of an object's JSON, and skips everything else.

Indexes read the same field of every object. The decoder reads it while it has the object in parts, with a `PartField`,
and each object refields what was found. So an index need not search, or even decompress, the object again.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache
from operator import attrgetter
from typing import Any

import msgspec

__all__ = ["Field", "PartField", "attribute"]

_Buffer = bytes | msgspec.Raw
_MOST_SHARED = 10_000
_UNREADABLE = (msgspec.MsgspecError, UnicodeDecodeError, RecursionError)


class Field:
    """The field at `path`: a string, a list of strings, or null."""

    __slots__ = ("_decode", "_intern", "path")

    def __init__(self, path: Sequence[str]) -> None:
        self.path = tuple(path)
        # Many objects have the same value, such as their node, and share the tuple to save memory.
        self._intern = lru_cache(_MOST_SHARED)(_tuple)
        type_: Any = str | list[str] | None
        for name in reversed(self.path):
            # A struct with one field skips all others without creating objects for them.
            struct = msgspec.defstruct("Field", [("value", type_, None)], gc=False, rename={"value": name})
            type_ = struct | None
        self._decode: Callable[[_Buffer], Any] = msgspec.json.Decoder(type_).decode

    def values(self, json: _Buffer) -> tuple[str, ...]:
        """Return the distinct strings, none if the field is missing or null.

        Raises msgspec.MsgspecError or UnicodeDecodeError for any other value.
        """
        found = self._decode(json)
        for _ in self.path:
            if found is None:
                return ()
            found = found.value
        if type(found) is str:
            return self._intern(found)
        return () if found is None else tuple(dict.fromkeys(found))


def _tuple(text: str) -> tuple[str, ...]:
    return (text,)


def attribute(field: str) -> str:
    """Return the attribute of a split object (`informers.rest.fast_decoder.Item`) that has this field."""
    return field if field in ("apiVersion", "kind", "metadata") else f"member_{field.encode().hex()}"


class PartField:
    """A field that is read from the part of a split object that contains it."""

    __slots__ = ("_field", "_part", "path")

    def __init__(self, path: Sequence[str]) -> None:
        self.path = tuple(path)
        depth = 2 if path[0] == "metadata" else 1
        self._part: Callable[[Any], object] = attrgetter(".".join((attribute(path[0]), *path[1:depth])))
        self._field = Field(path[depth:])

    def values(self, item: object) -> tuple[str, ...] | None:
        """Return what `Field.values` returns for the whole object, or None if it has to be asked."""
        try:
            part = self._part(item)
        except AttributeError:  # a field that the objects of this kind do not have
            return ()
        if not isinstance(part, msgspec.Raw):
            return None
        try:
            return self._field.values(part) if part else ()
        except _UNREADABLE:
            return None  # the index reports the error
