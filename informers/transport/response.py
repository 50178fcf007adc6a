"""`Response`: reads one HTTP response from a connection, for an ordinary request, a watch or a command in a pod."""

from __future__ import annotations

import io
from collections.abc import Callable, Iterator

from informers.transport.connection import READ_BYTES, Connection
from informers.transport.exchange import Exchange
from informers.transport.http11 import ResponseParser


class Response:
    """The response to one request. The constructor waits for the status and the headers.

    Reading raises the errors of `Connection.receive` and `ResponseParser.feed`.

    :param exchange: the state of the request, including its deadline
    :param method: the HTTP method of the request. The request must already have been passed to `connection.send`
    :param reuse: called by `release` with the connection, if the connection can carry another request
    """

    def __init__(
        self, exchange: Exchange, connection: Connection, method: str, reuse: Callable[[Connection], None]
    ) -> None:
        parser = self._parser = ResponseParser(method)
        self._pieces: list[bytes] = []
        while not parser.status:
            data = connection.receive(exchange)
            exchange.has_first_byte |= bool(data)
            self._pieces = parser.feed(data)
        self.exchange, self.connection = exchange, connection
        self.status, self.reason, self.warnings = parser.status, parser.reason, parser.warnings
        self.header = parser.header
        """See `ResponseParser.header`."""
        self.received_bytes = 0
        """The number of body bytes that have been read."""
        self._reuse = reuse

    def read(self, size: int = READ_BYTES) -> list[bytes]:
        """Wait for more of the body and return it, up to about `size` bytes. Return [] at the end of the body."""
        pieces, self._pieces = self._pieces, []
        while not (count := sum(map(len, pieces))):
            if self._parser.is_complete:
                return []
            pieces = self._parser.feed(self.connection.receive(self.exchange, size))
        self.received_bytes += count
        return pieces

    def __iter__(self) -> Iterator[bytes]:
        """Yield the rest of the body, in the portions in which it arrives."""
        while pieces := self.read():
            yield b"".join(pieces)

    def read_all(self) -> bytes:
        """Return the rest of the body."""
        if self._parser.is_complete:
            return b"".join(self.read())
        with io.BytesIO() as body:  # the buffer grows in place, while joining all portions would need twice the memory
            body.writelines(self)
            return body.getvalue()

    def release(self) -> None:
        """Return the connection to its pool if the response is complete, and otherwise close the connection.

        Call this method only once.
        """
        if self._parser.is_complete and self._parser.keeps_alive and not self.connection.is_sending:
            # Aborting a request shuts down the socket that is attached to its `Exchange`. Detach the socket before the
            # connection is reused, so that a late abort of this request cannot break the next request.
            self.exchange.detach()
            self._reuse(self.connection)
        else:
            self.close()

    def close(self) -> None:
        """Close the connection without returning it to its pool. Call this instead of `release`. Idempotent."""
        self.exchange.detach()
        self.connection.close()
