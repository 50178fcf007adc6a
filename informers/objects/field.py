"""`FieldReader`: reads the strings in one field of an object's JSON, and skips everything else."""

from collections.abc import Callable, Sequence
from functools import lru_cache
from typing import Any

import msgspec

_MOST_SHARED = 10_000


class FieldReader:
    """Reads the field at `path`, whose value must be a string, a list of strings, or null."""

    __slots__ = ("_decode", "_intern", "path")

    def __init__(self, path: Sequence[str]) -> None:
        self.path = tuple(path)
        # Many objects have the same value in the field, such as the name of their node. To save memory, `values`
        # returns the same tuple for all of these objects.
        self._intern = lru_cache(_MOST_SHARED)(_tuple)
        type_: Any = str | list[str] | None
        for name in reversed(self.path):
            # When msgspec decodes into a struct with one field, it skips all other fields without creating objects.
            struct = msgspec.defstruct("Field", [("value", type_, None)], gc=False, rename={"value": name})
            type_ = struct | None
        self._decode: Callable[[bytes], Any] = msgspec.json.Decoder(type_).decode

    def values(self, json: bytes) -> tuple[str, ...]:
        """Return the distinct strings in the field, or an empty tuple if the field is missing or null.

        Raises msgspec.MsgspecError or UnicodeDecodeError if the value is not a valid string or list of strings.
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
