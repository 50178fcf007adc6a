"""Jobs, pods and nodes as an API server returns them, made with few words."""

from collections.abc import Mapping, Sequence
from typing import Any

from informers import Object
from informers.objects.timestamps import rfc3339

NOW = 1_800_000_000.0
FL, IL, JI = "FederatedLearningJob", "IncrementalLearningJob", "JointInferenceService"
UID = "uid-1"


def ago(seconds: float) -> str:
    return rfc3339(NOW - seconds)


def condition(
    type: str, status: str = "True", *, age: float = 120, reason: str = "", message: str = ""
) -> dict[str, Any]:
    return {"type": type, "status": status, "lastTransitionTime": ago(age), "reason": reason, "message": message}


def job(
    name: str = "defects", *conditions: Mapping[str, Any], kind: str = FL, age: float = 300, **status: Any
) -> Object:
    metadata = {"name": name, "namespace": "ns", "uid": UID, "resourceVersion": "1", "creationTimestamp": ago(age)}
    body = {"apiVersion": "sedna.io/v1alpha1", "kind": kind, "metadata": metadata}
    return Object.from_dict({**body, "status": {**status, "conditions": list(conditions)}})


def pod(
    name: str = "defects-train-0",
    *containers: Mapping[str, Any],
    worker: tuple[str, str] = ("train", "0"),
    kind: str = FL,
    node: str = "edge-1",
    age: float = 200,
    phase: str = "Running",
    conditions: Sequence[Mapping[str, Any]] = (),
    **status: Any,
) -> Object:
    prefix = f"{kind.lower()}.sedna.io"
    labels = {f"{prefix}/name": "defects", f"{prefix}/uid": UID, f"{prefix}/worker-type": worker[0]}
    if worker[1]:
        labels[f"{prefix}/worker-index"] = worker[1]
    metadata = {"name": name, "namespace": "ns", "uid": f"uid-{name}", "creationTimestamp": ago(age), "labels": labels}
    body = {"phase": phase, "conditions": list(conditions), "containerStatuses": list(containers), **status}
    spec = {"nodeName": node} if node else {}
    return Object.from_dict({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": body})


def waiting(
    reason: str, message: str = "", *, exit_code: int = 0, why: str = "Error", restarts: int = 0
) -> dict[str, Any]:
    """The status of a container that waits, after it has exited with this code."""
    last = {"terminated": {"exitCode": exit_code, "reason": why}} if exit_code else {}
    state = {"waiting": {"reason": reason, "message": message}}
    return {"name": "train", "image": "fed:2", "restartCount": restarts, "state": state, "lastState": last}


def running(*, age: float = 100, exit_code: int = 0, restarts: int = 0) -> dict[str, Any]:
    """The status of a container that runs, after it has exited with this code."""
    return {**waiting("", exit_code=exit_code, restarts=restarts), "state": {"running": {"startedAt": ago(age)}}}


def node(name: str = "edge-1", *, ready: bool = True, age: float = 300, message: str = "") -> Object:
    metadata = {"name": name, "uid": f"uid-{name}", "creationTimestamp": ago(9000), "labels": {"a": "b"}}
    metadata["labels"] |= {"node-role.kubernetes.io/edge": ""} if name.startswith("edge") else {}
    status = {"conditions": [condition("Ready", str(ready), age=age, message=message)], "images": [{"names": ["x"]}]}
    return Object.from_dict({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status})
