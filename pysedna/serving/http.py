"""`HttpServer`: runs aiohttp on its own thread and enforces `Limits`.

The webhook server, the edge server and the embedded API server are built on it.

aiohttp limits the size of single requests, but not the number of connections, their total memory, or the time for a
request. So this module accepts the connections itself, and counts the incoming bytes before it passes them to aiohttp.
"""

import asyncio
import dataclasses
import gc
import io
import logging
import os
import selectors
import socket
import ssl
import sys
import threading
from asyncio.sslproto import SSLProtocol
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from contextvars import ContextVar
from itertools import islice
from time import monotonic
from typing import Any, cast

from aiohttp import StreamReader, WSMessage, web
from aiohttp.http import HttpProcessingError

from pysedna.serving.addresses import listen
from pysedna.serving.connections import MAX_HEADER_BYTES, Connections, Limits, Phase
from workqueue.fork import after_fork, disown_socket
from workqueue.rate_limiters import BucketRateLimiter

type Handler = Callable[[web.BaseRequest, bytes], Awaitable[web.StreamResponse]]
"""A function that answers a request, given the request's body.

The server may cancel a handler, unless the handler has marked its request as being handled by calling `activate()`.
"""

_POLL = 0.01  # seconds between checks while the server is full or is stopping
# When memory is short, the server pauses reading a large body, so that another request can finish and free its memory.
# The client of that other request may have stalled, so the pause lasts at most this many seconds.
_MAX_PAUSE = 3.0
_ACCEPT_BATCH = 64
_BUFFER = 16 << 10  # bytes; one TLS record
_LINE_COST = 300  # bytes of memory for a parsed header or chunk, apart from its text
# Each byte of a header counts this many times towards the memory limit. aiohttp keeps headers both as bytes and as
# text, and the text takes up to two bytes per character.
_HEADER_COPIES = 3
# Each byte after a malformed chunk counts this many times towards the memory limit. aiohttp queues errors that contain
# copies of these bytes.
_ERROR_COPIES = 16
_MALFORMED = (HttpProcessingError, web.RequestPayloadError)

_log = logging.getLogger(__name__)
# Drop aiohttp's log records about malformed requests. Each one contains a traceback and quotes the request.
_log.addFilter(lambda record: not (record.exc_info and isinstance(record.exc_info[1], _MALFORMED)))
_current: ContextVar[_Connection] = ContextVar("connection")


def activate() -> None:
    """Mark the current request as being handled.

    From then on, the request has no deadline, and its connection is not evicted to make room for new connections.
    """
    _current.get().activate()


async def messages(websocket: web.WebSocketResponse) -> AsyncIterator[WSMessage]:
    """Yield the messages of the current request's WebSocket.

    Each message counts towards the connection's buffered bytes until the caller has handled it.
    """
    connection = _current.get()
    async for message in websocket:
        yield message
        payload = message.data.encode() if isinstance(message.data, str) else message.data
        if isinstance(payload, bytes | bytearray):
            # The connection's buffered bytes include the WebSocket frame header (RFC 6455, section 5.2), so subtract
            # the size of that header together with the size of the payload.
            connection.release(len(payload) + (6 if len(payload) < 126 else 14))


def text_error(status: int, message: str) -> web.Response:
    """Return an error response in plain text."""
    return web.Response(status=status, text=f"{message}\n")


