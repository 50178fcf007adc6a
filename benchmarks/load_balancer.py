"""haproxy in front of several API servers, with a health check of /readyz.

As in haproxy's default configuration, a server that fails its health checks gets no new connections, but its existing
connections stay open.
"""

import csv
import socket
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Literal

from api_servers import ApiServer
from cluster import Cluster
from process import TIMEOUT, wait_until
from programs import Program

from pysedna.testing import User
from pysedna.testing.control_plane.ports import free_ports
from pysedna.testing.control_plane.process import Server

_CONFIGURATION = """
global
    maxconn 2000
    stats socket {folder}/socket level admin
listen api
    bind 127.0.0.1:{port} {accept_tls}
    mode {mode}
    balance roundrobin
    option redispatch
    option httpchk GET /readyz
    timeout connect 5s
    timeout client {idle_timeout}s
    timeout server {idle_timeout}s
    default-server check check-ssl verify none inter 2s fall 3 rise 2 {connect_tls}
"""


class LoadBalancer:
    """A running haproxy."""

    def __init__(self, cluster: Cluster, servers: list[ApiServer], folder: Path, port: int) -> None:
        self.servers, self.port = servers, port
        self._address, self._folder = cluster.servers.address, folder

    def kubeconfig(self, user: User) -> str:
        """Return the path of a kubeconfig with which the user connects through the load balancer."""
        file = self._folder / Path(user.kubeconfig).name
        file.write_text(Path(user.kubeconfig).read_text().replace(self._address, f"https://127.0.0.1:{self.port}"))
        return str(file)

    def is_up(self, server: ApiServer) -> bool:
        """Return whether the server gets new connections."""
        return self._statistics(server)["status"].startswith("UP")

    def connections(self, server: ApiServer) -> int:
        """Return the number of open connections to the server."""
        return int(self._statistics(server)["scur"])

    def use_only(self, server: ApiServer) -> None:
        """Send all new connections to one server, until `use_all` is called."""
        for other in self.servers:
            if other is not server:
                self._command(f"set server api/{other.name} state drain")

    def use_all(self) -> None:
        """Send new connections to all servers again. The existing connections stay where they are."""
        for server in self.servers:
            self._command(f"set server api/{server.name} state ready")
        wait_until(lambda: all(map(self.is_up, self.servers)), "the load balancer used all servers again")

    def cut_connections(self) -> None:
        """Close all open connections, as a restart of the load balancer does."""
        for server in self.servers:
            self._command(f"shutdown sessions server api/{server.name}")

    def _statistics(self, server: ApiServer) -> dict[str, str]:
        rows = csv.DictReader(self._command("show stat").splitlines())
        return next(row for row in rows if row["svname"] == server.name)

    def _command(self, line: str) -> str:
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(str(self._folder / "socket"))
            connection.sendall(f"{line}\n".encode())
            with connection.makefile() as answer:
                return answer.read()


@contextmanager
def load_balancer(
    haproxy: Program,
    cluster: Cluster,
    servers: list[ApiServer],
    *,
    idle_timeout: int = 3600,
    mode: Literal["tcp", "http"] = "tcp",
) -> Iterator[LoadBalancer]:
    """Run haproxy, which closes each connection that has been silent for `idle_timeout` seconds.

    In the mode "http", haproxy terminates TLS with the servers' certificate, and speaks HTTP/2 on both sides.
    """
    with tempfile.TemporaryDirectory(dir=cluster.folder) as name:
        folder, port = Path(name), free_ports(1)[0]
        lines = [f"    server {server.name} 127.0.0.1:{server.port}\n" for server in servers]
        file = folder / "haproxy.cfg"
        tls = {"accept_tls": "", "connect_tls": ""}
        if mode == "http":
            certificate, bundle = cluster.servers.certificate, folder / "bundle.pem"
            bundle.write_text(certificate.read_text() + certificate.with_suffix(".key").read_text())
            tls = {"accept_tls": f"ssl crt {bundle} alpn h2,http/1.1", "connect_tls": "ssl alpn h2 check-alpn http/1.1"}
        start = _CONFIGURATION.format(folder=folder, port=port, idle_timeout=idle_timeout, mode=mode, **tls)
        file.write_text(start + "".join(lines))
        process, balancer = (
            Server("haproxy", directory=folder, temporary=False),
            LoadBalancer(cluster, servers, folder, port),
        )
        process.start(haproxy.command("-db", "-f", file))
        try:
            process.wait_until(lambda: all(map(balancer.is_up, servers)), timeout=TIMEOUT)
            yield balancer
        finally:
            process.kill()
