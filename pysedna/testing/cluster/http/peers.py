"""Identifies the Unix user at the other end of a connection, and rejects the requests of other users.

If the nodes of an embedded cluster run pods as processes, this check is the cluster's only access control. Such a pod
has all the rights of the user who runs the cluster, so other users of this machine must not reach the API. Bearer
tokens are not an option, because kubectl does not send them over plain HTTP. Instead, we ask the kernel which user owns
the client's socket.
"""

from __future__ import annotations

import os
import socket
from weakref import WeakSet

from aiohttp import web

from informers import ForbiddenError


class PeerCheck:
    """Accepts only requests from processes of the current user or root. Each connection is checked once."""

    def __init__(self) -> None:
        self._accepted: WeakSet[object] = WeakSet()

    def __call__(self, request: web.BaseRequest) -> None:
        """Raise ForbiddenError unless the request comes from the current user or from root."""
        transport = request.transport
        if transport is None:
            raise ConnectionResetError("the client has disconnected")
        if transport in self._accepted:
            return
        uid = _owner(transport.get_extra_info("peername"), transport.get_extra_info("sockname"))
        if uid not in (0, os.getuid()):
            who = "a client whose user is unknown" if uid is None else f"user {uid}"
            text = f"this cluster runs pods as processes of user {os.getuid()}, and only accepts requests of this user"
            raise ForbiddenError(f"{text}, not of {who}")
        self._accepted.add(transport)


def owner(table: str, local: str, remote: str) -> int | None:
    """Return the user ID that owns an open socket, or None if the socket is not listed in `table`.

    :param table: the content of /proc/net/tcp or /proc/net/tcp6.
    """
    for line in table.splitlines():
        fields = line.split()
        # The table lists a closed socket with user ID 0, so the socket would seem to belong to root. Skip closed
        # sockets, which can be recognized by their inode number of 0.
        if fields[1:3] == [local, remote] and fields[9] != "0":
            return int(fields[7])
    return None


def encode_address(address: tuple[str, int]) -> str:
    """Format an address in the way that /proc/net/tcp does.

    That file shows an IP address as four-byte words in host byte order. We assume that the host is little-endian.
    """
    packed = socket.inet_pton(socket.AF_INET6 if ":" in address[0] else socket.AF_INET, address[0])
    words = (packed[start : start + 4] for start in range(0, len(packed), 4))
    return "".join(word[::-1].hex() for word in words).upper() + f":{address[1]:04X}"


def _owner(peer: tuple[str, int], own: tuple[str, int]) -> int | None:
    with open("/proc/net/tcp6" if ":" in peer[0] else "/proc/net/tcp") as file:
        return owner(file.read(), encode_address(peer[:2]), encode_address(own[:2]))
