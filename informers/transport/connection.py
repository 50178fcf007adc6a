"""`Connection`: a socket with its TLS sessions, on which sending never keeps us from receiving.

A server may answer before it has read the whole request, and then stop reading. A command whose output is not read
stops reading its input. So `send` only queues what the socket does not take at once, and `receive` sends the rest while
it waits. Each wait ends at the deadline of the current `Exchange`.
"""

from __future__ import annotations

import errno
import select
import socket
import ssl
import sys

from informers.transport.exchange import Exchange
from informers.transport.tls_session import TlsSession
from workqueue.fork import after_fork, disown_socket

READ_BYTES = 1 << 16
_LONGEST_WAIT = 86_400.0  # seconds; `poll` rejects much larger values


class Connection:
    """Takes over a connected socket. Only one thread at a time may use a connection."""

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)
        self.socket = sock
        self._sessions: list[TlsSession] = []  # the session with an HTTPS proxy comes first
        self._unsent = bytearray()
        self._decrypted = b""  # what has arrived together with the end of a handshake
        self._has_failed_to_send = False
        after_fork(sock, disown_socket)

    @property
    def is_sending(self) -> bool:
        """Whether the socket has not yet taken all bytes that were passed to `send`."""
        return bool(self._unsent)

    def start_tls(self, exchange: Exchange, context: ssl.SSLContext, server_name: str) -> TlsSession:
        """Make a TLS handshake, and encrypt all further data. Raises ssl.SSLError or another OSError."""
        session, received = TlsSession(context, server_name), b""
        while True:
            try:
                is_complete = session.handshake(received)
            finally:  # after a failure, this is the alert that tells the server why
                self.send(session.encrypt(b""))
            if is_complete:
                break
            if not (received := self.receive(exchange)):
                raise ConnectionResetError("the server has closed the connection during the TLS handshake")
        self._sessions.append(session)
        self._decrypted = session.decrypt(b"")
        return session

    def send(self, data: bytes) -> None:
        """Send as much of `data` as the socket takes, and leave the rest to `receive`. Never blocks."""
        for session in reversed(self._sessions):
            data = session.encrypt(data)
        if data and not self._has_failed_to_send:
            self._unsent += data
            self._flush()

    def receive(self, exchange: Exchange, size: int = READ_BYTES) -> bytes:
        """Wait for data, and return what has arrived, up to about `size` bytes. Empty at the end of the connection.

        :raises TimeoutError: the deadline of `exchange` has passed
        :raises OSError: the connection is lost, or `exchange` was aborted
        """
        data, self._decrypted = self._decrypted, b""
        while not data:
            for session in self._sessions:
                if session.error is not None:
                    raise session.error
                if session.is_closed:
                    return b""
            if not (data := self._receive_from_socket(exchange, size)):
                return b""
            for session in self._sessions:
                data = session.decrypt(data)
            if not data:
                self.send(b"")  # it may have been a message of TLS itself, which needs a reply
        return data

    def is_idle(self) -> bool:
        """Whether the connection can carry a new request: all was sent, and neither data nor its end has arrived."""
        if self._unsent or self._has_failed_to_send or any(each.is_closed or each.error for each in self._sessions):
            return False
        return not _wait(self.socket, 0.0, for_writing=False)

    def close(self) -> None:
        """Close the socket. Idempotent."""
        self.socket.close()

    def _receive_from_socket(self, exchange: Exchange, size: int) -> bytes:
        while True:
            left = exchange.remaining()
            if not _wait(self.socket, left, for_writing=bool(self._unsent)):
                if left is not None and left <= _LONGEST_WAIT:
                    raise TimeoutError("the deadline has passed")
                continue
            try:
                data = self.socket.recv(size)
            except BlockingIOError:
                data = None
            if exchange.aborted:  # otherwise this could look like the regular end of a body
                raise ConnectionAbortedError(errno.ECONNABORTED, "the request was aborted")
            if self._unsent:
                self._flush()
            if data is not None:
                exchange.received(len(data))
                return data

    def _flush(self) -> None:
        try:
            del self._unsent[: self.socket.send(self._unsent)]
        except BlockingIOError:
            pass
        except ConnectionError:  # what the server has sent before closing says why: a response, or a TLS alert
            self._has_failed_to_send = True
            self._unsent.clear()


def _wait(sock: socket.socket, seconds: float | None, *, for_writing: bool) -> bool:
    """Wait until the socket has data or an error, or with `for_writing` also until it has room. False at a timeout."""
    seconds = _LONGEST_WAIT if seconds is None or seconds > _LONGEST_WAIT else seconds
    if sys.platform == "win32":
        return any(select.select([sock], [sock] if for_writing else [], [], seconds))
    poll = select.poll()  # `select` fails here for file descriptors from 1,024 on
    poll.register(sock, select.POLLIN | select.POLLOUT if for_writing else select.POLLIN)
    return bool(poll.poll(1000 * seconds))
