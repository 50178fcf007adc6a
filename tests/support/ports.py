"""Ports that no other process can take, for servers that restart or start late, and for addresses without a server."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def reserve_port() -> Iterator[int]:
    """Keep a port of 127.0.0.1 until the block ends. Connections to it are refused, unless a server listens there.

    Linux gives a bound port neither to a server that asks for port 0 nor to an outgoing connection. A server that asks
    for it by number gets it with SO_REUSEADDR, which the servers of Python and Go set.
    """
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        yield holder.getsockname()[1]
