"""Remembers the Secrets that one reconcile has read or written, to keep their values out of what it reports."""

from __future__ import annotations

import base64
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

import msgspec

SECRET = ("v1", "Secret")
_LIMIT = 10_000


class SeenSecrets:
    """The latest Secrets of a reconcile. They are decoded only if it fails."""

    def __init__(self) -> None:
        self._seen: deque[Mapping[str, Any] | bytes] = deque(maxlen=_LIMIT)

    def add(self, kind: tuple[str, str], *objects: Mapping[str, Any] | bytes) -> None:
        """Remember objects, or the bodies of responses, if `kind` is Secret."""
        if kind == SECRET:
            self._seen.extend(objects)

    def values(self) -> set[str]:
        """Return each value as text, as the repr of its bytes, and in base64. `redact` knows how these get escaped."""
        found: set[str] = set()
        for seen in list(self._seen):
            with suppress(ValueError, TypeError, AttributeError):  # a malformed one must not hide the failure
                body = msgspec.json.decode(seen) if isinstance(seen, bytes) else seen
                for secret in body.get("items") or [body]:
                    found.update(_spellings(secret))
        return found


def _spellings(secret: Mapping[str, Any]) -> Iterator[str]:
    values = [text.encode() for text in (secret.get("stringData") or {}).values()]
    for value in (*values, *map(base64.b64decode, (secret.get("data") or {}).values())):
        text = value.decode(errors="replace").strip()
        yield from (text, repr(value)[2:-1], base64.b64encode(value).decode())
