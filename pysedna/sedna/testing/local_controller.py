"""`LocalController`: a simulated local controller of Sedna, which connects to a manager as a node does.

The simulation has the same limitations as the real local controller (see `local_controller_state`). A test fails if the
manager sends something that would crash the real local controller.
"""

import asyncio
import base64
import contextlib
import json
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Self

from informers.support import needs_extra
from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.testing.learning_jobs import LocalControllerCrashed
from pysedna.sedna.testing.local_controller_state import LocalControllerState

with needs_extra("edge", "the simulated Local Controller"):
    from aiohttp import ClientError, ClientSession, ClientWebSocketResponse, WSMsgType, WSServerHandshakeError

GREETING = '{"namespace":"","resourceKind":"","resourceName":"","operation":""}'


class LocalController:
    """A simulated local controller that connects to the manager at `url` as the node `node`.

    Use the class as a context manager, which runs the local controller on its own thread, or await `run` yourself. The
    other methods may be called from any thread.

    :param token: a token that is sent after the node's name, as with NODENAME="edge1 TOKEN"
    :param tls: the TLS context for the connection. On a real node, a proxy (`Tunnel`) adds TLS for the local controller
    :param samples: maps the URL of each Dataset to its number of samples
    :param retry: the seconds to wait before reconnecting after the connection is lost
    :param period: the seconds between checks of the samples and the learning jobs
    """

    def __init__(
        self,
        url: str,
        node: str,
        *,
        token: str = "",
        tls: ssl.SSLContext | None = None,
        samples: Mapping[str, int] | None = None,
        retry: float = 0.1,
        period: float = 10.0,
    ) -> None:
        self.node = node
        self.state = LocalControllerState(samples)
        self.rejected: int | None = None
        """The HTTP status with which the manager rejected the last attempt to connect."""
        self._url, self._header, self._retry, self._period = url, f"{node} {token}".strip(), retry, period
        self._tls = tls if tls is not None else True
        self._changed = threading.Condition()
        self._crash: LocalControllerCrashed | None = None
        self._loop: asyncio.AbstractEventLoop | None = None
        self._reports: asyncio.Queue[Report] = asyncio.Queue()
        self._stopping = False
        self._offline = False
        self._socket: ClientWebSocketResponse | None = None
        self._thread = threading.Thread(
            target=lambda: asyncio.run(self._supervise()), name=f"local-controller-{node}", daemon=True
        )

    def __enter__(self) -> Self:
        self._thread.start()
        self.wait(lambda: self._socket is not None or self.rejected is not None)
        return self

    def __exit__(self, *exception: object) -> None:
        self._stopping = True
        self.cut()
        self._thread.join()
        self._notify()
        if self._crash is not None and exception[0] is None:
            raise self._crash

    @property
    def connected(self) -> bool:
        """Whether the local controller is connected to the manager."""
        return self._socket is not None

    def wait(self, condition: Callable[[], bool], timeout: float = 30.0) -> None:
        """Block until `condition()` is true. The condition is checked after each message and each connection change.

        Raises LocalControllerCrashed if the local controller crashes. Raises TimeoutError after `timeout` seconds, or
        if another thread exits the context manager during the wait.
        """
        with self._changed:
            done = self._changed.wait_for(lambda: self._crash is not None or self._stopping or condition(), timeout)
        if self._crash is not None:
            raise self._crash
        if self._stopping or not done:
            raise TimeoutError(f"{self.node}: timed out after {timeout:g} s; the node has {self.state.objects}")

    def wait_for_objects(self, *keys: Key) -> None:
        """Block until the local controller has exactly the objects with these keys."""
        self.wait(lambda: self.state.objects.keys() == self.state.database == set(keys))

    def report(self, key: Key, content: Mapping[str, Any]) -> None:
        """Send a status report about an object to the manager, as soon as there is a connection."""
        report = Report(key, dict(content))
        if self._loop is None:  # the event loop has not started yet
            self._reports.put_nowait(report)
        else:
            self._call(lambda: self._reports.put_nowait(report))

    def cut(self, *, restart: bool = False) -> None:
        """Drop the connection. With `restart=True`, also lose all in-memory state, as in a restart of the process."""
        self._call(lambda: self._cut(restart))

    @contextlib.contextmanager
    def offline(self, *, restart: bool = False) -> Iterator[None]:
        """Drop the connection, and stay disconnected until the `with` block ends. `restart` is passed to `cut`."""
        self._offline = True
        try:
            self.cut(restart=restart)
            self.wait(lambda: not self.connected)
            yield
        finally:
            self._offline = False

    async def run(self) -> None:
        """Run until the task is cancelled. Raises LocalControllerCrashed."""
        self._loop = asyncio.get_running_loop()
        poller = asyncio.create_task(self._poll())
        try:
            async with ClientSession() as session:
                while not self._stopping:
                    if self._crash is not None:
                        raise self._crash
                    if not self._offline:
                        await self._connect(session)
                    await asyncio.sleep(self._retry)
        finally:
            poller.cancel()

    async def _supervise(self) -> None:
        try:
            await self.run()
        except LocalControllerCrashed as error:
            self._crash = error
            self._notify()

    async def _connect(self, session: ClientSession) -> None:
        """Connect, and serve the connection until it ends."""
        headers = {"Node-Name": self._header}
        try:
            async with session.ws_connect(self._url, headers=headers, ssl=self._tls, max_msg_size=0) as connection:
                await self._serve(connection)
        except WSServerHandshakeError as error:
            self._notify(rejected=error.status)
        except ClientError, ConnectionError:
            pass

    async def _serve(self, connection: ClientWebSocketResponse) -> None:
        await connection.send_str(GREETING)
        if self._stopping or self._offline or self._crash is not None:
            return
        self._notify(connection)
        sender = asyncio.create_task(self._send_reports(connection))
        try:
            async for message in connection:
                if message.type is WSMsgType.TEXT:
                    report = self.state.handle(message.data, time.monotonic())
                    if report is not None:
                        self._reports.put_nowait(report)
                    self._notify(connection)
        finally:
            sender.cancel()
            self._notify()

    async def _poll(self) -> None:
        """Check the samples and learning jobs periodically, whether or not there is a connection."""
        try:
            while True:
                await asyncio.sleep(self._period)
                for report in self.state.poll():
                    self._reports.put_nowait(report)
        except LocalControllerCrashed as error:
            self._crash = error
            if self._socket is not None:
                await self._socket.close()

    def _notify(self, connection: ClientWebSocketResponse | None = None, *, rejected: int | None = None) -> None:
        """Wake the threads that wait for a change."""
        with self._changed:
            self._socket, self.rejected = connection, rejected
            self._changed.notify_all()

    async def _send_reports(self, connection: ClientWebSocketResponse) -> None:
        """Send reports until the connection ends. A report that cannot be sent is kept for the next connection."""
        while True:
            report = await self._reports.get()
            kind, namespace, name = report.key
            header = {"namespace": namespace, "resourceKind": kind, "resourceName": name, "operation": "status"}
            content = base64.b64encode(json.dumps(report.content).encode()).decode()
            try:
                await connection.send_str(json.dumps({"header": header, "content": content}))
            except ConnectionError:
                self._reports.put_nowait(report)
                return

    def _cut(self, restart: bool) -> None:
        if self._socket is not None:
            self._socket.get_extra_info("socket").shutdown(socket.SHUT_RDWR)
        if restart:
            self.state.restart(time.monotonic())
            self._reports = asyncio.Queue()

    def _call(self, function: Callable[[], object]) -> None:
        """Run `function` on the event loop."""
        if self._loop is not None:
            with contextlib.suppress(RuntimeError):  # the loop has ended
                self._loop.call_soon_threadsafe(function)
