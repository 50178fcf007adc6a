"""A snapshot of the cluster from the API server, for users who have a kubeconfig and reach no manager."""

from __future__ import annotations

import time
from collections.abc import Sequence
from urllib.parse import urlsplit

from informers import Client, InformersError, NotFoundError, Object, ObjectKey
from informers.errors import ForbiddenError, KindNotFoundError
from informers.objects.timestamps import rfc3339, unix_time
from pysedna.jobs.children import labels
from pysedna.jobs.children.kinds import POD
from pysedna.jobs.kinds import JOB_KINDS
from pysedna.status.job_rows import JobRows, Pairs
from pysedna.status.observe import Warnings, is_stuck, node_of, warnings_of
from pysedna.status.snapshot import Leader, Node, Server, Snapshot, Unreadable

LEASE = ObjectKey("default", "pysedna-manager")
CLOCKS = 60.0  # seconds by which the clocks of this machine and of the leader may differ
MOST = 500  # events per namespace
BRIEFLY = 5.0  # seconds to wait for events: the page of a manager and its shutdown wait for them


def read_cluster(client: Client, namespaces: Sequence[str] = (), *, lease: ObjectKey = LEASE) -> Snapshot:
    """Read the jobs in these namespaces (none: in all), their pods, the nodes and the `lease` of the managers.

    Raises the errors of the client if jobs or pods cannot be read. What else cannot be read is left out.
    """
    now = time.time()
    pairs: Pairs = []
    missing = []
    for kind in JOB_KINDS.values():
        try:
            jobs = _read(client, kind.resource, namespaces)
        except KindNotFoundError as error:
            missing.append(Unreadable(" ".join(kind.resource), rfc3339(now), str(error), missing=True))
            continue
        label = labels.name_label(kind.name)
        pods = _read(client, POD, namespaces, label) if jobs else []
        pairs += [(job, [pod for pod in pods if _belongs(pod, job, label)]) for job in jobs]
    rows = JobRows()
    found = rows.update(pairs, {}, now)
    if is_stuck(found, now):
        found = rows.update(pairs, read_warnings(client, namespaces), now)
    return Snapshot(
        cluster=urlsplit(client.server).hostname or "",
        api=Server(True, rfc3339(now), synced=len(missing) < len(JOB_KINDS), unreadable=tuple(missing)),
        leader=_leader(client, lease, now),
        jobs=found,
        nodes=_nodes(client),
    )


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
    resource = client.resource(*kind)
    return [obj for place in namespaces or (None,) for obj in resource.iterate(namespace=place, label_selector=label)]


def _belongs(pod: Object, job: Object, label: str) -> bool:
    return pod.namespace == job.namespace and pod.labels.get(label) == job.name


def _nodes(client: Client) -> tuple[Node, ...]:
    try:
        return tuple(node_of(node) for node in client.resource("v1", "Node").iterate())
    except ForbiddenError:
        return ()


def _leader(client: Client, key: ObjectKey, now: float) -> Leader:
    """Who leads, from the Lease. Unknown if that does not exist: the managers may use another one."""
    try:
        lease = client.resource("coordination.k8s.io/v1", "Lease").get(key)
    except (ForbiddenError, KindNotFoundError, NotFoundError):
        return Leader()
    spec = lease.get("spec") or {}
    renewed = unix_time(spec.get("renewTime"), now)
    if spec.get("holderIdentity") and now - renewed < (spec.get("leaseDurationSeconds") or 0) + CLOCKS:
        return Leader(spec["holderIdentity"], rfc3339(unix_time(spec.get("acquireTime"), now)))
    return Leader("", rfc3339(renewed))
