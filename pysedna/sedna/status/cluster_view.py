"""Builds a snapshot directly from the API server, for users who have a kubeconfig but cannot reach a manager."""

import json
import time
from collections.abc import Sequence
from urllib.parse import urlsplit

from informers import (
    Client,
    ForbiddenError,
    GroupVersionKind,
    InformersError,
    KindNotFoundError,
    NotFoundError,
    Object,
    ObjectKey,
)
from informers.kinds import POD
from informers.objects import rfc3339, unix_time
from pysedna.sedna.api import KINDS
from pysedna.sedna.api.common import CATEGORY, DATASET, GROUP, MODEL
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.rollouts.records import RECORD, REVISION
from pysedna.sedna.status.observe import (
    JobRows,
    Pairs,
    Warnings,
    datasets_of,
    is_stuck,
    node_of,
    stopping_pods,
    warnings_of,
)
from pysedna.sedna.status.sites import rollouts_of, setbacks_of
from pysedna.sedna.status.snapshot import Leader, Node, Server, Snapshot, Unreadable

LEASE = ObjectKey("pysedna-system", "pysedna-manager")
TAKEOVER = 5.0  # seconds that a standby manager might need to acquire an expired Lease
LONGEST = 60.0  # maximum seconds to wait for the Lease to be renewed
POLL = 0.5  # seconds between two reads of the lease
MOST = 500  # maximum number of events to list per namespace
# The request timeout in seconds. It is short because a pending request delays the status page and a manager's shutdown.
BRIEFLY = 5.0


def read_cluster(
    client: Client,
    job_kinds: Sequence[GroupVersionKind],
    namespaces: Sequence[str] = (),
    *,
    lease_namespace: str | None = None,
) -> Snapshot:
    """Read the jobs, their pods, the rollouts, the nodes and the managers' Lease, and return them as a snapshot.

    Blocks until the Lease is renewed or expires.

    Raises the errors of the Kubernetes client if pods or the jobs of Sedna's built-in kinds cannot be read. A plug-in
    may add more job kinds. If the user is not allowed to list such a kind, or the records of rollouts, the kind is
    reported in `Snapshot.unchecked`. Anything else that cannot be read is left out of the snapshot.

    :param job_kinds: the kinds that the cluster is expected to serve. Other job kinds in the category `sedna` are read
        too, because the manager may have plug-ins that are not installed on this machine.
    :param namespaces: the namespaces to read. An empty sequence means all namespaces.
    :param lease_namespace: the namespace of the Lease. By default, the Lease is looked up in the namespace that the
        manifests in `deploy/` use, and then in the client's namespace.
    """
    places = [lease_namespace] if lease_namespace else [LEASE.namespace, client.namespace]
    leaders = (_leader(client, LEASE._replace(namespace=place)) for place in places)
    leader, now = next(filter(None, leaders), Leader()), server_time(client)
    pairs: Pairs = []
    missing, unchecked, workers = [], [], []
    kinds = [*job_kinds, *_other_job_kinds(client, job_kinds)]
    for kind in kinds:
        try:
            jobs = _read(client, kind, namespaces)
        except KindNotFoundError as error:
            missing.append(Unreadable(" ".join(kind), "", str(error), missing=True))
            continue
        except ForbiddenError as error:
            if kind.group == GROUP and kind.kind in KINDS:
                raise
            unchecked.append(Unreadable(" ".join(kind), "", str(error)))
            continue
        label = labels.name_label(kind.kind)
        pods = _read(client, POD, namespaces, label)
        workers += pods
        pairs += [(job, [pod for pod in pods if _belongs(pod, job, label)]) for job in jobs]
    try:
        revisions = _read(client, REVISION, namespaces, RECORD)
        models = _read(client, MODEL, namespaces) if revisions else []
    except ForbiddenError as error:
        revisions, models = [], []
        unchecked.append(Unreadable(" ".join(REVISION), "", str(error)))
    rows = JobRows()
    found = rows.update(pairs, {}, now)
    if is_stuck(found, now):
        found = rows.update(pairs, read_warnings(client, namespaces), now)
    return Snapshot(
        cluster=urlsplit(client.server).hostname or "",
        api=Server(True, rfc3339(now), synced=len(missing) < len(kinds), unreadable=tuple(missing)),
        leader=leader,
        jobs=found,
        nodes=_nodes(client),
        datasets=datasets_of(_datasets(client, namespaces), found),
        stopping=stopping_pods(workers, [kind.kind for kind in kinds], pairs),
        unchecked=tuple(unchecked),
        rollouts=rollouts_of(revisions, models),
        setbacks=setbacks_of(revisions),
    )


