"""`Proxy`: a server in front of the API server. A function decides on each request, and watches can be held."""

import base64
import http.client
import json
import socket
import ssl
import threading
from collections.abc import Callable
from contextlib import closing, suppress
from functools import cache
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from informers import yaml
from informers.objects.views import Json


class Response(NamedTuple):
    code: int
    body: bytes


def refusal(code: int) -> Response:
    """Return the response to a request that the server has not processed."""
    return Response(code, json.dumps(_status(code, HTTPStatus(code).phrase.replace(" ", ""))).encode())


def _status(code: int, reason: str) -> Json:
    failure = {"status": "Failure", "code": code, "reason": reason, "message": "injected"}
    return {"apiVersion": "v1", "kind": "Status", **failure}


class _Upstream(NamedTuple):
    address: str
    tls: ssl.SSLContext
    token: str


@cache
def _upstream(kubeconfig: str) -> _Upstream:
    config = yaml.load(Path(kubeconfig).read_text())
    cluster = config["clusters"][0]["cluster"]
    tls = ssl.create_default_context(cadata=base64.b64decode(cluster["certificate-authority-data"]).decode())
    return _Upstream(urlsplit(cluster["server"]).netloc, tls, config["users"][0]["user"]["token"])


class Request(BaseHTTPRequestHandler):
    """The current request on a connection. Each connection has its own thread, and its own one to the API server."""

    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Proxy

    @property
    def target(self) -> list[str]:
        """The plural, the name and the subresource, as far as the path has them. Empty for discovery."""
        parts = urlsplit(self.path).path.strip("/").split("/")
        parts = parts[2:] if parts[0] == "api" else parts[3:]
        return parts[2:] if len(parts) > 2 and parts[0] == "namespaces" else parts

    def forward(self) -> Response:
        """Send the request to the API server, and return its response."""
        response = self._send()
        return Response(response.status, response.read())

    def cut(self) -> None:
        """End the client's connection without a response. The request can still be forwarded."""
        self.close_connection = True
        _shut_down(self.connection)

    def end_watch(self, *, expire: bool) -> None:
        """Drop the events that this watch has not delivered, and end it with 410 Gone or by cutting the connection."""
        self._ending = "expire" if expire else "cut"
        _shut_down(self._api_server.sock)

    def handle(self) -> None:
        upstream = self.server.upstream
        self._api_server = http.client.HTTPSConnection(upstream.address, context=upstream.tls)
        with closing(self._api_server), suppress(OSError, http.client.HTTPException):
            super().handle()

    def _serve(self) -> None:
        self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "watch=true" in self.path:
            self._watch()
            return
        response = self.server.decide(self)
        if response is None:
            self.cut()
        else:
            self._respond(response)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = _serve  # noqa: N815

    def _send(self) -> http.client.HTTPResponse:
        headers = {
            name: self.headers[name] for name in ("Accept", "Content-Type", "User-Agent") if name in self.headers
        }
        headers["Authorization"] = f"Bearer {self.server.upstream.token}"
        self._api_server.request(self.command, self.path, self.body or None, headers)
        return self._api_server.getresponse()

    def _respond(self, response: Response) -> None:
        head = [
            f"HTTP/1.1 {response.code} -",
            "Content-Type: application/json",
            f"Content-Length: {len(response.body)}",
        ]
        if response.code == HTTPStatus.TOO_MANY_REQUESTS:
            head.append("Retry-After: 1")
        self.wfile.write("\r\n".join([*head, "", ""]).encode() + response.body)

    def _watch(self) -> None:
        self.close_connection, self._ending = True, ""
        with self._send() as response:
            if response.status != HTTPStatus.OK:
                self._respond(Response(response.status, response.read()))
                return
            headers = b"Content-Type: application/json\r\nTransfer-Encoding: chunked\r\nConnection: close"
            self.wfile.write(b"HTTP/1.1 200 OK\r\n%s\r\n\r\n" % headers)
            self.server.watches.add(self)
            try:
                self._relay_events(response)
            finally:
                self.server.watches.discard(self)
        if self._ending == "expire":
            self._write_chunk(json.dumps({"type": "ERROR", "object": _status(410, "Expired")}).encode() + b"\n")
            self._write_chunk(b"")

    def _relay_events(self, response: http.client.HTTPResponse) -> None:
        with suppress(OSError, http.client.HTTPException):
            for line in response:
                self.server.wait_while_held(self.target[0])
                if self._ending:
                    return
                self._write_chunk(line)
                self.server.delivered(self.target[0], line)
            if not self._ending:  # the API server has ended the watch, which must not look like a lost connection
                self._write_chunk(b"")

    def _write_chunk(self, data: bytes) -> None:
        self.wfile.write(b"%x\r\n%s\r\n" % (len(data), data))


class Proxy(ThreadingHTTPServer):
    """Serves at `url` until `close`, without TLS or credentials.

    :param decide: gets each request but watches. Returns `Request.forward()`, a `refusal`, or None for no response
    :param delivered: gets the plural and the line of each event that has been sent to the client
    """

    request_queue_size = 128

    def __init__(
        self, kubeconfig: str, decide: Callable[[Request], Response | None], delivered: Callable[[str, bytes], None]
    ) -> None:
        super().__init__(("127.0.0.1", 0), Request)
        self.upstream, self.decide, self.delivered = _upstream(kubeconfig), decide, delivered
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.watches: set[Request] = set()
        self._held: set[str] = set()
        self._released = threading.Condition()
        threading.Thread(target=self.serve_forever, args=(0.2,), name="proxy", daemon=True).start()

    def hold(self, plural: str) -> None:
        """Keep back the events of a kind."""
        self._held.add(plural)

    def release(self, plural: str, fault: str) -> None:
        """Deliver the events that were kept back ("delay"), or end their watches instead ("expire", "reset")."""
        for watch in self.watches.copy():
            if watch.target[0] == plural and fault != "delay":
                watch.end_watch(expire=fault == "expire")
        with self._released:
            self._held.discard(plural)
            self._released.notify_all()

    def wait_while_held(self, plural: str) -> None:
        with self._released:
            self._released.wait_for(lambda: plural not in self._held)

    def close(self) -> None:
        """Stop listening, and end the watches. Requests that `decide` has delayed still reach the API server."""
        self.shutdown()
        self.server_close()
        for plural in {watch.target[0] for watch in self.watches.copy()}:
            self.release(plural, "reset")


def _shut_down(connection: socket.socket | None) -> None:
    """Wake the thread that reads from a connection. The method of a TLS socket would pull its state from under it."""
    if connection is not None:
        with suppress(OSError):
            socket.socket.shutdown(connection, socket.SHUT_RDWR)
