"""The `Warning` headers with which an API server reports unknown fields, deprecated APIs and admission warnings."""

from __future__ import annotations

import logging
import re
from collections.abc import Callable, Iterator
from functools import lru_cache

_log = logging.getLogger(__name__)
_REMEMBERED = 1024
_MAX_LENGTH = 4096  # characters; an API server allows as many for all warnings of a response
_WARNING = re.compile(r'[\s,]*(?P<code>\d{3}) \S+ "(?P<text>(?:[^"\\]|\\.)*)"(?: "[^"]*")?\s*(?:,|$)')


def parse_warnings(header: bytes) -> Iterator[str]:
    """Yield the texts in the value of a header (RFC 7234, section 5.5), up to the first malformed one.

    As in client-go, only the code 299 counts; the others come from HTTP caches. Control characters become spaces.
    """
    value, position = header.decode(errors="replace"), 0
    while match := _WARNING.match(value, position):
        position = match.end()
        if match["code"] == "299" and match["text"]:
            text = re.sub(r"\\(.)", r"\1", match["text"])[:_MAX_LENGTH]
            yield "".join(char if char.isprintable() else " " for char in text)


def warning_logger() -> Callable[[str], None]:
    """Return a function that logs a warning unless it is among the last 1,024 different ones."""

    @lru_cache(_REMEMBERED)
    def log(text: str) -> None:
        _log.warning("warning from the API server: %s", text)

    return log
