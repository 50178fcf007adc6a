"""Deployments, StatefulSets and DaemonSets, on the embedded and the real cluster with simulated nodes."""

from functools import partial
from itertools import takewhile
from pathlib import Path
from typing import Any

import pytest

from informers import Client, Object
from pysedna.controller import readiness
from pysedna.testing.cluster import LocalCluster
from tests.support.kubectl import Kubectl
from tests.support.waiting import eventually
from tests.support.workloads import stateful_set, workload
from tests.testing.cluster.controllers.kit import Kit

APPS = "apps/v1"
LABELS = {"app": "web"}
embedded_only = pytest.mark.parametrize("cluster", ["embedded"], indirect=True)


def template(image: str = "web:1", **annotations: str) -> dict[str, Any]:
    metadata: dict[str, Any] = {"labels": LABELS}
    if annotations:
        metadata["annotations"] = {f"simulate.pysedna.io/{k.replace('_', '-')}": v for k, v in annotations.items()}
    return {"metadata": metadata, "spec": {"containers": [{"name": "web", "image": image}]}}


def deployment(kit: Kit, replicas: int = 3, *, pod: dict[str, Any] | None = None, **spec: Any) -> Object:
    body = {"replicas": replicas, "selector": {"matchLabels": LABELS}, "template": pod or template(), **spec}
    return kit.create("Deployment", "web", api_version=APPS, spec=body)


def rolled_out(obj: Object | None) -> bool:
    assert obj is not None
    wanted, status = obj["spec"]["replicas"], obj.get("status") or {}
    numbers = [status.get(name, 0) for name in ("replicas", "updatedReplicas", "availableReplicas")]
    return status.get("observedGeneration") == obj.generation and numbers == [wanted] * 3


def wait_rolled_out(kit: Kit) -> Object:
    return kit.wait("Deployment", "web", rolled_out, api_version=APPS)


def active(kit: Kit) -> list[Object]:
    return [pod for pod in kit.list("Pod") if pod.deletion_timestamp is None]


def conditions(obj: Object) -> dict[str, tuple[str, str]]:
    return {
        condition["type"]: (condition["status"], condition.get("reason", ""))
        for condition in obj["status"]["conditions"]
    }


def patch(kit: Kit, change: dict[str, Any]) -> None:
    kit.client.resource(APPS, "Deployment").patch(f"{kit.namespace}/web", change)


def test_a_deleted_pod_is_replaced_by_one(kit: Kit) -> None:
    deployment(kit)
    wait_rolled_out(kit)
    victim = active(kit)[0]
    kit.delete("Pod", victim.name)
    kit.gone("Pod", victim.name)
    eventually(lambda: sum(map(_is_ready, active(kit))) == 3, "the pod is replaced")
    assert len(active(kit)) == 3


@pytest.mark.parametrize("replicas", [5, 1, 0])
def test_scaling_changes_the_number_and_nothing_else(kit: Kit, replicas: int) -> None:
    deployment(kit)
    before = {pod.uid for pod in active(kit)} if wait_rolled_out(kit) else set()
    patch(kit, {"spec": {"replicas": replicas}})
    wait_rolled_out(kit)
    after = {pod.uid for pod in eventually(lambda: len(active(kit)) == replicas and [*active(kit), None]) if pod}
    assert len(after & before) == min(replicas, 3)


def test_old_pods_serve_until_new_ones_are_ready(kit: Kit) -> None:
    deployment(kit, 2)
    wait_rolled_out(kit)
    before = {pod.uid for pod in active(kit)}
    patch(kit, {"spec": {"template": template("web:2", start_seconds="3600")}})
    stalled = kit.wait(
        "Deployment",
        "web",
        lambda obj: obj["status"]["observedGeneration"] == 2 and obj["status"].get("updatedReplicas") == 1,
        api_version=APPS,
    )
    assert stalled["status"]["availableReplicas"] == 2
    assert before < {pod.uid for pod in active(kit)}
    patch(kit, {"spec": {"template": template("web:3", start_seconds="0")}})
    assert conditions(wait_rolled_out(kit))["Available"][0] == "True"
    assert [pod["spec"]["containers"][0]["image"] for pod in active(kit)] == ["web:3"] * 2


