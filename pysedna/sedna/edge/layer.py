"""`EdgeLayer`: connects the local controllers on edge nodes to the controllers of a manager.

Only the leader serves the edge, so the Service selects a label that the leader moves to its own pod. With a selector,
Kubernetes writes both EndpointSlices and the Endpoints that EdgeMesh reads.
"""

from __future__ import annotations

import logging
import threading
from contextlib import suppress
from dataclasses import dataclass

from informers import Client, ForbiddenError, InformersError, KindNotFoundError, NotFoundError, ObjectKey
from informers.kinds import POD, SECRET
from pysedna.controller import Manager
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
LEADER_LABEL = "sedna.io/serves-edge"
RELABEL = 10.0  # seconds between checks that only the leader has the label


class EdgeLayer:
    """A runnable of a manager: while the manager leads, it serves local controllers on `address` ("host:port").

    It adds the controllers that send Datasets and that write reports. Job controllers state in `claims` which objects
    each node should have. `identity` checks who connects. Credentials are sent only with `tls`, and never to
    `AnyClient`. The ledger is kept in `namespace`. `pod`: the name of the manager's pod there, which gets
    `LEADER_LABEL`. `secret`: the name of a `SharedCertificate` there, which replaces `tls`. Datasets outside of
    `host_paths` are not sent.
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
        pod: str | None = None,
        secret: str | None = None,
        host_paths: HostPaths = DEFAULT_HOST_PATHS,
    ) -> None:
        self._certificate = None
        if secret:
            from pysedna.sedna.edge.certificate import SharedCertificate  # only this needs cryptography

            self._certificate = SharedCertificate(manager, ObjectKey(namespace, secret))
            tls = self._certificate.context
        self.claims = Claims(secure=tls is not None and not isinstance(identity, AnyClient))
        self._client = manager.client
        self._controllers = manager.controllers
        self._namespaces = manager.namespaces
        self._ledger = Ledger(manager.client, namespace)
        reports = ReportWriter(manager)
        host, port = parse_address(address)
        self._server = EdgeServer(
            host, port, self.claims, identity=identity, accept=reports.accept, save=self._ledger.save, tls=tls
        )
        EdgeMetrics(manager.registry, self.claims.status, reports.__len__)
        add_dataset_controller(manager, self.claims, host_paths)
        manager.add(DisconnectionWriter(manager, self.claims, KINDS), needs_caches=False)
        manager.add(self, needs_caches=False)
        if pod:
            manager.add(_LeaderLabel(manager.client, ObjectKey(namespace, pod)), needs_caches=False)
            manager.permit(POD, "list", "patch", namespace=namespace)
        self._permit(manager, namespace)

    def _permit(self, manager: Manager, namespace: str) -> None:
        for kind in KINDS:
            manager.permit((API_VERSION, kind), "get", "list", "watch")
            manager.permit((API_VERSION, kind), "patch", subresource="status")
        manager.permit(POD, "list")  # to check that a report comes from the node of a worker
        manager.permit(SECRET, "get")
        manager.permit(("v1", "ConfigMap"), "list", "create", "patch", namespace=namespace)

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
                if self._certificate is not None:
                    self._certificate.load()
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


@dataclass(frozen=True, slots=True)
class _LeaderLabel:
    """Keeps the label on the leader's pod. It checks repeatedly, because a former leader's request may arrive late."""

    client: Client
    pod: ObjectKey

    def run(self, stop: threading.Event) -> None:
        pause = 0.0
        while not stop.wait(pause):
            try:
                point_service(self.client, self.pod)
                pause = RELABEL
            except InformersError as error:
                _log.warning("cannot move the label %s to pod %s, retrying: %s", LEADER_LABEL, self.pod, error)
                pause = RETRY


def point_service(client: Client, pod: ObjectKey) -> None:
    """Give `LEADER_LABEL` to `pod`, and take it from all others in its namespace. Raises the errors of the client.

    A leader that was killed or cut off cannot remove its own label.
    """
    pods = client.resource(POD)
    labelled = {found.key for found in pods.iterate(namespace=pod.namespace, label_selector=f"{LEADER_LABEL}=true")}
    if pod not in labelled:
        pods.patch(pod, {"metadata": {"labels": {LEADER_LABEL: "true"}}})
    for former in labelled - {pod}:
        with suppress(NotFoundError):
            pods.patch(former, {"metadata": {"labels": {LEADER_LABEL: None}}})
