"""More kube-apiservers for the etcd of a `Cluster`, which the benchmark in failover.py freezes and restarts.

The cluster's own API server is never disturbed, so the benchmark can use that server to edit and observe objects.
"""

import json
import ssl
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from http.client import HTTPSConnection
from pathlib import Path

import audit
from cluster import Cluster
from process import TIMEOUT

from pysedna.testing import User
from pysedna.testing.control_plane.ports import free_ports
from pysedna.testing.control_plane.process import Server

SHUTDOWN_DELAY = 7
"""Seconds for which a server keeps serving after SIGTERM while /readyz fails, so that the load balancer can react."""


class ApiServer:
    """A kube-apiserver with the flags and the certificate of the cluster's own server, and with an audit log."""

    def __init__(self, cluster: Cluster, folder: Path, name: str, port: int) -> None:
        self.name, self.port = name, port
        self.process = Server(name, directory=folder, temporary=False)
        self._servers = cluster.servers
        self._audit_log, policy = folder / f"{name}-audit.log", folder / f"{name}-policy.json"
        policy.write_text(json.dumps(audit.POLICY))
        self._command = [
            *self._servers._api_server_command(),
            f"--secure-port={port}",  # overrides the earlier flag
            f"--shutdown-delay-duration={SHUTDOWN_DELAY}s",
            f"--audit-policy-file={policy}",
            f"--audit-log-path={self._audit_log}",
        ]

    def start(self) -> None:
        """Start the server, without waiting until it is ready."""
        self.process.start(self._command)

    def wait_until_ready(self) -> None:
        """Wait until /readyz succeeds. Raises ServerStartError."""
        self.process.wait_until(lambda: self.status("/readyz") == 200, timeout=TIMEOUT)

    def requests(self, user: User) -> list[audit.Request]:
        """Return the requests that the server has received from a user, including those before a restart."""
        return [request for request in audit.parse(self._audit_log.read_text()) if request.user == user.name]

    def status(self, path: str, user: User | None = None) -> int:
        """Send a GET request once, as a user or as the administrator, and return the status of the response."""
        with self.request("GET", path, user) as connection:
            return connection.getresponse().status

    @contextmanager
    def request(
        self, method: str, path: str, user: User | None = None, *, port: int | None = None, length: int = 0
    ) -> Iterator[HTTPSConnection]:
        """Send the headers of a request, and yield its connection. Unlike a client, this method retries nothing.

        :param port: the port of a load balancer, to be used instead of the server's own port
        :param length: the number of bytes that the server should expect in the body
        """
        kubeconfig = json.loads(Path(user.kubeconfig if user else self._servers.kubeconfig).read_text())
        headers = {"Authorization": f"Bearer {kubeconfig['users'][0]['user']['token']}", "Content-Length": str(length)}
        tls = ssl.create_default_context(cafile=self._servers.certificate)
        with closing(HTTPSConnection("127.0.0.1", port or self.port, timeout=10, context=tls)) as connection:
            connection.request(method, path, headers=headers)
            yield connection


@contextmanager
def api_servers(cluster: Cluster, count: int) -> Iterator[list[ApiServer]]:
    """Run `count` servers, and yield them when they are ready."""
    with tempfile.TemporaryDirectory(dir=cluster.folder) as folder, ExitStack() as stack:
        servers = [ApiServer(cluster, Path(folder), f"server-{port}", port) for port in free_ports(count)]
        for server in servers:
            stack.callback(server.process.kill)
            server.start()
        for server in servers:
            server.wait_until_ready()
        yield servers


@contextmanager
def rejecting(cluster: Cluster, servers: list[ApiServer], users: list[User]) -> Iterator[None]:
    """Let API Priority and Fairness reject all requests of these users with 429, for at most a minute.

    The users are moved to a priority level without any share of the server's capacity. But a server always admits one
    request of each level. So another user occupies that seat with a request whose body never arrives.
    """
    namespace = cluster.new_namespace()
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    rule = {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["create", "list"]}
    occupant = cluster.add_user("occupant", rules=[rule], namespace=namespace)
    level = {"nominalConcurrencyShares": 0, "borrowingLimitPercent": 0, "limitResponse": {"type": "Reject"}}
    everything = {"verbs": ["*"], "apiGroups": ["*"], "resources": ["*"], "namespaces": ["*"], "clusterScope": True}
    subjects = [{"kind": "User", "user": {"name": user.name}} for user in (occupant, *users)]
    specs = {
        "PriorityLevelConfiguration": {"type": "Limited", "limited": level},
        "FlowSchema": {
            "priorityLevelConfiguration": {"name": namespace},
            "rules": [{"subjects": subjects, "resourceRules": [everything]}],
        },
    }
    with ExitStack() as stack:
        for kind, spec in specs.items():
            resource = cluster.client.resource("flowcontrol.apiserver.k8s.io/v1", kind)
            stack.callback(resource.delete, resource.create({"metadata": {"name": namespace}, "spec": spec}).key)
        for server in servers:
            for _ in range(20):  # the server needs a moment to apply the FlowSchema
                stack.enter_context(server.request("POST", path, occupant, length=1))
                time.sleep(0.2)
                if server.status(path, occupant) == 429:
                    break
            else:
                raise RuntimeError(f"{server.name} did not reject a request although its priority level was full")
        yield