def _is_ready(pod: Object) -> bool:
    found = (pod.get("status") or {}).get("conditions") or ()
    return any(condition["type"] == "Ready" and condition["status"] == "True" for condition in found)


def test_recreate_starts_nothing_before_the_old_pods_have_stopped(kit: Kit, client: Client) -> None:
    """The real controller waits for the terminal phase of an old pod, but not for the removal of the pod."""
    slow = template("web:1", stop_seconds="0.3")
    deployment(kit, 2, pod=slow, strategy={"type": "Recreate"})
    wait_rolled_out(kit)
    start = client.resource("v1", "Pod").list(namespace=kit.namespace)
    old = {pod.uid for pod in start.items}
    patch(kit, {"spec": {"template": template("web:2")}})
    fresh: set[str] = set()
    with client.resource("v1", "Pod").watch(namespace=kit.namespace, resource_version=start.resource_version) as stream:
        for event in stream:
            if event.type == "DELETED" or event.object.get("status", {}).get("phase") in ("Succeeded", "Failed"):
                old.discard(event.object.uid)
            if event.type == "ADDED":
                assert old == set()
                fresh.add(event.object.uid)
                if len(fresh) == 2:
                    break
    wait_rolled_out(kit)


def test_a_change_of_labels_of_the_deployment_rolls_nothing(kit: Kit) -> None:
    deployment(kit, 2)
    wait_rolled_out(kit)
    before = {pod.uid for pod in active(kit)}
    patch(kit, {"metadata": {"labels": {"team": "edge"}}})
    wait_rolled_out(kit)
    assert {pod.uid for pod in active(kit)} == before


def _waits_for_its_next_start(pod: Object) -> bool:
    containers = (pod.get("status") or {}).get("containerStatuses") or ()
    return any("waiting" in container["state"] and container["restartCount"] > 0 for container in containers)


@pytest.mark.slow
def test_crashing_pods_make_the_deployment_unavailable(kit: Kit) -> None:
    crashing = template("web:1", run_seconds="0", exit_code="1")
    deployment(kit, 1, pod=crashing)
    found = kit.wait(
        "Deployment",
        "web",
        lambda obj: obj.get("status", {}).get("unavailableReplicas") == 1 and obj["status"].get("conditions"),
        api_version=APPS,
    )
    assert conditions(found)["Available"][0] == "False"
    (pod,) = eventually(lambda: active(kit))
    crashed = kit.wait("Pod", pod.name, _waits_for_its_next_start)
    assert crashed["status"]["phase"] == "Running"
    assert crashed["status"]["containerStatuses"][0]["state"]["waiting"]["reason"] == "CrashLoopBackOff"


def test_a_paused_deployment_does_not_roll(kit: Kit) -> None:
    deployment(kit, 1)
    wait_rolled_out(kit)
    patch(kit, {"spec": {"paused": True, "template": template("web:2")}})
    for generation in (2, 3):  # the second status shows that the first reconcile has ended
        kit.wait(
            "Deployment", "web", lambda obj, n=generation: obj["status"]["observedGeneration"] >= n, api_version=APPS
        )
        patch(kit, {"spec": {"revisionHistoryLimit": generation}})
    assert {pod["spec"]["containers"][0]["image"] for pod in active(kit)} == {"web:1"}
    patch(kit, {"spec": {"paused": None}})
    wait_rolled_out(kit)
    assert {pod["spec"]["containers"][0]["image"] for pod in active(kit)} == {"web:2"}


@pytest.mark.parametrize("propagation", ["Background", "Foreground"])
def test_deleting_a_deployment_deletes_all_its_dependents(kit: Kit, propagation: str) -> None:
    deployment(kit)
    wait_rolled_out(kit)
    kit.delete("Deployment", "web", api_version=APPS, propagation=propagation)
    eventually(lambda: not kit.list("Pod"))


