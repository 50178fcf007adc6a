"""Identifies the Unix user at the other end of a connection, and rejects the requests of other users. Needs Linux.

This check is the only access control of an embedded cluster, whose pods may run as processes with all the rights of its
user. Bearer tokens are not an option, because kubectl does not send them over plain HTTP. Instead, we ask the kernel
which user owns the client's socket. A closed socket is listed with the user ID of root, but has the inode number 0.
"""

import os
import socket
import struct
from contextlib import suppress
from weakref import WeakSet

from aiohttp import web

from informers import ForbiddenError

type Address = tuple[str, int]

# The constants and structures of sock_diag(7).
_AF_NETLINK, _NETLINK_SOCK_DIAG, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST = 16, 4, 20, 1
_ALL_STATES, _NO_COOKIE, _LISTEN = 0xFFFFFFFF, b"\xff" * 8, 10
_HEADER = struct.Struct("=IHH8x")  # nlmsghdr: length, type and flags
_REQUEST = struct.Struct("=BB2xI")  # inet_diag_req_v2: family, protocol and states, followed by the ID
_SOCKET_ID = struct.Struct("!HH16s16s4x8s")  # inet_diag_sockid: two ports, two addresses and the cookie
_REPLY = struct.Struct("=xB62xII")  # inet_diag_msg: state, user ID and inode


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
        peer, own = (transport.get_extra_info(name)[:2] for name in ("peername", "sockname"))
        # The table takes a hundred times as long, but some kernels and sandboxes lack sock_diag.
        if (uid := owner_by_sock_diag(peer, own)) is None:
            with open("/proc/net/tcp6" if ":" in peer[0] else "/proc/net/tcp") as file:
                uid = owner_in_table(file.read(), peer, own)
        if uid not in (0, os.getuid()):
            who = "a client whose user is unknown" if uid is None else f"user {uid}"
            raise ForbiddenError(f"this cluster only accepts requests of user {os.getuid()}, not of {who}")
        self._accepted.add(transport)


def owner_by_sock_diag(local: Address, remote: Address) -> int | None:
    """Return the user ID that owns an open, connected socket, or None if the kernel does not tell."""
    request = _REQUEST.pack(_family(local), socket.IPPROTO_TCP, _ALL_STATES)
    request += _SOCKET_ID.pack(local[1], remote[1], _packed(local), _packed(remote), _NO_COOKIE)
    with suppress(OSError), socket.socket(_AF_NETLINK, socket.SOCK_DGRAM, _NETLINK_SOCK_DIAG) as kernel:
        kernel.setblocking(False)  # the kernel has answered when `send` returns
        kernel.send(_HEADER.pack(_HEADER.size + len(request), _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST) + request)
        reply = kernel.recv(4096)
        if _HEADER.unpack_from(reply)[1] == _SOCK_DIAG_BY_FAMILY:
            state, uid, inode = _REPLY.unpack_from(reply, _HEADER.size)
            return int(uid) if inode and state != _LISTEN else None
    return None


def owner_in_table(table: str, local: Address, remote: Address) -> int | None:
    """Return the user ID that owns an open socket, or None if the socket is not listed in `table`.

    :param table: the content of /proc/net/tcp or /proc/net/tcp6.
    """
    ends = [_as_in_table(local), _as_in_table(remote)]
    for line in table.splitlines():
        fields = line.split()
        if fields[1:3] == ends and fields[9] != "0":
            return int(fields[7])
    return None


def _as_in_table(address: Address) -> str:
    """Format an address as /proc/net/tcp does: in four-byte words, which we assume to be little-endian."""
    packed = _packed(address)
    words = (packed[start : start + 4] for start in range(0, len(packed), 4))
    return "".join(word[::-1].hex() for word in words).upper() + f":{address[1]:04X}"


def _family(address: Address) -> int:
    return socket.AF_INET6 if ":" in address[0] else socket.AF_INET


def _packed(address: Address) -> bytes:
    return socket.inet_pton(_family(address), address[0])
