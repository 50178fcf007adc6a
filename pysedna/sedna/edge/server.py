"""`EdgeServer`: the WebSocket server that local controllers connect to. It runs on a single event loop.

Each node has one connection. When a second client connects under the same node name, the server pings the first client.
The second client replaces the first only if the ping is not answered. Local controllers reconnect immediately when they
are disconnected, so without this rule two local controllers with the same name would keep displacing each other.

The server authenticates each connected client again periodically. If the credentials are rejected, the server closes
the connection. If the check cannot be completed, for example because the API server is down, the connection stays open.

If authentication is off (`AnyClient`), the server also accepts reports that workers post directly over HTTP. Nodes then
do not need a local controller.
"""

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
from pysedna.sedna.edge.errors import BadFrame, CannotCheck, ListenError, RateLimited, Rejected, is_permanent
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

# These limits allow for slow links to the edge, and for all nodes connecting at once after the manager restarts.
LIMITS = Limits(connections=5000, buffered_bytes=32 << 20, body_bytes=1 << 20, request_seconds=20.0, grace_seconds=4.0)
RECHECK = 60.0  # seconds between two authentication checks of a connected client
CHECK_GAP = 1.0  # minimum seconds between two authentication checks, even if storage credentials change more often
RETRY = (1.0, 30.0)  # initial and maximum backoff in seconds after a failed write to a node's ledger ConfigMap

type SaveRecord = Callable[[str, Record], None]
RESPONSE_TIMEOUT = 5.0  # seconds without any answer after which a connection counts as dead
KEEPALIVE = 10.0  # seconds between pings while there is nothing to send
SLOWEST = 10_000  # bytes per second; the timeouts for sending a message assume that a link is at least this fast
FULL = 0.1  # seconds to wait before retrying a report that did not fit into the queue

type Tls = ssl.SSLContext | Callable[[], ssl.SSLContext]
"""A TLS context for all connections, or a function that returns the TLS context for each new connection."""

type Accept = Callable[[Report], bool]
"""A callback that queues a report. It returns False if the queue is full, and the report must then be retried."""


class EdgeServer:
    """A server for local controllers. It accepts connections while `run` is running.

    `accept` is called with each incoming report. `save` is called to write the list of a node's objects to the node's
    ledger ConfigMap. `save` may block, and may raise the errors of the Kubernetes client.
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
        """Block until the server is listening, and return its port. Raises TimeoutError."""
        return self._listening.result(timeout)

    def run(self, stop: threading.Event) -> None:
        """Serve until `stop` is set. Raises ListenError."""
        tls = self._tls
        context = (lambda: tls) if isinstance(tls, ssl.SSLContext) else tls
        server = HttpServer("edge-server", self._handle, LIMITS, tls=context, on_stop=self._disconnect)

        def wake(node: str) -> None:
            with contextlib.suppress(RuntimeError):  # the server is not running, so there is no connection to wake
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
        # Require the content type that a local controller requires of workers' reports. A worker then gets the same
        # answer whether it posts to the manager or to a local controller.
        if content_type != "application/json":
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
        """Authenticate a client and serve its WebSocket, or reject the client with an HTTP error.

        After an HTTP error, a local controller waits for 5 s before it tries again.
        """
        certificate, verifier = request.get_extra_info("peercert"), request.get_extra_info("sslcontext")
        try:
            credentials = Credentials.of(request.headers.get("Node-Name", ""), certificate, verifier)
            checked = await self._gate.admit(credentials, request.remote)
        except (Rejected, RateLimited) as error:
            self._log(logging.WARNING, "rejected a client from %s: %s", request.remote, error)
            return web.Response(status=403 if isinstance(error, Rejected) else 429, text=f"{error}\n")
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
        """Start writing the list of a node's objects (`record`) to the node's ledger ConfigMap in the background.

        The write is not cancelled when the node disconnects, so that the writes for a node stay in order.
        """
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
    """Do nothing. This replaces the `Claims.wake` callback after the server has stopped."""


class Connection:
    """The WebSocket connection to one node. All methods must be called on the server's event loop.

    The `save` callback starts writing the list of the node's objects to the node's ledger ConfigMap, and returns
    without waiting for the write.
    """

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
        """Serve the connection until it ends.

        Reports that arrived before the connection ended are not lost: they are passed to the `accept` callback before
        this method returns. They are dropped only if the client's credentials were revoked.

        :param checked: the `time.monotonic()` at which the client's credentials were known to be valid.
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
        """Return whether the local controller still answers pings."""
        if not self._started:
            return True
        try:
            await self._ping()
        except TimeoutError, ConnectionError:
            return False
        return True

    def cut(self) -> None:
        """Close the socket immediately.

        The attribute `ended`, an `asyncio.Event`, is set later, once all reports that were received have been handled.
        """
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
        """Authenticate the client repeatedly, and return when it is rejected.

        A check runs every `RECHECK` seconds. New storage credentials are sent to the node only after a fresh check, so
        the check runs earlier if such credentials are waiting.
        """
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
            except Rejected as error:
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
        """Wait at most `seconds` for the node's state to change.

        If nothing happens for `KEEPALIVE` seconds, send a ping to detect a dead peer, and return.
        """
        pause = KEEPALIVE if seconds is None else min(seconds, KEEPALIVE)
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(pause):
                await self.wake.wait()
        if pause == KEEPALIVE and not self.wake.is_set():
            await self._ping()

    async def _ping(self, transfer: float = 0.0) -> None:
        """Send a ping and wait for the pong, which shows that the peer has read all earlier WebSocket messages.

        Raises TimeoutError if the peer stays silent. The wait is extended while other messages keep arriving, because
        the pong may be queued behind many reports. It is also extended while the server has paused reading from this
        node, because the server cannot see a pong during that time.

        :param transfer: extra seconds to allow for transferring the messages that were sent before the ping.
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
                with contextlib.suppress(ConnectionError):  # keep reading, because reports may still be buffered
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
        """Pause reading if the node exceeds its rate limit. The node's messages are delayed, but not dropped."""
        if delay := self._frame_rate.spend(self.node, time.monotonic(), 1 + size / WRITE_BYTES):
            self._congested = True
            await asyncio.sleep(delay)
            self._congested = False

    async def _pass_on(self, report: Report) -> None:
        await asyncio.sleep(0)  # a flood of reports must not keep other connections waiting
        if not self._claims.on_report(self.node, report.key, needed_memory(report.content)):
            self._log(logging.DEBUG, "node %s: ignoring a stale or foreign report about %s", self.node, report.key)
            return
        while not self._accept(report):  # nothing is read from the socket meanwhile, which slows down the node
            self._congested = True
            await asyncio.sleep(FULL)
        self._congested = False
