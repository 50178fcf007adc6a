"""A TCP load balancer on loopback, whose current server can hang."""

import json
import socket
import threading
from contextlib import suppress
from pathlib import Path
from typing import Self
from urllib.parse import urlsplit

from informers import yaml


class Balancer:
    """Forwards connections to the server of a kubeconfig. The attribute `kubeconfig` leads through the balancer."""

    def __init__(self, kubeconfig: str, folder: Path) -> None:
        config = yaml.load(Path(kubeconfig).read_bytes())
        cluster = config["clusters"][0]["cluster"]
        self._server = urlsplit(cluster["server"])
        self._listener = socket.create_server(("127.0.0.1", 0))
        cluster["server"] = f"{self._server.scheme}://127.0.0.1:{self._listener.getsockname()[1]}"
        self.kubeconfig = folder / "balanced-kubeconfig"
        self.kubeconfig.write_text(json.dumps(config))
        self._sockets: list[socket.socket] = []
        self._hung: set[socket.socket] = set()
        self._new_connections_hang = False
        self._acceptor = threading.Thread(target=self._accept, name="balancer")
        self._pumps: list[threading.Thread] = []

    def __enter__(self) -> Self:
        self._acceptor.start()
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._listener.shutdown(socket.SHUT_RDWR)
        self._acceptor.join()
        for sock in self._sockets:
            with suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)
        for thread in self._pumps:
            thread.join()
        for sock in (self._listener, *self._sockets):
            sock.close()

    def hang(self, *, has_another_server: bool = True) -> None:
        """Forward nothing more on the open connections, but keep them open."""
        self._new_connections_hang = not has_another_server
        self._hung.update(self._sockets)

    def add_server(self) -> None:
        """Let new connections work again."""
        self._new_connections_hang = False

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                near = self._listener.accept()[0]
                far = socket.create_connection((self._server.hostname, self._server.port or 0))
                self._sockets += [near, far]
                if self._new_connections_hang:
                    self._hung.update((near, far))
                for ends in ((near, far), (far, near)):
                    self._pumps.append(threading.Thread(target=self._pump, args=ends, name="balancer pump"))
                    self._pumps[-1].start()

    def _pump(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(65536)) and source not in self._hung:
                sink.sendall(data)
            if source not in self._hung:
                sink.shutdown(socket.SHUT_WR)
