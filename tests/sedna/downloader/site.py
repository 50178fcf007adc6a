"""An edge node whose pods run the download program, and a web server on loopback."""

import errno
import hashlib
import io
import os
import re
import tarfile
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pysedna.sedna.downloader import SETTINGS, program, transfer

LARGE, OTHER = bytes(range(256)) * 1000, bytes(reversed(range(256))) * 1000


def forbid_links(cache: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As in a container, no hard link leads from the cache to the volume of a pod."""
    link = os.link

    def link_within_a_volume(source: Path, target: Path) -> None:
        if source.is_relative_to(cache):
            raise OSError(errno.EXDEV, "Invalid cross-device link")
        link(source, target)

    monkeypatch.setattr(os, "link", link_within_a_volume)


def limit_disk(monkeypatch: pytest.MonkeyPatch, free: Callable[[], int], total: int = 0) -> None:
    """Let every disk report these numbers of bytes, and no limit on inodes."""
    fixed = {"f_frsize": 1, "f_blocks": total, "f_files": 0, "f_favail": 0}
    monkeypatch.setattr(os, "statvfs", lambda path: SimpleNamespace(f_bavail=free(), **fixed))


class Site:
    """The cache of a node, and the volumes of its pods."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.cache, self.pods = folder / "cache", folder / "pods"
        forbid_links(self.cache, monkeypatch)
        monkeypatch.setattr(transfer, "RETRY_SECONDS", 0)
        for name in filter(SETTINGS.fullmatch, list(os.environ)):
            monkeypatch.delenv(name)
        monkeypatch.setenv("SSL_CERT_DIR", str(folder))  # loading the system's authorities takes longer than a download

    def arguments(self, pod: str, url: str, *options: str, container: int = 0) -> list[str]:
        directories = (self.cache, self.pods / pod, self.pods / f"{pod}.{container}")
        return [url, *map(str, directories), f"--worker=edge/{container}", *options]

    def start(self, pod: str, url: str, *options: str, container: int = 0) -> dict[str, bytes] | int:
        """Return the files that a pod has after a download, or the exit code of the download."""
        if code := program.main(self.arguments(pod, url, *options, container=container)):
            return code
        files = (path for path in (self.pods / pod).rglob("*") if path.is_file())
        return {str(path.relative_to(self.pods / pod)): path.read_bytes() for path in files}

    def blobs(self) -> list[Path]:
        return list(self.cache.glob("*/blobs/*"))


def tar(files: Mapping[str, bytes], links: Mapping[str, str] | None = None) -> bytes:
    """Return a compressed archive with symbolic links, followed by files."""
    content = io.BytesIO()
    with tarfile.open(fileobj=content, mode="w:gz") as archive:
        for name, target in (links or {}).items():
            link = tarfile.TarInfo(name)
            link.type, link.linkname = tarfile.SYMTYPE, target
            archive.addfile(link)
        for name, data in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(data)
            archive.addfile(member, io.BytesIO(data))
    return content.getvalue()


@contextmanager
def serving[S: ThreadingHTTPServer](server: S) -> Iterator[S]:
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    try:
        yield server
    finally:
        server.shutdown()
        server.server_close()


class WebServer(ThreadingHTTPServer):
    """Serves `content` at every path, and redirects from `/moved/PATH` to `/PATH`. It ignores If-Range.

    - `moved_to` is the scheme and host to which the redirects lead, if that is another server
    - `status` is the answer to every request, with a web page as its body
    - `headers` are added to the answers, and None removes a header
    - each answer takes the next item of `versions` as its ETag, and otherwise a hash of `content`
    - `framing` is how the end of a body is marked: "length", "chunks" or "close"
    - each download takes the first item of `cuts` and ends after that many bytes, and `content` then becomes `next`
    - `sent` counts the bytes of all answers except those to a request for the first byte
    """

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/dir/m.bin"
        self.content, self.sent, self.ignores_range, self.framing = LARGE, 0, False, "length"
        self.next: bytes | None = None
        self.status: int | None = None
        self.headers: dict[str, str | None] = {}
        self.versions: Iterator[str] = iter(())
        self.moved_to = ""
        self.cuts: list[int] = []
        self.requests: list[tuple[str, str | None]] = []


class _Handler(BaseHTTPRequestHandler):
    server: WebServer
    protocol_version = "HTTP/1.1"

    def do_GET(self) -> None:
        web, asked = self.server, self.headers["Range"] or ""
        web.requests.append((self.path, self.headers["Authorization"]))
        if web.status:
            return self._send(web.status, b"\n<html>", {"Content-Type": "text/html"})
        if self.path.startswith("/moved/"):
            return self._send(302, b"", {"Location": web.moved_to + self.path.removeprefix("/moved")})
        body, status = web.content, 200
        headers = {"ETag": next(web.versions, f'"{hashlib.sha256(body).hexdigest()[:32]}"'), **web.headers}
        if not web.ignores_range and (part := re.fullmatch(r"bytes=(\d+)-(\d*)", asked)):
            start, end = int(part[1]), int(part[2] or len(body) - 1)
            headers["Content-Range"] = f"bytes {start}-{end}/{len(body)}"
            body, status = body[start : end + 1], 206 if start < len(body) else 416
        cut = None
        if asked != "bytes=0-0":
            if web.cuts:
                cut, web.content = web.cuts.pop(0), web.next or web.content
            web.sent += len(body[:cut])
        return self._send(status, body, headers, cut)

    def _send(self, status: int, body: bytes, headers: Mapping[str, str | None], cut: int | None = None) -> None:
        framings = {"length": {"Content-Length": str(len(body))}, "chunks": {"Transfer-Encoding": "chunked"}}
        self.send_response_only(status)
        for name, value in {"Connection": "close", **framings.get(self.server.framing, {}), **headers}.items():
            if value is not None:
                self.send_header(name, value)
        body = body[:cut]
        if self.server.framing == "chunks":
            body = b"%x\r\n%s\r\n%s" % (len(body), body, b"0\r\n\r\n" if cut is None else b"")
        with suppress(ConnectionError):  # the client has read only the headers
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, format: str, *args: Any) -> None:
        pass
