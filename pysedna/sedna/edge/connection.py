"""`Connection`: one local controller's WebSocket. It sends what `Claims` says, and passes on what the node reports."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import time
from collections.abc import Callable, Iterable
from dataclasses import replace

from aiohttp import WSCloseCode, WSMsgType, web

from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.errors import BadFrame
from pysedna.sedna.edge.frames import MAX_FRAME, Report, decode, encode
from pysedna.sedna.edge.learning import needed_memory
from pysedna.sedna.edge.node import Record, Save, Send
from pysedna.serving.http import messages

_log = logging.getLogger(__name__)

PATIENCE = 5.0  # seconds without any answer after which a connection counts as dead
KEEPALIVE = 10.0  # seconds between pings while there is nothing to send
SLOWEST = 10_000  # bytes per second that a line must manage
FULL = 0.1  # seconds until a report is offered again that was not accepted

Accept = Callable[[Report], bool]
"""Takes a report. Returns False if there are too many now; it is then offered again."""


class Connection:
    """A connection of a node. All methods are for the server's event loop. `save` starts to write a record."""

    def __init__(self, node: str, claims: Claims, accept: Accept, save: Callable[[str, Record], None]) -> None:
        self.node = node
        self.wake = asyncio.Event()
        self.ended = asyncio.Event()
        self._claims, self._accept, self._save = claims, accept, save
        self._socket = web.WebSocketResponse(autoping=False, compress=False, max_msg_size=MAX_FRAME, timeout=1.0)
        self._transport: asyncio.Transport | None = None
        self._started = False
        self._pongs: dict[bytes, asyncio.Future[None]] = {}
        self._pings = 0
        self._read_frames = 0
        self._congested = False

    async def run(self, request: web.BaseRequest) -> web.WebSocketResponse:
        """Serve the connection until it ends. Reports that have arrived before the end are passed on."""
        self._transport = request.transport
        try:
            await self._socket.prepare(request)
            self._claims.connected(self.node, time.monotonic())
            try:
                reader, writer = asyncio.create_task(self._read()), asyncio.create_task(self._write())
                self._started = True
                await asyncio.wait({reader, writer}, return_when=asyncio.FIRST_COMPLETED)
                self.cut()
                writer.cancel()
                self._log_failures(await asyncio.gather(reader, writer, return_exceptions=True))
            finally:
                self._claims.disconnected(self.node)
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
                _log.info("node %s does not answer: closing its connection", self.node)
            elif isinstance(result, Exception) and not isinstance(result, ConnectionError):
                _log.error("the connection of node %s failed", self.node, exc_info=result)

    async def _write(self) -> None:
        while True:
            self.wake.clear()
            step = self._claims.next(self.node, time.monotonic())
            if isinstance(step, Send):
                text = encode(step.operation, step.key, step.content)
                transfer = len(text) / SLOWEST
                async with asyncio.timeout(PATIENCE + transfer):
                    await self._socket.send_str(text)
                await self._ping(transfer)
                self._claims.acknowledged(self.node, time.monotonic())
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
        patience = PATIENCE + transfer
        try:
            async with asyncio.timeout(patience):
                await self._socket.ping(payload)
            while not pong.done():
                before = self._read_frames
                await asyncio.wait({pong}, timeout=patience)
                if not pong.done() and not self._congested and self._read_frames == before:
                    raise TimeoutError
            if pong.cancelled():
                raise ConnectionError("the connection has ended")
        finally:
            del self._pongs[payload]

    async def _read(self) -> None:
        async for message in messages(self._socket):
            self._read_frames += 1
            if message.type is WSMsgType.PONG:
                pong = self._pongs.get(bytes(message.data))
                if pong is not None and not pong.done():
                    pong.set_result(None)
            elif message.type is WSMsgType.PING:
                with contextlib.suppress(ConnectionError):  # reports that arrived before the end may follow
                    await self._socket.pong(message.data)
            elif message.type is WSMsgType.ERROR:
                _log.warning("node %s: closing its connection: %s", self.node, message.data)
                return
            else:
                try:
                    report = decode(message.data)
                except BadFrame as error:
                    _log.warning("node %s: closing its connection: %s", self.node, error)
                    await self._socket.close(code=WSCloseCode.POLICY_VIOLATION, message=b"bad frame")
                    return
                if report is not None:
                    await self._pass_on(replace(report, node=self.node))

    async def _pass_on(self, report: Report) -> None:
        await asyncio.sleep(0)  # a flood of reports must not keep other connections waiting
        if not self._claims.reported(self.node, report.key, needed_memory(report.content)):
            _log.debug("node %s: ignoring a stale or foreign report about %s", self.node, report.key)
            return
        while not self._accept(report):  # meanwhile nothing is read from this node, so it has to wait
            self._congested = True
            await asyncio.sleep(FULL)
        self._congested = False
