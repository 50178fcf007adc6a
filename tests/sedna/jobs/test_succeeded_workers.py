"""A worker that has succeeded does not run again because its pod was deleted."""

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers.errors import InvalidError
from pysedna.sedna.jobs import reid
from pysedna.sedna.jobs.reconcile.succeeded_workers import Record, Success, decode, encode
from tests.sedna.jobs import make, world
from tests.sedna.jobs.batch_scene import REID, BatchScene
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene

AGGREGATOR, FIRST, SECOND = NAMES


@pytest.fixture
def batch(batch_scene: BatchScene) -> BatchScene:
    """A job with three completions, whose first worker has succeeded."""
    batch_scene.job(completions=3)
    batch_scene.end("reid-reid-0", "Succeeded")
    return batch_scene


def edit(scene: BatchScene, template: Any) -> None:
    scene.cluster.patch(REID, "reid", {"spec": {"template": template}})
    scene.settle()


def phases(scene: FederatedScene) -> list[str | None]:
    scene.settle()
    return [scene.pods().get(name, {}).get("status", {}).get("phase") for name in NAMES]


def succeed(scene: FederatedScene, name: str, *, delete: bool) -> None:
    scene.cluster.set_phase(name, "Succeeded")
    scene.settle()
    if delete:
        scene.cluster.delete(world.POD, name)
        scene.settle()


def restart_container(scene: FederatedScene, name: str | None = None) -> None:
    name = name or scene.pods()[AGGREGATOR]["spec"]["containers"][0]["name"]
    containers = [{"name": name, "restartCount": 1, "state": {"running": {}}}]
    scene.cluster.patch(world.POD, AGGREGATOR, {"status": {"containerStatuses": containers}}, subresource="status")


def test_three_completions_take_three_runs_although_each_pod_is_deleted(batch_scene: BatchScene) -> None:
    batch_scene.job(completions=3)
    for index in range(3):
        name = f"reid-reid-{index}"
        assert (batch_scene.pods(), batch_scene.status["succeeded"]) == ({name: "Running"}, index)
        batch_scene.end(name, "Succeeded")
        batch_scene.cluster.delete(world.POD, name)
        batch_scene.manager.restart()
        batch_scene.settle()
    assert (batch_scene.status["phase"], batch_scene.status["succeeded"]) == ("Succeeded", 3)


def test_the_record_needs_only_the_status_fields_of_sednas_own_crds(batch_scene: BatchScene) -> None:
    text = {"type": "string"}
    condition = {"type": "object", "properties": dict.fromkeys(("type", "status", "reason", "message"), text)}
    status = {"type": "object", "properties": {"conditions": {"type": "array", "items": condition}}}
    spec = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}
    schema = {"openAPIV3Schema": {"type": "object", "properties": {"spec": spec, "status": status}}}
    versions = [{"name": "v1alpha1", "served": True, "storage": True, "subresources": {"status": {}}, "schema": schema}]
    definitions = [{**each, "spec": {**each["spec"], "versions": versions}} for each in world.DEFINITIONS]
    batch_scene.cluster = world.Cluster(definitions=definitions)
    batch_scene.manager = world.HandManager(batch_scene.cluster, [reid.setup], recorder=batch_scene.recorder)
    batch_scene.job(completions=2)
    batch_scene.end("reid-reid-0", "Succeeded")
    batch_scene.cluster.delete(world.POD, "reid-reid-0")
    batch_scene.end("reid-reid-1", "Succeeded")
    assert batch_scene.condition("Completed")["status"] == "True"


def test_a_worker_that_has_succeeded_in_a_retry_does_not_run_again(batch_scene: BatchScene) -> None:
    batch_scene.job(completions=2)
    batch_scene.end("reid-reid-0", "Failed")
    batch_scene.end("reid-reid-0-1", "Succeeded")
    batch_scene.cluster.delete(world.POD, "reid-reid-0-1")
    batch_scene.end("reid-reid-1", "Succeeded")
    assert batch_scene.status["phase"] == "Succeeded"


def test_a_cached_job_that_lacks_the_record_starts_no_worker(batch_scene: BatchScene) -> None:
    batch_scene.job(completions=2, parallelism=2)
    leader = world.HandManager(batch_scene.cluster, [reid.setup], recorder=batch_scene.recorder)
    batch_scene.cluster.set_phase("reid-reid-0", "Succeeded")
    world.settle(batch_scene.cluster, leader)
    batch_scene.cluster.delete(world.POD, "reid-reid-0")
    batch_scene.manager.pull(world.POD)  # but not the job, whose status the other manager has written
    batch_scene.manager.drain()
    assert batch_scene.pods() == {"reid-reid-1": "Running"}


