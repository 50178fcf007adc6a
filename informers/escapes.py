"""Finds values in a text that has escaped them, perhaps several times. Pure.

A server quotes a value as JSON or with Go's ``%q``, a URL has it percent-encoded, a proxy's error page as HTML, and
Python's `repr` adds another layer. Each encoder chooses which characters it escapes, so the spellings of a value cannot
be listed. Instead, the text is decoded one layer at a time, and each match is traced back to the original.
"""

from __future__ import annotations

import html
import json
import re
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator
from urllib.parse import unquote

_MAX_LAYERS = 4
_CONTROLS = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))


def _utf8(prefix: str) -> str:
    """Return the pattern for the bytes of one character, each as `prefix` and two hexadecimal digits."""
    more = f"(?:{prefix}[89ab][0-9a-f])"
    return f"{prefix}(?i:[cd][0-9a-f]{more}|e[0-9a-f]{more}{{2}}|f[0-4]{more}{{3}}|[0-9a-f]{{2}})"


def _decode_backslash(escape: str) -> str:
    letter, digits = escape[1], escape[2:]
    if not digits:
        return _CONTROLS.get(letter, letter)
    if letter == "u":
        return str(json.loads(f'"{escape}"'))
    if letter == "U" or len(digits) == 2:  # in the repr of a string, \xa0 is a character and not a byte
        return chr(int(digits, 16))
    return unquote(escape.replace("\\x", "%"))


_BACKSLASH = (
    r"\\u(?i:d[89ab][0-9a-f]{2}(?-i:\\u)d[c-f][0-9a-f]{2}|[0-9a-f]{4})|\\U00(?i:(?:0[0-9a-f]|10)[0-9a-f]{4})"
    r"""|\\[abfnrtv\\/"']|""" + _utf8(r"\\x")
)
_ENCODINGS: tuple[tuple[re.Pattern[str], Callable[[str], str]], ...] = (
    (re.compile(_BACKSLASH), _decode_backslash),
    (re.compile(_utf8("%")), unquote),
    (re.compile(r"&(?:amp|lt|gt|quot|apos|#[0-9]{1,7}|#x[0-9a-fA-F]{1,6});"), html.unescape),
)


def find_escaped(text: str, values: Collection[str]) -> list[tuple[int, int]]:
    """Return the start and end of each occurrence of the values, which must not be empty. They may overlap."""
    # A query has "+" for a space, and a path does not.
    return list(_find(text, {value.replace("+", " ") for value in values}, _MAX_LAYERS, {})) if values else []


def _find(text: str, values: set[str], layers: int, searched: dict[str, int]) -> Iterator[tuple[int, int]]:
    """Search a text and its decodings. `searched` has the layers that were left for each text seen so far."""
    if searched.get(text, -1) >= layers:
        return
    searched[text] = layers
    spaced = text.replace("+", " ")
    for value in values:
        end = 0
        while (start := spaced.find(value, end)) >= 0:
            end = start + len(value)
            yield start, end
    for pattern, decode in _ENCODINGS if layers else ():
        decoded, original = _decode(text, pattern, decode)
        for start, end in _find(decoded, values, layers - 1, searched):
            yield original(start), original(end)


def _decode(text: str, pattern: re.Pattern[str], decode: Callable[[str], str]) -> tuple[str, Callable[[int], int]]:
    """Return the text without one layer of escapes, and a function from positions in it to positions in `text`."""
    positions: list[int] = []  # of each decoded escape
    removed = [0]  # characters, up to each of them

    def replace(match: re.Match[str]) -> str:
        character = decode(match[0])
        positions.append(match.start() - removed[-1])
        removed.append(removed[-1] + len(match[0]) - len(character))
        return character

    return pattern.sub(replace, text), lambda position: position + removed[bisect_left(positions, position)]
