"""ReidJobs and VideoAnalyticsJobs run like Kubernetes Jobs: completions, parallelism, retries, deadline and cleanup."""

from itertools import pairwise
from typing import Any

import pytest

from informers.errors import InternalError
from pysedna.sedna.jobs import video_analytics
from pysedna.sedna.jobs.reconcile import controller
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.batch_scene import REID, BatchScene

LONG_AGO = "2020-01-01T00:00:00Z"


@pytest.fixture
def scene(batch_scene: BatchScene) -> BatchScene:
    return batch_scene


def test_an_eviction_does_not_count_towards_the_backoff_limit(scene: BatchScene) -> None:
    scene.job(backoffLimit=0)
    evicted = {"status": {"phase": "Failed", "reason": "Evicted"}}
    scene.cluster.patch(world.POD, "reid-reid-0", evicted, subresource="status")
    scene.settle()
    assert (scene.pods(), scene.status["failed"]) == ({"reid-reid-0": "Running"}, 0)


def test_as_many_workers_run_at_once_as_parallelism_allows_until_all_have_succeeded(scene: BatchScene) -> None:
    scene.job(completions=3, parallelism=2)
    assert scene.pods() == {"reid-reid-0": "Running", "reid-reid-1": "Running"}
    scene.end("reid-reid-1", "Succeeded")
    assert scene.pods() == {"reid-reid-0": "Running", "reid-reid-1": "Succeeded", "reid-reid-2": "Running"}
    assert (scene.status["phase"], scene.status["active"], scene.status["succeeded"]) == ("Running", 2, 1)
    scene.end("reid-reid-0", "Succeeded")
    scene.end("reid-reid-2", "Succeeded")
    assert (scene.status["phase"], scene.status["succeeded"]) == ("Succeeded", 3)


def test_a_change_of_parallelism_replaces_no_worker(scene: BatchScene) -> None:
    scene.job(completions=2, parallelism=0)
    assert (scene.pods(), scene.status["phase"], scene.status["reason"]) == ({}, "Pending", "Suspended")
    scene.cluster.patch(REID, "reid", {"spec": {"parallelism": 1}})
    scene.settle()
    first = scene.cluster.find(world.POD, "reid-reid-0")
    scene.cluster.patch(REID, "reid", {"spec": {"parallelism": 2}})
    scene.settle()
    assert list(scene.pods()) == ["reid-reid-0", "reid-reid-1"]
    assert scene.cluster.find(world.POD, "reid-reid-0") == first


@pytest.mark.parametrize("completions", [{}, {"completions": 3}])
def test_a_parallelism_of_zero_loses_no_work(scene: BatchScene, completions: dict[str, int]) -> None:
    scene.job(parallelism=3, **completions)
    scene.end("reid-reid-0", "Succeeded")
    before = scene.cluster.all(world.POD)
    for parallelism in (0, 3):
        scene.cluster.patch(REID, "reid", {"spec": {"parallelism": parallelism}})
        scene.settle()
        assert scene.cluster.all(world.POD) == before
    assert scene.status["succeeded"] == 1


def test_a_job_whose_old_pods_still_run_after_a_mistaken_edit_is_not_suspended(scene: BatchScene) -> None:
    scene.job(completions=3, parallelism=2)
    scene.cluster.patch(REID, "reid", {"spec": {"template": {"spec": {"restartPolicy": "Always"}}}})
    scene.settle()
    assert (scene.status["active"], scene.condition("Running")["reason"]) == (2, "WorkersStarting")


def test_a_worker_is_tried_again_until_pods_have_failed_more_often_than_the_limit_allows(scene: BatchScene) -> None:
    scene.job(backoffLimit=2)
    scene.end("reid-reid-0", "Failed")
    assert scene.pods() == {"reid-reid-0": "Failed", "reid-reid-0-1": "Running"}
    assert (scene.status["phase"], scene.status["failed"]) == ("Running", 1)
    scene.cluster.delete(world.POD, "reid-reid-0-1")
    scene.manager.restart()
    scene.settle()
    assert scene.pods() == {"reid-reid-0": "Failed", "reid-reid-0-1": "Running"}, "a deleted pod is not a failed one"
    scene.end("reid-reid-0-1", "Failed")
    scene.end("reid-reid-0-2", "Failed")
    assert list(scene.pods()) == ["reid-reid-0", "reid-reid-0-1", "reid-reid-0-2"], "they are kept for their logs"
    status = scene.status
    assert (status["phase"], status["failed"], status["reason"]) == ("Failed", 3, "BackoffLimitExceeded")
    scene.cluster.delete(world.POD, "reid-reid-0")
    scene.settle()
    assert scene.status == status


