r"""Repairs JSON that an API server stores, but that Python cannot decode. Pure functions.

The API server keeps some fields as raw bytes, such as managedFields and the data of a ControllerRevision. Whoever may
write such a field can put bytes that are not UTF-8 into it, or half of a surrogate pair, such as ``\ud83d``. These
fields and custom resources can also be nested 10,000 levels deep, which is too deep for recursive code in Python.

`informers.rest.decoder` and the webhook server apply these functions where JSON enters the process, so that the code
behind them needs no precautions.
"""

import codecs
import re
from collections.abc import Callable
from itertools import accumulate

MAX_DEPTH = 200
"""The most levels of objects and arrays in a readable object.

The schemas of large CRDs have about 50 levels. At 200 levels, code that needs four stack frames for each level still
stays below Python's default recursion limit.
"""
REPLACEMENT = rb"\uFFFD"
"""The escape that takes the place of invalid text. An API server spells this escape in lower case."""

_SURROGATE = re.compile(rb"\\u[dD][89a-fA-F]")
# Only the group is invalid. The pattern also consumes escaped backslashes and whole pairs, so as not to misread them.
_ESCAPES = re.compile(rb"(?i)\\\\|\\ud[89ab][0-9a-f]{2}\\ud[c-f][0-9a-f]{2}|(\\ud[89a-f][0-9a-f]{2})")
_INVALID_BYTE = re.compile("[\udc80-\udcff]")  # as the error handler "surrogateescape" represents such a byte
_CHUNK = 64 << 10  # bytes; as one string, a large response could take four times its size

# Everything up to the next bracket that is not inside a string.
_NEXT_BRACKET = re.compile(rb'(?:[^"\[\]{}]++|"(?:[^"\\]++|\\.)*+")*+(?:([\[{])|[\]}])', re.DOTALL)
_BRACKETS_TO_STEPS = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")  # 1 and -1, as signed bytes
_NEITHER_BRACKET_NOR_QUOTE = bytes(set(range(256)) - set(b'[]{}"'))


def is_utf8(data: bytes) -> bool:
    """Return whether `data` is valid UTF-8."""
    if data.isascii():
        return True
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return True


def repair_text(data: bytes) -> bytes:
    """Replace each lone surrogate and each invalid byte in JSON with U+FFFD, as Go's ``encoding/json`` does."""
    if _SURROGATE.search(data):
        data = _ESCAPES.sub(lambda match: REPLACEMENT if match[1] else match[0], data)
    if not data.isascii():
        chunks = (data[start : start + _CHUNK] for start in range(0, len(data), _CHUNK))
        texts = codecs.iterdecode(chunks, "utf-8", errors="surrogateescape")
        data = b"".join(REPLACEMENT.decode().join(_INVALID_BYTE.split(text)).encode() for text in texts)
    return data


def is_repaired(data: bytes) -> bool:
    """Return whether `repair_text` has replaced something in this JSON."""
    # A string with the literal text \uFFFD has two backslashes in JSON, and must not count as a replacement.
    return REPLACEMENT in data.replace(b"\\\\", b"")


def is_deeper_than(depth: int, data: bytes) -> bool:
    """Return whether JSON has more than `depth` levels of objects and arrays."""
    # Each level needs an opening bracket, so JSON with few brackets needs no exact measurement. For a byte that occurs
    # rarely, removing the byte and comparing the lengths is faster than `bytes.count`.
    opening = 2 * len(data) - len(data.replace(b"{", b"")) - len(data.replace(b"[", b""))
    if opening <= depth or opening - data.count(b"{}") < depth:  # managedFields consist mostly of empty objects
        return False
    without_escapes = data.replace(b"\\\\", b"").replace(b'\\"', b"")
    marks = without_escapes.translate(_BRACKETS_TO_STEPS, _NEITHER_BRACKET_NOR_QUOTE).replace(b'""', b"")
    outside_strings = b"".join(marks.split(b'"')[::2])
    return max(accumulate(memoryview(outside_strings).cast("b")), default=0) > depth


def cut_below(depth: int, data: bytes, replace: Callable[[bytes], bytes] = lambda value: b"null") -> bytes:
    """Return JSON with at most `depth` levels. If `data` is not valid JSON, the result is not valid either.

    :param replace: takes an object or array that begins below the last level, and returns the JSON to put in its place
    """
    result = bytearray()
    level = copied = start = position = 0
    while match := _NEXT_BRACKET.match(data, position):
        position = match.end()
        if match[1]:
            level += 1
            if level == depth + 1:
                start = position - 1
        else:
            if level == depth + 1:
                result += data[copied:start] + replace(data[start:position])
                copied = position
            level -= 1
    return bytes(result + data[copied:])
