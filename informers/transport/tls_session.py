"""`TlsSession`: encrypts and decrypts the bytes of one connection. No I/O.

An `ssl.SSLSocket` cannot run inside another one, which an HTTPS proxy requires, and it needs two system calls for each
record of at most 16 KiB. A session in memory has neither limit. asyncio and trio use the module `ssl` in the same way.
"""

from __future__ import annotations

import ssl
from typing import Any, cast

from urllib3.util.ssl_match_hostname import match_hostname

_RECORD = 1 << 14  # the most bytes that a TLS record carries
_PIECE = 1 << 16  # bytes that are encrypted at a time, because the buffer of a session never shrinks


class TlsSession:
    """The client's side of TLS. `server_name` is sent to the server, and its certificate is checked against it."""

    def __init__(self, context: ssl.SSLContext, server_name: str) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=server_name)
        self.is_closed = False
        """Whether the server has ended the session."""
        self.error: ssl.SSLError | None = None
        """What has stopped `decrypt`, such as an alert of the server."""

    def handshake(self, received: bytes) -> bool:
        """Continue the handshake, and return whether it is complete. `encrypt` then returns the bytes to send.

        :raises ssl.SSLError: the handshake has failed
        """
        self._incoming.write(received)
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False
        return True

    def check_name(self, name: str) -> None:
        """Raise ssl.SSLError unless the server's verified certificate has this name. Call it after the handshake."""
        try:
            match_hostname(cast(Any, self._tls.getpeercert()), name)
        except ValueError as error:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, f"hostname mismatch: {error}") from None

    def encrypt(self, data: bytes) -> bytes:
        """Return the bytes to send for `data`, preceded by the messages that TLS itself has to send."""
        if not data:
            return self._outgoing.read()
        encrypted = []
        for start in range(0, len(data), _PIECE):
            self._tls.write(data[start : start + _PIECE])
            encrypted.append(self._outgoing.read())
        return b"".join(encrypted)

    def decrypt(self, received: bytes) -> bytes:
        """Return the content of all complete records. An error is kept in `error`, so that no earlier data is lost."""
        self._incoming.write(received)
        records = []
        try:
            while self._incoming.pending and not self.is_closed:
                records.append(record := self._tls.read(_RECORD))
                self.is_closed = not record
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            self.error = error
        return b"".join(records)
