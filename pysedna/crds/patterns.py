"""The regular expressions of schemas, which the API server reads as RE2.

The decoder of a field reads the same pattern in another dialect, whose classes are not limited to ASCII. It must accept
every value that the server does. google-re2 is imported on first use. It belongs to the extra `localcluster`, because
it has no wheels for musl and free-threaded Python; without it `crd` checks less, but has the same result.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from typing import Any

SEPARATORS = r"\p{Z}"
"""The class of Unicode's spaces. It is the only syntax that `for_server` adds and Python lacks."""

_SPACES = rf"\s\v\x1c-\x1f\x85{SEPARATORS}"  # what \s means to Python
_TOKEN = re.compile(
    r"(?P<differs>\\[bB] | \{,\d*\} | \{(\d+,)?0\d+,?\d*\}) | \\[pPx]\{\w+\} | \\."
    r"| \[(?P<negated>\^)?\]?(\[:\^?\w+:\]|\\.|[^]\\])*\]",
    re.VERBOSE | re.DOTALL,
)
# All of ASCII, then a space, a digit and a letter beyond it, and two letters that only Python folds to "i".
_PROBES = "".join(map(chr, range(128))) + "\xa0\u0663\xe9\u0130\u0131"
_MEMORY = 1 << 27  # in bytes; the default is too small for patterns that Go accepts, such as \pL{1,1000}


def syntax_error(pattern: str) -> str:
    """Return why the API server refuses a pattern, or "". Raises ModuleNotFoundError without google-re2."""
    try:
        _compile(pattern)
    except ValueError as error:
        return str(error)
    return ""


def matches(pattern: str, text: str) -> bool:
    """Whether the API server finds a pattern in a text. Raises ValueError if it is invalid, or ModuleNotFoundError."""
    return _compile(pattern).search(text.encode(errors="replace")) is not None


@lru_cache(maxsize=1000)
def _compile(pattern: str) -> Any:
    import re2

    if any(token[0] == r"\C" for token in _TOKEN.finditer(pattern)):  # Go lacks only this part of RE2
        raise ValueError(r"invalid escape sequence: \C")
    options = re2.Options()
    options.log_errors, options.never_capture, options.max_mem = False, True, _MEMORY
    try:
        return re2.compile(pattern.encode(), options)
    except re2.error as error:
        raise ValueError(error.args[0].decode(errors="replace")) from None


def for_server(pattern: str, path: str, search: Callable[[str, str], object] = re.search) -> str:
    """Return the pattern with which the API server accepts only values that the decoder accepts.

    :param pattern: what the decoder checks
    :param path: the field, for errors
    :param search: the decoder's test of a pattern and a text
    :raises TypeError: the two read a part of the pattern differently
    """
    flags = "(?i)" if re.search(r"\(\?[a-zA-Z]*i", pattern) else ""

    def convert(token: re.Match[str]) -> str:
        part = token[0]
        if token["differs"]:
            raise TypeError(f"{path}: the pattern has {part}, which means something else to the API server (RE2)")
        if part == r"\S":
            return f"[^{_SPACES}]"
        widened = bool(token["negated"]) and r"\s" in re.findall(r"\\.", part)
        for probe in _PROBES if part[0] == "[" or part in (r"\D", r"\W") else ():
            if not (widened and probe.isspace()) and _only_server_matches(f"{flags}^{part}$", probe, search):
                raise TypeError(
                    f"{path}: the pattern has {part}, which matches {probe!r} only for the API server (RE2); "
                    "list the characters instead, as in [a-z] or [^0-9]"
                )
        return re.sub(r"\\.", lambda found: _SPACES if found[0] == r"\s" else found[0], part) if widened else part

    return _TOKEN.sub(convert, pattern)


def _only_server_matches(pattern: str, text: str, search: Callable[[str, str], object]) -> bool:
    with suppress(ModuleNotFoundError, ValueError):  # invalid syntax is reported for the whole pattern
        return matches(pattern, text) and not search(pattern, text)
    return False
