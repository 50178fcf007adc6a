"""The network of a scenario: a namespace without a way out, and links that can fail."""

from __future__ import annotations

import ctypes
import os
import select
import socket
import socketserver
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from pyroute2 import IPRoute

CLONE_NEWNET = 0x40000000
POLL = 0.05


@contextmanager
def loopback_only() -> Iterator[None]:
    """Move this thread into a new network namespace. The threads and processes that it starts inherit it."""
    libc = ctypes.CDLL(None, use_errno=True)
    with Path("/proc/thread-self/ns/net").open("rb") as outside:
        if libc.unshare(CLONE_NEWNET) != 0:
            reason = os.strerror(ctypes.get_errno())
            raise OSError(f"cannot make a network namespace ({reason}): run the tests as root, or under `unshare -rn`")
        try:
            with IPRoute() as route:
                route.link("set", index=socket.if_nametoindex("lo"), state="up")
            yield
        finally:
            assert libc.setns(outside.fileno(), CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Link(socketserver.ThreadingTCPServer):
    """Forwards connections from `port` to the port `target`, as long as `up` is true."""

    def __init__(self, target: int) -> None:
        super().__init__(("127.0.0.1", 0), socketserver.BaseRequestHandler)
        self.port, self.target, self.up = self.server_address[1], target, True
        self.rejections = 0
        threading.Thread(target=self.serve_forever, args=(POLL,), name="link").start()

    def close(self) -> None:
        self.up = False
        self.shutdown()
        self.server_close()

    def finish_request(self, request: socket.socket, client_address: object) -> None:
        if not self.up:
            self.rejections += 1
            return
        with suppress(OSError), socket.create_connection(("127.0.0.1", self.target)) as upstream:
            self._forward({request: upstream, upstream: request})

    def _forward(self, peers: dict[socket.socket, socket.socket]) -> None:
        for peer in peers:
            peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while self.up:
            for source in select.select(list(peers), [], [], POLL)[0]:
                if not (data := source.recv(65536)):
                    return
                peers[source].sendall(data)
