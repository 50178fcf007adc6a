"""Records rollouts on a real control plane in `rollouts.jsonl`, each state with the verdict of Go's kstatus.

Run `python -m tests.controller.children.model.record_rollouts`; it needs Go and the programs of `make kube`. This
module plays the kubelet: a pod becomes ready unless its image is "bad". Tests refer to some of the states by a label.
"""

import json
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

from informers import Client, NotFoundError, Object
from pysedna.testing import ControlPlane
from tests.kube.go_programs import go
from tests.support.waiting import eventually

FILE = Path(__file__).with_name("rollouts.jsonl")
CONTROLLERS = [
    *("deployment", "replicaset", "replicationcontroller", "statefulset", "daemonset", "job"),
    *("disruption", "persistentvolume-binder"),
]
API_VERSIONS = {
    **dict.fromkeys(["Deployment", "ReplicaSet", "StatefulSet", "DaemonSet"], "apps/v1"),
    "APIService": "apiregistration.k8s.io/v1",
    "CustomResourceDefinition": "apiextensions.k8s.io/v1",
    "Job": "batch/v1",
    "PodDisruptionBudget": "policy/v1",
    "Widget": "example.com/v1",
}
CLUSTER_SCOPED = ("APIService", "CustomResourceDefinition", "Node", "PersistentVolume")
KEPT = {
    "metadata": {"name", "generation", "deletionTimestamp"},
    "spec": {"replicas", "progressDeadlineSeconds", "paused", "updateStrategy", "podManagementPolicy", "ordinals"}
    | {"suspend", "type", "clusterIP"},
}
RUNNING = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
type Json = dict[str, Any]


class Subject:
    """An object that is created and then changed. All of its states are recorded."""

    def __init__(self, client: Client, kind: str, name: str, **fields: Any) -> None:
        self._pods = client.resource("v1", "Pod")
        self._resource = client.resource(API_VERSIONS.get(kind, "v1"), kind)
        metadata = {"name": name} | ({} if kind in CLUSTER_SCOPED else {"namespace": "default"})
        self._created = self._resource.create({"metadata": metadata, **fields})
        self._labels: dict[str, str] = {}  # by resourceVersion

    def patch(self, **fields: Any) -> None:
        self._resource.patch(self._created.key, fields, subresource="status" if "status" in fields else None)

    def delete(self) -> None:
        self.patch(metadata={"finalizers": ["example.com/keep"]})
        self._resource.delete(self._created.key)

    def set_image(self, image: str) -> None:
        self.patch(spec={"template": {"spec": pod_spec(image)}})

    def reach(self, label: str = "", *, pods: Json = RUNNING, condition: str = "", **counts: int) -> None:
        """Give new pods the status `pods` until the object has these counts, and a condition of this type or reason."""

        def probe() -> Object | None:
            for pod in self._pods.list(label_selector=f"app={self._created.name}"):
                if pod["spec"]["containers"][0]["image"] != "bad" and pod["status"]["phase"] == "Pending":
                    with suppress(NotFoundError):
                        self._pods.patch(pod.key, {"status": pods}, subresource="status")
            obj = self._resource.get(self._created.key)
            status = obj.get("status", {})
            names = {each.get(field) for each in status.get("conditions") or () for field in ("type", "reason")}
            observed = not counts or status.get("observedGeneration", obj.generation) == obj.generation
            reached = all(status.get(field, 0) == count for field, count in counts.items())
            return obj if observed and reached and condition in {"", *names} else None

        self._labels[eventually(probe, f"{self._created!r}: {label} {counts}", timeout=40).resource_version] = label

    def states(self) -> Iterator[tuple[str, Object]]:
        """Yield each state so far, with its label."""
        obj, last = self._created, self._resource.get(self._created.key).resource_version
        selector = f"metadata.name={obj.name}"
        with self._resource.watch(
            field_selector=selector, resource_version=obj.resource_version, allow_bookmarks=False
        ) as events:
            while True:
                yield self._labels.get(obj.resource_version, ""), obj
                if obj.resource_version == last:
                    return
                obj = next(events).object


type Create = Callable[..., Subject]


def pod_spec(image: str = "v1", **fields: Any) -> Json:
    return {"containers": [{"name": "app", "image": image}], "tolerations": [{"operator": "Exists"}], **fields}


def workload(name: str, image: str = "v1", **fields: Any) -> Json:
    template = {"metadata": {"labels": {"app": name}}, "spec": pod_spec(image)}
    return {"selector": {"matchLabels": {"app": name}}, "template": template, **fields}


