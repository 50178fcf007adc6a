"""Runs a distributed training with one master and N workers, as torch.distributed expects. See README.md."""

from datetime import UTC, datetime
from typing import Annotated, Any, Literal

import msgspec
from lightkube.models.core_v1 import PodTemplateSpec

from pysedna import (
    Context,
    CustomResource,
    Manager,
    Object,
    Owns,
    Result,
    Status,
    TerminalError,
    crd,
    readiness,
    to_json,
)

POD, SERVICE = ("v1", "Pod"), ("v1", "Service")
JOB, ROLE, RUN = "example.com/training-job", "example.com/role", "example.com/run"  # the labels of the pods
RESULT = "example.com/result"  # an annotation of a finished job, because a restore from a backup loses the status
PORT = 29500
MAX_BYTES = 4_000_000  # for all pods of a job, so that one user cannot use up the operator's memory
FINISHED = ("Succeeded", "Failed")
type Count = Annotated[int, msgspec.Meta(ge=0, le=2**31 - 1)]


class TrainingJobSpec(msgspec.Struct, rename="camel"):
    template: PodTemplateSpec
    """The template of the master and the workers. A change takes effect when the pods start again."""
    workers: Annotated[int, msgspec.Meta(ge=0, le=1000)] = 1
    """The number of pods besides the master. A change restarts the training."""
    backoff_limit: Count = 3
    """How often the training is started again after a pod has failed."""
    suspend: bool = False
    """Stops the pods, until this field is false again."""
    ttl_seconds_after_finished: Count | None = None
    """How long the finished job is kept. By default, it is kept until a user deletes it."""


class TrainingJobStatus(Status):
    phase: Literal["Pending", "Running", "Restarting", "Suspended", "Succeeded", "Failed"] = "Pending"
    message: str = ""
    retries: int = 0
    succeeded: list[str] = msgspec.field(default_factory=list)
    """The worker pods that have succeeded in the current run. Deleting such a pod does not restart the training."""
    completion_time: datetime | None = None
    workers: int = 0
    selector: str = ""


class TrainingJob(CustomResource):
    """A training that runs until its master has succeeded."""

    api_version = "example.com/v1"
    spec: TrainingJobSpec
    status: TrainingJobStatus


CRD = crd(
    TrainingJob,
    columns={"Phase": ".status.phase", "Workers": ".status.workers", "Retries": ".status.retries"},
    scale=(".spec.workers", ".status.workers", ".status.selector"),
    max_name_length=52,  # the name of a pod, such as NAME-worker-999, is also its host name
)


def run_of(job: TrainingJob) -> str:
    """Return the label of the current run. The pods of a run start together, and know each other's ranks."""
    return f"retry-{job.status.retries}-with-{job.spec.workers}-workers"


def name_of(job: TrainingJob, rank: int) -> str:
    return f"{job.name}-worker-{rank - 1}" if rank else f"{job.name}-master"


def pod_of(job: TrainingJob, rank: int) -> dict[str, Any]:
    template, role = to_json(job.spec.template), "worker" if rank else "master"
    metadata, spec = template.get("metadata", {}), template.get("spec", {})
    variables = {"MASTER_ADDR": job.name, "MASTER_PORT": PORT, "WORLD_SIZE": job.spec.workers + 1, "RANK": rank}
    for container in (*spec.get("initContainers", ()), *spec.get("containers", ())):
        own = [variable for variable in container.get("env", ()) if variable["name"] not in variables]
        container["env"] = [*({"name": name, "value": str(value)} for name, value in variables.items()), *own]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name_of(job, rank),
            "labels": metadata.get("labels", {}) | {JOB: job.name, ROLE: role, RUN: run_of(job)},
            "annotations": metadata.get("annotations"),
        },
        "spec": spec | {"restartPolicy": "Never"},  # one pod cannot rejoin a training, so we restart all pods
    }


def service_of(job: TrainingJob) -> dict[str, Any]:
    """Return the Service that gives the master its address."""
    spec = {"clusterIP": "None", "selector": {JOB: job.name, ROLE: "master"}, "publishNotReadyAddresses": True}
    return {"apiVersion": "v1", "kind": "Service", "spec": spec}


def size_of(pod: dict[str, Any]) -> int:
    """Estimate the bytes of a pod. Each JSON object takes memory and time, even if it is as short as "{}"."""
    text = msgspec.json.encode(pod)
    return len(text) + 50 * text.count(b"{")


def phase_of(pod: Object) -> str:
    """Return the phase of a pod. A deleted pod ends as Succeeded or Failed too, but that says nothing of its work."""
    return "Deleted" if pod.deletion_timestamp else str(pod.get("status", {}).get("phase"))


