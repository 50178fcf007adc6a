"""Keeps an old worker running until the model of its replacement is on the node. The only I/O is dry-run requests.

Many workers have to stop before their replacements start, because both would need the same camera, port or GPU. The
replacement downloads its model in an init container. If that download failed after the old worker had stopped, no
worker would be left to serve requests.

To avoid being left without a worker, a separate *download pod* first runs the replacement's downloads on each node of
the worker. The Deployment or pod of the old worker stays unchanged until the download pods have succeeded. A download
pod stores the model in the node's model cache, where the replacement finds the model. On a node without a model
cache, the replacement has to repeat the download, but the download pod has at least shown that the download works.

The old worker is kept during the download even if it is unhealthy. A worker may be unhealthy only briefly, for example
after a crash or a reboot of its node. Such a worker can recover with its old model, whereas its replacement cannot
start at all if the new model cannot be downloaded.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from informers import Object
from informers.kinds import DEPLOYMENT, POD
from informers.objects import failure_message, unix_time
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.download_pods import download_pod, has_downloaded, node_constraints
from pysedna.sedna.jobs.children.exclusive import lacks_room
from pysedna.sedna.jobs.children.pod_state import is_active, is_cut_off, node_name, pending_message, pod_problem
from pysedna.sedna.jobs.children.problems import DOWNLOAD_FAILED, DOWNLOADING, REJECTED, Problem, combine
from pysedna.sedna.jobs.children.references import storage_of
from pysedna.sedna.jobs.children.storage import Storage
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Rollout

RETRY_SECONDS = 60.0  # the wait before a download pod that was rejected or evicted is tried again
SERVER_RETRY_SECONDS = 10.0  # the wait before a dry run is repeated after an error that says nothing about the pod

DryRun = Callable[[Mapping[str, Any]], Problem | None]
"""Returns why the API server would not create a pod, or None if it would create the pod.

