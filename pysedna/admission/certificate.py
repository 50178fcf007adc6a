"""`Certificate`: provides the TLS context of a server, and reloads it when the certificate files change."""

import contextlib
import logging
import ssl
import threading
from pathlib import Path

from informers.support import checked

_log = logging.getLogger(__name__)


class Certificate:
    """A certificate and its private key, both PEM files. Thread-safe.

    Both files have to be replaced before the certificate expires. For each new connection, the server calls the method
    `context`, which reloads the files if they have changed. If only one of the two files has been replaced so far, the
    key does not match the certificate, and the last valid pair stays in use.

    :param certificate: the path of the file with the server's certificate, optionally followed by intermediate
        certificates
    :param key: the path of the unencrypted private key
    :raises OSError: a file cannot be read, or the key does not belong to the certificate
    """

    @checked
    def __init__(self, certificate: str | Path, key: str | Path) -> None:
        self._files = (Path(certificate), Path(key))
        self._lock = threading.Lock()
        self._content = self._read()
        self._context = self._load()
        self._problem = ""

    def context(self) -> ssl.SSLContext:
        """Return the TLS context for a new connection, after reloading the files if they have changed."""
        with self._lock:
            problem = ""
            try:
                content = self._read()
                if content != self._content:
                    self._context = self._load()
                    self._content = content
                    _log.info("using the new certificate in %s", self._files[0])
            except OSError as error:
                problem = str(error)
                if problem != self._problem:
                    _log.warning("cannot load the new certificate, using the old one: %s", problem)
            self._problem = problem
            return self._context

    def check(self, host: str) -> None:
        """Check that an API server that trusts only this certificate would accept it for the host name `host`.

        :param host: the name that the API server connects to, such as "webhook.default.svc"
        :raises OSError: verification fails, for instance because the certificate has expired or is for other hosts
        """
        client = client_context(self._files[0].read_bytes())
        to_client, to_server = ssl.MemoryBIO(), ssl.MemoryBIO()
        ends = (
            client.wrap_bio(to_client, to_server, server_hostname=host),
            self.context().wrap_bio(to_server, to_client, server_side=True),
        )
        try:
            for end in (*ends, *ends):
                with contextlib.suppress(ssl.SSLWantReadError):
                    end.do_handshake()
        except ssl.SSLCertVerificationError as error:
            raise OSError(f"the API server would reject {self._files[0]}: {error.verify_message}") from error

    def _read(self) -> tuple[bytes, ...]:
        return tuple(file.read_bytes() for file in self._files)

    def _load(self) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        # A client may close an idle connection without a TLS shutdown. This option keeps OpenSSL from treating that as
        # an error and sending a TLS alert.
        context.options |= ssl.OP_IGNORE_UNEXPECTED_EOF
        try:
            # Pass an empty password. Otherwise OpenSSL would prompt on the terminal if the key is encrypted.
            context.load_cert_chain(*self._files, password="")
        except ssl.SSLError as error:
            certificate, key = self._files
            raise OSError(f"{certificate} and {key} are not a certificate and its private key: {error}") from error
        return context


def client_context(authorities: bytes) -> ssl.SSLContext:
    """Return a client TLS context that verifies a webhook's certificate the way an API server does.

    The context trusts the PEM certificates in `authorities`. If `authorities` is empty, it trusts the system's
    certificate authorities. Raises SSLError if the certificates cannot be loaded.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.hostname_checks_common_name = False  # Go's TLS client also ignores the Common Name
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
    if authorities:
        context.load_verify_locations(cadata=authorities.decode("ascii", "ignore"))
    else:
        context.load_default_certs()
    return context
