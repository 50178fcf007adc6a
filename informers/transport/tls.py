"""`Certificates`: creates TLS contexts from certificates in memory.

The certificate files are read once, when the configuration is loaded. If they were read for each new connection, a
working client could no longer connect once the files have been deleted or replaced.
"""

import os
import re
import ssl
import tempfile
from collections import Counter
from collections.abc import Hashable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from functools import lru_cache
from typing import NamedTuple, Self

from urllib3.util.ssl_ import create_urllib3_context

from informers.errors import ConfigError

_SHARED_MEMORY, _OPEN_FILES = "/dev/shm", "/proc/self/fd"
_PEM_CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----")
_GO_CIPHERS = "@SECLEVEL=1:ECDHE+AESGCM:ECDHE+CHACHA20:ECDHE+AES"
"""The TLS 1.2 key exchanges and ciphers that Go uses.

OpenSSL's security level 1 allows RSA keys of 1,024 bits or more, as Go does.
"""


class TlsOptions(NamedTuple):
    """Whether to check the server's certificate and the name in it, and which protocols to offer."""

    verify: bool = True
    check_hostname: bool = True
    protocols: tuple[str, ...] = ("http/1.1",)


@dataclass(frozen=True, slots=True, repr=False)
class Certificates:
    """The certificate authorities that verify the server, plus the client's own certificate and key.

    `authority` is either a string in PEM format or bytes in DER format. `client` and `key` are in PEM format. If
    `authority` is None, the system's certificate authorities are used.
    """

    authority: str | bytes | None = None
    client: bytes | None = None
    key: bytes | None = None

    @classmethod
    def from_pem(cls, authority: bytes | None, client: bytes | None, key: bytes | None) -> Self:
        """Create an instance from the contents of PEM files. Comments in the files may have any encoding."""
        return cls(None if authority is None else authority.decode("ascii", "ignore"), client, key)

    def context(self, options: TlsOptions) -> ssl.SSLContext:
        """Return a context for connections, which must not be changed. Raises ConfigError if a certificate is invalid.

        The system's authorities take about a megabyte in each context, and loading them takes longer than many
        handshakes. So clients that need nothing else share their contexts, for as long as those files do not change.
        """
        if self == Certificates() and (version := _system_version()):
            return _shared_context(options, version)
        return self._new_context(options)

    def _new_context(self, options: TlsOptions) -> ssl.SSLContext:
        context = create_urllib3_context(cert_reqs=ssl.CERT_REQUIRED if options.verify else ssl.CERT_NONE)
        context.check_hostname = options.verify and options.check_hostname
        context.set_alpn_protocols(options.protocols)
        # Python's default verification flags differ between versions, so set them to match Go's behaviour. Turn off
        # strict mode, because the certificates of older clusters lack extensions that RFC 5280 requires. Allow partial
        # chains, so that the configured certificate authority does not have to be a root certificate.
        context.verify_flags = context.verify_flags & ~ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
        if self.authority is None:
            context.load_default_certs()
        else:
            context.set_ciphers(_GO_CIPHERS)
            _load_authority(context, self.authority)
        if self.client is not None:
            self._load_client(context, self.client)
        return context

    def fallback_contexts(self, options: TlsOptions) -> list[ssl.SSLContext]:
        """Create a separate context for each certificate authority that has the same subject as another authority.

        During a CA rotation, a CA bundle contains several authorities with the same subject. If the certificates have
        no key identifiers, OpenSSL cannot tell which of these authorities signed the server's certificate. OpenSSL
        tries only the first authority, whereas Go tries all of them. To match Go, the class `Dialer` tries to connect
        with each of the returned contexts in turn.
        """
        is_single = isinstance(self.authority, str) and len(_PEM_CERTIFICATE.findall(self.authority)) == 1
        if self.authority is None or is_single or not options.verify:
            return []
        bundle = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        _load_authority(bundle, self.authority)
        names = [str(authority["subject"]) for authority in bundle.get_ca_certs()]
        counts = Counter(names)
        return [
            replace(self, authority=authority).context(options)
            for name, authority in zip(names, bundle.get_ca_certs(binary_form=True), strict=True)
            if counts[name] > 1
        ]

    def _load_client(self, context: ssl.SSLContext, client: bytes) -> None:
        with _as_file(client) as certificate, _as_file(self.key or client) as key:
            try:
                context.load_cert_chain(certificate, key, password=_reject_password)
            except ssl.SSLError as error:
                why = f" ({error.reason})" if error.reason else ""
                message = f"client-certificate, client-key: expected a certificate and its key in PEM{why}"
                raise ConfigError(message) from error


@lru_cache(maxsize=8)
def _shared_context(options: TlsOptions, version: Hashable) -> ssl.SSLContext:
    return Certificates()._new_context(options)


def _system_version() -> Hashable:
    """Return a value that changes with the files of the system's authorities. Without such files, it is empty."""
    paths = ssl.get_default_verify_paths()
    found = [(path, os.stat(path)) for path in (paths.cafile, paths.capath) if path]
    return tuple((path, status.st_ino, status.st_size, status.st_mtime_ns) for path, status in found)


def _load_authority(context: ssl.SSLContext, authority: str | bytes) -> None:
    """Make `context` trust the certificates in `authority`. Like Go, skip certificates that cannot be parsed."""
    for certificate in _PEM_CERTIFICATE.findall(authority) if isinstance(authority, str) else [authority]:
        with suppress(ssl.SSLError, ValueError):
            context.load_verify_locations(cadata=certificate)
    if not context.cert_store_stats()["x509"]:
        raise ConfigError("certificate-authority: expected certificates in PEM")


@contextmanager
def _as_file(content: bytes) -> Iterator[str]:
    """Write a certificate or key to a private temporary file, and yield its path. The file is deleted afterwards.

    The file is needed because `load_cert_chain` accepts only paths. It is created in shared memory if possible. On
    Linux, it has no name in any directory, so that not even a crash leaves a key behind.
    """
    directory = _SHARED_MEMORY if os.access(_SHARED_MEMORY, os.W_OK) else None
    if os.path.isdir(_OPEN_FILES):
        with tempfile.TemporaryFile(dir=directory) as file:
            file.write(content)
            file.flush()
            yield f"{_OPEN_FILES}/{file.fileno()}"
        return
    # Do not use a NamedTemporaryFile. It keeps the file open, and on Windows that prevents OpenSSL from opening it.
    descriptor, path = tempfile.mkstemp(dir=directory)  # mode 0600
    try:
        with open(descriptor, "wb") as named:
            named.write(content)
        yield path
    finally:
        os.unlink(path)


def _reject_password() -> str:
    """Reject an encrypted key. Without this callback, OpenSSL would prompt for the password on the terminal."""
    raise ConfigError("client-key: encrypted keys are not supported; use a key without a password")
