"""`ApiServers`: the addresses at which a Kubernetes client could reach a cluster.

The requests of another client are encrypted, so a write cannot be told from a read. But every client has to connect
first, whichever library it uses and whenever it was created. `guard` rejects the connections to these addresses.
"""

from __future__ import annotations

import os
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from informers import YAMLError, yaml

_IN_CLUSTER = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local")


class ApiServers:
    """The servers of all clusters in the user's kubeconfigs, and that of the cluster in which this process runs.

    The previewed cluster is not enough, because another client ignores our ``--kubeconfig`` and ``--context``.

    :param kubeconfig: a file to read besides those that clients read by default
    """

    def __init__(self, kubeconfig: str | None) -> None:
        paths = [kubeconfig, *os.environ.get("KUBECONFIG", "").split(os.pathsep), "~/.kube/config"]
        self._files = [os.path.expanduser(path) for path in paths if path]
        self._addresses = {_address(name, 443) for name in _IN_CLUSTER}
        self._urls: set[str] = set()
        if host := os.environ.get("KUBERNETES_SERVICE_HOST"):
            self.add(host, os.environ.get("KUBERNETES_SERVICE_PORT", 443))
        for file in self._files:
            self._add_clusters(Path(file))

    def add(self, host: object, port: object) -> None:
        """Add an address that one of our own clients uses. It may be that of a proxy or of a load balancer."""
        self._addresses.add(_address(host, port))

    def has(self, host: object, port: object) -> bool:
        """Whether a host name or an IP address, with this port, leads to an API server."""
        return _address(host, port) in self._addresses

    def are_named_in(self, arguments: Iterable[str]) -> bool:
        """Whether the arguments of a program contain the URL of an API server, or the path of a kubeconfig."""
        return any(text in argument for argument in arguments for text in (*self._urls, *self._files, ".kube/config"))

    def _add_clusters(self, file: Path) -> None:
        if not file.is_file():  # a pipe can be read only once, and our own client needs it
            return
        # No client can use a file that is unreadable or malformed either.
        with suppress(OSError, YAMLError, ValueError, LookupError, TypeError, AttributeError):
            for entry in yaml.load(file.read_bytes())["clusters"]:
                for url in filter(None, map((entry.get("cluster") or {}).get, ("server", "proxy-url"))):
                    parts = urlsplit(url if "://" in url else f"https://{url}")
                    self._urls.add(f"//{parts.netloc}")
                    self.add(parts.hostname, parts.port or (80 if parts.scheme == "http" else 443))


def _address(host: object, port: object) -> tuple[str, str]:
    """Return one spelling for all spellings of an address."""
    name = (host.decode(errors="replace") if isinstance(host, bytes) else str(host)).lower().rstrip(".")
    with suppress(ValueError):  # it is a host name
        address = ip_address(name)
        address = getattr(address, "ipv4_mapped", None) or address
        name = "localhost" if address.is_loopback or address.is_unspecified else str(address)
    return name, str(port)
