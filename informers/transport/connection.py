"""HTTP connections with one total deadline, which can be aborted from any thread.

urllib3 limits each read separately, so a server that sends a byte now and then keeps a request alive forever. This
module extends the connection classes of a pool: an `Exchange` (one request and its response) controls the connection
while it uses it. It sets the remaining time before each socket operation, records whether any part of the request was
sent, and can shut down the socket.
"""

from __future__ import annotations

import errno
import http.client
import io
import socket
import ssl
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

import urllib3
from urllib3.exceptions import ConnectTimeoutError, NameResolutionError, NewConnectionError

from informers.transport.chunked import Dechunker
from informers.transport.urgency import is_urgent
from workqueue.fork import after_fork, disown_socket

_NO_RETRIES = urllib3.Retry(False, redirect=False)
_READ_BUFFER = 1 << 16
_PIECE = 1 << 18
_LONGEST_TRAILERS = 1 << 16
_MAX_WARNING_BYTES = 1 << 18
_SIGNATURE_FAILURE = 7  # OpenSSL's X509_V_ERR_CERT_SIGNATURE_FAILURE
# Most headers of an API server are of no use here, and the `email` package takes long to parse each.
_UNUSED_HEADERS = frozenset(
    (b"audit-id", b"cache-control", b"date", b"x-kubernetes-pf-flowschema-uid", b"x-kubernetes-pf-prioritylevel-uid")
)


class Exchange:
    """One request and its response. `deadline` is on time.monotonic and may be changed; None means no deadline.

    `connected`: the connection is established, including TLS. `sent`: part of the request may have been
    sent. `answered`: the response headers were read. With a `pace` (bytes per second), each byte of the response
    extends the deadline, so a response that arrives faster than that never times out. With `drain`, a read over TLS
    returns all records that have arrived, not only the first. `warnings`: the values of the Warning headers.
    """

    def __init__(self, deadline: float | None) -> None:
        self.deadline = deadline
        self.pace: float | None = None
        self.drain = False
        self.connected = False
        self.sent = False
        self.answered = False
        self.aborted = False
        self.warnings: list[bytes] = []
        self.reader: io.BufferedReader[Any] | None = None
        self._socket: socket.socket | None = None
        self._owned = False
        self._lock = threading.Lock()

    def remaining(self) -> float | None:
        """Return the seconds until the deadline. Raises TimeoutError if it has passed."""
        if self.deadline is None:
            return None
        left = self.deadline - time.monotonic()
        if left <= 0:
            raise TimeoutError("the deadline has passed")
        return left

    def set_timeout(self, seconds: float | None) -> None:
        """Set the deadline to `seconds` from now; None removes it."""
        self.deadline = None if seconds is None else time.monotonic() + seconds

    def received(self, count: int) -> None:
        """Record that `count` bytes were received."""
        if self.pace is not None and self.deadline is not None:
            self.deadline += count / self.pace

    def attach(self, sock: Any, *, owned: bool = False) -> None:
        """Take control of a socket. An `owned` socket is closed when another one replaces it."""
        with self._lock:
            before, self._socket = self._socket if self._owned else None, getattr(sock, "socket", sock)
            self._owned = owned
            aborted = self.aborted
        if before is not None:
            before.close()
        if aborted:
            self.abort()

    def connect(self, sock: socket.socket, address: Any) -> None:
        """Connect a socket. `abort` ends the attempt, which may then seem to succeed."""
        self.attach(sock)
        sock.settimeout(self.remaining())
        if self.aborted:
            raise ConnectionAbortedError(errno.ECONNABORTED, "the request was aborted")
        sock.connect(address)

    def abort(self) -> None:
        """Shut down the socket, which ends any operation that waits for it. May be called from any thread, more than
        once.
        """
        with self._lock:
            self.aborted = True
            if self._socket is not None:
                with suppress(OSError):  # no longer connected
                    # not the method of SSLSocket, which would drop the TLS session while another thread reads
                    socket.socket.shutdown(self._socket, socket.SHUT_RDWR)

    def detach(self) -> None:
        """Release the connection; `abort` no longer affects it."""
        with self._lock:
            before, self._socket = self._socket if self._owned else None, None
            self._owned = False
        if before is not None:
            before.close()


