"""`EdgeServer`: the WebSocket server that local controllers connect to, on one event loop.

Each node has one connection. When a second client arrives under the same name, the first is asked whether it still
lives; only if it does not, the second replaces it. Local controllers reconnect at once when they are cut off, so two of
them with the same name would otherwise throw each other out all the time.

A client is checked again while it is connected. It loses the connection if it is refused, but not if the check fails.

If every client is accepted, so are the reports of workers: then nodes need no local controller.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import ssl
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from dataclasses import replace

from aiohttp import WSCloseCode, WSMsgType, web

from informers import InformersError
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.errors import BadFrame, CannotCheck, ListenError, RateLimited, Refused, is_permanent
from pysedna.sedna.edge.frames import MAX_FRAME, WORKER_REPORT_PATH, Report, decode, encode, worker_report
from pysedna.sedna.edge.gate import Gate
from pysedna.sedna.edge.identity import AnyClient, Credentials, Identity
from pysedna.sedna.edge.learning import needed_memory
from pysedna.sedna.edge.node import Record, Save, Send
from pysedna.sedna.edge.rates import WRITE_BYTES, LimitedLog, Rate
from pysedna.sedna.edge.shares import entry_size
from pysedna.serving.connections import Limits
from pysedna.serving.http import HttpServer, activate, messages
from workqueue.rate_limiters import exponential_delay

_log = logging.getLogger(__name__)

# Edge links are slow, and all nodes connect at once after a restart.
LIMITS = Limits(connections=5000, buffered_bytes=32 << 20, body_bytes=1 << 20, request_seconds=20.0, grace_seconds=4.0)
RECHECK = 60.0  # seconds between two checks of a connected client
CHECK_GAP = 1.0  # the least seconds between them, however often credentials change
RETRY = (1.0, 30.0)  # seconds between attempts to write to the ledger: the first and the longest pause

SaveRecord = Callable[[str, Record], None]
RESPONSE_TIMEOUT = 5.0  # seconds without any answer after which a connection counts as dead
KEEPALIVE = 10.0  # seconds between pings while there is nothing to send
SLOWEST = 10_000  # bytes per second that a line must manage
FULL = 0.1  # seconds until a report is offered again that was not accepted

Tls = ssl.SSLContext | Callable[[], ssl.SSLContext]
"""The context for all connections, or a function that returns the one for a new connection."""

Accept = Callable[[Report], bool]
"""Takes a report. Returns False if there are too many now; it is then offered again."""


class EdgeServer:
    """Serves local controllers while `run` runs.

    `accept` takes reports. `save` writes a node's record to the ledger; it may block, and raise errors of the client.
    """

    def __init__(
        self,
        host: str,
        port: int,
        claims: Claims,
        *,
        identity: Identity,
        accept: Accept,
        save: SaveRecord,
        tls: Tls | None = None,
    ) -> None:
        self._host, self._port, self._tls = host, port, tls
        self._claims, self._identity, self._accept, self._save_record = claims, identity, accept, save
        self._connections: dict[str, Connection] = {}
        self._saves: set[asyncio.Task[None]] = set()
        self._failed_saves: Counter[str] = Counter()
        self._gate, self._log = Gate(identity), LimitedLog(_log)
        self._save_rate, self._frame_rate = Rate(5.0, 100), Rate(200.0, 1000)
        self._listening: Future[int] = Future()

    def port(self, timeout: float | None = None) -> int:
        """Return the port, and block until the server listens on it. Raises TimeoutError."""
        return self._listening.result(timeout)

    def run(self, stop: threading.Event) -> None:
        """Serve until `stop` is set. Raises ListenError."""
        tls = self._tls
        context = (lambda: tls) if isinstance(tls, ssl.SSLContext) else tls
        server = HttpServer("edge-server", self._handle, LIMITS, tls=context, on_stop=self._disconnect)

        def wake(node: str) -> None:
            with contextlib.suppress(RuntimeError):  # the server does not run, so no node is connected
                server.call_soon(lambda: self._wake(node))

        self._claims.wake = wake
        try:
            server.start(self._host, self._port)
        except OSError as error:
            failure = ListenError(f"cannot listen on {self._host}:{self._port}: {error.strerror or error}")
            self._listening.set_exception(failure)
            raise failure from error
        try:
            self._listening.set_result(server.port)
            stop.wait()
        finally:
            server.stop(grace=0.5)

    def _disconnect(self) -> None:
        self._claims.wake = _ignore
        for connection in self._connections.values():
            connection.cut()
        for save in self._saves:
            save.cancel()

    def _wake(self, node: str) -> None:
        connection = self._connections.get(node)
        if connection is not None:
            connection.wake.set()
            connection.wake_checker.set()

    async def _handle(self, request: web.BaseRequest, body: bytes) -> web.StreamResponse:
        if request.method == "GET":
            return await self._admit(request)
        if request.method == "POST" and WORKER_REPORT_PATH.fullmatch(request.path):
            return self._take_worker_report(request.content_type, body)
        return web.Response(status=405, text="expected a WebSocket or a worker's report\n", headers={"Allow": "GET"})

    def _take_worker_report(self, content_type: str, body: bytes) -> web.Response:
        if not isinstance(self._identity, AnyClient):  # workers have no credentials
            return web.Response(status=403, text="workers report to the local controller of their node\n")
        if content_type != "application/json":  # as a local controller does, so that a worker runs with either
            return web.Response(status=415, text=f"Content-Type: expected application/json, got {content_type}\n")
        if self._frame_rate.delay(None, time.monotonic()):
            return web.Response(status=429, text="too many reports\n")
        self._frame_rate.spend(None, time.monotonic(), 1 + len(body) / WRITE_BYTES)
        try:
            report = worker_report(body)
        except BadFrame as error:
            return web.Response(status=400, text=f"{error}\n")
        if not self._accept(report):
            return web.Response(status=503, text="too many reports\n")
        return web.json_response({"Status": 200, "Message": "OK"})

    async def _admit(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve a client, or refuse it with an HTTP response, after which a local controller waits for 5 s."""
        certificate, verifier = request.get_extra_info("peercert"), request.get_extra_info("sslcontext")
        try:
            credentials = Credentials.of(request.headers.get("Node-Name", ""), certificate, verifier)
            checked = await self._gate.admit(credentials, request.remote)
        except (Refused, RateLimited) as error:
            self._log(logging.WARNING, "refused a client from %s: %s", request.remote, error)
            return web.Response(status=403 if isinstance(error, Refused) else 429, text=f"{error}\n")
        except (CannotCheck, InformersError) as error:
            self._log(logging.WARNING, "cannot check a client from %s: %s", request.remote, error)
            return web.Response(status=503, text="cannot check the client now\n")
        node = credentials.node
        while (holder := self._connections.get(node)) is not None:
            if await holder.answers():
                return web.Response(status=409, text=f"{node} is already connected\n")
            holder.cut()
            await holder.ended.wait()
        if request.transport is None:
            return web.Response(status=503, text="the client has gone\n")
        return await self._serve(request, credentials, checked)

    async def _serve(self, request: web.BaseRequest, credentials: Credentials, checked: float) -> web.StreamResponse:
        activate()
        node = credentials.node
        connection = Connection(
            credentials,
            self._claims,
            accept=self._accept,
            save=self._save,
            gate=self._gate,
            frame_rate=self._frame_rate,
            log=self._log,
        )
        self._connections[node] = connection
        self._log(logging.INFO, "node %s has connected", node)
        try:
            return await connection.run(request, checked)
        finally:
            del self._connections[node]
            self._log(logging.INFO, "node %s has disconnected", node)

    def _save(self, node: str, record: Record) -> None:
        """Write to the ledger in the background. It goes on if the node disconnects, so writes keep their order."""
        task = asyncio.create_task(self._try_to_save(node, record))
        self._saves.add(task)
        task.add_done_callback(self._saves.discard)

    async def _try_to_save(self, node: str, record: Record) -> None:
        tokens = 1 + sum(map(entry_size, record)) / WRITE_BYTES
        await asyncio.sleep(self._save_rate.spend(node, time.monotonic(), tokens))
        try:
            await asyncio.to_thread(self._save_record, node, record)
        except InformersError as error:
            base, cap = RETRY
            pause = math.inf if is_permanent(error) else exponential_delay(base, self._failed_saves[node], cap)
            self._failed_saves[node] += 1
            self._log(logging.WARNING, "node %s gets no new objects: cannot write to its ledger: %s", node, error)
            self._claims.on_save_failed(node, record, str(error), time.monotonic() + pause)
        else:
            del self._failed_saves[node]
            self._claims.on_saved(node, record)


