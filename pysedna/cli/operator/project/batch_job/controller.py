"""Runs pods to completion: each Batch starts one pod for each part of its work."""

from typing import Annotated, Any, Literal

import msgspec
from lightkube.models.core_v1 import PodTemplateSpec
from pysedna import Context, CustomResource, Manager, Object, Owns, Status, TerminalError, crd, rule, to_json

POD = ("v1", "Pod")
FINISHED = ("Succeeded", "Failed")
MAX_BYTES = 4_000_000  # for all pods of a batch, so that one user cannot use up the operator's memory


class BatchSpec(msgspec.Struct):
    template: PodTemplateSpec
    """The template of the pods. A change does not affect the pods that exist."""
    parts: Annotated[int, msgspec.Meta(ge=1, le=1000), rule("self == oldSelf", "is immutable")] = 1
    """The number of pods."""


class BatchStatus(Status):
    phase: Literal["Running", "Succeeded", "Failed"] = "Running"
    succeeded: list[str] = msgspec.field(default_factory=list)
    """The pods that have succeeded. Such a pod does not run again, even if it is deleted."""


class Batch(CustomResource):
    """Runs one pod for each part, until all pods have succeeded or one has failed."""

    api_version = "example.com/v1"
    spec: BatchSpec
    status: BatchStatus


CRD = crd(Batch, columns={"Phase": ".status.phase"}, max_name_length=59)


def pod_of(batch: Batch, part: int) -> dict[str, Any]:
    """Return the pod for one part."""
    template = to_json(batch.spec.template)
    metadata, spec = template.get("metadata", {}), template.get("spec", {})
    variables = [{"name": "PART", "value": str(part)}, {"name": "PARTS", "value": str(batch.spec.parts)}]
    for container in spec.get("containers", ()):
        container["env"] = [*container.get("env", ()), *variables]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": f"{batch.name}-{part}",
            "labels": metadata.get("labels"),
            "annotations": metadata.get("annotations"),
        },
        "spec": spec | {"restartPolicy": "Never"},
    }


def size_of(pod: dict[str, Any]) -> int:
    """Estimate the bytes of a pod. Each JSON object takes memory and time, even if it is as short as "{}"."""
    text = msgspec.json.encode(pod)
    return len(text) + 50 * text.count(b"{")


def phase_of(pod: Object) -> str:
    """Return the phase of a pod. A deleted pod ends as Succeeded or Failed too, but that says nothing of its work."""
    return "Deleted" if pod.deletion_timestamp else str(pod.get("status", {}).get("phase"))


def reconcile(batch: Batch, context: Context) -> None:
    """Run the pods of a batch, and record how they have ended."""
    status, pods = batch.status, context.children(POD)
    if status.phase not in FINISHED:  # a finished batch stays finished, even if its pods are deleted
        status.succeeded = sorted({*status.succeeded, *(pod.name for pod in pods if phase_of(pod) == "Succeeded")})
        if any(phase_of(pod) == "Failed" for pod in pods):
            status.phase = "Failed"
        elif len(status.succeeded) == batch.spec.parts:
            status.phase = "Succeeded"
    status.set("Ready", status.phase == "Succeeded", reason=status.phase)
    if status.phase == "Failed":
        status.set("Stalled", True, reason=status.phase, message="a pod has failed")

    if status.phase in FINISHED:
        context.apply_children(pod for pod in pods if phase_of(pod) in FINISHED)  # keep their logs, and stop the rest
    elif (size := batch.spec.parts * size_of(pod_of(batch, 0))) > MAX_BYTES:
        raise TerminalError(f"the pods would take {size} bytes, but the limit is {MAX_BYTES}: use a smaller template")
    else:
        done, desired = set(status.succeeded), (pod_of(batch, part) for part in range(batch.spec.parts))
        to_run = [pod for pod in desired if pod["metadata"]["name"] not in done]
        context.apply_children([*to_run, *(pod for pod in pods if pod.name in done)])


def setup(manager: Manager) -> None:
    """Add the controller to the manager. `pysedna run` calls this function."""
    # The spec of a pod cannot be changed. And a user's template may repeat a variable, which only strict=False accepts.
    manager.reconciler(Batch, reconcile, owns=[Owns(POD, update=False, strict=False)])
