"""The base of the aiohttp servers against hostile clients, with and without TLS."""

import gc
import socket
import ssl
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from http.client import HTTPResponse
from pathlib import Path
from typing import Any

import pytest
from aiohttp import web

from pysedna.admission import Certificate
from pysedna.serving.connections import Limits
from pysedna.serving.http import HttpServer, activate, messages

LIMITS = Limits(connections=8, buffered_bytes=500_000, body_bytes=10_000, request_seconds=600, grace_seconds=0)
POST = b"POST / HTTP/1.1\r\nHost: a\r\n"
CHUNKED = POST + b"Transfer-Encoding: chunked\r\n\r\n"
SMALL = POST + b"Content-Length: 2\r\n\r\nhi"
LARGE_RESPONSE = b"GET /large HTTP/1.1\r\nHost: a\r\n\r\n"
WEBSOCKET = (
    b"GET /websocket HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n"
    b"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)


async def handle(request: web.BaseRequest, body: bytes) -> web.StreamResponse:
    activate()
    if request.path != "/websocket":
        return web.Response(body=bytes(20_000_000) if request.path == "/large" else body)
    websocket = web.WebSocketResponse()
    await websocket.prepare(request)
    async for _ in messages(websocket):
        await websocket.send_bytes(b"")
    return websocket


class Site:
    """A server and its clients."""

    def __init__(self, stack: ExitStack, pair: tuple[Path, Path] | None) -> None:
        self._stack, self._pair = stack, pair

    def start(self, **limits: Any) -> None:
        tls = Certificate(*self._pair).context if self._pair else None
        self.server = HttpServer("test", handle, replace(LIMITS, **limits), tls=tls)
        self.server.start("127.0.0.1", 0)
        self._stack.callback(self.server.stop, 0)

    def send(self, data: bytes) -> socket.socket:
        """Connect and send `data`. Without data, there is no TLS handshake either."""
        client = self._stack.enter_context(socket.create_connection(("127.0.0.1", self.server.port), 30))
        if self._pair and data:
            context = ssl.create_default_context(cafile=self._pair[0])
            client = self._stack.enter_context(context.wrap_socket(client, server_hostname="127.0.0.1"))
        client.sendall(data)
        return client


@pytest.fixture(scope="module")
def pair(issue: Callable[[str], tuple[Path, Path]]) -> tuple[Path, Path]:
    return issue("serving")


@pytest.fixture(params=["http", "https"])
def site(request: pytest.FixtureRequest, pair: tuple[Path, Path], caplog: pytest.LogCaptureFixture) -> Iterator[Site]:
    with ExitStack() as stack:
        yield Site(stack, pair if request.param == "https" else None)
    assert not [record for record in caplog.get_records("call") + caplog.records if record.levelname == "ERROR"]


def status(client: socket.socket) -> int:
    with HTTPResponse(client) as response:
        response.begin()
        response.read()
        return response.status


def wait_until_closed(client: socket.socket) -> None:
    with suppress(ConnectionError, ssl.SSLError):
        while client.recv(1 << 20):
            pass


REQUESTS = {
    "chunked": (CHUNKED + b"2\r\nhi\r\n0\r\n\r\n", 200),
    "long": (POST + b"Content-Length: 10001\r\n\r\n", 413),
    "long and chunked": (CHUNKED + b"ffff\r\n" + bytes(10_001), 413),
    "tiny chunks": (CHUNKED + b"1\r\nx\r\n" * 1100, 400),
    "compressed": (POST + b"Content-Encoding: gzip\r\nContent-Length: 9\r\n\r\n", 415),
    "large headers": (POST + (b"X: " + b"x" * 8000 + b"\r\n") * 5 + b"\r\n", 431),
    "malformed": (POST + b"no colon\r\n\r\n", 400),
}


@pytest.mark.parametrize("name", REQUESTS)
def test_a_request_beyond_a_limit_is_refused_before_it_ends(site: Site, name: str) -> None:
    site.start(buffered_bytes=8 << 20)
    request, expected = REQUESTS[name]
    assert status(site.send(request)) == expected


@pytest.mark.parametrize("sent", [b"", POST, SMALL[:-1], LARGE_RESPONSE], ids=["silent", "headers", "body", "reader"])
def test_a_slow_client_is_evicted_but_an_idle_one_is_not(site: Site, sent: bytes) -> None:
    site.start(connections=2)
    idle = site.send(SMALL)
    assert status(idle) == 200
    slow = site.send(sent)
    assert status(site.send(SMALL)) == 200
    wait_until_closed(slow)
    idle.sendall(SMALL)
    assert status(idle) == 200


@pytest.mark.parametrize("sent", [b"", POST, SMALL[:-1], SMALL], ids=["silent", "headers", "body", "idle"])
def test_a_connection_is_closed_at_its_deadline(site: Site, sent: bytes) -> None:
    site.start(request_seconds=0.05, idle_seconds=0.05)
    with suppress(ConnectionError, ssl.SSLError):
        wait_until_closed(site.send(sent))


def test_an_unfinished_body_counts_as_buffered(site: Site) -> None:
    site.start(body_bytes=1 << 20)
    with suppress(ConnectionError, ssl.SSLError):
        wait_until_closed(site.send(CHUNKED + b"fffff\r\n" + bytes(600_000)))
    assert status(site.send(SMALL)) == 200


def test_only_the_unfinished_message_of_a_websocket_counts_as_buffered(site: Site) -> None:
    site.start()
    client = site.send(WEBSOCKET)
    assert status(client) == 101
    for _ in range(20):
        client.sendall(b"\x82\xfe\xff\xff" + bytes(4 + 0xFFFF))
        assert client.recv(2) == b"\x82\x00"
    with suppress(ConnectionError, ssl.SSLError):
        client.sendall(b"\x82\xff" + (1 << 20).to_bytes(8) + bytes(600_000))
    wait_until_closed(client)


def test_a_client_that_expects_100_continue_gets_it(site: Site) -> None:
    site.start()
    assert site.send(POST + b"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n").recv(12) == b"HTTP/1.1 100"


def test_stopping_closes_every_connection(site: Site) -> None:
    site.start()
    reader = site.send(LARGE_RESPONSE)
    assert reader.recv(1)
    clients = [reader, *map(site.send, (SMALL, SMALL[:-1], POST, WEBSOCKET, b""))]
    assert site.server.stop(grace=0)
    assert not site.server.drained
    for client in clients:
        wait_until_closed(client)
    gc.collect()  # a socket that was left open causes a warning


def test_a_client_that_pipelines_requests_is_disconnected(site: Site) -> None:
    site.start()
    wait_until_closed(site.send(SMALL * 10))