def advance(job: TrainingJob, pods: list[Object]) -> None:
    """Set the status of a job that has not finished, from the state of its pods."""
    status = job.status
    current = [pod for pod in pods if pod.labels.get(RUN) == run_of(job) and not pod.deletion_timestamp]
    failed = next((pod.name for pod in current if phase_of(pod) == "Failed"), None)
    waiting = next((f"{pod.name}: {state.message}" for pod in current if not (state := readiness(pod)).ready), "")
    succeeded = {*status.succeeded, *(pod.name for pod in current if phase_of(pod) == "Succeeded")}
    members = succeeded | {pod.name for pod in current}
    is_whole = members == {name_of(job, rank) for rank in range(job.spec.workers + 1)}
    if result := (job.metadata.annotations or {}).get(RESULT):
        status.phase, status.message = (
            "Succeeded" if result == "Succeeded" else "Failed",
            f"see the annotation {RESULT}",
        )
    elif any(pod.labels.get(ROLE) == "master" and phase_of(pod) == "Succeeded" for pod in pods):
        status.phase, status.message = "Succeeded", ""
    elif failed and status.retries >= job.spec.backoff_limit:
        status.phase, status.message = "Failed", f"{failed} has failed, and no retry is left"
    elif failed:
        status.phase, status.message, status.retries = "Restarting", f"{failed} has failed", status.retries + 1
    elif job.spec.suspend:
        status.phase, status.message = "Suspended", ""
    elif any(pod.name not in members for pod in pods) or (pods and status.phase != "Pending" and not is_whole):
        status.phase, status.message = "Restarting", "waiting for the pods of the previous run to stop"
    else:
        has_started = is_whole and all(phase_of(pod) != "Pending" for pod in current)
        status.phase, status.message = "Running" if has_started else "Pending", waiting
    status.succeeded = sorted(succeeded) if status.phase == "Running" else []
    if status.phase in FINISHED:
        status.completion_time = datetime.now(UTC).replace(microsecond=0)


def reconcile(job: TrainingJob, context: Context) -> Result | None:
    status, pods, before = job.status, context.children(POD), (job.status.phase, job.status.retries)
    if status.phase not in FINISHED:  # a finished job stays finished, whatever happens to its pods or its spec
        advance(job, pods)
    status.workers = sum(pod.labels.get(ROLE) == "worker" and phase_of(pod) in ("Pending", "Running") for pod in pods)
    status.selector = f"{JOB}={job.name},{ROLE}=worker"
    status.set("Ready", status.phase == "Succeeded", reason=status.phase, message=status.message)
    if status.phase == "Failed":
        status.set("Stalled", True, reason=status.phase, message=status.message)
    if (status.phase, status.retries) != before:
        context.save_status()  # store a decision before its evidence, such as a failed pod, is deleted

    # A child from a backup has no owner, so the library would never delete it. Passing the child to `apply_children`
    # makes the job its owner again, and a later reconcile can then delete the child.
    if status.phase in FINISHED:
        record_result(job, context)
        children = (*pods, *context.children(SERVICE))  # keep the logs of the finished pods, and stop the rest
        context.apply_children(child for child in children if phase_of(child) in FINISHED or child.controller is None)
        return expire(job, context)
    if status.phase in ("Pending", "Running"):
        if (size := (job.spec.workers + 1) * size_of(pod_of(job, 0))) > MAX_BYTES:
            raise TerminalError(f"the pods would take {size} bytes, but the limit is {MAX_BYTES}: use fewer workers")
        succeeded = set(status.succeeded)
        to_run = [pod_of(job, rank) for rank in range(job.spec.workers + 1) if name_of(job, rank) not in succeeded]
        context.apply_children([service_of(job)], [*to_run, *(pod for pod in pods if pod.name in succeeded)])
    else:
        context.apply_children([service_of(job)], [pod for pod in pods if pod.controller is None])  # deletes the rest
    return None


def record_result(job: TrainingJob, context: Context) -> None:
    if RESULT not in (job.metadata.annotations or {}):
        metadata = {"uid": job.metadata.uid, "annotations": {RESULT: job.status.phase}}
        context.client.resource(TrainingJob).patch(job.key, {"metadata": metadata})


def expire(job: TrainingJob, context: Context) -> Result | None:
    """Delete a finished job if its time to live is over. Otherwise ask for a reconcile at that time."""
    if job.spec.ttl_seconds_after_finished is None or job.status.completion_time is None:
        return None
    left = job.spec.ttl_seconds_after_finished - (datetime.now(UTC) - job.status.completion_time).total_seconds()
    if left > 0:
        return Result(requeue_after=left)
    context.client.resource(TrainingJob).delete(job.key, uid=job.metadata.uid)
    return None


def setup(manager: Manager) -> None:
    # The spec of a pod cannot be changed. And a user's template may repeat a variable, which only strict=False accepts.
    manager.reconciler(TrainingJob, reconcile, owns=[Owns(POD, update=False, strict=False), SERVICE])
    manager.permit(TrainingJob, "patch", "delete")