def test_restarts_of_containers_count_as_retries(scene: BatchScene) -> None:
    scene.job(backoffLimit=2)
    containers = [{"name": "worker", "restartCount": 3, "state": {"running": {}}}]
    scene.cluster.patch(world.POD, "reid-reid-0", {"status": {"containerStatuses": containers}}, subresource="status")
    scene.settle()
    assert (scene.status["phase"], scene.status["reason"], scene.pods()) == ("Failed", "BackoffLimitExceeded", {})


@pytest.mark.parametrize("node_time", [LONG_AGO, "2099-01-01T00:00:00Z", None])
def test_the_next_attempt_waits_ten_seconds_and_then_twice_as_long(scene: BatchScene, node_time: str | None) -> None:
    scene.job()
    container = {"name": "worker", "state": {"terminated": {"exitCode": 1, "finishedAt": node_time}}}
    status = {"phase": "Failed", "containerStatuses": [container] if node_time else []}
    for name, delay, successor in (("reid-reid-0", 10, "reid-reid-0-1"), ("reid-reid-0-1", 20, "reid-reid-0-2")):
        scene.cluster.patch(world.POD, name, {"status": status}, subresource="status")
        scene.settle(delay - 2)
        assert successor not in scene.pods()
        scene.settle(4)
        assert successor in scene.pods()


def test_a_job_that_runs_too_long_has_failed_and_its_workers_are_stopped(scene: BatchScene) -> None:
    scene.job(activeDeadlineSeconds=3600)
    assert scene.status["phase"] == "Running"
    scene.cluster.patch(REID, "reid", {"status": {"startTime": LONG_AGO}}, subresource="status")
    scene.settle()
    assert (scene.status["phase"], scene.status["reason"], scene.pods()) == ("Failed", "DeadlineExceeded", {})


def test_a_finished_job_is_deleted_after_its_ttl(scene: BatchScene) -> None:
    scene.job(ttlSecondsAfterFinished=3600)
    scene.end("reid-reid-0", "Succeeded")
    conditions = [{**condition, "lastTransitionTime": LONG_AGO} for condition in scene.status["conditions"]]
    scene.cluster.patch(REID, "reid", {"status": {"conditions": conditions}}, subresource="status")
    scene.settle()
    assert scene.cluster.find(REID, "reid") is None
    assert scene.pods() == {}


def test_a_failed_deletion_of_an_expired_job_is_retried_with_backoff(scene: BatchScene) -> None:
    attempts: list[float] = []

    def fault(verb: str, kind: Any, key: Any) -> InternalError | None:
        if (verb, kind) != ("delete", REID):
            return None
        attempts.append(scene.manager.clock.now())
        return InternalError("etcd is down")

    scene.manager.fault = fault
    scene.job(ttlSecondsAfterFinished=0)
    scene.end("reid-reid-0", "Succeeded")
    for number in range(20):  # events do not shorten the wait
        scene.cluster.patch(REID, "reid", {"metadata": {"annotations": {"number": str(number)}}})
        scene.settle(10)
    assert [round(later - earlier) for earlier, later in pairwise(attempts)] == [1, 2, 4, 8, 16, 32, 60, 60]
    assert "etcd is down" in str(scene.manager.errors[0])
    scene.manager.fault = lambda verb, kind, key: None
    scene.settle(60)
    assert scene.cluster.find(REID, "reid") is None


def suspend(scene: BatchScene, value: bool, **more: Any) -> None:
    scene.cluster.patch(REID, "reid", {"spec": {"suspend": value, **more}})
    scene.settle()


def test_a_job_that_is_created_suspended_starts_when_it_is_resumed(scene: BatchScene) -> None:
    scene.job(suspend=True)
    assert (scene.pods(), scene.status["phase"], scene.status["reason"]) == ({}, "Pending", "Suspended")
    assert (scene.condition("Suspended")["status"], scene.condition("Stalled")) == ("True", {})
    assert "startTime" not in scene.status
    suspend(scene, False)
    assert (scene.pods(), scene.condition("Suspended")["status"]) == ({"reid-reid-0": "Running"}, "False")
    reasons = [event.reason for event in scene.recorder.events]
    assert reasons == ["SuccessfulCreate", "Suspended", "SuccessfulCreate", "Resumed"]  # the Service, and later the pod


