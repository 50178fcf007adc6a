"""`Pool`: sends requests to one server, and keeps the connections for the next requests."""

import math
import time
import weakref
from collections.abc import Collection
from contextlib import suppress

from informers.transport.connection import Connection
from informers.transport.dialer import Dialer, Server
from informers.transport.exchange import Exchange
from informers.transport.http2 import Http2Stream
from informers.transport.http11 import ResponseParser, encode_request
from informers.transport.response import Http2Response, Response
from informers.transport.urgency import is_urgent
from workqueue.fork import after_fork

_MAX_IDLE = 32
_MAX_IDLE_SECONDS = 8.0
"""How long an idle connection may be reused.

The server of an idle connection might have hung in the meantime, and a request would then wait for its whole timeout,
which is 30 s by default. With this limit, the last of those requests ends 38 s after the server has hung.
"""


class Pool:
    """The connections to `server`. Thread-safe. The constructor raises ConfigError if a certificate is invalid."""

    def __init__(self, server: Server) -> None:
        self._dialer = Dialer(server)
        address = self._dialer.address
        self._prefix, self._headers = address.path, {"Host": address.authority}
        if server.proxy is not None and self._dialer.is_forwarded:
            self._prefix = f"http://{address.authority}{address.path}"
            self._headers |= server.proxy.headers
        # Keep separate connections for urgent requests, such as Lease renewals. A connection for ordinary requests can
        # stay idle for so long that a load balancer drops it without telling us. A request on a dropped connection gets
        # no response until it times out, and an urgent request cannot afford that delay.
        self._idle, self._idle_for_urgent = _IdleConnections(), _IdleConnections()
        after_fork(self, Pool.reset)

    def send(
        self,
        exchange: Exchange,
        method: str,
        target: str,
        headers: Collection[tuple[str, str]],
        body: bytes | None,
        *,
        is_stream: bool = False,
        may_reuse: bool = True,
    ) -> Response:
        """Send a request, and wait for the headers of the response. `target` is the path with its query.

        The caller has to release or close the response. Nothing is retried, and no redirect is followed.

        :param exchange: the state of this request, including its deadline
        :param is_stream: the response is long-lived, like a watch
        :param may_reuse: False opens a new connection, even if an idle connection is available
        """
        given = dict(headers)
        defaults = [header for header in self._headers.items() if header[0] not in given]
        target, headers = self._prefix + target, [*defaults, *headers]
        request = encode_request(method, target, headers, body)  # also validates the headers for HTTP/2
        exchange.remaining()
        idle = self._idle_for_urgent if is_urgent() else self._idle
        # The watch of a Lease is both urgent and a stream. A stream occupies its connection for a long time, so such a
        # request must not take the idle connection that the next Lease renewal needs. (The renewal would have to
        # reconnect, which costs two extra round trips.) An urgent stream therefore has a connection of its own.
        is_pooled = not (is_stream and is_urgent())
        if exchange.offers_http2 and self._dialer.address.scheme == "https":
            may_reuse = False  # the idle connections speak HTTP/1.1
        connection = idle.take(math.inf if is_urgent() else _MAX_IDLE_SECONDS) if is_pooled and may_reuse else None
        exchange.is_reused = connection is not None
        connection = connection or self._dialer.connect(exchange)
        try:
            exchange.attach(connection.socket)
            exchange.connected, exchange.target = True, connection.target
            exchange.remaining()
            exchange.sent = True
            if connection.is_http2:
                return Http2Response(exchange, connection, Http2Stream(target, headers))
            connection.send(request)
            return Response(exchange, connection, ResponseParser(method), idle.put if is_pooled else Connection.close)
        except BaseException:
            exchange.detach()
            connection.close()
            raise

    def drop_idle(self) -> None:
        """Use new connections for requests that are not urgent.

        Unlike `reset`, this method keeps the connections of urgent requests, such as Lease renewals. Those connections
        never stay idle for long.
        """
        old, self._idle = self._idle, _IdleConnections()
        old.close()

    def on_timeout(self, exchange: Exchange) -> None:
        """Report that a request has timed out. New connections prefer another address of the server, if there is one.

        A leader tests its connection with each renewal of the Lease, and a new connection might lead to a hung server.
        So the connections of urgent requests are replaced only if an urgent request has timed out.
        """
        if exchange.target is not None:
            self._dialer.avoid(exchange.target)
        if is_urgent():
            self._drop_idle_for_urgent()

    def reset(self) -> None:
        """Use new connections from now on. A connection that is in use is closed when its request ends."""
        self.drop_idle()
        self._drop_idle_for_urgent()

    def _drop_idle_for_urgent(self) -> None:
        old, self._idle_for_urgent = self._idle_for_urgent, _IdleConnections()
        old.close()

    def close(self) -> None:
        """Close the idle connections now, and the others when their requests end."""
        self._idle.close()
        self._idle_for_urgent.close()


class _IdleConnections:
    """A stack of idle connections, so that the most recently used connection is reused first.

    The stack uses no lock, because a lock that is held during a fork would stay locked in the child process.
    """

    def __init__(self) -> None:
        self._connections: list[Connection] = []
        self._capacity = _MAX_IDLE
        weakref.finalize(self, _trim, self._connections, 0)  # closes the sockets even if the client is never closed

    def take(self, max_idle_seconds: float) -> Connection | None:
        """Return a connection that was used recently and that the server has not closed, or None."""
        while True:
            try:
                connection = self._connections.pop()
            except IndexError:
                return None
            if time.monotonic() - connection.idle_since <= max_idle_seconds and connection.is_idle():
                return connection
            connection.close()

    def put(self, connection: Connection) -> None:
        connection.idle_since = time.monotonic()
        self._connections.append(connection)
        if len(self._connections) > self._capacity:
            _trim(self._connections, self._capacity)

    def close(self) -> None:
        self._capacity = 0
        _trim(self._connections, 0)


def _trim(connections: list[Connection], capacity: int) -> None:
    """Close the oldest connections, until only `capacity` are left."""
    with suppress(IndexError):  # another thread may have taken the last connection
        while len(connections) > capacity:
            connections.pop(0).close()
