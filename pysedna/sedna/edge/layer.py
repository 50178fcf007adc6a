"""`EdgeLayer`: connects the local controllers on edge nodes to the controllers of a manager.

Only the leader serves the edge, but a selector would find all replicas. So the leader points the Service at itself.
"""

from __future__ import annotations

import logging
import socket
import threading
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit

from informers import Client, ForbiddenError, InformersError, KindNotFoundError, ObjectKey
from informers.kinds import POD, SECRET
from pysedna.controller import Manager, create_or_update
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.datasets import add_dataset_controller
from pysedna.sedna.edge.disconnections import DisconnectionWriter
from pysedna.sedna.edge.identity import AnyClient, Identity
from pysedna.sedna.edge.ledger import Ledger
from pysedna.sedna.edge.locations import DEFAULT_HOST_PATHS, HostPaths
from pysedna.sedna.edge.metrics import EdgeMetrics
from pysedna.sedna.edge.node import Record
from pysedna.sedna.edge.objects import Key
from pysedna.sedna.edge.report_writer import ReportWriter
from pysedna.sedna.edge.server import EdgeServer, Tls
from pysedna.serving.addresses import parse_address

_log = logging.getLogger(__name__)

KINDS = (
    "Dataset",
    "Model",
    "FederatedLearningJob",
    "JointInferenceService",
    "IncrementalLearningJob",
    "LifelongLearningJob",
)
"""The kinds that local controllers know."""

RETRY = 2.0
FIRST_CLAIMS = 10.0  # seconds for which the first manager of a cluster waits for the claims of learning jobs
_POLL = 0.1
_ENDPOINT_SLICE = ("discovery.k8s.io/v1", "EndpointSlice")


class EdgeLayer:
    """A runnable of a manager: while the manager leads, it serves local controllers on `address` ("host:port").

    It adds the controllers that send Datasets and that write reports. Job controllers state in `claims` which objects
    each node should have. `identity` checks who connects. Credentials are sent only with `tls`, and never to
    `AnyClient`. The ledger is kept in `namespace`. `service`: the name of a Service there, without a selector, that
    shall lead to the leader. Datasets outside of `host_paths` are not sent.
    """

    name = "edge"

    def __init__(
        self,
        manager: Manager,
        address: str,
        *,
        identity: Identity,
        tls: Tls | None = None,
        namespace: str = "default",
        service: str | None = None,
        host_paths: HostPaths = DEFAULT_HOST_PATHS,
    ) -> None:
        self.claims = Claims(secure=tls is not None and not isinstance(identity, AnyClient))
        self._client = manager.client
        self._controllers = manager.controllers
        self._namespaces = manager.namespaces
        self._ledger = Ledger(manager.client, namespace)
        self._service = ObjectKey(namespace, service) if service else None
        reports = ReportWriter(manager)
        host, self._port = parse_address(address)
        self._server = EdgeServer(
            host, self._port, self.claims, identity=identity, accept=reports.accept, save=self._ledger.save, tls=tls
        )
        EdgeMetrics(manager.registry, self.claims.status, reports.__len__)
        add_dataset_controller(manager, self.claims, host_paths)
        manager.add(DisconnectionWriter(manager, self.claims, KINDS), needs_caches=False)
        manager.add(self, needs_caches=False)
        self._permit(manager, namespace)

    def _permit(self, manager: Manager, namespace: str) -> None:
        for kind in KINDS:
            manager.permit((API_VERSION, kind), "get", "list", "watch")
            manager.permit((API_VERSION, kind), "patch", subresource="status")
        manager.permit(POD, "list")  # to check that a report comes from the node of a worker
        manager.permit(SECRET, "get")
        manager.permit(("v1", "ConfigMap"), "list", "create", "patch", namespace=namespace)
        if self._service is not None:
            manager.permit(_ENDPOINT_SLICE, "get", "create", "update", namespace=namespace)

    def port(self, timeout: float | None = None) -> int:
        """Return the port, and block until nodes can connect to it. Raises TimeoutError."""
        return self._server.port(timeout)

    def run(self, stop: threading.Event) -> None:
        """Take over from the earlier leader, then serve until `stop` is set. Raises ListenError."""
        self._wait_for_controllers(stop)
        while not stop.is_set():
            try:
                # The ledger first: an object that is created later has a controller that will claim.
                ledger = self._ledger.load()
                existing = self._existing(ledger)
                if self._service is not None:
                    point_service(self._client, self._service, own_address(self._client.server), self._port)
            except (InformersError, OSError) as error:
                _log.warning("cannot take over the edge nodes, retrying in %g s: %s", RETRY, error)
                stop.wait(RETRY)
            else:
                if not ledger:
                    self._wait_for_claims(stop)
                self.claims.restore(ledger, existing)
                self._server.run(stop)
                return

    def _wait_for_controllers(self, stop: threading.Event) -> None:
        """Wait until the controllers of `KINDS` can work, apart from those whose own CRD is not installed.

        A node keeps its reports until it can connect, but never repeats one.
        """
        for controller in self._controllers():
            if controller.kind[1] in KINDS:
                while not (controller.is_ready() or controller.cache.is_unserved() or stop.is_set()):
                    stop.wait(_POLL)

    def _wait_for_claims(self, stop: threading.Event) -> None:
        """Give the learning jobs that are under way time to claim their nodes.

        Sedna's manager leaves no ledger. A node delivers its queued results as soon as it connects, and they would be
        dropped as reports on jobs that do not concern it.
        """
        jobs: set[Key] = set()
        for kind in ("IncrementalLearningJob", "LifelongLearningJob"):
            for namespace in self._namespaces or [""]:
                with suppress(InformersError):  # at worst, a round is repeated
                    found = self._client.resource(API_VERSION, kind).iterate(namespace=namespace or None)
                    jobs |= {Key.of(job) for job in found if job.get("status")}
        for _ in range(round(FIRST_CLAIMS / _POLL)):
            if self.claims.have_claimed(jobs) or stop.wait(_POLL):
                return

    def _existing(self, ledger: dict[str, Record]) -> set[Key]:
        """Return the keys of the objects that exist, of the kinds and in the namespaces that the ledger names."""
        places = {(key.kind, key.namespace) for record in ledger.values() for key in record}
        existing = set()
        for kind in KINDS:
            for namespace in sorted(namespace for name, namespace in places if name == kind.lower()):
                try:
                    found = self._client.resource(API_VERSION, kind).iterate(namespace=namespace)
                    existing |= {Key(kind.lower(), obj.namespace, obj.name) for obj in found}
                except (KindNotFoundError, ForbiddenError):  # the objects may still exist, so the nodes must keep them
                    place = (kind.lower(), namespace)
                    existing |= {key for record in ledger.values() for key in record if key[:2] == place}
        return existing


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

    create_or_update(client.resource(_ENDPOINT_SLICE), desired, mutate)


def own_address(server: str) -> str:
    """Return the IP address from which this process reaches `server`, a URL. In a pod, this is the pod's address.

    Raises OSError.
    """
    url = urlsplit(server)
    family, kind, _, _, address = socket.getaddrinfo(url.hostname, url.port or 443, type=socket.SOCK_DGRAM)[0]
    with socket.socket(family, kind) as probe:
        probe.connect(address)  # sends nothing, but chooses a route
        return str(probe.getsockname()[0])
