"""Who is at the other end of a connection: the only access control of a cluster that runs processes.

A pod can do whatever the user of the cluster can, so other users of this machine must not reach the API. Tokens do not
help, because kubectl does not send them over HTTP. But the kernel knows who owns a socket.
"""

from __future__ import annotations

import os
import socket
from weakref import WeakSet

from aiohttp import web

from informers import ForbiddenError


class PeerCheck:
    """Accepts requests of processes of our own user and of root. It looks once per connection."""

    def __init__(self) -> None:
        self._accepted: WeakSet[object] = WeakSet()

    def __call__(self, request: web.BaseRequest) -> None:
        """Raise ForbiddenError if another user sends the request."""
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
    """The user ID of an open socket in the text of /proc/net/tcp or tcp6. None if it is not there."""
    for line in table.splitlines():
        fields = line.split()
        # The kernel reports user 0 for closed sockets. Their inode is 0 too.
        if fields[1:3] == [local, remote] and fields[9] != "0":
            return int(fields[7])
    return None


def encode_address(address: tuple[str, int]) -> str:
    """An address as the kernel writes it in /proc/net/tcp: words of four bytes, each in the order of this machine."""
    packed = socket.inet_pton(socket.AF_INET6 if ":" in address[0] else socket.AF_INET, address[0])
    words = (packed[start : start + 4] for start in range(0, len(packed), 4))
    return "".join(word[::-1].hex() for word in words).upper() + f":{address[1]:04X}"


def _owner(peer: tuple[str, int], own: tuple[str, int]) -> int | None:
    with open("/proc/net/tcp6" if ":" in peer[0] else "/proc/net/tcp") as file:
        return owner(file.read(), encode_address(peer[:2]), encode_address(own[:2]))
