"""The network of a scenario: links that can fail."""

import select
import socket
import socketserver
import threading
from contextlib import suppress

POLL = 0.05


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
