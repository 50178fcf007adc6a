"""`TlsSession`: encrypts and decrypts the bytes of one connection. No I/O.

A `TlsSession` runs TLS on memory buffers, as asyncio and trio do. The simpler `ssl.SSLSocket` has two drawbacks:

- An HTTPS proxy requires one TLS connection inside another, and an `SSLSocket` cannot be nested.
- An `SSLSocket` is slow for large responses. TLS sends data in blocks ("records") of at most 16 KiB, and an `SSLSocket`
  needs two system calls for each block.
"""

import ssl
from typing import Any, cast

from urllib3.util.ssl_match_hostname import match_hostname

_RECORD = 1 << 14  # the maximum number of bytes in a TLS record
_PIECE = 1 << 16  # encrypt at most this many bytes at a time, because the output buffer of a session never shrinks


class TlsSession:
    """The client's side of a TLS session.

    `server_name` is sent to the server, and the server's certificate is checked against this name.
    """

    def __init__(self, context: ssl.SSLContext, server_name: str) -> None:
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=server_name)
        self.is_closed = False
        """Whether the server has ended the session."""
        self.error: ssl.SSLError | None = None
        """The error that has stopped `decrypt`, such as a TLS alert from the server."""

    def handshake(self, received: bytes) -> bool:
        """Continue the handshake with the received bytes, and return whether the handshake is complete.

        After each call of this method, call `encrypt` to get the handshake bytes that must be sent to the server.

        :raises ssl.SSLError: the handshake has failed
        """
        self._incoming.write(received)
        try:
            self._tls.do_handshake()
        except ssl.SSLWantReadError:
            return False
        return True

    @property
    def protocol(self) -> str | None:
        """The application protocol that the server has chosen in the handshake (ALPN), if any."""
        return self._tls.selected_alpn_protocol()

    def check_name(self, name: str) -> None:
        """Raise ssl.SSLError unless the server's verified certificate has this name. Call it after the handshake."""
        try:
            match_hostname(cast(Any, self._tls.getpeercert()), name)
        except ValueError as error:
            raise ssl.SSLError(ssl.SSL_ERROR_SSL, f"hostname mismatch: {error}") from None

    def encrypt(self, data: bytes) -> bytes:
        """Encrypt `data` and return the bytes to send, preceded by any pending TLS protocol messages."""
        if not data:
            return self._outgoing.read()
        encrypted = []
        for start in range(0, len(data), _PIECE):
            self._tls.write(data[start : start + _PIECE])
            encrypted.append(self._outgoing.read())
        return b"".join(encrypted)

    def decrypt(self, received: bytes) -> bytes:
        """Decrypt the received bytes, and return the plaintext of all TLS records that have arrived completely.

        An error is stored in `error` instead of being raised, so that the data before the error is not lost.
        """
        self._incoming.write(received)
        records = []
        try:
            while self._incoming.pending and not self.is_closed:
                records.append(record := self._tls.read(_RECORD))
                self.is_closed = not record
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLError as error:
            self.error = error.with_traceback(None)  # the traceback would refer back to this session
        return b"".join(records)
