"""Makes a Service lead to the replica that serves the edge: only the leader does, but a selector finds all replicas."""

from __future__ import annotations

import socket
from typing import Any
from urllib.parse import urlsplit

from informers import Client, ObjectKey
from pysedna.controller import create_or_update


def point_service(client: Client, service: ObjectKey, address: str, port: int) -> None:
    """Let `service`, which must have no selector, lead to an IP address. Raises the errors of the client."""
    metadata = {
        "name": f"{service.name}-leader",
        "namespace": service.namespace,
        "labels": {"kubernetes.io/service-name": service.name, "endpointslice.kubernetes.io/managed-by": "pysedna"},
    }
    desired = {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": metadata,
        "addressType": "IPv6" if ":" in address else "IPv4",
    }

    def mutate(slice_: dict[str, Any]) -> None:
        slice_["endpoints"] = [{"addresses": [address], "conditions": {"ready": True}}]
        slice_["ports"] = [{"name": "", "port": port, "protocol": "TCP"}]

    create_or_update(client.resource("discovery.k8s.io/v1", "EndpointSlice"), desired, mutate)


def own_address(server: str) -> str:
    """Return the IP address from which this process reaches `server`, a URL. In a pod, this is the pod's address.

    Raises OSError.
    """
    url = urlsplit(server)
    family, kind, _, _, address = socket.getaddrinfo(url.hostname, url.port or 443, type=socket.SOCK_DGRAM)[0]
    with socket.socket(family, kind) as probe:
        probe.connect(address)  # sends nothing, but chooses a route
        return str(probe.getsockname()[0])
