"""The addresses that servers listen on."""

import ipaddress
import socket

from workqueue.fork import after_fork, disown_socket

_BACKLOG = 2048


def parse_address(text: str) -> tuple[str, int]:
    """Parse `host:port` into the host and the port. Raises ValueError if the address is malformed.

    An IPv6 host is written in brackets. An empty host means all addresses.
    """
    host, colon, port = text.rpartition(":")
    if not colon or "/" in host or not port.isdigit() or int(port) > 65535:
        raise ValueError(f"expected an address such as 127.0.0.1:8080, got {text!r}")
    return host.removeprefix("[").removesuffix("]"), int(port)


def family_of(host: str) -> socket.AddressFamily:
    """Return the address family for a socket that listens on `host`.

    For the empty host, the family is IPv6 if this machine supports dual-stack sockets, which also accept IPv4.
    """
    return socket.AF_INET6 if ":" in host or (not host and socket.has_dualstack_ipv6()) else socket.AF_INET


def listen(host: str, port: int) -> socket.socket:
    """Return a non-blocking socket that listens on the address. Raises OSError."""
    family = family_of(host)
    dualstack = family == socket.AF_INET6 and socket.has_dualstack_ipv6()
    try:
        listener = socket.create_server((host, port), family=family, backlog=_BACKLOG, dualstack_ipv6=dualstack)
    except OSError as error:
        reason = str(error.strerror).partition(" (while")[0]  # drop the address; callers add it to their own message
        raise OSError(error.errno, reason) from None
    listener.setblocking(False)
    after_fork(listener, disown_socket)  # a forked child must not keep the port open
    return listener


def is_loopback(host: str) -> bool:
    """Return whether only this machine can connect to a server that listens on `host`."""
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