class _Exchanges(threading.local):
    """The current exchange of each thread, for the connection classes of one pool."""

    current: Exchange | None = None


class Pool:
    """The connections to the server at `url`, as configured by `manager`, which must not have any yet. Thread-safe.

    If the server's certificate cannot be verified, the handshake is repeated with each of the `fallbacks`.
    """

    def __init__(self, url: str, manager: urllib3.PoolManager, fallbacks: Sequence[ssl.SSLContext] = ()) -> None:
        self._url = url
        self._manager = manager
        self._exchanges = _Exchanges()
        parts = urllib3.util.parse_url(url)
        # A proxy forwards plain HTTP instead of tunnelling it, so it needs the whole URL.
        self._prefix = parts.url if manager.proxy and parts.scheme == "http" else parts.path or ""
        classes: dict[str, Any] = dict(manager.pool_classes_by_scheme)
        shared = {"exchanges": self._exchanges, "fallbacks": fallbacks}
        for scheme, pools in classes.items():
            connections = type("TrackedConnection", (_Tracked, pools.ConnectionCls), shared)
            classes[scheme] = type(pools.__name__, (pools,), {"ConnectionCls": connections})
        manager.pool_classes_by_scheme = classes
        self.reset()
        after_fork(self, Pool.reset)

    def reset(self) -> None:
        """Use new connections from now on. The old ones are closed when no request refers to them any more."""
        # Looked up once: `PoolManager.urlopen` would spend a sixth of a request's CPU time on it.
        self._connections = self._new_connections()
        # Other requests leave idle connections, which a load balancer may drop silently. Each costs a whole timeout.
        self._urgent_connections = self._new_connections()

    def _new_connections(self) -> urllib3.HTTPConnectionPool:
        self._manager.pools = type(self._manager.pools)()  # `clear` would need a lock, which a fork may have left held
        return self._manager.connection_from_url(self._url)

    def send(
        self, exchange: Exchange, method: str, target: str, headers: Mapping[str, str], body: bytes | None
    ) -> urllib3.BaseHTTPResponse:
        """Send a request for a path with its query, and read the response headers. No retries, no redirects."""
        left = exchange.remaining()
        self._exchanges.current = exchange
        try:
            return (self._urgent_connections if is_urgent() else self._connections).urlopen(
                method,
                self._prefix + target,
                body,
                headers,
                retries=_NO_RETRIES,
                redirect=False,
                assert_same_host=False,
                timeout=urllib3.Timeout(connect=left, read=left),
                preload_content=False,
                decode_content=False,  # urllib3 would not limit the size
            )
        finally:
            self._exchanges.current = None

    def close(self) -> None:
        """Close the idle connections now, and the others when their requests end. No request can be sent afterwards."""
        self._connections.close()
        self._urgent_connections.close()


