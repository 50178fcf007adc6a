"""Keeps an old worker running until the model of its successor is on the node. Pure.

Many workers have to stop before their successors start, because both would need the same camera, port or GPU. The
successor downloads its model in an init container. If the model cannot be downloaded, nothing would serve any more.

So a separate pod first runs the successor's downloads on each node of the worker, and the worker is *held* meanwhile:
its Deployment or pod stays as it is. A model from a hub is then in the cache of the node. Without such a cache, the
successor downloads the model again, but we know that the download works.

Whether a worker is held never depends on its health. Otherwise a crash or a reboot would let a bad Model through.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from informers import Object
from informers.kinds import DEPLOYMENT, POD
from informers.objects import failure_message, unix_time
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.download_pods import download_pod, has_downloaded, node_constraints
from pysedna.sedna.jobs.children.exclusive import lacks_room
from pysedna.sedna.jobs.children.hub_downloads import uses_node_cache
from pysedna.sedna.jobs.children.pod_state import is_active, node_name, pending_message, pod_problem
from pysedna.sedna.jobs.children.problems import DOWNLOAD_FAILED, DOWNLOADING, Problem, combine
from pysedna.sedna.jobs.children.references import storage_of
from pysedna.sedna.jobs.children.storage import Storage
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.inputs import models_hash
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Rollout

RETRY_SECONDS = 60.0  # until a download pod that the kubelet has rejected or evicted is replaced


def with_rollout(snapshot: JobSnapshot) -> JobSnapshot:
    """Return the snapshot with the workers that are held, and with the pods that download for their successors."""
    observed, now = snapshot.observed, unix_time(snapshot.now, 0.0)
    desired: dict[str, Mapping[str, Any]] = {}
    held: dict[str, Problem] = {}
    retries: list[float] = []
    for workload, storage in _downloading(snapshot):
        if not _must_download_first(workload, storage, snapshot):
            continue
        waits = []
        for node in _nodes(workload, snapshot):
            manifest = download_pod(snapshot.job, workload, storage, node)
            name = manifest["metadata"]["name"]
            pod = observed.download_pods.get(name)
            desired[name] = manifest if pod is None else pod
            if pod is not None and has_downloaded(pod):
                continue
            waits.append(_wait_reason(name, pod))
            if pod is not None and pod.uid in observed.ended:
                if (left := observed.ended[pod.uid] + RETRY_SECONDS - now) > 0:
                    retries.append(left)
                else:
                    del desired[name]  # the event of its deletion causes the reconcile that creates it again
        if problem := combine(sorted(waits, key=lambda wait: wait.reason == DOWNLOADING)):
            verb = "is being downloaded" if problem.reason == DOWNLOADING else "cannot be downloaded"
            message = f"the new model {verb}, so the old worker is kept: {problem.message}"
            held[workload.name] = Problem(problem.reason, message)
    return replace(snapshot, rollout=Rollout(held, desired, min(retries, default=None)))


def cache_probes(snapshot: JobSnapshot) -> tuple[dict[str, Any], dict[str, Any]] | None:
    """Return two pods that differ only in whether they mount the node's cache, if the job may need such a pod now.

    Pod Security and other policies forbid host paths in many namespaces. Only a dry run of these pods can tell.
    """
    private = without_node_cache(snapshot).references
    for workload, storage in _downloading(snapshot):
        if _is_cached(storage) and not _is_settled(workload, snapshot):
            other = storage_of(workload.worker.inputs, private)
            assert not isinstance(other, Problem)
            probe = replace(workload, spec_hash="")  # so that no real pod has the same name
            return download_pod(snapshot.job, probe, storage, ""), download_pod(snapshot.job, probe, other, "")
    return None


def without_node_cache(snapshot: JobSnapshot) -> JobSnapshot:
    """Return the snapshot of a job whose pods each download their own copy of a model."""
    found = snapshot.references
    return replace(snapshot, references=replace(found, hub_downloads=replace(found.hub_downloads, namespace=None)))


def _downloading(snapshot: JobSnapshot) -> Iterator[tuple[Workload, Storage]]:
    """Yield the workers that have downloads. A job whose spec is not allowed gets no pods of any kind."""
    for workload in snapshot.workloads if snapshot.problem is None else ():
        if any(input_.download for input_ in workload.worker.inputs):
            storage = storage_of(workload.worker.inputs, snapshot.references)
            if not isinstance(storage, Problem) and storage.init_containers:
                yield workload, storage


def _is_cached(storage: Storage) -> bool:
    return uses_node_cache({"volumes": storage.volumes})


def _is_settled(workload: Workload, snapshot: JobSnapshot) -> bool:
    live, kind = snapshot.observed.of(workload.kind).get(workload.name), snapshot.job.kind
    if live is None:
        return False
    if workload.kind == POD:
        return labels.spec_hash_of(live, kind) == workload.spec_hash and not _has_failed(live)
    return deployments.template_hash(live, kind) == workload.spec_hash and deployments.is_available(live)


def _has_failed(pod: Object) -> bool:
    return (pod.get("status") or {}).get("phase") == "Failed"


def _must_download_first(workload: Workload, storage: Storage, snapshot: JobSnapshot) -> bool:
    """Whether an old worker is about to be stopped, and a download ahead of that is of any use.

    It is of use if the worker gets another Model, and also if the node has a cache, because a branch may have moved.
    """
    models = {models_hash(old) for old in _hashes_to_stop(workload, snapshot) - {workload.spec_hash}} - {""}
    return bool(models if _is_cached(storage) else models - {models_hash(workload.spec_hash)})


def _hashes_to_stop(workload: Workload, snapshot: JobSnapshot) -> set[str]:
    """Return the spec hashes of what the next change of a workload stops before its successor is ready."""
    job, observed = snapshot.job, snapshot.observed
    pods = observed.pods_of(workload, job)
    running = {labels.spec_hash_of(pod, job.kind) for pod in pods if is_active(pod)}
    if workload.kind == POD:
        return running
    live = observed.of(DEPLOYMENT).get(workload.name)
    if live is None or live.deletion_timestamp is not None:
        return set()
    replicas = deployments.replicas(live) if workload.worker.replicas is None else workload.worker.replicas
    if not replicas or not deployments.replicas(live):
        return set()
    if (current := deployments.template_hash(live, job.kind)) != workload.spec_hash:
        stops_first = workload.is_recreated(job) or deployments.max_unavailable(live, replicas) > 0
        return {current} if stops_first else set()
    # A rolling update changes to Recreate if the node has no room for the new pod: see `naming`.
    is_stuck = any(labels.spec_hash_of(pod, job.kind) == current and lacks_room(pod) for pod in pods)
    return running if is_stuck and not deployments.is_recreated(live) else set()


def _nodes(workload: Workload, snapshot: JobSnapshot) -> list[str]:
    """Return the nodes on which the successor will probably run; [""] if only the scheduler knows."""
    spec = workload.template["spec"]
    if spec.get("nodeName"):
        return [str(spec["nodeName"])]
    pods = filter(is_active, snapshot.observed.pods_of(workload, snapshot.job))
    staying = {node_name(pod) for pod in pods if node_constraints(pod.to_dict()["spec"]) == node_constraints(spec)}
    return sorted(staying - {""}) or [""]


def _wait_reason(name: str, pod: Object | None) -> Problem:
    if pod is not None and _has_failed(pod):
        return Problem(DOWNLOAD_FAILED, f"{failure_message(pod)}; it is replaced after {RETRY_SECONDS:g} s")
    pending = pending_message(pod) if pod is not None else ""
    return (pod is not None and pod_problem(pod)) or Problem(DOWNLOADING, pending or f"see the log of pod {name}")
