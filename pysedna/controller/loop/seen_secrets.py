"""Remembers the Secrets that one reconcile has read or written, so that their values can be redacted from messages."""

import base64
import re
import threading
from collections import deque
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Any, NamedTuple
from urllib.parse import unquote

import msgspec

from informers.redaction import redact

SECRET = ("v1", "Secret")
# These keys of a Secret say where to connect, and as whom. An error is of little use without their values.
_PUBLIC_KEYS = frozenset({"host", "port", "username", "database"})
_USERINFO = re.compile(r"(?:[\w+.-]+://|(?=[^@]*:))(.*)@", re.DOTALL)  # without a scheme, "a@b" is a user name
# These patterns find the credentials inside a value: a URL's password, a URL's query, and the password in a connection
# string. A client may quote such a part without the rest of the value.
_CREDENTIALS = (
    re.compile(r"\A[\w+.:-]{1,40}://[^:]*+:(.*)@"),
    re.compile(r"\A[^\s?]*+\?(\S+)"),
    re.compile(r"(?i)\bpassword ?= ?('[^']*'|[^\s;&]+)"),
)
_LIMIT = 10_000
_BODIES = 16  # how many response bodies are collected before they are decoded


class _Value(NamedTuple):
    text: str
    is_public: bool = False


class SeenSecrets:
    """The Secrets that a reconcile has most recently read or written.

    The Secrets are decoded lazily: when the reconcile fails, or when many response bodies have piled up, as can happen
    in a long-running task.
    """

    def __init__(self) -> None:
        self._seen: deque[Mapping[str, Any] | bytes] = deque(maxlen=_LIMIT)
        self._bodies: list[bytes] = []
        self._decoded: dict[_Value, None] = {}  # the values decoded from earlier bodies, oldest first
        self._lock = threading.Lock()

    def add(self, kind: tuple[str, str], *objects: Mapping[str, Any] | bytes) -> None:
        """Remember objects, or the bodies of responses, if `kind` is Secret."""
        if kind != SECRET:
            return
        with self._lock:
            for obj in objects:
                if isinstance(obj, bytes):
                    self._bodies.append(obj)
                else:
                    self._seen.append(obj)
            if len(self._bodies) >= _BODIES:
                latest = dict.fromkeys(_values(self._bodies))
                earlier = [value for value in self._decoded if value not in latest]
                self._decoded, self._bodies = dict.fromkeys(earlier[-_LIMIT:]) | latest, []

    def add_manifest(self, kind: tuple[str, str], encoded: bytes) -> None:
        """Remember the JSON of a desired child if `kind` is Secret. The JSON is decoded only for a message."""
        if kind == SECRET:
            with self._lock:
                self._seen.append(encoded)

    def values(self) -> set[str]:
        """Return each Secret value in four forms: as text, as separate lines, as the repr of its bytes, and in base64.

        Escaped forms of a value are not included, because `informers.redaction.redact` derives them itself. The values
        of the keys in `_PUBLIC_KEYS` are left out, except for the credentials of a URL in such a value.
        """
        return {value.text for value in self._all() if not value.is_public}

    def _all(self) -> set[_Value]:
        with self._lock:
            return {*self._decoded, *_values(self._bodies), *_values(self._seen)}

    def redact(self, text: str) -> str:
        """Return `text` without credentials and Secret values.

        Lone Unicode surrogates are escaped, because they cannot be encoded in JSON.
        """
        return self.redactor()(text)

    def redactor(self, public: Collection[str] = ()) -> Callable[[str], str]:
        """Return a function like `redact`, for use on many texts.

        The function removes the Secret values seen so far, except those in `public`.
        """
        found = self._all()
        values = {value.text for value in found if not value.is_public}.difference(public)
        spared = [value.text for value in found if value.is_public and value.text]
        return lambda text: redact(text, values, spared=spared).encode(errors="backslashreplace").decode()


def _values(objects: Iterable[Mapping[str, Any] | bytes]) -> Iterator[_Value]:
    for seen in objects:
        with suppress(ValueError, TypeError, AttributeError):  # a malformed Secret must not hide the reconcile's error
            body = msgspec.json.decode(seen) if isinstance(seen, bytes) else seen
            for secret in body.get("items") or [body]:
                yield from _spellings(secret)


def _entries(secret: Mapping[str, Any]) -> Iterator[tuple[str, bytes]]:
    """Yield each key of a Secret with its value as bytes.

    A manifest may have an invalid value, such as a number. We skip that value, so that the others are still redacted.
    """
    for field in ("stringData", "data"):
        for key, text in (secret.get(field) or {}).items():
            with suppress(ValueError, TypeError):
                yield key, base64.b64decode(text) if field == "data" else str.encode(text)


def _spellings(secret: Mapping[str, Any]) -> Iterator[_Value]:
    for key, value in _entries(secret):
        text, encoded = value.decode(errors="replace").strip(), base64.b64encode(value).decode()
        credentials = [match[1] for pattern in _CREDENTIALS if (match := pattern.search(text))]
        yield from map(_Value, (*credentials, *map(unquote, credentials)))
        if key not in _PUBLIC_KEYS:
            # Yield each line of a multi-line value separately, because an error message may not contain the value
            # verbatim. For example, a template may have indented the lines, or a parser may quote only one line.
            yield from map(_Value, (text, repr(value)[2:-1], encoded, *map(str.strip, text.splitlines())))
        elif userinfo := _USERINFO.match(text):
            parts = (userinfo[1], *userinfo[1].split(":", 1))  # either the user or the password may be a token
            yield from map(_Value, (*parts, *map(unquote, parts), encoded))
        else:
            yield _Value(encoded) if credentials else _Value(text, is_public=True)