class HttpServer:
    """Calls `handler` for each request, on an event loop in its own thread. It can be started once.

    :param name: the name of the thread
    :param tls: returns the TLS context for a new connection
    :param error_response: takes a status and a message, and builds the response for a request that exceeds a limit
    :param on_stop: called on the event loop after the server has stopped listening; use it to end streaming responses
    :param cancel_active: whether a handler is cancelled when its client disconnects, even after the handler has marked
        its request as being handled by calling `activate()`. Before that call, a disconnect always cancels the handler
    """

    def __init__(
        self,
        name: str,
        handler: Handler,
        limits: Limits,
        *,
        tls: Callable[[], ssl.SSLContext] | None = None,
        error_response: Callable[[int, str], web.Response] = text_error,
        on_stop: Callable[[], None] = lambda: None,
        cancel_active: bool = False,
    ) -> None:
        # Leave a quarter of the file descriptors for the rest of the process.
        if sys.platform != "win32" and (files := os.sysconf("SC_OPEN_MAX")) > 0:
            limits = dataclasses.replace(limits, connections=min(limits.connections, files * 3 // 4))
        self._handler, self._limits, self._tls = handler, limits, tls
        self._error_response, self._on_stop, self._cancel_active = error_response, on_stop, cancel_active
        self._connections: Connections[_Connection] = Connections(limits)
        self._thread = threading.Thread(target=self._run, name=name, daemon=True)
        self._wake = asyncio.Event()
        self._stop_by: float | None = None
        self._garbage = 0
        self._log_rate = BucketRateLimiter(1.0, 20)
        self.port = 0
        self.drained = True
        """False if `stop` interrupted a request that was still in progress."""

    def start(self, host: str, port: int) -> None:
        """Listen on the address, and set `port`. Raises OSError if it is not available."""
        self._listener = listen(host, port)
        self.port = self._listener.getsockname()[1]
        self._pending = selectors.DefaultSelector()  # detects a pending connection without accepting it
        self._pending.register(self._listener, selectors.EVENT_READ)
        self._loop = asyncio.SelectorEventLoop()
        self._thread.start()

    @property
    def running(self) -> bool:
        """Whether the server's thread is running."""
        return self._thread.is_alive()

    def call_soon(self, function: Callable[[], object]) -> None:
        """Call `function` on the event loop. Thread-safe. Raises RuntimeError if the server does not run."""
        if not self.running:
            raise RuntimeError(f"{self._thread.name} is not running")
        self._loop.call_soon_threadsafe(function)

    def stop(self, grace: float, timeout: float | None = None) -> bool:
        """Stop listening, give requests `grace` seconds to finish, and close all connections.

        Returns False if the thread still runs after `timeout` seconds.
        """
        if self.running:
            self._stop_by = monotonic() + grace
            with suppress(RuntimeError):
                self.call_soon(self._wake.set)
            self._thread.join(timeout)
        return not self.running

    def _run(self) -> None:
        with self._listener, self._pending, asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._serve())

    async def _serve(self) -> None:
        server = web.Server(
            self._handle,
            handler_cancellation=self._cancel_active,
            logger=_log,
            access_log=None,
            auto_decompress=False,
            read_bufsize=_BUFFER,
        )
        self._expire()
        while self._stop_by is None:
            self._loop.add_reader(self._listener, self._wake.set)
            await self._wake.wait()
            self._loop.remove_reader(self._listener)
            self._wake.clear()
            accepted = [*islice(self._accept(server), _ACCEPT_BATCH)]
            await asyncio.gather(*accepted)
            if not accepted and self._stop_by is None:
                await asyncio.sleep(_POLL)
        self._listener.close()
        self._on_stop()
        _abort(
            connection
            for connection in self._connections
            if self._connections.phase(connection) is Phase.IDLE and not connection.busy
        )
        while (busy := any(connection.busy for connection in self._connections)) and monotonic() < self._stop_by:
            await asyncio.sleep(_POLL)
        self.drained = not busy
        _abort(self._connections)
        await asyncio.sleep(0)
        await server.shutdown(_POLL)

    def _expire(self) -> None:
        _abort(self._connections.expire(monotonic()))
        self._loop.call_later(self._limits.request_seconds / 10, self._expire)

    def _discard(self, size: int) -> None:
        """Count the bytes that closed connections have left in memory. Run the garbage collector if the sum is large.

        After a parse error or a cancelled handler, reference cycles keep the received data alive. Python schedules
        garbage collection by the number of objects, not by their size, so hundreds of megabytes could pile up.
        """
        self._garbage += size
        if self._garbage > self._limits.buffered_bytes // 4:
            self._garbage = 0
            self._loop.call_soon(gc.collect)

    def _accept(self, server: web.Server) -> Iterator[Awaitable[None]]:
        """Accept connections while the limits allow it. Further connections stay in the listen queue."""
        while self._pending.select(0):
            _abort(self._connections.make_room(monotonic()))
            if self._connections.full():
                return
            try:
                client, address = self._listener.accept()
            except OSError as error:  # such as too many open files
                _log.debug("cannot accept a connection: %s", error)
                return
            with suppress(OSError):  # fails on macOS if the client has already gone
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            after_fork(client, disown_socket)
            connection = _Connection(self._connections, server(), self._discard)
            self._connections.add(connection, address[0], monotonic())
            yield connection.open(client, address[0], self._tls() if self._tls else None, self._log_rate)

    async def _handle(self, request: web.BaseRequest) -> web.StreamResponse:
        if request.transport is None or request.transport.is_closing():
            raise asyncio.CancelledError
        connection = cast(_Connection, request.transport.get_protocol())
        _current.set(connection)
        connection.begin_request(request)
        try:
            response = await self._respond(connection, request)
            await self._send(connection, request, response)
        except ConnectionError:
            connection.abort()
            return web.Response()
        except Exception as error:
            if isinstance(error, web.HTTPException):
                error.force_close()  # as aiohttp does after other exceptions
            connection.enter(Phase.SENDING)  # aiohttp sends an error response, which the client must read in time
            raise
        finally:
            connection.end_request()
        return response

    async def _respond(self, connection: _Connection, request: web.BaseRequest) -> web.StreamResponse:
        try:
            body = await _read_body(
                request, self._limits.body_bytes, lambda: self._connections.should_pause(connection)
            )
        except _Rejected as error:
            response = self._error_response(*error.args)
            response.force_close()
            return response
        connection.enter(Phase.QUEUED)
        return await self._handler(request, body)

    async def _send(self, connection: _Connection, request: web.BaseRequest, response: web.StreamResponse) -> None:
        size = response.content_length or 0
        # Close a TLS connection after a large response, because its buffers never shrink.
        close = self._tls is not None and size > _BUFFER
        close |= "Upgrade" in request.headers  # after an Upgrade request, the client's further data is not HTTP
        if close or connection.pipelines or self._stop_by is not None or not self._connections.may_keep_alive():
            response.force_close()
        _abort(self._connections.send(connection, size, monotonic()))
        await response.prepare(request)
        await response.write_eof()
        if isinstance(response, web.Response):
            response.body = None  # aiohttp keeps the response until the next request
        if response.keep_alive:
            connection.enter(Phase.IDLE)


class _Rejected(Exception):
    """A request exceeds a limit or is malformed. The arguments are the HTTP status and a message."""


async def _read_body(request: web.BaseRequest, limit: int, should_pause: Callable[[], bool]) -> bytes:
    """Return the request body. Raises _Rejected if the request is malformed or exceeds a limit.

    Unlike `request.read`, this function does not store the body in the request object.
    """
    if sum(len(name) + len(value) for name, value in request.raw_headers) > MAX_HEADER_BYTES:
        raise _Rejected(431, f"the request headers are larger than {MAX_HEADER_BYTES >> 10} KiB")
    if not request.body_exists:
        return b""
    if request.headers.get("Content-Encoding", "identity") != "identity":
        raise _Rejected(415, "the request body must not be compressed")
    too_large = f"the request body is larger than {limit / 2**20:g} MiB"
    if (request.content_length or 0) > limit:
        raise _Rejected(413, too_large)
    if request.transport and request.headers.get("Expect", "").lower() == "100-continue":
        request.transport.write(b"HTTP/1.1 100 Continue\r\n\r\n")
    with io.BytesIO() as body:  # closing frees the memory, even if a traceback keeps the local variables alive
        try:
            chunks, pause_until = 0, monotonic() + _MAX_PAUSE
            async for chunk, complete in request.content.iter_chunks():
                chunks += complete
                # Parsing a large number of tiny chunks would keep the event loop busy.
                if chunks > 1000 + body.tell() // _LINE_COST:
                    raise _Rejected(400, "the request body has too many small chunks")
                if body.tell() + len(chunk) > limit:
                    raise _Rejected(413, too_large)
                body.write(chunk)
                while monotonic() < pause_until and should_pause():
                    await asyncio.sleep(5 * _POLL)
        except _MALFORMED:
            raise _Rejected(400, "the request body is malformed") from None
        return body.getvalue()


class _Tls(SSLProtocol):
    """asyncio's TLS protocol with a small read buffer. The default buffer takes 256 KiB even for an idle connection."""

    max_size = _BUFFER


class _Connection(asyncio.Protocol):
    """Passes the events of a connection on to aiohttp, and reports them to `Connections`."""

    def __init__(
        self, connections: Connections[_Connection], http: asyncio.Protocol, discard: Callable[[int], None]
    ) -> None:
        self._connections, self._http, self._discard = connections, http, discard
        self._received = 0  # bytes of the current request or message
        self._transport: asyncio.Transport | None = None  # the TCP transport underneath TLS
        self._request: asyncio.Task[Any] | None = None
        self._body: StreamReader | None = None
        self._active = self._upgrade = False
        self.pipelines = False
        """Whether the client uses HTTP pipelining, that is, sends requests before it has received the last response.

        Such a client is disconnected after one response, and must send its other requests again.
        """

    async def open(
        self, client: socket.socket, peer: str, tls: ssl.SSLContext | None, log_rate: BucketRateLimiter
    ) -> None:
        """Start serving `client`, without waiting for the TLS handshake.

        `log_rate` limits the rate of log messages about failed handshakes.
        """

        def check_handshake(handshake: asyncio.Future[None]) -> None:
            if error := handshake.exception():
                self._connections.remove(self)
                level = logging.INFO if isinstance(error, ssl.SSLError) else logging.DEBUG
                if _log.isEnabledFor(level) and not log_rate.reserve(max_wait=0.0):
                    _log.log(level, "TLS handshake with %s failed: %s", peer, error)
                error.__traceback__ = None  # break a reference cycle that would keep the TLS buffers alive

        loop = asyncio.get_running_loop()
        protocol: asyncio.BaseProtocol = self
        if tls is not None:
            handshake = loop.create_future()
            handshake.add_done_callback(check_handshake)
            protocol = _Tls(loop, self, tls, handshake, server_side=True)
        self._transport, _ = await loop.connect_accepted_socket(lambda: protocol, client)
        if self._connections.phase(self) is None:
            self.abort()

    @property
    def busy(self) -> bool:
        """Whether closing the connection would interrupt a request or a response."""
        return self._request is not None or bool(self._transport and self._transport.get_write_buffer_size())

    def enter(self, phase: Phase) -> None:
        if phase is Phase.IDLE:
            self._received = 0
        self._connections.enter(self, phase, monotonic())

    def begin_request(self, request: web.BaseRequest) -> None:
        self._request, self._body = asyncio.current_task(), request.content
        self._upgrade = "Upgrade" in request.headers and request.method == "GET"
        if self._connections.phase(self) is Phase.IDLE:
            self.pipelines = True
            self.enter(Phase.RECEIVING)

    def activate(self) -> None:
        self._active = True
        self.enter(Phase.ACTIVE)

    def end_request(self) -> None:
        self._request, self._body, self._active = None, None, False

    def release(self, size: int) -> None:
        self._received = 0
        self._connections.release(self, size)

    def abort(self) -> None:
        if self._transport is not None and self._transport.get_extra_info("socket").fileno() != -1:
            self._transport.abort()

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        cast(asyncio.Transport, transport).set_write_buffer_limits(4 * _BUFFER)
        # A TLS transport keeps reading while aiohttp is paused, so limit how much it buffers.
        if hasattr(transport, "set_read_buffer_limits"):
            transport.set_read_buffer_limits(_BUFFER)
        self._http.connection_made(transport)

    def data_received(self, data: bytes) -> None:
        phase = self._connections.phase(self)
        if phase is Phase.IDLE:
            self.enter(Phase.RECEIVING)
        elif phase in (Phase.QUEUED, Phase.ACTIVE) and not self._upgrade:
            self.pipelines = True
            return
        elif phase is Phase.SENDING and self._request is None:
            # Ignore the rest of a rejected request, but keep the connection open. If we closed the connection while the
            # client is still sending, the client might never see our error response.
            return
        body = self._body
        self._charge(len(data) if body else _HEADER_COPIES * len(data) + _LINE_COST * data.count(b"\r\n"))
        if self._connections.phase(self) is None:
            return
        before = body.total_bytes if body else 0
        self._http.data_received(data)
        if phase is Phase.RECEIVING and body and body.total_bytes == before:
            self._charge(_ERROR_COPIES * len(data))

    def _charge(self, size: int) -> None:
        self._received += size
        _abort(self._connections.charge(self, size))

    def pause_writing(self) -> None:
        self._http.pause_writing()

    def resume_writing(self) -> None:
        self._http.resume_writing()

    def connection_lost(self, exc: Exception | None) -> None:
        self._connections.remove(self)
        if self._request is not None and not self._active:
            self._request.cancel()
        self._http.connection_lost(exc)
        self._discard(self._received)


def _abort(connections: Iterable[_Connection]) -> None:
    for connection in connections:
        connection.abort()
