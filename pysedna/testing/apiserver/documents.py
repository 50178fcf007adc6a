"""Reads untrusted JSON into plain data that a store can process and serve.

msgspec accepts integers of any size. It also accepts nesting as deep as the stack allows, and that depth depends on the
Python version. This module therefore enforces its own limits on the size of integers and on the depth of nesting.
"""

import math
from typing import Any

import msgspec

MAX_DEPTH = 200
"""The maximum nesting of objects and arrays. A limit is needed because merging and validation are recursive."""
_MANAGED_FIELDS_DEPTH = 5
"""The extra nesting levels that are allowed in `metadata`.

`metadata.managedFields` repeats the structure of the whole object, but nests each field this many levels deeper than
the object itself does.
"""
_DIGITS_TO_ZERO = bytes.maketrans(b"123456789", b"000000000")
_TOO_DEEP = f"exceeded max depth of {MAX_DEPTH}"


def read(text: bytes | memoryview | str) -> Any:
    """Decode and normalize JSON. Raises ValueError for any input that is malformed or exceeds a limit."""
    try:
        document = msgspec.json.decode(text)
        return document if isinstance(text, bytes) and _within_limits(text) else normalize(document)
    except msgspec.DecodeError as error:  # in some supported versions of msgspec, this is not a ValueError
        raise ValueError(str(error)) from error
    except RecursionError:
        raise ValueError(_TOO_DEEP) from None


def _within_limits(text: bytes) -> bool:
    """Return True if the JSON text is certain to be within the limits on nesting depth and integer size.

    A text cannot exceed these limits if it has only a few opening brackets and no long run of digits. Counting brackets
    and digits is much faster than visiting all decoded values.
    """
    return text.count(b"{") + text.count(b"[") < MAX_DEPTH and b"0" * 19 not in text.translate(_DIGITS_TO_ZERO)


def normalize(document: Any) -> Any:
    """Return a copy in which integers beyond 64 bits are floats, as in Kubernetes.

    Raises ValueError if the document is nested too deeply, or contains NaN, infinity or an integer too big for a float.
    """
    if isinstance(document, dict):
        return {
            name: _normalize(child, MAX_DEPTH - 1 + (_MANAGED_FIELDS_DEPTH if name == "metadata" else 0))
            for name, child in document.items()
        }
    return _normalize(document, MAX_DEPTH)


def _normalize(value: Any, levels: int) -> Any:
    if isinstance(value, str):
        return value
    if isinstance(value, (dict, list)):
        if not levels:
            raise ValueError(_TOO_DEEP)
        if isinstance(value, dict):
            return {name: _normalize(child, levels - 1) for name, child in value.items()}
        return [_normalize(item, levels - 1) for item in value]
    if isinstance(value, int) and not -(2**63) <= value < 2**63:
        try:
            return float(value)
        except OverflowError:
            raise ValueError(f"number out of range: an integer of {value.bit_length()} bits") from None
    if isinstance(value, float) and not math.isfinite(value):
        raise ValueError(f"expected a finite number, got {value}")
    return value
