"""Finds values in a text even if the text contains them in escaped form, perhaps escaped several times. No I/O.

A server may quote a value as JSON or with Go's ``%q``. A URL contains the value percent-encoded, a proxy's error page
contains it HTML-escaped, and Python's `repr` adds another layer of escapes. Encoders differ in which characters they
escape, so it is not possible to list every escaped form of a value. Instead, this module decodes the text one layer at
a time, and maps the position of each match back to the original text.
"""

import html
import json
import re
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterator
from urllib.parse import unquote

_MAX_LAYERS = 4
_CONTROLS = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))


def _utf8(prefix: str) -> str:
    """Return a regex for one UTF-8 character in which each byte is written as `prefix` and two hexadecimal digits."""
    more = f"(?:{prefix}[89ab][0-9a-f])"
    return f"{prefix}(?i:[cd][0-9a-f]{more}|e[0-9a-f]{more}{{2}}|f[0-4]{more}{{3}}|[0-9a-f]{{2}})"


def _decode_backslash(escape: str) -> str:
    letter, digits = escape[1], escape[2:]
    if not digits:
        return _CONTROLS.get(letter, letter)
    if letter == "u":
        return str(json.loads(f'"{escape}"'))
    # In the repr of a Python string, a single escape such as \xa0 stands for a whole character, not for a UTF-8 byte.
    if letter == "U" or len(digits) == 2:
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
    """Return the start and end position of each occurrence of the values in `text`.

    `values` must not contain an empty string. The returned ranges may overlap.
    """
    # In a URL, "+" can stand for a space (in the query) or for itself (in the path). To find a value in both places,
    # the search treats "+" and " " as equal.
    return list(_find(text, {value.replace("+", " ") for value in values}, _MAX_LAYERS, {})) if values else []


def _find(text: str, values: set[str], layers: int, searched: dict[str, int]) -> Iterator[tuple[int, int]]:
    """Yield the matches in `text`, and in the texts that result from decoding up to `layers` layers of escapes.

    The dict `searched` prevents repeated work. It maps each text that was already searched to the number of layers
    that the search of that text was allowed to decode.
    """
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
    """Decode one layer of escapes in `text`.

    Return the decoded text, and a function that converts a position in the decoded text to the position in `text`.
    """
    positions: list[int] = []  # the position of each decoded escape in the result
    removed = [0]  # decoding the first n escapes has shortened the text by removed[n] characters

    def replace(match: re.Match[str]) -> str:
        character = decode(match[0])
        positions.append(match.start() - removed[-1])
        removed.append(removed[-1] + len(match[0]) - len(character))
        return character

    return pattern.sub(replace, text), lambda position: position + removed[bisect_left(positions, position)]
