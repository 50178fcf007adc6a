"""`Exchange`: the state and the deadline of one request. `Cancellation` aborts requests from another thread.

A request has a single deadline, which covers connecting, sending and receiving. A separate timeout for each socket read
would not be enough, because a server that sends a byte now and then could keep the request alive forever.

An `Exchange` records how far its request has progressed, so that an error can say at which stage the request failed.
"""

import errno
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any, NamedTuple


class Target(NamedTuple):
    """One result of a DNS lookup, as the arguments for `socket.socket` and its method `connect`."""

    family: int
    address: tuple[Any, ...]


class Exchange:
    """The state of one request and its response.

    `deadline` is a `time.monotonic` time, or None for no deadline. It may be changed while the request runs. With
    `offers_http2`, a request over TLS opens a new connection, on which the server may choose HTTP/2.
    """

    def __init__(self, deadline: float | None, *, offers_http2: bool = False) -> None:
        self.deadline, self.offers_http2 = deadline, offers_http2
        self.pace: float | None = None
        """The minimum download rate in bytes per second, if any.

        The deadline is extended by one second for each `pace` bytes received. A response that arrives faster than this
        rate therefore never times out.
        """
        self.connected = False
        """Whether the connection is established, including TLS."""
        self.target: Target | None = None
        """The address to which the connection leads, once the connection is established."""
        self.is_reused = False
        """Whether the connection has carried an earlier request."""
        self.sent = False
        """Whether a part of the request may have been sent."""
        self.has_first_byte = False
        """Whether a part of the response has arrived."""
        self.answered = False
        """Whether the headers of the response have been read."""
        self.aborted = False
        self._socket: socket.socket | None = None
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

    @contextmanager
    def limited_to(self, seconds: float | None) -> Iterator[None]:
        """Use a deadline of `seconds` from now inside the block, for one step of the request. None means no limit."""
        deadline = self.deadline
        self.set_timeout(seconds)
        try:
            yield
        finally:
            self.deadline = deadline

    def received(self, count: int) -> None:
        """Record that `count` bytes were received."""
        if self.pace is not None and self.deadline is not None:
            self.deadline += count / self.pace

    def attach(self, sock: socket.socket) -> None:
        """Let `abort` shut down this socket. Raises ConnectionAbortedError if the exchange was aborted already."""
        with self._lock:
            if self.aborted:
                raise ConnectionAbortedError(errno.ECONNABORTED, "the request was aborted")
            self._socket = sock

    def connect(self, sock: socket.socket, address: Any) -> None:
        """Connect a socket, in a way that `abort` can interrupt.

        After an interruption, this method might return without raising an error.
        """
        self.attach(sock)
        sock.settimeout(self.remaining())
        sock.connect(address)

    def abort(self) -> None:
        """Shut down the socket, which ends any wait for it. May be called from any thread, and more than once."""
        with self._lock:
            self.aborted = True
            if self._socket is not None:
                with suppress(OSError):  # the socket may no longer be connected
                    self._socket.shutdown(socket.SHUT_RDWR)

    def detach(self) -> None:
        """Release the socket, so that `abort` no longer affects it."""
        with self._lock:
            self._socket = None


class Cancellation:
    """Aborts a group of requests, both those in flight and all later ones. Thread-safe.

    A request belongs to the group if it is made inside a ``with transport.cancel_scope(cancellation)`` block.

    If `pace` (bytes per second) is given, the deadline of a request is extended by one second for each `pace` bytes
    received. A request then times out only if its response stalls or arrives too slowly.
    """

    def __init__(self, pace: float | None = None) -> None:
        self._pace = pace
        self._lock = threading.Lock()
        self._exchanges: set[Exchange] = set()
        self.cancelled = threading.Event()

    def cancel(self) -> None:
        """Abort the requests in flight, and make later requests abort when they connect. Does not block. Idempotent."""
        with self._lock:
            self.cancelled.set()
            exchanges = [*self._exchanges]
        for exchange in exchanges:
            exchange.abort()

    def add(self, exchange: Exchange) -> None:
        """Add a request to the group that `cancel` aborts. If `cancel` was already called, abort the request now."""
        exchange.pace = self._pace
        with self._lock:
            self._exchanges.add(exchange)
            cancelled = self.cancelled.is_set()
        if cancelled:
            exchange.abort()

    def discard(self, exchange: Exchange) -> None:
        """Remove a request from the group that `cancel` aborts.

        This method is called when the request has ended. For a streaming request, such as a watch, it is called as soon
        as the stream is open. From then on, the code that reads the stream is responsible for closing it.
        """
        exchange.pace = None
        with self._lock:
            self._exchanges.discard(exchange)