def deployments(create: Create) -> None:
    web = create("Deployment", "web", spec=workload("web", replicas=2))
    web.reach(availableReplicas=2, condition="NewReplicaSetAvailable")
    web.set_image("bad")
    web.reach("deployment with a bad image", replicas=3, updatedReplicas=1)
    web.patch(spec={"progressDeadlineSeconds": 1})
    web.reach("deployment past its deadline", condition="ProgressDeadlineExceeded")
    web.patch(spec={"progressDeadlineSeconds": 2**31 - 1})
    web.set_image("v2")
    web.reach(replicas=2, updatedReplicas=2, availableReplicas=2)
    web.patch(spec={"replicas": 0})
    web.reach(replicas=0)
    web.delete()
    create("Deployment", "new", spec=workload("new", "bad", replicas=3)).reach("deployment starting", replicas=3)
    create("Deployment", "paused", spec=workload("paused", replicas=0, paused=True)).reach(
        "deployment paused", condition="DeploymentPaused"
    )
    refused = workload("refused")
    refused["template"]["spec"]["priorityClassName"] = "missing"
    create("Deployment", "refused", spec=refused).reach("deployment without pods", condition="ReplicaFailure")
    create("ReplicaSet", "refused", spec=refused | {"replicas": 2}).reach(condition="ReplicaFailure")


def replica_sets(create: Create) -> None:
    replica_set = create("ReplicaSet", "set", spec=workload("set", replicas=2))
    replica_set.reach(availableReplicas=2)
    replica_set.patch(spec={"replicas": 1})
    replica_set.reach(replicas=1)
    create("ReplicationController", "old", spec=workload("old", selector={"app": "old"})).reach(availableReplicas=1)


def stateful_sets(create: Create) -> None:
    def installed(name: str, replicas: int, **fields: Any) -> Subject:
        subject = create("StatefulSet", name, spec=workload(name, replicas=replicas, **fields))
        subject.reach(readyReplicas=replicas)
        return subject

    def break_and_correct(subject: Subject, label: str, image: str, replicas: int, updated: int) -> None:
        subject.set_image("bad")
        subject.reach(f"{label}, before", replicas=replicas, readyReplicas=replicas - 1, updatedReplicas=1)
        subject.set_image(image)
        subject.reach(label, updatedReplicas=updated)

    break_and_correct(installed("db", 3), "corrected", "v2", 3, 0)
    break_and_correct(installed("back", 2, ordinals={"start": 5}), "rolled back", "v1", 2, 1)
    break_and_correct(installed("parallel", 2, podManagementPolicy="Parallel"), "parallel", "v2", 2, 2)
    first = create("StatefulSet", "first", spec=workload("first", "bad", replicas=3))
    first.reach("never ready, before", replicas=1)
    first.set_image("v2")
    first.reach("never ready", updatedReplicas=0)

    canary = installed("canary", 2, updateStrategy={"rollingUpdate": {"partition": 1}})
    canary.set_image("v2")
    canary.reach(updatedReplicas=1, readyReplicas=2)
    canary.patch(spec={"updateStrategy": {"rollingUpdate": None}})
    canary.reach(currentReplicas=2, updatedReplicas=2, readyReplicas=2)
    canary.patch(spec={"replicas": 1})
    canary.reach(replicas=1)
    manual = installed("manual", 1, updateStrategy={"type": "OnDelete"})
    manual.set_image("v2")
    manual.reach("not updated on purpose", updatedReplicas=0)


def daemon_sets(create: Create) -> None:
    create("Node", "a")
    create("Node", "b")
    agent = create("DaemonSet", "agent", spec=workload("agent"))
    agent.reach(numberAvailable=2)
    agent.set_image("bad")
    agent.reach("daemon set with a bad image", updatedNumberScheduled=1, numberAvailable=1)
    agent.set_image("v2")
    agent.reach(updatedNumberScheduled=2, numberAvailable=2)


def jobs(create: Create) -> None:
    def job(name: str, **fields: Any) -> Subject:
        template = {"metadata": {"labels": {"app": name}}, "spec": pod_spec(restartPolicy="Never")}
        return create("Job", name, spec={"template": template, "backoffLimit": 0, **fields})

    job("succeeds").reach(pods={"phase": "Succeeded"}, condition="Complete")
    job("fails").reach("job failed", pods={"phase": "Failed"}, condition="Failed")
    job("runs").reach("job running", ready=1)
    job("suspended", suspend=True).reach("job suspended", condition="Suspended")


def pods(create: Create) -> None:
    def waiting(phase: str, reason: str) -> Json:
        return {"phase": phase, "containerStatuses": [{"name": "app", "state": {"waiting": {"reason": reason}}}]}

    unschedulable = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/2 nodes"}
    statuses = {
        "unschedulable": {"conditions": [unschedulable]},
        "pulling": waiting("Pending", "ErrImagePull"),
        "backing-off": waiting("Pending", "ImagePullBackOff"),
        "crashing": waiting("Running", "CrashLoopBackOff"),
        "starting": {"phase": "Running"},
        "running": RUNNING,
        "succeeded": {"phase": "Succeeded"},
        "evicted": {"phase": "Failed", "reason": "Evicted", "message": "The node was low on memory."},
    }
    for name, status in statuses.items():
        pod = create("Pod", name, spec=pod_spec())
        pod.patch(status=status)
        pod.reach(f"pod {name}")


