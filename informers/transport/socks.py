"""The client's side of the SOCKS5 handshake (RFC 1928), with an optional login (RFC 1929)."""

from contextlib import suppress
from ipaddress import ip_address

from informers.transport.connection import Connection
from informers.transport.exchange import Exchange
from informers.transport.urls import Login

_VERSION, _LOGIN_VERSION, _CONNECT = 5, 1, 1
_NO_LOGIN, _PASSWORD = 0, 2
_IPV4, _NAME, _IPV6 = 1, 3, 4
_FAILURES = {2: "not allowed by its rules", 3: "network unreachable", 4: "host unreachable", 5: "connection refused"}


def open_tunnel(exchange: Exchange, connection: Connection, host: str, port: int, login: Login | None) -> None:
    """Ask the SOCKS5 proxy at the other end of `connection` for a tunnel to `host` and `port`.

    As in Go, the proxy resolves the host name.

    :raises OSError: the proxy has rejected the login or the request, or does not speak SOCKS5
    """
    received = bytearray()

    def read(count: int) -> bytearray:
        while len(received) < count:
            if not (data := connection.receive(exchange)):
                raise ConnectionResetError("the SOCKS5 proxy has closed the connection")
            received.extend(data)
        taken, received[:count] = received[:count], b""
        return taken

    methods = bytes([_NO_LOGIN] if login is None else [_NO_LOGIN, _PASSWORD])
    connection.send(bytes([_VERSION]) + _with_length(methods))
    version, method = read(2)
    if version != _VERSION or method not in methods:
        raise OSError("the proxy does not speak SOCKS5, or needs another kind of login")
    if login is not None and method == _PASSWORD:
        parts = (_with_length(text.encode(errors="surrogateescape")) for text in (login.username, login.password))
        connection.send(bytes([_LOGIN_VERSION]) + b"".join(parts))
        if read(2)[1]:
            raise OSError("the SOCKS5 proxy has rejected the login")
    connection.send(bytes([_VERSION, _CONNECT, 0]) + _address(host) + port.to_bytes(2))
    _, failure, _, address_type = read(4)
    if failure:
        raise OSError(f"the SOCKS5 proxy cannot connect to the server: {_FAILURES.get(failure, f'error {failure}')}")
    # Skip the rest of the reply, which is the address and port that the proxy has bound.
    read(({_IPV4: 4, _IPV6: 16}.get(address_type) or read(1)[0]) + 2)


def _address(host: str) -> bytes:
    with suppress(ValueError):
        address = ip_address(host)
        return bytes([_IPV4 if address.version == 4 else _IPV6]) + address.packed
    return bytes([_NAME]) + _with_length(host.encode("idna"))


def _with_length(data: bytes) -> bytes:
    if len(data) > 255:
        raise OSError("SOCKS5 allows at most 255 bytes for a host name, a user name or a password")
    return bytes([len(data)]) + data
