"""Keeps a pod that does not finish terminating from blocking the workers on other nodes. Does no I/O.

New workers start only when the old workers have stopped. A node that is offline cannot report that its pod has stopped,
so the pod stays Terminating for as long as the outage lasts. A reachable kubelet kills a pod when the pod's grace
period ends. So a pod that still exists after its grace period is *lost*, and this rule needs no access to Nodes. The
time is measured on the manager's own clock, so it starts again after a restart of the manager.

A lost pod may still be running. It therefore blocks the new workers of its type on its own node, and no other worker.
The pod is never deleted by force, because the pod object is the only record that the old worker may still be running.
"""

from collections.abc import Sequence, Set
from dataclasses import replace
from typing import Any

from informers import Object
from informers.kinds import POD
from pysedna.sedna.jobs.children import labels, names
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.labels import Slot
from pysedna.sedna.jobs.children.pinning import node_names
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed

REPORT_SECONDS = 5.0  # how long a reachable kubelet may take to report that a pod has stopped


def set_aside(snapshot: JobSnapshot) -> JobSnapshot:
    """Return the snapshot with the lost pods moved to `Observed.lost`, and with free names for their successors."""
    observed, job = snapshot.observed, snapshot.job
    lost = {pod.uid: pod for pod, seconds in _terminating(snapshot) if seconds <= 0}
    observed = replace(
        observed,
        owned={**observed.owned, POD: {name: pod for name, pod in observed.of(POD).items() if pod.uid not in lost}},
        pods=[pod for pod in observed.pods if pod.uid not in lost],
        earlier=[pod for pod in observed.earlier if pod.uid not in lost],
        lost=[*lost.values()],
    )
    by_slot: dict[Slot, list[Object]] = {}
    for pod in (*observed.of(POD).values(), *observed.lost):
        by_slot.setdefault(labels.slot_of(pod.labels, job.kind), []).append(pod)
    workloads = [_named(workload, by_slot.get(workload.slot, ()), observed, job) for workload in snapshot.workloads]
    return replace(snapshot, observed=observed, workloads=workloads)


def requeue_after(snapshot: JobSnapshot) -> float | None:
    """Return the seconds until the next terminating pod counts as lost, or None if there is no such pod."""
    return min((seconds for _, seconds in _terminating(snapshot) if seconds > 0), default=None)


def _terminating(snapshot: JobSnapshot) -> list[tuple[Object, float]]:
    """Return each terminating pod with the seconds until the pod counts as lost."""
    observed, kind = snapshot.observed, snapshot.job.kind
    sites: dict[str, set[str]] = {}
    for workload in snapshot.to_run:
        if workload.kind == POD and workload.worker.at_edge:
            sites.setdefault(workload.worker.type, set()).add(workload.node)
    result = []
    for pod in (*observed.pods, *observed.earlier):
        if pod.uid in observed.terminating:
            has_left = _has_left_the_job(pod, sites.get(labels.slot_of(pod.labels, kind)[0], set()))
            grace = 0 if has_left else pod.metadata.get("deletionGracePeriodSeconds") or 0
            result.append((pod, grace + REPORT_SECONDS - observed.terminating[pod.uid]))
    return result


def _has_left_the_job(pod: Object, sites: Set[str]) -> bool:
    """Return whether a pod is the edge worker of a site that the job no longer has.

    The usual reason to remove a site is that the site is offline, so the other sites do not wait for its grace period.

    :param sites: the nodes of the job's edge workers that have the pod's type. "" stands for a worker without a node.
    """
    return bool(sites) and "" not in sites and sites.isdisjoint(node_names(pod))


def _named(workload: Workload, pods: Sequence[Object], observed: Observed, job: Job[Any]) -> Workload:
    """Return the workload with the name of its newest pod, or with the next name if that pod is lost.

    :param pods: the live and the lost pods with the worker's type and index.
    """
    if workload.kind != POD:
        return workload
    worker, blocking = workload.worker, observed.lost_beside(workload, job)
    first = names.pod_name(job.name, worker.type, worker.index or 0)
    attempts = [
        names.attempt_of(pod.name, first) + (pod.name not in observed.of(POD))
        for pod in pods
        if (pod.name == first or names.attempt_of(pod.name, first)) and pod not in blocking
    ]
    if not any(attempts) and workload.name in observed.of(POD):  # the pod of an adopted worker has a random name
        return workload
    return replace(workload, name=names.pod_name(job.name, worker.type, worker.index or 0, max(attempts, default=0)))
