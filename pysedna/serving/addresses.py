"""The addresses that servers listen on."""

import ipaddress
import socket

from workqueue.fork import after_fork, disown_socket

_BACKLOG = 2048


def parse_address(text: str) -> tuple[str, int]:
    """Parse `host:port`, with an IPv6 host in brackets, or without a host for all addresses. Raises ValueError."""
    host, colon, port = text.rpartition(":")
    if not colon or "/" in host or not port.isdigit() or int(port) > 65535:
        raise ValueError(f"expected an address such as 127.0.0.1:8080, got {text!r}")
    return host.removeprefix("[").removesuffix("]"), int(port)


def family_of(host: str) -> socket.AddressFamily:
    """Return the family of the socket that serves `host`. One for "" serves IPv6 and IPv4, if this machine has IPv6."""
    return socket.AF_INET6 if ":" in host or (not host and socket.has_dualstack_ipv6()) else socket.AF_INET


def listen(host: str, port: int) -> socket.socket:
    """Return a non-blocking socket that listens on the address. Raises OSError."""
    family = family_of(host)
    dualstack = family == socket.AF_INET6 and socket.has_dualstack_ipv6()
    try:
        listener = socket.create_server((host, port), family=family, backlog=_BACKLOG, dualstack_ipv6=dualstack)
    except OSError as error:
        reason = str(error.strerror).partition(" (while")[0]  # callers name the address themselves
        raise OSError(error.errno, reason) from None
    listener.setblocking(False)
    after_fork(listener, disown_socket)  # a forked child must not keep the port open
    return listener


def is_loopback(host: str) -> bool:
    """Whether only this machine can connect to a server that listens on `host`."""
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False
