"""Decides which pods a learning job needs in each state of its rounds. Does no I/O.

A job has at most one pod each for training, evaluation and inference, and each pod has the same name in every round. A
new training pod can thus be created only after the previous training pod is deleted, so two training pods do not run at
once. The only exception is a pod on a lost node (see `lost_pods`). The logs of the last training are kept until the
next training starts.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from informers import Object
from informers.kinds import POD
from informers.objects import unix_time
from pysedna.sedna.edge import stages
from pysedna.sedna.edge.stages import state
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.checks import PortUser, share_a_port
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pinning import node_names
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, may_run, pod_state
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.learning.workers import INFERENCE
from pysedna.sedna.jobs.reconcile import desired_children
from pysedna.sedna.jobs.reconcile.evictions import FIRST_DELAY
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed


def current_workload(job: Job[Any], workloads: Sequence[Workload]) -> Workload | None:
    """Return the workload of the current stage, or None in the stage Deploy, which has no worker."""
    stage, _ = state(job.conditions)
    return next((workload for workload in workloads if workload.worker.type == stage.lower()), None)


def current_pod(snapshot: JobSnapshot) -> Object | None:
    """Return the pod of the current stage, if there is one."""
    current = current_workload(snapshot.job, snapshot.to_run)
    return None if current is None else snapshot.observed.of(POD).get(current.name)


def due_workloads(job: Job[Any], workloads: Sequence[Workload], current: Workload | None) -> list[Workload]:
    """Return the workloads that should run now: the inference worker, and `current` if its stage has started."""
    at_work = state(job.conditions)[1] in stages.AT_WORK
    return [each for each in workloads if each.worker.type == INFERENCE or (each is current and at_work)]


def is_up_to_date(pod: Object, workload: Workload, job: Job[Any]) -> bool:
    """Return whether `pod` was created from the same spec as `workload`."""
    return labels.spec_hash_of(pod, job.kind) == workload.spec_hash


def desired_pods(
    snapshot: JobSnapshot, due: Sequence[Workload], manifests: desired_children.ByName, old: Sequence[Object]
) -> desired_children.ByName:
    """Return the desired pods of a learning job.

    :param due: the workloads that should run now. Each is created or replaced independently of the others.
    :param old: the pods that must be deleted, and so are left out of the result.
    """
    job, observed, live = snapshot.job, snapshot.observed, snapshot.observed.of(POD)
    desired: dict[str, Mapping[str, Any]] = dict(live)
    for workload in (workload for workload in due if workload.name in manifests):
        own = {pod.name: pod for pod in observed.pods_of(workload, job)}
        desired.pop(workload.name, None)
        desired |= desired_children.pods([workload], manifests, own, observed, job)
    for pod in old:
        desired.pop(pod.name, None)
    # `apply_children` does not delete a pod if the API server rejects a new pod in the same call. An invalid new pod
    # could thus keep an old pod running forever. So if any pod must be deleted, leave the new pods for a later
    # reconcile.
    deletes = any(name not in desired and pod.deletion_timestamp is None for name, pod in live.items())
    return {name: pod for name, pod in desired.items() if name in live or not deletes}


def failed_inference(due: Sequence[Workload], observed: Observed, now: str) -> tuple[list[Object], float | None]:
    """Return the failed inference pods to replace now, and the seconds to wait if a replacement is not due yet.

    An inference pod should run forever. If its restart policy lets it end, it counts as failed whatever its exit code.
    """
    pods = [observed.of(POD).get(workload.name) for workload in due if workload.worker.type == INFERENCE]
    failed = [pod for pod in pods if pod is not None and pod_state(pod) in (PodState.FAILED, PodState.SUCCEEDED)]
    left = max([observed.ended.get(pod.uid, 0.0) + FIRST_DELAY - unix_time(now, 0.0) for pod in failed], default=0.0)
    return ([], left) if left > 0 else (failed, None)


def past_workers(
    job: Job[Any], workloads: Sequence[Workload], due: Sequence[Workload], observed: Observed
) -> list[Object]:
    """Return the pods that must be deleted because their stage is over.

    The pod of a training or evaluation worker may keep running after the worker has reported its result. Such a running
    pod is deleted before the job's next training starts. A pod that has ended is kept until its replacement is about to
    start. For example, the training pod is kept until the job is ready for the next training.
    """
    stage, type = state(job.conditions)
    current = current_workload(job, workloads)
    others = [pod for name, pod in observed.of(POD).items() if name not in {workload.name for workload in due}]
    next_round = type == stages.FAILED or (stage == stages.TRAIN and type in (stages.WAITING, stages.READY))
    replaced = current.name if current is not None and type == stages.READY else ""
    names = {workload.name for workload in workloads}
    return [pod for pod in others if pod.name == replaced or pod.name not in names or (next_round and is_active(pod))]


def port_holders(snapshot: JobSnapshot) -> list[Object]:
    """Return the pods of the previous stage that still run and block a port of the current stage's worker."""
    job, current = snapshot.job, current_workload(snapshot.job, snapshot.to_run)
    if current is None or state(job.conditions)[1] not in (stages.READY, *stages.AT_WORK):
        return []
    needs = PortUser(current.name, current.template["spec"])
    return [
        pod
        for pod in filter(may_run, snapshot.observed.of(POD).values())
        if labels.slot_of(pod.labels, job.kind)[0] not in (current.worker.type, INFERENCE)
        if not current.node or current.node in node_names(pod)
        if share_a_port(needs, PortUser(pod.name, pod["spec"]))
    ]
