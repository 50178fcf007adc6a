"""`EdgeServer`: the WebSocket server that local controllers connect to, on one event loop.

Each node has one connection. When a second client arrives under the same name, the first is asked whether it still
lives; only if it does not, the second replaces it. Local controllers reconnect at once when they are cut off, so two of
them with the same name would otherwise throw each other out all the time.

If every client is accepted, so are the reports of workers: then nodes need no local controller.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import ssl
import threading
from collections.abc import Callable
from concurrent.futures import Future

from aiohttp import web

from informers import InformersError
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.connection import Accept, Connection
from pysedna.sedna.edge.errors import BadFrame, ListenError, Refused
from pysedna.sedna.edge.identity import AnyClient, Credentials, Identity
from pysedna.sedna.edge.node import Record
from pysedna.sedna.edge.worker_reports import PATH, worker_report
from pysedna.serving.connections import Limits
from pysedna.serving.http import HttpServer, activate

_log = logging.getLogger(__name__)

# Edge links are slow, and all nodes connect at once after a restart.
LIMITS = Limits(connections=5000, buffered_bytes=32 << 20, body_bytes=1 << 20, request_seconds=20.0, grace_seconds=4.0)
CHECKS = 4  # clients whose identity is checked at the same time; each takes a thread
RETRY = (1.0, 30.0)  # seconds between attempts to write to the ledger: the first and the longest pause

SaveRecord = Callable[[str, Record], None]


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
        tls: ssl.SSLContext | None = None,
    ) -> None:
        self._host, self._port, self._tls = host, port, tls
        self._claims, self._identity, self._accept, self._save_record = claims, identity, accept, save
        self._connections: dict[str, Connection] = {}
        self._saves: set[asyncio.Task[None]] = set()
        self._checks = asyncio.Semaphore(CHECKS)
        self._listening: Future[int] = Future()

    def port(self, timeout: float | None = None) -> int:
        """Return the port, and block until the server listens on it. Raises TimeoutError."""
        return self._listening.result(timeout)

    def run(self, stop: threading.Event) -> None:
        """Serve until `stop` is set. Raises ListenError."""
        tls = self._tls
        server = HttpServer(
            "edge-server", self._handle, LIMITS, tls=(lambda: tls) if tls else None, on_stop=self._disconnect
        )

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

    async def _handle(self, request: web.BaseRequest, body: bytes) -> web.StreamResponse:
        if request.method == "GET":
            return await self._admit(request)
        if request.method == "POST" and PATH.fullmatch(request.path):
            return self._take_worker_report(body)
        return web.Response(status=405, text="expected a WebSocket or a worker's report\n", headers={"Allow": "GET"})

    def _take_worker_report(self, body: bytes) -> web.Response:
        if not isinstance(self._identity, AnyClient):  # workers have no credentials
            return web.Response(status=403, text="workers report to the local controller of their node\n")
        try:
            report = worker_report(body)
        except BadFrame as error:
            return web.Response(status=400, text=f"{error}\n")
        if not self._accept(report):
            return web.Response(status=503, text="too many reports\n")
        return web.json_response({"Status": 200, "Message": "OK"})

    async def _admit(self, request: web.BaseRequest) -> web.StreamResponse:
        """Serve a client, or refuse it with an HTTP response, after which a local controller waits for 5 s."""
        certificate = request.transport.get_extra_info("peercert") if request.transport else None
        try:
            credentials = Credentials.of(request.headers.get("Node-Name", ""), certificate)
            async with self._checks:
                await asyncio.to_thread(self._identity.check, credentials)
        except Refused as error:
            _log.warning("refused a client from %s: %s", request.remote, error)
            return web.Response(status=403, text=f"{error}\n")
        except InformersError as error:
            _log.warning("cannot check a client from %s: %s", request.remote, error)
            return web.Response(status=503, text="cannot check the client now\n")
        node = credentials.node
        while (holder := self._connections.get(node)) is not None:
            if await holder.answers():
                return web.Response(status=409, text=f"{node} is already connected\n")
            holder.cut()
            await holder.ended.wait()
        if request.transport is None:
            return web.Response(status=503, text="the client has gone\n")
        return await self._serve(request, node)

    async def _serve(self, request: web.BaseRequest, node: str) -> web.StreamResponse:
        activate()
        connection = Connection(node, self._claims, self._accept, self._save)
        self._connections[node] = connection
        _log.info("node %s has connected", node)
        try:
            return await connection.run(request)
        finally:
            del self._connections[node]
            _log.info("node %s has disconnected", node)

    def _save(self, node: str, record: Record) -> None:
        """Write to the ledger in the background. It goes on if the node disconnects, so writes keep their order."""
        task = asyncio.create_task(self._save_until_done(node, record))
        self._saves.add(task)
        task.add_done_callback(self._saves.discard)

    async def _save_until_done(self, node: str, record: Record) -> None:
        pause, longest = RETRY
        while True:
            try:
                await asyncio.to_thread(self._save_record, node, record)
                break
            except InformersError as error:
                _log.warning("node %s: cannot write to the ledger, retrying in %g s: %s", node, pause, error)
                await asyncio.sleep(pause)
                pause = min(2 * pause, longest)
        self._claims.saved(node, record)


def _ignore(node: str) -> None:
    """Nothing listens for changes."""
