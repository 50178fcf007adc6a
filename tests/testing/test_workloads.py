"""The parts of the model of workloads that tests/kube/test_workload_model.py does not compare with a real cluster."""

import pytest

from informers import ObjectKey
from informers.kinds import POD
from informers.objects.views import Json
from pysedna.controller import readiness
from pysedna.testing.apiserver import workloads
from pysedna.testing.apiserver.workloads import BROKEN
from pysedna.testing.convergence.world import World
from tests.support.workloads import empty_world, job, settle, stateful_set, template, workload

KEY = ObjectKey("default", "db")
NOWHERE = template("db:1", nodeSelector={"disk": BROKEN})


def play(manifest: Json, *patches: Json) -> World:
    world = empty_world()
    resource = world.client.resource(manifest["apiVersion"], manifest["kind"])
    resource.create(manifest | {"metadata": KEY._asdict()})
    settle(world)
    for patch in patches:
        resource.patch(KEY, {"spec": patch})
        settle(world)
    return world


def pod(spec: Json) -> Json:
    return {"apiVersion": "v1", "kind": "Pod", "spec": spec["spec"]}


NEW, BAD = {"template": template("db:2")}, {"template": template(BROKEN)}
RESTS: dict[str, tuple[list[Json], str, list[str]]] = {
    "pod": ([pod(template("db:1"))], "Ready", ["db:1"]),
    "crashing pod": ([pod(template(BROKEN))], "Failed", [BROKEN]),
    "unschedulable pod": ([pod(NOWHERE)], "InProgress", ["db:1"]),
    "daemon set": ([workload("DaemonSet"), NEW], "Ready", ["db:2"]),
    "deployment": ([workload("Deployment", replicas=2), BAD], "Failed", ["db:1", "db:1", BROKEN]),
    "recreate": ([workload("Deployment", replicas=2, strategy={"type": "Recreate"}), BAD], "Failed", [BROKEN] * 2),
    "partition": (
        [stateful_set(replicas=2, updateStrategy={"rollingUpdate": {"partition": 1}}), NEW],
        "Ready",
        ["db:1", "db:2"],
    ),
    "completions": ([job("db:1", completions=2)], "Ready", ["db:1"] * 2),
    "suspended job": ([job("db:1", suspend=True)], "InProgress", []),
}


@pytest.mark.parametrize(("history", "state", "images"), RESTS.values(), ids=RESTS)
def test_a_workload_converges(history: list[Json], state: str, images: list[str]) -> None:
    objects = play(*history).objects()
    assert readiness(objects[0]).state == state
    assert [obj["spec"]["containers"][0]["image"] for obj in objects if obj["kind"] == "Pod"] == images


@pytest.mark.parametrize(("policy", "left"), [("Retain", ["data-db-0"]), ("Delete", [])])
def test_claims_outlive_their_stateful_set_unless_its_policy_deletes_them(policy: str, left: list[str]) -> None:
    world = play(stateful_set(persistentVolumeClaimRetentionPolicy={"whenDeleted": policy}))
    world.client.resource("apps/v1", "StatefulSet").delete(KEY)
    settle(world)
    assert [obj["metadata"]["name"] for obj in world.objects()] == left


def test_a_stateful_set_adopts_orphaned_pods() -> None:
    world = play(stateful_set())
    sets, pods = world.client.resource("apps/v1", "StatefulSet"), world.client.resource(POD)
    before = pods.get("default/db-0").uid
    sets.delete(KEY, propagation="Orphan")
    settle(world)
    sets.create(stateful_set() | {"metadata": KEY._asdict()})
    settle(world)
    assert readiness(sets.get(KEY)).ready
    assert pods.get("default/db-0").uid == before


@pytest.mark.parametrize(("policy", "blocking"), [("OrderedReady", ["db-0"]), ("Parallel", [])])
def test_only_an_ordered_stateful_set_is_blocked_after_a_rollback(policy: str, blocking: list[str]) -> None:
    objects = play(stateful_set(podManagementPolicy=policy), BAD, NEW).objects()
    assert [pod["metadata"]["name"] for pod in workloads.blocking_pods(objects)] == blocking
