"""Splits JSON that is nested too deeply for a recursive parser.

A server may store an object with ten thousand levels of nesting. Such an object must not prevent us from reading the
other items of a list. This code is slow, and validates only as much as it needs to find the fields and elements.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec

# This pattern matches a JSON string, a bracket or a comma. A string without a closing quote matches up to the end of
# the data. If such a string did not match, the search would restart at each escaped quote inside the string and scan to
# the end each time, which takes quadratic time.
_TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*(?:"|\\?\Z)|[][{},]', re.DOTALL)
_FIELD = re.compile(rb'\s*("[^"\\]*(?:\\.[^"\\]*)*")\s*:(.*)', re.DOTALL)
_decode_name = msgspec.json.Decoder(str).decode


def elements(array: bytes) -> list[bytes]:
    """Return the elements of a JSON array, undecoded. Raises ValueError if the brackets do not match."""
    return [*_pieces(array)]


def fields(mapping: bytes) -> dict[str, bytes]:
    """Return the fields of a JSON object, undecoded.

    Raises ValueError if the structure is invalid, and msgspec.DecodeError if a field name is invalid.
    """
    found: dict[str, bytes] = {}
    for piece in _pieces(mapping):
        match = _FIELD.fullmatch(piece)
        if match is None:
            raise ValueError("an object field has no name")
        found[_decode_name(match[1])] = match[2]
    return found


def _pieces(data: bytes) -> Iterator[bytes]:
    """Yield the comma-separated parts of the outermost array or object."""
    depth = start = 0
    for match in _TOKEN.finditer(data):
        token = match[0]
        if token in (b"[", b"{"):
            depth += 1
            if depth == 1:
                start = match.end()
        elif token in (b"]", b"}"):
            depth -= 1
            if depth == 0:
                last = data[start : match.start()]
                if last.strip():
                    yield last
                return
        elif token == b"," and depth == 1:
            yield data[start : match.start()]
            start = match.end()
    raise ValueError("the brackets do not match")