def test_no_pod_is_created_twice(kit: Kit, client: Client) -> None:
    """Each write triggers a reconcile at a time when the cache lacks the later ones."""
    pods = client.resource("v1", "Pod")
    start = pods.list(namespace=kit.namespace).resource_version
    deployment(kit, 20)
    wait_rolled_out(kit)
    kit.pod("end")
    with pods.watch(namespace=kit.namespace, resource_version=start) as stream:
        added = (event.object.name for event in stream if event.type == "ADDED")
        assert len([*takewhile(lambda name: name != "end", added)]) == 20


@embedded_only
def test_a_stateful_set_gets_numbered_pods_and_bound_claims(kit: Kit) -> None:
    spec = stateful_set(replicas=2, persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete"})["spec"]
    kit.create("StatefulSet", "my-db", api_version=APPS, spec=spec)
    kit.wait("StatefulSet", "my-db", lambda obj: readiness(obj).ready, api_version=APPS)
    assert [pod.name for pod in active(kit)] == ["my-db-0", "my-db-1"]
    kit.wait("PersistentVolumeClaim", "data-my-db-1", lambda obj: readiness(obj).ready)
    kit.client.resource(APPS, "StatefulSet").patch(f"{kit.namespace}/my-db", {"spec": {"replicas": 1}})
    kit.gone("PersistentVolumeClaim", "data-my-db-1")
    assert [obj.name for obj in (*kit.list("Pod"), *kit.list("PersistentVolumeClaim"))] == ["my-db-0", "data-my-db-0"]


@embedded_only
def test_a_daemon_set_follows_the_labels_of_nodes(kit: Kit, client: Client) -> None:
    def expect(*nodes: str) -> None:
        eventually(lambda: sorted(pod["spec"]["nodeName"] for pod in active(kit)) == [*nodes])

    def label(node: str, value: str | None) -> None:
        client.resource("v1", "Node").patch(node, {"metadata": {"labels": {kit.namespace: value}}})

    pod = template()
    pod["spec"]["nodeSelector"] = {kit.namespace: "yes"}
    kit.create("DaemonSet", "web", api_version=APPS, spec={"selector": {"matchLabels": LABELS}, "template": pod})
    eventually(lambda: len(client.resource("v1", "Node").list().items) == 2)
    label("n1", "yes")
    expect("n1")
    label("n2", "yes")
    expect("n1", "n2")
    label("n1", None)
    expect("n2")


@embedded_only
def test_a_refused_pod_is_reported_in_an_event(kit: Kit) -> None:
    kit.create("StatefulSet", "x" * 63, api_version=APPS, spec=stateful_set()["spec"])  # too long for a label
    (event,) = eventually(lambda: kit.list("Event"))
    assert (event["reason"], event["involvedObject"]["kind"]) == ("FailedCreate", "StatefulSet")


@pytest.mark.slow
@embedded_only
@pytest.mark.parametrize("kind", ["Deployment", "StatefulSet", "DaemonSet"])
def test_kubectl_restarts_and_scales_a_workload(kit: Kit, cluster: LocalCluster, tmp_path: Path, kind: str) -> None:
    kubectl, name = partial(Kubectl(Path(cluster.kubeconfig), tmp_path), "-n", kit.namespace), f"{kind}/db"
    kit.create(kind, "db", api_version=APPS, spec=workload(kind)["spec"])
    if kind != "DaemonSet":
        kubectl("scale", name, "--replicas=2")
    kubectl("rollout", "status", name)
    before = {pod.uid for pod in active(kit)}
    kubectl("rollout", "restart", name)
    kubectl("rollout", "status", name)
    after = {pod.uid for pod in active(kit) if _is_ready(pod)}
    assert (len(before), len(after), before & after) == (2, 2, set())
    assert kubectl("get", name, "--no-headers").split()[1] in ("2", "2/2")
