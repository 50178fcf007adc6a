"""Serves the status page: the page itself and the state that it shows.

It needs no login, so other web sites must not be able to read it through the browser of a user who can. Hence the
check of the Host header: a foreign name that leads to this address is an attack (DNS rebinding). The page gets text
from the cluster; its Content-Security-Policy allows only its own script and style, and no text to become markup.
"""

from __future__ import annotations

import base64
import gzip
import hashlib
import ipaddress
import threading
import time
from collections.abc import Callable
from email.message import Message
from importlib.resources import files
from string import Template
from urllib.parse import urlsplit

from pysedna.controller import Response
from pysedna.sedna.status.diagnose import diagnose
from pysedna.sedna.status.snapshot import Snapshot, to_json

MAX_AGE = 1.0
_HEADERS = {"Cache-Control": "no-store", "Referrer-Policy": "no-referrer"}
_SCRIPTS = ("dom.js", "words.js", "state.js", "problems.js", "map.js", "jobs.js", "sidebar.js", "main.js")


class StatusPage:
    """The page and its state. `snapshot` is called at most once per `MAX_AGE` seconds, and only if a page asks."""

    def __init__(self, snapshot: Callable[[], Snapshot]) -> None:
        self._snapshot = snapshot
        self._html, self._policy = _page()
        self._lock = threading.Lock()
        self._built_at = -MAX_AGE
        self._state, self._zipped, self._tag = b"", b"", ""

    def page(self, headers: Message) -> Response:
        """Response a request for the page."""
        if not is_local(headers.get("Host", "")):
            return _FOREIGN
        return Response(
            200, self._html, "text/html; charset=utf-8", {**_HEADERS, "Content-Security-Policy": self._policy}
        )

    def state(self, headers: Message) -> Response:
        """Response a request for the state: with 304 if it is still the one that the page has."""
        if not is_local(headers.get("Host", "")):
            return _FOREIGN
        with self._lock:
            if time.monotonic() - self._built_at >= MAX_AGE:
                self._renew()
            plain, zipped, tag = self._state, self._zipped, self._tag
        found = {**_HEADERS, "ETag": tag, "Vary": "Accept-Encoding"}
        if headers.get("If-None-Match") == tag:
            return Response(304, b"", headers=found)
        if "gzip" in headers.get("Accept-Encoding", ""):
            return Response(200, zipped, "application/json", {**found, "Content-Encoding": "gzip"})
        return Response(200, plain, "application/json", found)

    def _renew(self) -> None:
        snapshot = self._snapshot()
        state = to_json(snapshot, diagnose(snapshot, time.time()))
        if state != self._state:
            self._state, self._zipped = state, gzip.compress(state, 1, mtime=0)
            self._tag = f'"{hashlib.sha256(state).hexdigest()[:24]}"'
        self._built_at = time.monotonic()


_FOREIGN = Response(403, b"Open this page by its IP address or as localhost.\n")


def is_local(host: str) -> bool:
    """Whether a Host header has an IP address or localhost."""
    try:
        name = urlsplit(f"//{host}").hostname or ""
        ipaddress.ip_address(name)
    except ValueError:
        return host.partition(":")[0].lower() == "localhost"
    return True


def _page() -> tuple[bytes, str]:
    """The page, in one piece, and its Content-Security-Policy."""
    directory = files(__package__) / "page"
    style = (directory / "style.css").read_text("utf-8")
    script = "".join((directory / name).read_text("utf-8") for name in _SCRIPTS)
    html = Template((directory / "index.html").read_text("utf-8")).substitute(style=style, script=script)
    policy = (
        f"default-src 'none'; script-src {_digest(script)}; style-src {_digest(style)}; connect-src 'self'; "
        "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
        "require-trusted-types-for 'script'; trusted-types 'none'"
    )
    return html.encode(), policy


def _digest(text: str) -> str:
    return f"'sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}'"
