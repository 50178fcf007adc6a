"""Serves the status page and the JSON state that the page shows.

The page requires no login. A malicious web site could therefore try to read the page through the browser of a user who
can reach this server. To do so, the site would point its own domain name at this server's address (DNS rebinding). To
prevent that attack, the Host header must be an IP address or localhost.

The page displays untrusted text from the cluster. Its Content-Security-Policy allows only the page's own script and
style, and forbids inserting strings as HTML.
"""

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

from informers import InformerStopped
from pysedna.controller import Response
from pysedna.sedna.status.diagnose import diagnose, notes
from pysedna.sedna.status.snapshot import Snapshot, to_json

MAX_AGE = 1.0
_HEADERS = {"Cache-Control": "no-store", "Referrer-Policy": "no-referrer"}
_SCRIPTS = (
    "dom.js",
    "words.js",
    "state.js",
    "rollouts.js",
    "problems.js",
    "map.js",
    "jobs.js",
    "sidebar.js",
    "main.js",
)


class StatusPage:
    """The HTTP handlers for the status page and its state.

    `snapshot` is called only when a browser requests the state, and at most once per `MAX_AGE` seconds.
    """

    def __init__(self, snapshot: Callable[[], Snapshot]) -> None:
        self._snapshot = snapshot
        self._html, self._policy = _page()
        self._lock = threading.Lock()
        self._built_at = -MAX_AGE
        self._state, self._zipped, self._tag = b"", b"", ""

    def page(self, headers: Message) -> Response:
        """Respond to a request for the HTML page."""
        if not is_local(headers.get("Host", "")):
            return _FOREIGN
        return Response(
            200, self._html, "text/html; charset=utf-8", {**_HEADERS, "Content-Security-Policy": self._policy}
        )

    def state(self, headers: Message) -> Response:
        """Respond to a request for the JSON state. The response is 304 if the browser already has the current state."""
        if not is_local(headers.get("Host", "")):
            return _FOREIGN
        with self._lock:
            if time.monotonic() - self._built_at >= MAX_AGE:
                try:
                    self._renew()
                except InformerStopped:  # the HTTP server outlives the caches, so that probes are answered to the end
                    return _STOPPING
            plain, zipped, tag = self._state, self._zipped, self._tag
        found = {**_HEADERS, "ETag": tag, "Vary": "Accept-Encoding"}
        if headers.get("If-None-Match") == tag:
            return Response(304, b"", headers=found)
        if "gzip" in headers.get("Accept-Encoding", ""):
            return Response(200, zipped, "application/json", {**found, "Content-Encoding": "gzip"})
        return Response(200, plain, "application/json", found)

    def _renew(self) -> None:
        snapshot = self._snapshot()
        state = to_json(snapshot, diagnose(snapshot, time.time()), notes(snapshot))
        if state != self._state:
            self._state, self._zipped = state, gzip.compress(state, 1, mtime=0)
            self._tag = f'"{hashlib.sha256(state).hexdigest()[:24]}"'
        self._built_at = time.monotonic()


_STOPPING = Response(503, b"The manager is stopping.\n", headers=_HEADERS)
_FOREIGN = Response(403, b"Open this page by its IP address or as localhost. A proxy has to send Host: localhost.\n")


def is_local(host: str) -> bool:
    """Return whether a Host header contains an IP address or localhost."""
    try:
        name = urlsplit(f"//{host}").hostname or ""
        ipaddress.ip_address(name)
    except ValueError:
        return host.partition(":")[0].lower() == "localhost"
    return True


def _page() -> tuple[bytes, str]:
    """Return the HTML page with its style and scripts inlined, and the page's Content-Security-Policy."""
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