def test_an_edit_runs_all_workers_again_and_so_does_the_way_back(batch: BatchScene) -> None:
    for template in ({"spec": world.POD_SPEC}, make.template()):
        edit(batch, template)
        assert (batch.pods(), batch.status["succeeded"]) == ({"reid-reid-0": "Running"}, 0)


def test_undoing_a_rejected_edit_loses_no_success(batch: BatchScene) -> None:
    batch.manager.fault = lambda verb, kind, key: InvalidError("denied") if verb == "post" else None
    edit(batch, {"spec": world.POD_SPEC})
    batch.end("reid-reid-1", "Succeeded")
    batch.cluster.delete(world.POD, "reid-reid-0")
    batch.settle()
    assert (batch.status["reason"], batch.status["succeeded"]) == ("WorkerRejected", 2)
    batch.cluster.delete(world.POD, "reid-reid-1")
    batch.manager.fault = lambda verb, kind, key: None
    edit(batch, make.template())
    assert batch.pods() == {"reid-reid-2": "Running"}


def test_an_unreadable_record_stays_and_no_worker_starts_until_it_is_removed(batch: BatchScene) -> None:
    others = [each for each in batch.status["conditions"] if each["type"] != "WorkersSucceeded"]
    damaged = {**batch.condition("WorkersSucceeded"), "message": "a later format"}
    batch.cluster.patch(REID, "reid", {"status": {"conditions": [*others, damaged]}}, subresource="status")
    batch.cluster.delete(world.POD, "reid-reid-0")
    batch.end("reid-reid-1", "Succeeded")
    assert (batch.pods(), batch.condition("WorkersSucceeded")) == ({"reid-reid-1": "Succeeded"}, damaged)
    assert batch.condition("Stalled")["reason"] == "RecordUnreadable"
    batch.cluster.patch(REID, "reid", {"status": {"conditions": others}}, subresource="status")
    batch.settle()
    assert batch.pods()["reid-reid-0"] == "Running"


def test_a_trainer_does_not_run_again_while_its_aggregation_worker_keeps_running(running: FederatedScene) -> None:
    succeed(running, FIRST, delete=True)
    running.cluster.delete(world.POD, SECOND)
    restart_container(running, "sidecar")
    assert phases(running) == ["Running", None, "Running"]
    for name in (SECOND, AGGREGATOR):
        succeed(running, name, delete=True)
    assert (running.status()["phase"], running.status()["succeeded"]) == ("Succeeded", 3)


@pytest.mark.parametrize("delete", [True, False])
@pytest.mark.parametrize("restarted", ["pod", "container"])
def test_an_aggregation_worker_that_starts_again_gets_all_trainers(
    running: FederatedScene, restarted: str, delete: bool
) -> None:
    succeed(running, FIRST, delete=delete)
    if restarted == "pod":
        running.cluster.delete(world.POD, AGGREGATOR)
    else:
        restart_container(running)
    assert (phases(running), running.status()["succeeded"]) == (["Running"] * 3, 0)
    succeed(running, FIRST, delete=True)
    assert phases(running) == ["Running", None, "Running"]


def test_a_trainer_waits_for_the_new_aggregation_worker_before_it_runs_again(running: FederatedScene) -> None:
    succeed(running, FIRST, delete=False)
    running.manager.fault = lambda verb, kind, key: InvalidError("denied") if verb == "create" else None
    running.cluster.delete(world.POD, AGGREGATOR)
    running.pass_time(5)
    assert running.pods()[FIRST]["status"]["phase"] == "Succeeded"


def test_an_aggregation_worker_that_has_succeeded_runs_again_only_for_a_new_trainer(running: FederatedScene) -> None:
    succeed(running, FIRST, delete=True)
    succeed(running, AGGREGATOR, delete=True)
    assert phases(running) == [None, None, "Running"]
    running.cluster.delete(world.POD, SECOND)
    assert phases(running) == ["Running"] * 3


@given(
    st.sets(
        st.builds(Success, st.sampled_from(["0a", "0b-1c"]), st.sampled_from(["a", "coordinator"]), st.integers(0, 9)),
        min_size=1,
    ),
    st.sampled_from([None, "absent", "uid-1/2"]),
)
def test_a_record_is_read_as_it_was_written(successes: set[Success], start: str | None) -> None:
    assert decode(encode(Record(successes, start))) == Record(successes, start)


@pytest.mark.parametrize("text", ["", "a 0", "a 2-1 (spec 0a)", "a 0-999999999999 (spec 0a)", "a 0 (spec 0a); more"])
def test_a_damaged_record_is_an_error(text: str) -> None:
    with pytest.raises(ValueError, match=r"expected|invalid range"):
        decode(text)
