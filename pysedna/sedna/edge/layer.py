"""`EdgeLayer`: connects the local controllers on edge nodes to the controllers of a manager.

Only the leader accepts connections from edge nodes. The manager's Service therefore selects pods by a label, and the
leader moves that label to its own pod. Because the Service has a selector, Kubernetes maintains both the Service's
EndpointSlices and its Endpoints object. EdgeMesh, the service mesh of KubeEdge, reads the Endpoints object.
"""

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
"""The kinds of objects that local controllers can handle."""

RETRY = 2.0
FIRST_CLAIMS = 10.0  # maximum seconds that the edge server's start is delayed for the first reconcile of learning jobs
_POLL = 0.1
LEADER_LABEL = "sedna.io/serves-edge"
RELABEL = 10.0  # seconds between checks that only the leader's pod has LEADER_LABEL


class EdgeLayer:
    """A manager runnable that serves local controllers while the manager is the leader.

    The layer adds controllers to the manager. These controllers send Datasets to nodes, and write the nodes' reports
    into status fields. Job controllers use the `claims` attribute to declare which objects each node should have.
    Storage credentials are sent to nodes only over TLS, and never if authentication is off (`identity` is `AnyClient`).

    :param address: the "host:port" to listen on.
    :param identity: authenticates the clients.
    :param tls: the server's TLS context, or a function that returns it.
    :param namespace: the namespace of the ledger ConfigMaps, which record the objects that were sent to each node.
    :param pod: the name of the manager's pod in `namespace`. The pod gets `LEADER_LABEL` while the manager leads.
    :param secret: the name of a Secret in `namespace` that stores the server's certificate (see `SharedCertificate`).
        If set, this certificate is used instead of `tls`.
    :param host_paths: the allowed host paths. A Dataset whose path is not allowed is not sent to its node.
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
            from pysedna.sedna.edge.certificate import SharedCertificate  # imported late because it needs cryptography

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
        """Block until nodes can connect, and return the server's port. Raises TimeoutError."""
        return self._server.port(timeout)

    def run(self, stop: threading.Event) -> None:
        """Load what the previous leader sent to the nodes, then serve until `stop` is set. Raises ListenError."""
        self._wait_for_controllers(stop)
        while not stop.is_set():
            try:
                # Read which objects the previous leader sent to the nodes, then list which of them still exist in the
                # cluster. The list misses an object that is created a moment later. That does no harm, because the new
                # object is reconciled, and its controller then has it sent to its node.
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
        """Wait until the controllers of `KINDS` are ready, except for controllers whose CRD is not installed.

        The edge server must not start before that. A node never sends a report twice, so a report is lost if it arrives
        before the manager can handle it. Waiting loses nothing, because a node queues its reports until it can connect.
        """
        for controller in self._controllers():
            if controller.kind[1] in KINDS:
                while not (controller.is_ready() or controller.cache.is_unserved() or stop.is_set()):
                    stop.wait(_POLL)

    def _wait_for_claims(self, stop: threading.Event) -> None:
        """Give the controllers time to declare (with `claim`) which nodes need each learning job that is in progress.

        The wait is needed when taking over from upstream Sedna's manager, which leaves no record of what it sent to the
        nodes. A node sends its queued results as soon as it connects. But the manager accepts a result only if it knows
        that the node has the job. So a result would be dropped if it arrived before the `claim` call for its job.
        """
        jobs: set[Key] = set()
        for kind in ("IncrementalLearningJob", "LifelongLearningJob"):
            for namespace in self._namespaces or [""]:
                with suppress(InformersError):  # without the wait, a job may lose results and have to train again
                    found = self._client.resource(API_VERSION, kind).iterate(namespace=namespace or None)
                    jobs |= {Key.of(job) for job in found if "conditions" in (job.get("status") or {})}
        for _ in range(round(FIRST_CLAIMS / _POLL)):
            if self.claims.have_claimed(jobs) or stop.wait(_POLL):
                return

    def _existing(self, ledger: dict[str, Record]) -> set[Key]:
        """Return the keys of the objects in the cluster, for each kind and namespace that appears in `ledger`."""
        places = {(key.kind, key.namespace) for record in ledger.values() for key in record}
        existing = set()
        for kind in KINDS:
            for namespace in sorted(namespace for name, namespace in places if name == kind.lower()):
                try:
                    found = self._client.resource(API_VERSION, kind).iterate(namespace=namespace)
                    existing |= {Key(kind.lower(), obj.namespace, obj.name) for obj in found}
                # The objects cannot be listed but might still exist. Count them as existing, so the nodes keep them.
                except KindNotFoundError, ForbiddenError:
                    place = (kind.lower(), namespace)
                    existing |= {key for record in ledger.values() for key in record if key[:2] == place}
        return existing


@dataclass(frozen=True, slots=True)
class _LeaderLabel:
    """A runnable that keeps `LEADER_LABEL` on the leader's pod only.

    It checks the label periodically, because a delayed request from a former leader may still change the labels.
    """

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
    """Add `LEADER_LABEL` to `pod`, and remove the label from all other pods in the same namespace.

    The new leader has to clean up, because a leader that was killed or lost its connection cannot remove its own label.
    Raises the errors of the Kubernetes client.
    """
    pods = client.resource(POD)
    labelled = {found.key for found in pods.iterate(namespace=pod.namespace, label_selector=f"{LEADER_LABEL}=true")}
    if pod not in labelled:
        pods.patch(pod, {"metadata": {"labels": {LEADER_LABEL: "true"}}})
    for former in labelled - {pod}:
        with suppress(NotFoundError):
            pods.patch(former, {"metadata": {"labels": {LEADER_LABEL: None}}})
