"""`Dialer`: opens connections to a `Server`, directly or through a proxy, and with TLS if its URL asks for that.

All steps share the deadline of one `Exchange`, and another thread can abort each step except the name lookup.
"""

from __future__ import annotations

import logging
import socket
import ssl
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple
from urllib.parse import urlsplit

from informers.transport.connection import Connection
from informers.transport.exchange import Exchange
from informers.transport.http11 import encode_request
from informers.transport.proxy import Proxy
from informers.transport.response import Response
from informers.transport.tls import Certificates

_log = logging.getLogger(__name__)
_SIGNATURE_FAILURE = 7  # OpenSSL's X509_V_ERR_CERT_SIGNATURE_FAILURE
_DEFAULT_PORTS = {"http": 80, "https": 443, "socks5": 1080, "socks5h": 1080}
_TCP_OPTIONS = (
    ("TCP_NODELAY", 1),
    ("TCP_KEEPIDLE", 15),
    ("TCP_KEEPALIVE", 15),  # the name of TCP_KEEPIDLE on macOS
    ("TCP_KEEPINTVL", 5),
    ("TCP_KEEPCNT", 3),
    ("TCP_USER_TIMEOUT", 30_000),  # milliseconds; Linux only
)
SOCKET_OPTIONS = (
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1),
    *((socket.IPPROTO_TCP, getattr(socket, name), value) for name, value in _TCP_OPTIONS if hasattr(socket, name)),
)


@dataclass(frozen=True)
class Server:
    """The settings of the connections to a server. `url` contains no password.

    :param verify: check the server's certificate
    :param verify_name: with `verify`, also check that the certificate has the server's name
    :param tls_server_name: the name that the certificate must have, if that is not the host in `url`
    """

    url: str
    certificates: Certificates = field(default=Certificates(), repr=False)
    verify: bool = True
    proxy: Proxy | None = None
    tls_server_name: str | None = None
    disable_compression: bool = False
    verify_name: bool = True
    socket_options: Sequence[tuple[int, int, int]] = field(default=SOCKET_OPTIONS, repr=False)


class ProxyError(OSError):
    """The proxy could not be reached, or has not connected us to the server. The reason is the exception's cause."""


class Address(NamedTuple):
    """The parts of a URL. `host` has no brackets, and `authority` is the value of a Host header."""

    scheme: str
    host: str
    port: int
    authority: str
    path: str

    @classmethod
    def of(cls, url: str) -> Address:
        """Split a URL that `split_url` has accepted."""
        parts = urlsplit(url)
        host = (parts.hostname or "").replace("%25", "%")  # which precedes the zone of an IPv6 address
        if ":" in host:
            name = f"[{host.partition('%')[0]}]"
        else:
            name = host if host.isascii() else host.encode("idna").decode()
        authority = name if parts.port is None else f"{name}:{parts.port}"
        return cls(parts.scheme, host, parts.port or _DEFAULT_PORTS[parts.scheme], authority, parts.path)

    @property
    def host_and_port(self) -> str:
        """`authority`, with the port even if that is the default."""
        return self.authority.removesuffix(f":{self.port}") + f":{self.port}"