def other_built_in_kinds(create: Create) -> None:
    create("ConfigMap", "settings").delete()
    create("Secret", "password")
    for name in ("ClusterIP", "LoadBalancer"):
        create("Service", name.lower(), spec={"type": name, "ports": [{"port": 80}]})
    size, modes = {"storage": "1Gi"}, {"accessModes": ["ReadWriteOnce"]}
    create("PersistentVolume", "disk", spec={"capacity": size, "hostPath": {"path": "/data"}, **modes})
    create("PersistentVolumeClaim", "data", spec={"resources": {"requests": size}, **modes})
    budget = create("PodDisruptionBudget", "set", spec={"minAvailable": 1, "selector": {"matchLabels": {"app": "set"}}})
    budget.reach(expectedPods=1)
    budget.patch(spec={"minAvailable": 2})
    budget.reach(desiredHealthy=2)
    api = {"group": "example.org", "groupPriorityMinimum": 1, "versionPriority": 1}
    create("APIService", "v1.example.org", spec=api | {"version": "v1"}).reach(condition="Available")
    remote = api | {"version": "v2", "service": {"namespace": "default", "name": "missing"}}
    create("APIService", "v2.example.org", spec=remote).reach("API without a service", condition="Available")


def custom_kinds(create: Create) -> None:
    def define(plural: str) -> Subject:
        schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
        version = {"name": "v1", "served": True, "storage": True, "schema": schema, "subresources": {"status": {}}}
        spec = {"group": "example.com", "scope": "Namespaced", "names": {"kind": "Widget", "plural": plural}}
        return create("CustomResourceDefinition", f"{plural}.example.com", spec=spec | {"versions": [version]})

    def condition(name: str, status: str, **fields: Any) -> Json:
        return {"type": name, "status": status, **fields}

    define("widgets").reach(condition="InitialNamesAccepted")
    define("gadgets").reach("definition with a taken name", condition="NotAccepted")
    widget, ready = create("Widget", "a", spec={"size": 1}), condition("Ready", "True", observedGeneration=1)
    for label, conditions in {
        "widget unknown": [condition("Ready", "Unknown")],
        "widget not ready": [condition("Ready", "False", reason="Issuing", message="waiting for the order")],
        "widget reconciling": [ready, condition("Reconciling", "True", reason="Scaling")],
        "widget stalled": [ready, condition("Stalled", "True", reason="InvalidSize", message="1 is too small")],
        "widget ready": [ready, condition("Stalled", "False"), condition("Reconciling", "False")],
    }.items():
        widget.patch(status={"conditions": conditions})
        widget.reach(label)
    widget.patch(spec={"size": 2})
    widget.reach("widget with an outdated condition")
    for generation in (1, 2):
        widget.patch(status={"observedGeneration": generation, "conditions": [condition("Ready", "True")]})


def trimmed(obj: Object) -> Json:
    """Return the object without the parts that no rule reads, and without times."""

    def without_times(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: without_times(item) for name, item in value.items() if not name.endswith("Time")}
        return [*map(without_times, value)] if isinstance(value, list) else value

    fields = obj.to_dict()
    for part in KEPT.keys() & fields.keys():
        fields[part] = {name: value for name, value in fields[part].items() if name in KEPT[part]}
    result: Json = without_times(fields)
    return result


def record(client: Client) -> list[tuple[str, Object]]:
    def create(kind: str, name: str, **fields: Any) -> Subject:
        subjects.append(Subject(client, kind, name, **fields))
        return subjects[-1]

    subjects: list[Subject] = []
    for play in (pods, deployments, replica_sets, stateful_sets, daemon_sets, jobs, other_built_in_kinds, custom_kinds):
        play(create)
    return [state for subject in subjects for state in subject.states()]


def main() -> None:
    with ControlPlane(controllers=CONTROLLERS) as plane:
        states = record(plane.client)
    with tempfile.TemporaryDirectory() as folder:
        go("build", "-trimpath", "-buildvcs=false", "-o", folder, "./kstatus")
        objects = b"\n".join(obj.to_json() for _, obj in states)
        verdicts = subprocess.check_output([Path(folder, "kstatus")], input=objects).decode().split()
    rows = ([verdict, label, trimmed(obj)] for verdict, (label, obj) in zip(verdicts, states, strict=True))
    FILE.write_text("".join(dict.fromkeys(json.dumps(row, separators=(",", ":")) + "\n" for row in rows)))


if __name__ == "__main__":
    main()
