"""The part of the Hugging Face API that a download uses, on loopback. It has one model, `org/model`.

As on the public hub, the list of files comes in pages, and large files are in Git LFS: they have a SHA-256, and their
bytes come from another host. `downloader/test_hub.py` checks that the hub's own client can download from this fake.
"""

import hashlib
import json
import re
import threading
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, quote, unquote, urlsplit

WEIGHTS = "model.safetensors"


class FakeHub(ThreadingHTTPServer):
    """Tests change its behaviour through these attributes.

    - `token` makes the model private, and `status` is the answer to every request
    - `body` gets the name of a file and the bytes that were requested, and yields what is sent instead
    - `sent` counts the bytes by file, and `leaked` has the tokens that have reached the host of the large files
    """

    daemon_threads = True

    def __init__(self, host: str = "127.0.0.1", port: int = 0) -> None:
        super().__init__((host, port), _Handler)
        self.url = f"http://{host}:{self.server_port}"
        self.token: str | None = None
        self.status: int | None = None
        self.ignores_range = False
        self.body: Callable[[str, bytes], Iterator[bytes]] = lambda name, content: iter([content])
        self.sent: Counter[str] = Counter()
        self.leaked: list[str] = []
        self.commits: dict[str, Mapping[str, bytes]] = {}
        self.revisions: dict[str, str] = {}
        self.push(b"one")

    def push(self, weights: bytes, revision: str = "main", more: Mapping[str, bytes] | None = None) -> str:
        files = {"config.json": b"{}", WEIGHTS: weights, **(more or {})}
        commit = hashlib.sha1(repr(files).encode()).hexdigest()
        self.commits[commit] = files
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


def _entry(name: str, content: bytes) -> dict[str, Any]:
    entry = {"type": "file", "path": name, "size": len(content)}
    if name.endswith(".json"):
        return {**entry, "oid": hashlib.sha1(b"blob %d\0%s" % (len(content), content)).hexdigest()}
    lfs = {"oid": hashlib.sha256(content).hexdigest(), "size": len(content), "pointerSize": 130}
    return {**entry, "oid": hashlib.sha1(b"pointer").hexdigest(), "lfs": lfs}


class _Handler(BaseHTTPRequestHandler):
    server: FakeHub

    def do_GET(self) -> None:
        hub, given, url = self.server, self.headers["Authorization"], urlsplit(self.path)
        match [unquote(part) for part in url.path.split("/")[1:]]:
            case _ if hub.status:
                self._send_json(hub.status, "<html>", {"Content-Type": "text/html"})
            case ["cdn", commit, *path]:
                hub.leaked += [given] if given else []
                self._send_file(commit, "/".join(path))
            case _ if hub.token and given != f"Bearer {hub.token}":
                self._send_json(401, {"error": f"bad credentials: {given}"})
            case ["api", "models", "org", "model", "revision", revision] if revision in hub.revisions:
                self._send_json(200, {"id": "org/model", "sha": hub.revisions[revision]})
            case ["api", "models", "org", "model", "revision", _]:
                self._send_json(404, {}, {"X-Error-Code": "RevisionNotFound"})
            case ["api", "models", "org", "model", "tree", commit]:
                entries = [_entry(*file) for file in hub.commits[commit].items()]
                start = int(parse_qs(url.query).get("cursor", ["0"])[0])
                link = {"Link": f'<{hub.url}{url.path}?recursive=true&cursor={start + 1}>; rel="next"'}
                self._send_json(200, entries[start : start + 1], link if entries[start + 1 :] else {})
            case ["org", "model", "resolve", commit, *path]:
                self._resolve(commit, "/".join(path))
            case _:  # the hub does not tell strangers which private models exist
                self._send_json(404 if given else 401, {}, {"X-Error-Code": "RepoNotFound"})

    def do_HEAD(self) -> None:
        self.do_GET()

    def _resolve(self, commit: str, name: str) -> None:
        if lfs := _entry(name, self.server.commits[commit][name]).get("lfs"):
            location = f"{self.server.url.replace('127.0.0.1', 'localhost')}/cdn/{commit}/{quote(name)}"
            linked = {"X-Linked-Etag": f'"{lfs["oid"]}"', "X-Linked-Size": str(lfs["size"])}
            self._begin(302, 0, {"Location": location, "X-Repo-Commit": commit, **linked})
        else:
            self._send_file(commit, name)

    def _send_file(self, commit: str, name: str) -> None:
        hub, content = self.server, self.server.commits[commit][name]
        asked = None if hub.ignores_range else re.fullmatch(r"bytes=(\d+)-", self.headers["Range"] or "")
        start = int(asked[1]) if asked else 0
        headers = {"X-Repo-Commit": commit, "ETag": f'"{_entry(name, content)["oid"]}"'}
        if asked:
            headers["Content-Range"] = f"bytes {start}-{len(content) - 1}/{len(content)}"
        with suppress(ConnectionError):  # the client was killed
            self._begin(206 if asked else 200, len(content) - start, headers)
            for piece in hub.body(name, content[start:]) if self.command == "GET" else ():
                hub.sent[name] += len(piece)
                self.wfile.write(piece)

    def _send_json(self, code: int, body: Any, headers: Mapping[str, str] | None = None) -> None:
        content = json.dumps(body).encode()
        self._begin(code, len(content), headers or {})
        self.wfile.write(content if self.command == "GET" else b"")

    def _begin(self, code: int, length: int, headers: Mapping[str, str]) -> None:
        self.send_response(code)
        for name, value in {"Content-Length": str(length), **headers}.items():
            self.send_header(name, value)
        self.end_headers()

    def log_message(self, format: str, *args: Any) -> None:
        pass