The reason of the Problem is `REJECTED` only if the server objects to the pod, and not if a webhook fails, for example.
"""


def with_admitted_cache(snapshot: JobSnapshot, dry_run: DryRun) -> JobSnapshot:
    """Return the snapshot, with the node's model cache disabled if the API server rejects pods that mount the cache.

    The cache is a hostPath volume, which Pod Security and other policies forbid in many namespaces. To find out whether
    the cache is forbidden, we send two dry-run requests to create a pod, one with the cache and one without. The cache
    counts as forbidden if the first pod is rejected, and the second pod is accepted or rejected with another message.
    The cause of a rejection, such as a used-up quota, may end between the two requests. So the first request is
    repeated, and must be rejected again.

    In all other cases of an error, for example if an admission webhook is down, we cannot tell whether the cache is
    forbidden. New workers then get the cache, and after an error of the server, existing workers are not replaced. No
    event tells us when the webhook is back, so the returned snapshot requests another reconcile.
    """
    found = snapshot.references
    private = replace(found, downloader=replace(found.downloader, namespace=None))
    for workload, storage in _downloading(snapshot):
        other = storage_of(workload.worker.inputs, private)
        if other != storage and not isinstance(other, Problem) and not _is_settled(workload, snapshot):
            # The dry run needs a pod name that is not taken. A download pod's name is derived from the spec hash, and
            # an empty hash gives a name that no real pod has.
            probe = replace(workload, spec_hash="")
            with_cache, without_cache = (download_pod(snapshot.job, probe, each, "") for each in (storage, other))
            if (answer := dry_run(with_cache)) is None:
                break
            if answer.reason == REJECTED and _is_cache_at_fault(answer, dry_run, with_cache, without_cache):
                return replace(snapshot, references=private)
            problem = Problem(answer.reason, f"cannot check a new pod, so the old worker is kept: {answer.message}")
            held = {} if answer.reason == REJECTED else dict.fromkeys(_outdated(snapshot), problem)
            return replace(snapshot, rollout=Rollout(held, requeue_after=_retry_seconds(answer)))
    return snapshot


def _is_cache_at_fault(
    rejection: Problem, dry_run: DryRun, with_cache: Mapping[str, Any], without_cache: Mapping[str, Any]
) -> bool:
    if (control := dry_run(without_cache)) is None:
        return (again := dry_run(with_cache)) is not None and again.reason == REJECTED
    # A message may have a request ID, so two different messages mean something only if the first message repeats.
    return control.reason == REJECTED and control != rejection and dry_run(with_cache) == rejection


def _outdated(snapshot: JobSnapshot) -> Iterator[str]:
    """Yield the name of each workload that downloads something, and whose pod or Deployment has an earlier spec."""
    for workload, _ in _downloading(snapshot):
        live = snapshot.observed.of(workload.kind).get(workload.name)
        hash_of = labels.spec_hash_of if workload.kind == POD else deployments.template_hash
        if live is not None and hash_of(live, snapshot.job.kind) != workload.spec_hash:
            yield workload.name


def with_rollout(snapshot: JobSnapshot, dry_run: DryRun) -> JobSnapshot:
    """Return the snapshot with `rollout` set: the workers that must not be replaced yet, and their download pods."""
    steps = {
        workload.name: [_step(workload, storage, node, snapshot, dry_run) for node in _nodes(workload, snapshot)]
        for workload, storage in _downloading(snapshot)
        if _must_download_first(workload, snapshot)
    }
    every = [step for each in steps.values() for step in each]
    waits = [snapshot.rollout.requeue_after, *(step.retry_after for step in every)]
    held = {name: problem for name, each in steps.items() if (problem := _hold_reason(each))}
    rollout = Rollout(
        held={**held, **snapshot.rollout.held},
        download_pods={step.pod["metadata"]["name"]: step.pod for step in every if step.pod is not None},
        requeue_after=min((wait for wait in waits if wait is not None), default=None),
    )
    return replace(snapshot, rollout=rollout)


class _Step(NamedTuple):
    """The state of the download of a worker's new model on one node.

    `pod` is the desired download pod. `wait` says why the old worker must not be replaced yet. `retry_after` is the
    number of seconds until a failed download is tried again.
    """

    pod: Mapping[str, Any] | None
    wait: Problem | None = None
    retry_after: float | None = None


def _step(workload: Workload, storage: Storage, node: str, snapshot: JobSnapshot, dry_run: DryRun) -> _Step:
    small, full = (download_pod(snapshot.job, workload, storage, node, is_small=each) for each in (True, False))
    name, observed = small["metadata"]["name"], snapshot.observed
    downloading = Problem(DOWNLOADING, f"see the log of pod {name}")
    if (pod := observed.download_pods.get(name)) is None:
        if (error := dry_run(small)) is None:
            return _Step(small, downloading)
        if error.reason == REJECTED and full != small and dry_run(full) is None:
            return _Step(full, downloading)
        return _Step(None, Problem(error.reason, f"cannot create Pod {name}: {error.message}"), _retry_seconds(error))
    if has_downloaded(pod):
        return _Step(pod)
    if pod.uid in observed.ended:
        failed = Problem(DOWNLOAD_FAILED, f"{failure_message(pod)}; it is replaced after {RETRY_SECONDS:g} s")
        left = observed.ended[pod.uid] + RETRY_SECONDS - unix_time(snapshot.now, 0.0)
        # Keep the failed pod until RETRY_SECONDS have passed. Then leave the pod out of the desired children, so that
        # it is deleted. The deletion event triggers another reconcile, which creates the pod again.
        return _Step(pod, failed, left) if left > 0 else _Step(None, failed)
    return _Step(pod, pod_problem(pod) or Problem(DOWNLOADING, pending_message(pod) or downloading.message))


def _retry_seconds(error: Problem) -> float:
    return RETRY_SECONDS if error.reason == REJECTED else SERVER_RETRY_SECONDS


def _hold_reason(steps: Sequence[_Step]) -> Problem | None:
    waits = [step.wait for step in steps if step.wait is not None]
    # Put failed downloads before running downloads, because `combine` merges the problems into a single problem that
    # has the reason of the first problem in the list.
    waits.sort(key=lambda wait: wait.reason == DOWNLOADING)
    problem = combine(waits)
    if problem is None:
        return None
    verb = "is being downloaded" if problem.reason == DOWNLOADING else "cannot be downloaded"
    return Problem(problem.reason, f"the new model {verb}, so the old worker is kept: {problem.message}")


def _downloading(snapshot: JobSnapshot) -> Iterator[tuple[Workload, Storage]]:
    """Yield each workload that downloads something before it starts, together with its Storage.

    Yield nothing if the job's spec was rejected, so that no download pod is created for an invalid job.
    """
    for workload in snapshot.workloads if snapshot.problem is None else ():
        if any(input_.download for input_ in workload.worker.inputs):
            storage = storage_of(workload.worker.inputs, snapshot.references)
            if not isinstance(storage, Problem) and storage.init_containers:
                yield workload, storage


def _is_settled(workload: Workload, snapshot: JobSnapshot) -> bool:
    live, kind = snapshot.observed.of(workload.kind).get(workload.name), snapshot.job.kind
    if live is None:
        return False
    if workload.kind == POD:
        return labels.spec_hash_of(live, kind) == workload.spec_hash and not _has_failed(live)
    return deployments.template_hash(live, kind) == workload.spec_hash and deployments.is_available(live)


def _has_failed(pod: Object) -> bool:
    return (pod.get("status") or {}).get("phase") == "Failed"


def _must_download_first(workload: Workload, snapshot: JobSnapshot) -> bool:
    """Return whether an old worker is about to be stopped for a replacement that serves a Model.

    Downloading first is useful even if the replacement has the same Model. The file may have changed, the node may not
    have cached it yet, and the new pod template may have different settings for reaching the server.
    """
    return bool(labels.models_hash(workload.spec_hash) and _hashes_to_stop(workload, snapshot) - {workload.spec_hash})


def _hashes_to_stop(workload: Workload, snapshot: JobSnapshot) -> set[str]:
    """Return the spec hashes of the old pods that the next update would stop without waiting for their replacements."""
    job, observed = snapshot.job, snapshot.observed
    pods = observed.pods_of(workload, job)
    running = {labels.spec_hash_of(pod, job.kind) for pod in pods if is_active(pod)}
    if workload.kind == POD:
        return running
    live = observed.of(DEPLOYMENT).get(workload.name)
    if live is None or not deployments.replicas(live):  # the worker may have an adopted pod without a Deployment
        adopted = filter(is_active, observed.adopted_pods(workload, job))
        return {labels.spec_hash_of(pod, job.kind) for pod in adopted} if workload.is_recreated(job) else set()
    if live.deletion_timestamp is not None:
        return set()
    replicas = deployments.replicas(live) if workload.worker.replicas is None else workload.worker.replicas
    if not replicas:
        return set()
    if (current := deployments.template_hash(live, job.kind)) != workload.spec_hash:
        stops_first = workload.is_recreated(job) or deployments.max_unavailable(live, replicas) > 0
        return {current, *running} if stops_first else set()
    # The Deployment already has the new template, and a rolling update keeps the old pods until the new pods are ready.
    # But if the node has no room for a new pod, the module `desired_children` is about to switch the Deployment to the
    # strategy Recreate. That switch stops the old pods.
    is_stuck = any(labels.spec_hash_of(pod, job.kind) == current and lacks_room(pod) for pod in pods)
    return running if is_stuck and not deployments.is_recreated(live) else set()


def _nodes(workload: Workload, snapshot: JobSnapshot) -> list[str]:
    """Return the nodes on which a worker's new pods will probably run, or [""] if the scheduler has yet to choose.

    The scheduler chooses no unreachable node, so the other nodes do not wait for a download there.
    """
    spec = workload.template["spec"]
    if spec.get("nodeName"):
        return [str(spec["nodeName"])]
    pods = [pod for pod in snapshot.observed.pods_of(workload, snapshot.job) if is_active(pod) and not is_cut_off(pod)]
    staying = {node_name(pod) for pod in pods if node_constraints(pod.to_dict()["spec"]) == node_constraints(spec)}
    return sorted(staying - {""}) or [""]
