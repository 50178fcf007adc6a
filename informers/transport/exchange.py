"""`Exchange`: the deadline of one request and its response. `Cancellation` aborts exchanges from another thread.

A timeout for each read would let a server that sends a byte now and then keep a request alive forever. So all waits of
a request end at one deadline. An exchange also records how far the request has come, which its error will report.
"""

from __future__ import annotations

import errno
import socket
import threading
import time
from contextlib import suppress
from typing import Any


class Exchange:
    """One request and its response. `deadline` is on time.monotonic and may be changed; None means no deadline."""

    def __init__(self, deadline: float | None) -> None:
        self.deadline = deadline
        self.pace: float | None = None
        """Bytes per second. Each received byte extends the deadline, so a faster response never times out."""
        self.connected = False
        """Whether the connection is established, including TLS."""
        self.sent = False
        """Whether a part of the request may have been sent."""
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
        """Connect a socket. `abort` ends the attempt, which may then seem to succeed."""
        self.attach(sock)
        sock.settimeout(self.remaining())
        sock.connect(address)

    def abort(self) -> None:
        """Shut down the socket, which ends any wait for it. May be called from any thread, and more than once."""
        with self._lock:
            self.aborted = True
            if self._socket is not None:
                with suppress(OSError):  # no longer connected
                    self._socket.shutdown(socket.SHUT_RDWR)

    def detach(self) -> None:
        """Release the socket, so that `abort` no longer affects it."""
        with self._lock:
            self._socket = None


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