def _other_job_kinds(client: Client, known: Sequence[GroupVersionKind]) -> list[GroupVersionKind]:
    """Return the kinds in the category `sedna`, except for Model, Dataset and any version of the `known` kinds."""
    skipped = {(kind.group, kind.kind) for kind in (*known, MODEL, DATASET)}
    return [
        GroupVersionKind(info.api_version, info.kind)
        for info in client.resources()
        if CATEGORY in info.categories and info.namespaced and (info.group, info.kind) not in skipped
    ]


def server_time(client: Client) -> float:
    """Return the Unix time of the API server, or the local time if the server's time is unavailable.

    The time is taken from the creationTimestamp of a SelfSubjectReview (available since Kubernetes 1.28). Every user is
    allowed to create such a review, and the server does not store it.
    """
    review = b'{"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}'
    path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    try:
        answer = client.raw("POST", path, body=review, headers={"Content-Type": "application/json"}, timeout=BRIEFLY)
        return unix_time(json.loads(answer)["metadata"]["creationTimestamp"], time.time())
    except InformersError, KeyError, ValueError:
        return time.time()


def read_warnings(client: Client, namespaces: Sequence[str]) -> Warnings:
    """Return the latest Warning event of each pod, or an empty mapping if the events cannot be read.

    The events often explain why a pod does not start.
    """
    selector = "type=Warning,involvedObject.kind=Pod"
    events: list[Object] = []
    try:
        for place in namespaces or (None,):
            resource = client.resource("v1", "Event")
            events += resource.list(namespace=place, field_selector=selector, limit=MOST, timeout=BRIEFLY).items
    except InformersError:
        return {}
    return warnings_of(events)


def _read(client: Client, kind: tuple[str, str], namespaces: Sequence[str], label: str | None = None) -> list[Object]:
    # Keep the managedFields of a job, because they show when the job was edited.
    resource = client.resource(kind).with_managed_fields(kind not in (POD, DATASET, MODEL, REVISION))
    return [obj for place in namespaces or (None,) for obj in resource.iterate(namespace=place, label_selector=label)]


def _belongs(pod: Object, job: Object, label: str) -> bool:
    return pod.namespace == job.namespace and pod.labels.get(label) == job.name


def _nodes(client: Client) -> tuple[Node, ...]:
    try:
        return tuple(node_of(node) for node in client.resource("v1", "Node").iterate())
    except ForbiddenError:
        return ()


def _datasets(client: Client, namespaces: Sequence[str]) -> list[Object]:
    try:
        return _read(client, DATASET, namespaces)
    except ForbiddenError, KindNotFoundError:
        return []


def _leader(client: Client, key: ObjectKey) -> Leader | None:
    """Return the leader according to a Lease, or None if the Lease cannot be read.

    If the Lease `key` does not exist, the managers may be using a Lease with another name or namespace. So None means
    that the leader is unknown, not that there is no leader.

    The timestamps in a Lease come from the leader's clock, which may differ from the local clock. So this function does
    not compare the timestamps with the local time. Instead, like a candidate in a leader election, the function waits
    to see whether the Lease changes.
    """
    leases = client.resource("coordination.k8s.io/v1", "Lease")
    try:
        first = leases.get(key).get("spec") or {}
        duration = (first.get("leaseDurationSeconds") or 0) + TAKEOVER
        deadline = time.monotonic() + min(duration, LONGEST)
        while time.monotonic() < deadline:
            time.sleep(POLL)
            spec = leases.get(key).get("spec") or {}
            if spec != first and spec.get("holderIdentity"):
                return Leader(spec["holderIdentity"], spec.get("acquireTime") or "")
    except ForbiddenError, KindNotFoundError, NotFoundError:
        return None
    return Leader(expired=duration <= LONGEST)
