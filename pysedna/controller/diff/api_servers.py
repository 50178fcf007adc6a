"""`ApiServers`: the addresses at which a Kubernetes client could reach a cluster.

The requests of other Kubernetes clients are encrypted, so we cannot distinguish their writes from their reads. But
every client has to connect first, whichever library it uses and whenever it was created. So the module `guard` does not
let other clients connect to the addresses of API servers.
"""

import os
from collections.abc import Iterable
from contextlib import suppress
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from informers import YAMLError, yaml

_IN_CLUSTER = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local")


class ApiServers:
    """The API servers of all clusters in the user's kubeconfigs, and of the cluster in which this process runs.

    Blocking only the previewed cluster is not enough. Other clients ignore our ``--kubeconfig`` and ``--context``
    options, so they may connect to a different cluster.

    :param kubeconfig: a kubeconfig file to read in addition to the files that clients read by default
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
        """Add an address that one of our own clients uses. The address may belong to a proxy or a load balancer."""
        self._addresses.add(_address(host, port))

    def has(self, host: object, port: object) -> bool:
        """Return whether a host name or an IP address, with this port, leads to an API server."""
        return _address(host, port) in self._addresses

    def are_named_in(self, arguments: Iterable[str]) -> bool:
        """Return whether the arguments of a program contain the URL of an API server, or the path of a kubeconfig."""
        return any(text in argument for argument in arguments for text in (*self._urls, *self._files, ".kube/config"))

    def _add_clusters(self, file: Path) -> None:
        if not file.is_file():  # skip a pipe, which can be read only once and has to be left for our own client
            return
        # Ignore an unreadable or malformed file, because no other client could use it either.
        with suppress(OSError, YAMLError, ValueError, LookupError, TypeError, AttributeError):
            for entry in yaml.load(file.read_bytes())["clusters"]:
                for url in filter(None, map((entry.get("cluster") or {}).get, ("server", "proxy-url"))):
                    parts = urlsplit(url if "://" in url else f"https://{url}")
                    self._urls.add(f"//{parts.netloc}")
                    self.add(parts.hostname, parts.port or (80 if parts.scheme == "http" else 443))


def _address(host: object, port: object) -> tuple[str, str]:
    """Normalize an address, so that different spellings of the same address compare equal."""
    name = (host.decode(errors="replace") if isinstance(host, bytes) else str(host)).lower().rstrip(".")
    with suppress(ValueError):  # raised if `name` is a host name and not an IP address
        address = ip_address(name)
        address = getattr(address, "ipv4_mapped", None) or address
        name = "localhost" if address.is_loopback or address.is_unspecified else str(address)
    return name, str(port)
