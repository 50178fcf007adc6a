"""Splits JSON that is nested too deeply for a recursive parser.

A server may store an object with ten thousand levels of nesting; it must not keep the other items of a list from being
read. This code is slow, and checks only what is needed to find the fields and elements.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

import msgspec

# An unterminated string matches to the end of the data. Trying again at each quote inside it would be quadratic.
_TOKEN = re.compile(rb'"[^"\\]*(?:\\.[^"\\]*)*(?:"|\\?\Z)|[][{},]', re.DOTALL)
_FIELD = re.compile(rb'\s*("[^"\\]*(?:\\.[^"\\]*)*")\s*:(.*)', re.DOTALL)
_decode_name = msgspec.json.Decoder(str).decode


def elements(array: bytes) -> list[bytes]:
    """Return the elements of a JSON array, undecoded. Raises ValueError if the brackets do not match."""
    return [*_pieces(array)]


def fields(mapping: bytes) -> dict[str, bytes]:
    """Return the fields of a JSON object, undecoded. Raises ValueError, or msgspec.DecodeError for an invalid name."""
    found: dict[str, bytes] = {}
    for piece in _pieces(mapping):
        match = _FIELD.fullmatch(piece)
        if match is None:
            raise ValueError("an object field has no name")
        found[_decode_name(match[1])] = match[2]
    return found


def _pieces(data: bytes) -> Iterator[bytes]:
    """Yield the parts between the commas of the outermost brackets."""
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
