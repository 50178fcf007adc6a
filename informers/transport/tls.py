"""`Certificates`: creates TLS contexts from certificates in memory.

urllib3 opens the certificate files for each new connection; if they are deleted or replaced, a working client can no
longer connect. Here they are read once, when the configuration is loaded.
"""

from __future__ import annotations

import errno
import os
import ssl
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Self

from urllib3.util.ssl_ import create_urllib3_context

from informers.errors import ConfigError

__all__ = ["Certificates"]

_SHARED_MEMORY = "/dev/shm"


@dataclass(frozen=True, slots=True, repr=False)
class Certificates:
    """The certificate authorities for the server's certificate, and the client's certificate and key.

    `authority` is PEM as text or DER as bytes; the others are PEM. Without `authority`, the system's authorities are
    used.
    """

    authority: str | bytes | None = None
    client: bytes | None = None
    key: bytes | None = None

    @classmethod
    def from_pem(cls, authority: bytes | None, client: bytes | None, key: bytes | None) -> Self:
        """Create from the contents of PEM files, whose comments may have any encoding."""
        return cls(None if authority is None else authority.decode("ascii", "ignore"), client, key)

    def context(self, *, verify: bool) -> ssl.SSLContext:
        """Create a context for all connections to one server. Raises ConfigError if a certificate is invalid."""
        context = create_urllib3_context(cert_reqs=ssl.CERT_REQUIRED if verify else ssl.CERT_NONE)
        context.sslsocket_class = _TlsSocket
        if self.authority is None:
            context.load_default_certs()
        else:
            try:
                context.load_verify_locations(cadata=self.authority)
            except (ssl.SSLError, ValueError) as error:
                raise ConfigError("certificate-authority: expected certificates in PEM") from error
        if self.client is not None:
            self._load_client(context, self.client)
        return context

    def _load_client(self, context: ssl.SSLContext, client: bytes) -> None:
        with _as_file(client) as certificate, _as_file(self.key or client) as key:
            try:
                context.load_cert_chain(certificate, key, password=_refuse_password)
            except ssl.SSLError as error:
                why = f" ({error.reason})" if error.reason else ""
                message = f"client-certificate, client-key: expected a certificate and its key in PEM{why}"
                raise ConfigError(message) from error


@contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    """Write a certificate or key to a private temporary file while the block runs, because OpenSSL only reads files.

    The file is in shared memory if the system has it.
    """
    folder = _SHARED_MEMORY if os.access(_SHARED_MEMORY, os.W_OK) else None
    # Not a NamedTemporaryFile: Windows cannot open one a second time.
    descriptor, path = tempfile.mkstemp(dir=folder)  # mode 0600
    try:
        with open(descriptor, "wb") as file:
            file.write(content)
        yield path
    finally:
        os.unlink(path)


def _refuse_password() -> str:
    """Replaces OpenSSL's callback, which would prompt for the password on the terminal."""
    raise ConfigError("client-key: encrypted keys are not supported; use a key without a password")


class _TlsSocket(ssl.SSLSocket):
    """Closes the plain socket if the peer resets the connection before the handshake, unlike `ssl.SSLSocket`."""

    def getpeername(self) -> Any:
        try:
            return super().getpeername()
        except OSError as error:
            if error.errno != errno.ENOTCONN or self._sslobj is not None:  # type: ignore[attr-defined]
                raise
            self.close()
            raise ConnectionResetError(errno.ECONNRESET, "Connection reset by peer") from error
