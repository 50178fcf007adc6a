"""Checks and adapts the regular expressions in schemas, which the API server interprets as RE2.

A field's pattern is checked twice: by the API server, and by the Python decoder (msgspec or pydantic). The two use
different regex dialects. For example, the class of digits has only ASCII digits in RE2, but all Unicode digits in the
decoder. Every value that the API server accepts must also pass the decoder, or a stored object could not be decoded.

google-re2 is imported on first use. It is an optional dependency in the extra `testing`, because it cannot be installed
on a Python for which its makers have published no wheel. Without google-re2, `crd` performs fewer checks but generates
the same CRD, and the embedded API server skips patterns.
"""

import re
from collections.abc import Callable
from contextlib import suppress
from functools import lru_cache
from importlib.util import find_spec
from typing import Any

SEPARATORS = r"\p{Z}"
"""The RE2 character class of Unicode spaces, which the function `for_server` adds to some patterns.

Python's `re` module cannot parse this character class.
"""

_SPACES = rf"\s\v\x1c-\x1f\x85{SEPARATORS}"  # what \s means to Python
_TOKEN = re.compile(
    r"(?P<differs>\\[bB] | \{,\d*\} | \{(\d+,)?0\d+,?\d*\}) | \\[pPx]\{\w+\} | \\."
    r"| \[(?P<negated>\^)?\]?(\[:\^?\w+:\]|\\.|[^]\\])*\]",
    re.VERBOSE | re.DOTALL,
)
# To find out whether RE2 and the decoder's regex engine agree on a character class, both are tried on these characters:
# the 128 ASCII characters, a non-ASCII space, digit and letter, and two letters that match a case-insensitive "i" in
# Python but not in RE2.
_PROBES = "".join(map(chr, range(128))) + "\xa0\u0663\xe9\u0130\u0131"
_MEMORY = 1 << 27  # RE2's memory limit in bytes; its default is too small for valid patterns such as \pL{1,1000}


def has_re2() -> bool:
    """Return whether google-re2 is installed."""
    return find_spec("re2") is not None


def syntax_error(pattern: str) -> str:
    """Return the reason why the API server would reject a pattern, or "" if it is valid or google-re2 is missing."""
    try:
        if has_re2():
            _compile(pattern)
    except ValueError as error:
        return str(error)
    return ""


def matches(pattern: str, text: str) -> bool:
    """Return whether the API server would find a match for the pattern in the text.

    Raises ValueError if the pattern is invalid, and ModuleNotFoundError if google-re2 is not installed.
    """
    return _compile(pattern).search(text.encode(errors="replace")) is not None


@lru_cache(maxsize=1000)
def _compile(pattern: str) -> Any:
    import re2

    # \C is the only RE2 syntax that Go's regexp package does not support.
    if any(token[0] == r"\C" for token in _TOKEN.finditer(pattern)):
        raise ValueError(r"invalid escape sequence: \C")
    options = re2.Options()
    options.log_errors, options.never_capture, options.max_mem = False, True, _MEMORY
    try:
        return re2.compile(pattern.encode(), options)
    except re2.error as error:
        raise ValueError(error.args[0].decode(errors="replace")) from None


def for_server(pattern: str, path: str, search: Callable[[str, str], object] = re.search) -> str:
    """Adapt a pattern so that the API server accepts only values that the decoder (msgspec or pydantic) also accepts.

    :param pattern: the pattern that the decoder checks
    :param path: the path of the field, for error messages
    :param search: the function with which the decoder matches a pattern against a text
    :raises TypeError: the API server and the decoder interpret a part of the pattern differently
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
    with suppress(ValueError):  # `syntax_error` reports an invalid pattern later
        return has_re2() and matches(pattern, text) and not search(pattern, text)
    return False