class _Tracked:
    """Mixin for urllib3's connection classes, including those for SOCKS."""

    exchanges: _Exchanges
    fallbacks: Sequence[ssl.SSLContext]
    ssl_context: ssl.SSLContext | None
    ca_cert_data: str | bytes | None
    response_class: Callable[..., http.client.HTTPResponse]
    sock: Any
    timeout: Any
    host: str
    port: int
    _connecting = False
    _unsent: list[bytes] | None = None

    def __init__(self, *args: Any, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.response_class = self._response

    def _new_conn(self) -> socket.socket:
        exchange = self.exchanges.current
        if exchange is None:
            return super()._new_conn()  # type: ignore[misc,no-any-return]
        self.timeout = exchange.remaining()
        sock: socket.socket
        if hasattr(self, "_socks_options"):
            sock = super()._new_conn()  # type: ignore[misc]
        else:
            sock = self._dial(exchange)
        # the TLS socket takes over the file descriptor; a duplicate can be shut down during the handshake
        exchange.attach(sock.dup(), owned=True)
        return sock

    def _dial(self, exchange: Exchange) -> socket.socket:
        """Try the addresses in turn, all within one deadline."""
        host = self.host.strip("[]").rstrip(".") or self.host
        connection: Any = self
        try:
            found = socket.getaddrinfo(host, self.port, type=socket.SOCK_STREAM)
        except (socket.gaierror, UnicodeError) as error:
            reason = error if isinstance(error, socket.gaierror) else socket.gaierror(str(error))
            raise NameResolutionError(self.host, connection, reason) from error
        failure: OSError = OSError("the host name has no address")
        for family, kind, protocol, _, address in found:
            try:
                sock = socket.socket(family, kind, protocol)
                try:
                    for option in connection.socket_options or ():
                        sock.setsockopt(*option)
                    if connection.source_address:
                        sock.bind(connection.source_address)
                    exchange.connect(sock, address)
                except BaseException:
                    sock.close()
                    raise
                return sock
            except TimeoutError as error:
                raise ConnectTimeoutError(connection, f"connecting to {self.host} timed out") from error
            except OSError as error:
                failure = error
        raise NewConnectionError(connection, str(failure)) from failure

    def connect(self) -> None:
        self._connecting = True
        try:
            super().connect()  # type: ignore[misc]
        except ssl.SSLCertVerificationError as error:
            self._connect_with_fallbacks(error)
        finally:
            self._connecting = False
        after_fork(getattr(self.sock, "socket", self.sock), disown_socket)
        if (exchange := self.exchanges.current) is not None:
            exchange.attach(self.sock)

    def _connect_with_fallbacks(self, error: ssl.SSLCertVerificationError) -> None:
        """Connect with the first fallback that verifies the server. Otherwise raise the most helpful error."""
        usual = self.ssl_context, self.ca_cert_data
        for context in self.fallbacks:
            self.sock.close()  # `close` would also forget the tunnel through a proxy
            self.ssl_context, self.ca_cert_data = context, None  # urllib3 would add the whole bundle to the context
            try:
                super().connect()  # type: ignore[misc]
                return
            except ssl.SSLCertVerificationError as other:
                if error.verify_code == _SIGNATURE_FAILURE:  # which only says that it was the wrong authority
                    error = other
            finally:
                self.ssl_context, self.ca_cert_data = usual
        raise error

    def request(self, *args: Any, **kwargs: Any) -> None:
        """Send the headers and the body together, which saves a TLS record, a packet and a wake-up of the server."""
        parts = self._unsent = []
        try:
            super().request(*args, **kwargs)  # type: ignore[misc]
        finally:
            self._unsent = None
        self.send(b"".join(parts))

    def send(self, data: Any) -> None:
        if self._unsent is not None:
            self._unsent.append(data)
            return
        exchange = self.exchanges.current
        if exchange is not None and not self._connecting:
            if self.sock is None:
                self.connect()
            exchange.attach(self.sock)
            exchange.connected = True
            self.sock.settimeout(exchange.remaining())
            exchange.sent = True
        try:
            super().send(data)  # type: ignore[misc]
        except ssl.SSLEOFError as error:
            # urllib3 then reads what the server sent before closing: an early response, or a TLS alert
            raise BrokenPipeError(errno.EPIPE, "Broken pipe") from error

    def _response(self, sock: Any, *args: Any, **kwargs: Any) -> http.client.HTTPResponse:
        exchange = self.exchanges.current
        readable: Any = sock if exchange is None else _Readable(sock, exchange)
        return _Response(readable, *args, **kwargs)


class _Response(http.client.HTTPResponse):
    """Reads a chunked body all at once; `HTTPResponse` needs several calls and copies per chunk."""

    def read(self, amt: int | None = None) -> bytes:
        if amt is not None or not self.chunked or self.fp is None:
            return super().read(amt)
        chunks = Dechunker(views=True)
        body = io.BytesIO()  # grows in place; joining parts would need the memory twice
        while not chunks.finished:
            data = self.fp.read1(_PIECE)
            try:
                body.writelines(chunks.feed(data))
            except ValueError:
                data = b""
            if not data:
                self.close()
                raise http.client.IncompleteRead(body.getvalue())
        self._skip_trailers(chunks.rest)
        self.close()  # returns the connection to the pool, as after any complete body
        return body.getvalue()

    def _skip_trailers(self, read: bytes) -> None:
        """Read up to the start of the next response; `read` is the part of the trailers that was read already."""
        while not (read.startswith((b"\r\n", b"\n")) or b"\n\r\n" in read or b"\n\n" in read):
            line = self.fp.readline(_LONGEST_TRAILERS)
            if not line:
                return
            read += line
            if len(read) > _LONGEST_TRAILERS:
                raise http.client.LineTooLong("trailers")


class _Readable:
    """Passed to http.client instead of a socket, to create the file that it reads the response from."""

    def __init__(self, sock: Any, exchange: Exchange) -> None:
        self._sock = sock
        self._exchange = exchange

    def makefile(self, mode: str) -> io.BufferedReader[Any]:
        reader = _Reader(_TimedRaw(self._sock, self._exchange), self._exchange.warnings)
        self._exchange.reader = reader
        return reader


class _Reader(io.BufferedReader):
    """Skips unused headers, and diverts Warning headers.

    A server sends a warning per unknown field, and http.client refuses more than 100 headers.
    """

    def __init__(self, raw: _TimedRaw, warnings: list[bytes]) -> None:
        super().__init__(raw, _READ_BUFFER)
        self._warnings = warnings
        self._budget = _MAX_WARNING_BYTES

    def readline(self, size: int | None = -1, /) -> bytes:
        while True:
            line = super().readline(size)
            name, _, value = line.partition(b":")
            if len(line) > self._budget or not line.endswith(b"\n"):
                return line
            if (name := name.lower()) == b"warning":
                self._warnings.append(value)
            elif name not in _UNUSED_HEADERS:
                return line
            self._budget -= len(line)


class _TimedRaw(io.RawIOBase):
    """Reads from a socket; each read may take at most the time until the deadline."""

    def __init__(self, sock: Any, exchange: Exchange) -> None:
        self._sock = sock
        self._raw = sock.makefile("rb", buffering=0)
        self._exchange = exchange
        self._limit: float | None = -1.0  # the last timeout set on the socket
        self._failure: OSError | None = None

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int | None:
        if self._failure is not None:
            raise self._failure
        left, limit = self._exchange.remaining(), self._limit
        # Setting the timeout is a system call. Skipping it lets a read take up to 1% (at most 0.1 s) too long.
        if left is None or limit is None or not left <= limit <= left + min(0.1, left / 100):
            self._sock.settimeout(left)
            self._limit = left
        count: int | None = self._raw.readinto(buffer)
        if count and self._exchange.drain and isinstance(self._sock, ssl.SSLSocket):
            count += self._drain(memoryview(buffer)[count:])
        self._exchange.received(count or 0)
        return count

    def _drain(self, buffer: memoryview) -> int:
        """Read further TLS records without waiting. An error is raised by the next read, so that no data is lost."""
        self._sock.settimeout(0)
        self._limit = -1.0
        count = 0
        try:
            while count < len(buffer) and (more := self._sock.read(len(buffer) - count, buffer[count:])):
                count += more
        except (ssl.SSLWantReadError, ssl.SSLWantWriteError):
            pass
        except OSError as error:
            self._failure = error
        return count

    def close(self) -> None:
        if not self.closed:
            self._raw.close()
        super().close()


class Cancellation:
    """Aborts the requests made under it (see `Transport.cancel_scope`): those in flight, and all later ones.
    Thread-safe.

    With a `pace` (bytes per second), the timeout of a request limits the time without progress: each `pace` bytes of
    the response extend it by a second.
    """

    def __init__(self, pace: float | None = None) -> None:
        self._pace = pace
        self._lock = threading.Lock()
        self._exchanges: set[Exchange] = set()
        self.cancelled = threading.Event()

    def cancel(self) -> None:
        """Abort the requests in flight; later ones are aborted as they connect. Does not block. Idempotent."""
        with self._lock:
            self.cancelled.set()
            exchanges = [*self._exchanges]
        for exchange in exchanges:
            exchange.abort()

    def add(self, exchange: Exchange) -> None:
        """Add an exchange, and abort it if this was cancelled already."""
        exchange.pace = self._pace
        with self._lock:
            self._exchanges.add(exchange)
            cancelled = self.cancelled.is_set()
        if cancelled:
            exchange.abort()

    def discard(self, exchange: Exchange) -> None:
        """Remove an exchange that has ended or that another owner now controls."""
        exchange.pace = None
        with self._lock:
            self._exchanges.discard(exchange)