@pytest.mark.parametrize("has_run", [False, True])
def test_a_suspended_job_has_its_service_and_gets_it_back(scene: BatchScene, has_run: bool) -> None:
    scene.job(suspend=not has_run)
    suspend(scene, True)
    (before,) = scene.cluster.all(world.SERVICE)
    scene.cluster.delete(world.SERVICE, before["metadata"]["name"])
    scene.settle()
    (after,) = scene.cluster.all(world.SERVICE)
    assert (after["spec"]["selector"], scene.pods()) == (before["spec"]["selector"], {})


def test_suspending_stops_the_running_workers_without_a_failure_and_keeps_the_successes(scene: BatchScene) -> None:
    scene.job(completions=3, parallelism=2, backoffLimit=0)
    scene.end("reid-reid-0", "Succeeded")
    suspend(scene, True)
    assert scene.pods() == {"reid-reid-0": "Succeeded"}
    assert [scene.status[name] for name in ("phase", "active", "succeeded", "failed")] == ["Pending", 0, 1, 0]
    scene.cluster.delete(world.POD, "reid-reid-0")
    suspend(scene, False)
    assert scene.pods() == {"reid-reid-1": "Running", "reid-reid-2": "Running"}


def test_the_deadline_does_not_pass_during_a_suspension_and_then_begins_again(scene: BatchScene) -> None:
    scene.job(activeDeadlineSeconds=100)
    suspend(scene, True)
    scene.settle(1000)
    suspend(scene, False)
    scene.settle(60)
    assert scene.status["phase"] == "Running"
    scene.settle(20)
    assert scene.status["reason"] == "DeadlineExceeded"


def test_a_job_that_was_suspended_while_the_manager_was_down_does_not_miss_its_deadline(scene: BatchScene) -> None:
    scene.job(activeDeadlineSeconds=100)
    scene.cluster.patch(REID, "reid", {"spec": {"suspend": True}})
    scene.manager.clock.advance(1000)
    scene.manager.restart()
    scene.settle()
    assert (scene.status["phase"], scene.status["reason"]) == ("Pending", "Suspended")


def test_a_job_with_a_mistake_in_its_spec_can_be_suspended_and_keeps_its_service(scene: BatchScene) -> None:
    scene.job()
    services = scene.cluster.all(world.SERVICE)
    suspend(scene, True, template={"spec": {"restartPolicy": "Always"}})
    assert (scene.pods(), scene.status["reason"], scene.cluster.all(world.SERVICE)) == ({}, "InvalidSpec", services)


def test_a_job_that_is_created_suspended_with_a_mistake_gets_no_service(scene: BatchScene) -> None:
    scene.job(suspend=True, template=make.template(restartPolicy="Always"))
    assert (scene.status["reason"], scene.cluster.all(world.SERVICE)) == ("InvalidSpec", [])


def test_a_suspended_job_gets_its_service_only_when_its_model_exists() -> None:
    cluster, kind = world.Cluster(), "VideoAnalyticsJob"
    manager = world.HandManager(cluster, [video_analytics.setup], recorder=FakeRecorder())
    metadata, spec = {"name": "a", "namespace": "ns"}, {**make.spec_of(kind), "suspend": True}
    cluster.create({"apiVersion": world.SEDNA, "kind": kind, "metadata": metadata, "spec": spec})
    world.pass_time(cluster, manager, 30)
    assert cluster.all(world.SERVICE) == []
    cluster.create(make.model(spec["model"]["name"]))
    world.pass_time(cluster, manager, 30)
    assert (len(cluster.all(world.SERVICE)), cluster.all(world.POD)) == (1, [])


def test_an_edit_of_a_suspended_job_is_not_sent_to_admission(scene: BatchScene) -> None:
    scene.job(completions=2, parallelism=2)
    scene.end("reid-reid-0", "Succeeded")
    requests = []
    scene.manager.fault = lambda verb, kind, key: requests.append((verb, kind))
    suspend(scene, True, template={"spec": {"containers": [{"name": "main", "image": "edited:2"}]}})
    assert (scene.pods(), scene.status["reason"]) == ({"reid-reid-0": "Succeeded"}, "Suspended")
    assert ("post", world.POD) not in requests  # a dry run


def test_a_suspended_job_does_not_count_as_crashing(scene: BatchScene, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.time", controller.time.time)  # the timestamps of conditions follow the scene's clock too
    scene.job(backoffLimit=10)
    for _ in range(4):
        scene.settle(60)
        scene.cluster.set_phase(next(name for name, phase in scene.pods().items() if phase == "Running"), "Failed")
    scene.settle(1)
    assert scene.condition("Crashing")["status"] == "True"
    suspend(scene, True)
    assert (scene.status["reason"], scene.condition("Crashing")) == ("Suspended", {})
