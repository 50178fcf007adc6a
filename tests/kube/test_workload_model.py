"""The model of workloads against kube-controller-manager. The test plays only the kubelet.

A history is a manifest and then steps: a patch of its spec, or the name of a pod to delete. After each, the real
controllers must get to the state in which the model rests. If they went on from there, the order of events shows it.
"""

import time
from collections.abc import Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import suppress

import pytest

from informers import Client, NotFoundError, ObjectKey
from informers.kinds import NAMESPACE, POD
from informers.objects.views import Json
from pysedna.controller import readiness
from pysedna.testing import ControlPlane
from pysedna.testing.apiserver import workloads
from pysedna.testing.apiserver.workloads import BROKEN
from pysedna.testing.convergence import node
from tests.support.waiting import eventually
from tests.support.workloads import empty_world, job, settle, stateful_set, template, workload

pytestmark = pytest.mark.kube

CONTROLLERS = [
    f"{name}-controller"
    for name in (
        "statefulset",
        "deployment",
        "replicaset",
        "job",
        "garbage-collector",
        "persistentvolumeclaim-protection",
    )
]
COUNTS = (
    *("replicas", "readyReplicas", "availableReplicas", "unavailableReplicas", "updatedReplicas", "currentReplicas"),
    *("active", "succeeded", "failed"),
)
GOOD, BAD = {"template": template("db:2")}, {"template": template(BROKEN)}
SCALE = [{"replicas": 3}, {"replicas": 1}]
HISTORIES: dict[str, tuple[Json, Sequence[Json | str]]] = {
    "ordered-scale": (stateful_set(replicas=1), SCALE),
    "ordered-rollback": (stateful_set(replicas=2), [GOOD, BAD, GOOD, "db-1"]),
    "parallel": (stateful_set(replicas=2, podManagementPolicy="Parallel"), [GOOD, BAD, GOOD, {"replicas": 0}]),
    "on-delete": (stateful_set(replicas=2, updateStrategy={"type": "OnDelete"}), [GOOD, "db-0", "db-1"]),
    "when-scaled": (
        stateful_set(replicas=2, persistentVolumeClaimRetentionPolicy={"whenScaled": "Delete"}),
        [{"replicas": 1}],
    ),
    "deployment-scale": (workload("Deployment", replicas=1), SCALE),
    # The model has no deadline: a rollout fails as soon as a pod does.
    "deployment-rollback": (workload("Deployment", replicas=2, progressDeadlineSeconds=1), [GOOD, BAD, GOOD]),
    "job-succeeds": (job("db:1"), []),
    "job-fails": (job(BROKEN), []),
}


@pytest.fixture(scope="module")
def comparisons() -> Iterator[dict[str, Future[None]]]:
    """The histories run side by side, since the real controllers spend most of the time waiting."""
    with ControlPlane(controllers=CONTROLLERS) as plane, ThreadPoolExecutor(len(HISTORIES)) as pool:
        yield {name: pool.submit(compare, plane.client, name, *history) for name, history in HISTORIES.items()}


@pytest.mark.parametrize("history", HISTORIES)
def test_the_workload_model_matches_the_real_controllers(history: str, comparisons: dict[str, Future[None]]) -> None:
    comparisons[history].result()


def compare(real: Client, namespace: str, manifest: Json, steps: Sequence[Json | str]) -> None:
    world, kind = empty_world(), (manifest["apiVersion"], manifest["kind"])
    key, clients = ObjectKey(namespace, "db"), (world.client, real)
    starts = [client.resource(NAMESPACE).create({"metadata": {"name": namespace}}) for client in clients]
    for step in (manifest, *steps):
        for client in clients:
            if step is manifest:
                client.resource(kind).create(manifest | {"metadata": key._asdict()})
            elif isinstance(step, str):
                client.resource(POD).delete(ObjectKey(namespace, step))
            else:
                client.resource(kind).patch(key, {"spec": step})
        settle(world)
        run_pods_until(real, kind, key, observe(world.client, kind, key))
    if kind[1] == "StatefulSet":
        waits = "podManagementPolicy" not in manifest["spec"]
        modelled, actual = (
            events(client, namespace, start.resource_version, waits=waits)
            for client, start in zip(clients, starts, strict=True)
        )
        assert modelled == actual


def run_pods_until(real: Client, kind: tuple[str, str], key: ObjectKey, expected: Json) -> None:
    def has_arrived() -> bool:
        pods = [pod.to_dict() for pod in real.resource(POD).iterate(namespace=key.namespace)]
        moves = [*node.terminations(pods, time.time()), *node.moves(pods, time.time())]
        for move in moves:
            with suppress(NotFoundError):
                workloads.send(real, move)
        if not moves:
            actual = observe(real, kind, key)
            assert actual == expected, f"the real controllers have {actual}, and the model has {expected}"
        return not moves

    eventually(has_arrived, "the real controllers agree", interval=0.1, retry_on=(AssertionError,))


def observe(client: Client, kind: tuple[str, str], key: ObjectKey) -> Json:
    """Return what operators rely on."""
    obj = client.resource(kind).get(key).to_dict()
    status = obj.get("status", {})
    pods, claims = (
        [*client.resource("v1", name).iterate(namespace=key.namespace)] for name in ("Pod", "PersistentVolumeClaim")
    )
    return {
        "pods": sorted(
            (pod.name if kind[1] == "StatefulSet" else "", pod["spec"]["containers"][0]["image"], readiness(pod).state)
            for pod in pods
        ),
        "claims": sorted(claim.name for claim in claims),
        "counts": {name: status[name] for name in COUNTS if status.get(name)},
        "observed": status.get("observedGeneration"),
        "one revision": status.get("currentRevision") == status.get("updateRevision"),
        "readiness": readiness(obj).state,
    }


def events(client: Client, namespace: str, start: str, *, waits: bool) -> list[str]:
    """Return the creations and deletions of pods so far. With `waits`, also the events that a controller waits for."""
    pods, seen = client.resource(POD), dict[tuple[str, str], str]()
    pods.create({"metadata": {"name": "end", "namespace": namespace}, "spec": template("end")["spec"]})
    with pods.watch(namespace=namespace, resource_version=start) as stream:
        for event in stream:
            if event.type == "BOOKMARK":
                continue
            if (pod := event.object).name == "end":
                return [*seen.values()]
            facts = {"create": True, "delete": pod.deletion_timestamp}
            facts |= {"ready": readiness(pod).ready, "gone": event.type == "DELETED"} if waits else {}
            seen |= {(pod.uid, fact): f"{fact} {pod.name}" for fact, holds in facts.items() if holds}
    raise AssertionError("the watch has ended early")
