"""A snapshot of the cluster from the API server, for users who have a kubeconfig and reach no manager."""

from __future__ import annotations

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
from pysedna.sedna.status.snapshot import Leader, Node, Server, Snapshot, Unreadable

LEASE = ObjectKey("pysedna-system", "pysedna-manager")
TAKEOVER = 5.0  # seconds that a standby may need to acquire a lease that has expired
LONGEST = 60.0  # seconds for which the lease is observed at most
POLL = 0.5  # seconds between two reads of the lease
MOST = 500  # events per namespace
BRIEFLY = 5.0  # seconds to wait for events: the page of a manager and its shutdown wait for them


def read_cluster(
    client: Client,
    job_kinds: Sequence[GroupVersionKind],
    namespaces: Sequence[str] = (),
    *,
    lease_namespace: str | None = None,
) -> Snapshot:
    """Read the jobs in these namespaces (none: in all), their pods, the nodes and the Lease of the managers.

    `job_kinds` are the kinds that the cluster is expected to serve. Other kinds of jobs in the category `sedna` are
    read too, because the manager may have plug-ins that this machine does not have.

    Without `lease_namespace`, the Lease is looked for where `deploy/` puts it, and then in the client's namespace.

    Raises the errors of the client if pods or the jobs of Sedna's own kinds cannot be read. A plug-in's kind that the
    user may not list is reported as `unchecked`. What else cannot be read is left out. Blocks until the lease is
    renewed or expires.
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
        stopping=stopping_pods(workers, [kind.kind for kind in kinds]),
        unchecked=tuple(unchecked),
    )


def _other_job_kinds(client: Client, known: Sequence[GroupVersionKind]) -> list[GroupVersionKind]:
    """The kinds in the category `sedna`, except for Model, Dataset and any version of the known kinds."""
    skipped = {(kind.group, kind.kind) for kind in (*known, MODEL, DATASET)}
    return [
        GroupVersionKind(info.api_version, info.kind)
        for info in client.resources()
        if CATEGORY in info.categories and info.namespaced and (info.group, info.kind) not in skipped
    ]


def server_time(client: Client) -> float:
    """Return the Unix time of the API server, or that of this machine if the server does not tell.

    Every user may create a SelfSubjectReview (Kubernetes 1.28). The server stamps it with its time and stores nothing.
    """
    review = b'{"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}'
    path = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
    try:
        answer = client.raw("POST", path, body=review, headers={"Content-Type": "application/json"}, timeout=BRIEFLY)
        return unix_time(json.loads(answer)["metadata"]["creationTimestamp"], time.time())
    except (InformersError, KeyError, ValueError):
        return time.time()


def read_warnings(client: Client, namespaces: Sequence[str]) -> Warnings:
    """Ask for the latest warnings about pods, which say why they do not start. Empty if they cannot be read."""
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
    resource = client.resource(kind).with_managed_fields(kind not in (POD, DATASET))  # they tell when a job was edited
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
    except (ForbiddenError, KindNotFoundError):
        return []


def _leader(client: Client, key: ObjectKey) -> Leader | None:
    """Who leads, from the Lease. None if that cannot be read: the managers may use another one.

    The times in a Lease come from the leader's clock. So, like a candidate, this only observes whether they change.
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
    except (ForbiddenError, KindNotFoundError, NotFoundError):
        return None
    return Leader(expired=duration <= LONGEST)
