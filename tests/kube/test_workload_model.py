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
from tests.support.cluster import kubernetes_version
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
NEW_IN_1_37 = ("on-delete", "max-unavailable", "parallel-max-unavailable")
GOOD, BAD = {"template": template("db:2")}, {"template": template(BROKEN)}
SCALE = [{"replicas": 3}, {"replicas": 1}]


def max_unavailable(value: int | str) -> Json:
    return {"type": "RollingUpdate", "rollingUpdate": {"maxUnavailable": value}}


HISTORIES: dict[str, tuple[Json, Sequence[Json | str]]] = {
    "ordered-scale": (stateful_set(replicas=1), SCALE),
    "ordered-rollback": (stateful_set(replicas=2), [GOOD, BAD, GOOD, "db-1"]),
    "parallel": (stateful_set(replicas=2, podManagementPolicy="Parallel"), [GOOD, BAD, GOOD, {"replicas": 0}]),
    "on-delete": (stateful_set(replicas=2, updateStrategy={"type": "OnDelete"}), [GOOD, "db-0", "db-1"]),
    "max-unavailable": (stateful_set(replicas=4, updateStrategy=max_unavailable(2)), [GOOD, BAD]),
    "parallel-max-unavailable": (
        stateful_set(replicas=5, podManagementPolicy="Parallel", updateStrategy=max_unavailable("50%")),
        [BAD, GOOD],
    ),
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
def plane() -> Iterator[ControlPlane]:
    with ControlPlane(controllers=CONTROLLERS) as plane:
        yield plane


@pytest.fixture(scope="module")
def comparisons(plane: ControlPlane) -> Iterator[dict[str, Future[None]]]:
    """The histories run side by side, since the real controllers spend most of the time waiting."""
    is_current = kubernetes_version(plane.client) >= (1, 37)
    names = [name for name in HISTORIES if is_current or name not in NEW_IN_1_37]
    with ThreadPoolExecutor(len(names)) as pool:
        yield {name: pool.submit(compare, plane.client, name, *HISTORIES[name]) for name in names}


@pytest.mark.parametrize("history", HISTORIES)
def test_the_workload_model_matches_the_real_controllers(history: str, comparisons: dict[str, Future[None]]) -> None:
    if history not in comparisons:
        pytest.skip("the model imitates Kubernetes 1.37")
    comparisons[history].result()


def test_the_advice_for_a_stuck_rollout_names_the_pod_whose_deletion_helps(plane: ControlPlane) -> None:
    compare(plane.client, "stuck", stateful_set(replicas=3), [BAD, GOOD])
    stateful_sets = plane.client.resource("apps/v1", "StatefulSet")
    assert "if pod db-2 has an outdated revision" in readiness(stateful_sets.get("stuck/db")).message
    plane.client.resource(POD).delete("stuck/db-2")
    eventually(lambda: not play_kubelet(plane.client, "stuck") and readiness(stateful_sets.get("stuck/db")).ready)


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
    if kind[1] == "StatefulSet" and "max-unavailable" not in namespace:  # pods that roll together have no order
        waits = "podManagementPolicy" not in manifest["spec"]
        modelled, actual = (
            events(client, namespace, start.resource_version, waits=waits)
            for client, start in zip(clients, starts, strict=True)
        )
        assert modelled == actual


def play_kubelet(real: Client, namespace: str) -> bool:
    """Return whether there was anything to do."""
    pods = [pod.to_dict() for pod in real.resource(POD).iterate(namespace=namespace)]
    moves = [*node.terminations(pods, time.time()), *node.moves(pods, time.time())]
    for move in moves:
        with suppress(NotFoundError):
            workloads.send(real, move)
    return bool(moves)


def run_pods_until(real: Client, kind: tuple[str, str], key: ObjectKey, expected: Json) -> None:
    def has_arrived() -> bool:
        if play_kubelet(real, key.namespace):
            return False
        actual = observe(real, kind, key)
        assert actual == expected, f"the real controllers have {actual}, and the model has {expected}"
        return True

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
