"""Handles `Warning` headers, in which an API server reports unknown fields, deprecated APIs and admission warnings."""

import logging
import re
from collections.abc import Callable, Iterator
from functools import lru_cache

_log = logging.getLogger(__name__)
_REMEMBERED = 1024
_MAX_LENGTH = 4096  # characters per warning; an API server has the same limit for all warnings of a response together
_WARNING = re.compile(r'[\s,]*(?P<code>\d{3}) \S+ "(?P<text>(?:[^"\\]|\\.)*)"(?: "[^"]*")?\s*(?:,|$)')


def parse_warnings(header: bytes) -> Iterator[str]:
    """Yield the warning texts in a Warning header (RFC 7234, section 5.5). Stop at the first malformed warning.

    As in client-go, only warnings with the code 299 are used, because other codes come from HTTP caches. Control
    characters are replaced by spaces.
    """
    value, position = header.decode(errors="replace"), 0
    while match := _WARNING.match(value, position):
        position = match.end()
        if match["code"] == "299" and match["text"]:
            text = re.sub(r"\\(.)", r"\1", match["text"])[:_MAX_LENGTH]
            yield "".join(char if char.isprintable() else " " for char in text)


def warning_logger() -> Callable[[str], None]:
    """Return a function that logs a warning, unless it repeats one of the 1,024 most recent distinct warnings."""

    @lru_cache(_REMEMBERED)
    def log(text: str) -> None:
        _log.warning("warning from the API server: %s", text)

    return log