class Dialer:
    """Thread-safe. The constructor raises ConfigError if a certificate is invalid."""

    def __init__(self, server: Server) -> None:
        self._server, self._proxy = server, server.proxy
        self.address = Address.of(server.url)
        self._first_hop = self.address if server.proxy is None else Address.of(server.proxy.url)
        self.is_forwarded = self._proxy is not None and self.address.scheme == "http" and not self._uses_socks
        """Whether a proxy forwards each request instead of tunnelling the connection, as it does for plain HTTP."""
        self._contexts: list[ssl.SSLContext] = []
        if "https" in (self.address.scheme, self._first_hop.scheme):
            self._contexts.append(server.certificates.context(verify=server.verify))
            self._contexts += server.certificates.fallback_contexts() if server.verify else []
            for context in self._contexts:
                context.check_hostname = server.verify and server.verify_name
            if not server.verify:
                _log.warning("%s: the certificate is not verified, so the connection is not secure", server.url)

    @property
    def _uses_socks(self) -> bool:
        return self._first_hop.scheme.startswith("socks")

    def connect(self, exchange: Exchange) -> Connection:
        """Return a new connection, which `exchange` controls. Raises OSError.

        If the server's certificate cannot be verified, the fallback contexts are tried in turn; see `Certificates`.
        """
        errors: list[ssl.SSLCertVerificationError] = []
        contexts: Sequence[ssl.SSLContext | None] = self._contexts
        for context in contexts or [None]:
            try:
                return self._connect(exchange, context)
            except ssl.SSLCertVerificationError as error:
                errors.append(error)
        # A wrong signature only says that we have tried the wrong authority, so any other error is more helpful.
        raise next((error for error in errors if error.verify_code != _SIGNATURE_FAILURE), errors[0])

    def _connect(self, exchange: Exchange, context: ssl.SSLContext | None) -> Connection:
        connection = None
        try:
            try:
                connection = Connection(self._open_socket(exchange))
                exchange.attach(connection.socket)
                if self._proxy is not None:
                    self._pass_proxy(exchange, connection, self._proxy, context)
            except OSError as error:
                if self._proxy is None:
                    raise
                raise ProxyError(str(error)) from error
            if context is not None and self.address.scheme == "https":
                connection.start_tls(exchange, context, self._tls_name(self.address))
        except BaseException:
            exchange.detach()
            if connection is not None:
                connection.close()
            raise
        return connection

    def _open_socket(self, exchange: Exchange) -> socket.socket:
        """Try the addresses of the server, or of its proxy, in turn."""
        try:
            found = socket.getaddrinfo(self._first_hop.host, self._first_hop.port, type=socket.SOCK_STREAM)
        except UnicodeError as error:
            raise socket.gaierror(str(error)) from error
        failure = OSError("the host name has no address")
        for family, _, _, _, address in found:
            try:
                return self._open_socket_to(exchange, family, address)
            except TimeoutError:
                raise
            except OSError as error:
                failure = error
        raise failure

    def _open_socket_to(self, exchange: Exchange, family: int, address: tuple[object, ...]) -> socket.socket:
        if self._proxy is not None and self._uses_socks:
            import socks  # here, because few programs need it

            sock, login = socks.socksocket(family), self._proxy.login
            credentials = (login.username, login.password) if login else ()
            sock.set_proxy(socks.SOCKS5, *address[:2], True, *credentials)  # as in Go, the proxy resolves the name
            address = (self.address.host, self.address.port)
        else:
            sock = socket.socket(family)
        with sock:
            try:
                for option in self._server.socket_options:
                    sock.setsockopt(*option)
                exchange.connect(sock, address)
            finally:
                exchange.detach()
            return socket.socket(fileno=sock.detach())  # a plain socket, also after SOCKS

    def _pass_proxy(
        self, exchange: Exchange, connection: Connection, proxy: Proxy, context: ssl.SSLContext | None
    ) -> None:
        """Start TLS with an HTTPS proxy, and ask an HTTP or HTTPS proxy for a tunnel to an HTTPS server."""
        if context is not None and self._first_hop.scheme == "https":
            # As in Go, the TLS settings for the server apply to the proxy too.
            connection.start_tls(exchange, proxy.tls_context or context, self._tls_name(self._first_hop))
        if self._uses_socks or self.is_forwarded:
            return
        target = self.address.host_and_port
        connection.send(encode_request("CONNECT", target, {"Host": target, **proxy.headers}.items(), None))
        response = Response(exchange, connection, "CONNECT", Connection.close)
        if not 200 <= response.status < 300:
            raise OSError(f"the proxy has rejected the tunnel: {response.status} {response.reason}")

    def _tls_name(self, address: Address) -> str:
        """Return the name to look for in a certificate, which has neither the zone of an address nor a final dot."""
        return (self._server.tls_server_name or address.host).strip("[]").partition("%")[0].rstrip(".")