def _ignore(node: str) -> None:
    """Nothing listens for changes."""


class Connection:
    """A connection of a node. All methods are for the server's event loop. `save` starts to write a record."""

    def __init__(
        self,
        credentials: Credentials,
        claims: Claims,
        *,
        accept: Accept,
        save: SaveRecord,
        gate: Gate,
        frame_rate: Rate,
        log: LimitedLog,
    ) -> None:
        self.node = credentials.node
        self.wake, self.wake_checker = asyncio.Event(), asyncio.Event()
        self.ended = asyncio.Event()
        self._claims, self._accept, self._save = claims, accept, save
        self._credentials, self._gate, self._frame_rate, self._log = credentials, gate, frame_rate, log
        self._socket = web.WebSocketResponse(autoping=False, compress=False, max_msg_size=MAX_FRAME, timeout=1.0)
        self._transport: asyncio.Transport | None = None
        self._started = False
        self._pongs: dict[bytes, asyncio.Future[None]] = {}
        self._pings = 0
        self._read_frames = 0
        self._congested = False

    async def run(self, request: web.BaseRequest, checked: float) -> web.WebSocketResponse:
        """Serve the connection until it ends. `checked`: when the client was known to be valid.

        Reports that have arrived before the end are passed on, unless the client was revoked.
        """
        self._transport = request.transport
        try:
            await self._socket.prepare(request)
            self._claims.connect(self.node, time.monotonic(), checked=checked)
            try:
                reader, writer = asyncio.create_task(self._read()), asyncio.create_task(self._write())
                checker = asyncio.create_task(self._check_until_revoked())
                self._started = True
                await asyncio.wait({reader, writer, checker}, return_when=asyncio.FIRST_COMPLETED)
                self.cut()
                writer.cancel()
                await asyncio.wait({reader, checker}, return_when=asyncio.FIRST_COMPLETED)
                reader.cancel()
                checker.cancel()
                self._log_failures(await asyncio.gather(reader, writer, checker, return_exceptions=True))
            finally:
                self._claims.disconnect(self.node)
        finally:
            self.ended.set()
        return self._socket

    async def answers(self) -> bool:
        """Return whether the local controller still answers."""
        if not self._started:
            return True
        try:
            await self._ping()
        except (TimeoutError, ConnectionError):
            return False
        return True

    def cut(self) -> None:
        """Close the socket at once. `ended` is set when the last report was passed on."""
        if self._transport is not None:
            self._transport.abort()
        for pong in self._pongs.values():
            pong.cancel()

    def _log_failures(self, results: Iterable[BaseException | None]) -> None:
        for result in results:
            if isinstance(result, TimeoutError):
                self._log(logging.INFO, "node %s does not answer: closing its connection", self.node)
            elif isinstance(result, Exception) and not isinstance(result, ConnectionError):
                self._log(logging.ERROR, "the connection of node %s failed", self.node, error=result)

    async def _check_until_revoked(self) -> None:
        """Check the client every `RECHECK` seconds, and when credentials wait for it. Returns when it is refused."""
        last, failures = time.monotonic(), 0
        while True:
            self.wake_checker.clear()
            since = self._claims.unchecked_since(self.node)
            due = min(last + RECHECK, math.inf if since is None else since + self._gate.lag)
            if (left := due - time.monotonic()) > 0:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(left):
                        await self.wake_checker.wait()
                continue
            try:
                self._claims.on_checked(self.node, await self._gate.recheck(self._credentials))
                last, failures = time.monotonic(), 0
            except Refused as error:
                self._log(logging.WARNING, "node %s is no longer accepted: %s", self.node, error)
                return
            except (CannotCheck, InformersError) as error:
                self._log(logging.WARNING, "cannot check node %s, so it gets no new keys: %s", self.node, error)
                failures += 1
            await asyncio.sleep(exponential_delay(CHECK_GAP, failures, RECHECK))

    async def _write(self) -> None:
        while True:
            self.wake.clear()
            step = self._claims.next(self.node, time.monotonic())
            if isinstance(step, Send):
                text = encode(step.operation, step.key, step.content)
                transfer = len(text) / SLOWEST
                async with asyncio.timeout(RESPONSE_TIMEOUT + transfer):
                    await self._socket.send_str(text)
                await self._ping(transfer)
                self._claims.acknowledge(self.node, time.monotonic())
            elif isinstance(step, Save):
                self._save(self.node, step.record)
            else:
                await self._idle(step.seconds)

    async def _idle(self, seconds: float | None) -> None:
        """Wait for a change, at most `seconds`. Pings now and then to notice a connection that has died."""
        pause = KEEPALIVE if seconds is None else min(seconds, KEEPALIVE)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(pause):
                await self.wake.wait()
        if pause == KEEPALIVE and not self.wake.is_set():
            await self._ping()

    async def _ping(self, transfer: float = 0.0) -> None:
        """Return when the peer has read everything that was sent. Raises TimeoutError after a time of silence.

        `transfer`: the seconds that it may take to transfer what was sent before. A node that sends many reports is not
        silent, and while its reports are not accepted, nothing is read from it that could count as an answer.
        """
        self._pings += 1
        payload = str(self._pings).encode()
        pong = self._pongs[payload] = asyncio.get_running_loop().create_future()
        max_wait = RESPONSE_TIMEOUT + transfer
        try:
            async with asyncio.timeout(max_wait):
                await self._socket.ping(payload)
            while not pong.done():
                before = self._read_frames
                await asyncio.wait({pong}, timeout=max_wait)
                if not pong.done() and not self._congested and self._read_frames == before:
                    raise TimeoutError
            if pong.cancelled():
                raise ConnectionError("the connection has ended")
        finally:
            del self._pongs[payload]

    async def _read(self) -> None:
        async for message in messages(self._socket):
            self._read_frames += 1
            await self._pace(len(message.data) if isinstance(message.data, str | bytes) else 0)
            if message.type is WSMsgType.PONG:
                pong = self._pongs.get(bytes(message.data))
                if pong is not None and not pong.done():
                    pong.set_result(None)
            elif message.type is WSMsgType.PING:
                with contextlib.suppress(ConnectionError):  # reports that arrived before the end may follow
                    await self._socket.pong(message.data)
            elif message.type is WSMsgType.ERROR:
                self._log(logging.WARNING, "node %s: closing its connection: %s", self.node, message.data)
                return
            else:
                try:
                    report = decode(message.data)
                except BadFrame as error:
                    self._log(logging.WARNING, "node %s: closing its connection: %s", self.node, error)
                    await self._socket.close(code=WSCloseCode.POLICY_VIOLATION, message=b"bad frame")
                    return
                if report is not None:
                    await self._pass_on(replace(report, node=self.node))

    async def _pace(self, size: int) -> None:
        """Wait if the node sends too much. Nothing is read from it meanwhile, so nothing is lost."""
        if delay := self._frame_rate.spend(self.node, time.monotonic(), 1 + size / WRITE_BYTES):
            self._congested = True
            await asyncio.sleep(delay)
            self._congested = False

    async def _pass_on(self, report: Report) -> None:
        await asyncio.sleep(0)  # a flood of reports must not keep other connections waiting
        if not self._claims.on_report(self.node, report.key, needed_memory(report.content)):
            self._log(logging.DEBUG, "node %s: ignoring a stale or foreign report about %s", self.node, report.key)
            return
        while not self._accept(report):  # meanwhile nothing is read from this node, so it has to wait
            self._congested = True
            await asyncio.sleep(FULL)
        self._congested = False
