"""The part of the Hugging Face API that a download uses, on loopback. It has one model, `org/model`."""

from __future__ import annotations

import hashlib
import json
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import unquote, urlsplit


class FakeHub(ThreadingHTTPServer):
    """`token`: makes the model private. `before_file`: is called with the name of a file before its content is sent."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.token: str | None = None
        self.before_file: Callable[[str], object] = lambda name: None
        self.downloads: list[str] = []
        self.commits: dict[str, dict[str, bytes]] = {}
        self.revisions: dict[str, str] = {}
        self.push(b"one")

    def push(self, weights: bytes, revision: str = "main") -> str:
        commit = _sha(weights)
        self.commits[commit] = {"config.json": b"{}", "weights": weights}
        self.revisions |= {revision: commit, commit: commit}
        return commit

    def stop(self) -> None:
        self.shutdown()
        self.server_close()


@contextmanager
def running_hub() -> Iterator[FakeHub]:
    hub = FakeHub()
    threading.Thread(target=hub.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield hub
    finally:
        hub.stop()


def _sha(content: bytes) -> str:
    return hashlib.sha1(content).hexdigest()


class _Handler(BaseHTTPRequestHandler):
    server: FakeHub

    def do_GET(self) -> None:
        hub, given = self.server, self.headers["Authorization"]
        match [unquote(part) for part in urlsplit(self.path).path.split("/")[1:]]:
            case _ if hub.token and given != f"Bearer {hub.token}":
                self._send(401, {"error": f"bad credentials: {given}"})
            case ["api", "models", "org", "model", "revision", revision] if revision in hub.revisions:
                self._send(200, {"id": "org/model", "sha": hub.revisions[revision]})
            case ["api", "models", "org", "model", "revision", _]:
                self._send(404, {}, {"X-Error-Code": "RevisionNotFound"})
            case ["api", "models", "org", "model", "tree", commit]:
                files = hub.commits[commit].items()
                self._send(200, [{"type": "file", "path": k, "size": len(v), "oid": _sha(v)} for k, v in files])
            case ["org", "model", "resolve", commit, name]:
                if self.command == "GET":
                    hub.downloads.append(name)
                    hub.before_file(name)
                content = hub.commits[commit][name]
                self._send(200, content, {"X-Repo-Commit": commit, "ETag": f'"{_sha(content)}"'})
            case _:  # the hub does not tell strangers which private models exist
                self._send(404 if given else 401, {}, {"X-Error-Code": "RepoNotFound"})

    def do_HEAD(self) -> None:
        self.do_GET()

    def _send(self, code: int, body: Any, headers: dict[str, str] | None = None) -> None:
        content = body if isinstance(body, bytes) else json.dumps(body).encode()
        with suppress(ConnectionError):  # the client was killed
            self.send_response(code)
            for name, value in {"Content-Length": str(len(content)), **(headers or {})}.items():
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(content if self.command == "GET" else b"")

    def log_message(self, format: str, *args: Any) -> None:
        pass
