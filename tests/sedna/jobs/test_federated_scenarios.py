"""A federated learning job under the production wiring, step by step, against the API server's own store."""

import pytest

from pysedna.sedna.edge import Key
from pysedna.sedna.jobs import federated_learning
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene

JOB = Key("federatedlearningjob", "ns", "defects")


def finish(scene: FederatedScene) -> None:
    for name in NAMES:
        scene.cluster.set_phase(name, "Succeeded")
    scene.settle()
    assert scene.status()["phase"] == "Succeeded"


def test_a_job_gets_all_its_workers_and_reports_them_in_its_status(running: FederatedScene) -> None:
    status = running.status()
    assert (status["phase"], status["active"], status["succeeded"], status["failed"]) == ("Running", 3, 0, 0)
    assert status["observedGeneration"] == 1
    assert running.condition("Training")["status"] == "True"
    assert running.cluster.find(world.SERVICE, "defects-aggregation") is not None


def test_a_worker_deleted_twice_in_a_row_is_recreated_once(running: FederatedScene) -> None:
    for _ in range(2):
        running.cluster.delete(world.POD, "defects-train-1", grace=0)
        running.manager.pull_all()
        running.manager.drain()
    running.settle()
    assert sorted(running.pods()) == NAMES


def test_deleting_an_unknown_pod_is_no_error(running: FederatedScene) -> None:
    metadata = {"name": "x", "namespace": "ns"}
    running.cluster.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": world.POD_SPEC})
    running.settle()
    writes = len(running.manager.client.writes)
    running.cluster.delete(world.POD, "x", grace=0)
    running.settle()
    assert running.manager.errors == []
    assert len(running.manager.client.writes) == writes


def test_deleting_a_worker_that_is_already_gone_is_not_an_error(running: FederatedScene) -> None:
    running.edit("16")
    running.manager.pull_all()
    running.cluster.delete(world.POD, "defects-train-0", grace=0)
    running.settle()
    assert running.manager.errors == []
    assert sorted(running.pods()) == NAMES


def test_an_updated_job_gets_workers_with_the_new_parameters_and_the_old_ones_are_gone_first(
    running: FederatedScene,
) -> None:
    running.edit("16")
    running.manager.pull_all()
    running.manager.drain()
    for pod in running.pods().values():
        assert "deletionTimestamp" in pod["metadata"], "nothing of the new spec beside the old one"
    running.cluster.stop_pod("defects-train-0")
    running.manager.pull_all()
    running.manager.drain()
    assert sorted(running.pods()) == ["defects-aggregation-0", "defects-train-1"], "the whole job is waited for"
    running.settle()
    assert sorted(running.pods()) == NAMES
    assert {running.environment(f"defects-train-{index}", "batch_size") for index in (0, 1)} == {"16"}


def test_changes_of_labels_status_models_and_datasets_replace_nothing(running: FederatedScene) -> None:
    before = {name: pod["metadata"]["uid"] for name, pod in running.pods().items()}
    running.cluster.patch(world.FL, "defects", {"metadata": {"labels": {"a": "b"}}})
    running.cluster.patch(world.FL, "defects", {"status": {"active": 99}}, subresource="status")
    running.cluster.patch(world.MODEL, "model", {"spec": {"url": "/elsewhere/m.pb"}})
    running.cluster.patch(world.DATASET, "data-0", {"spec": {"url": "/elsewhere/d.csv"}})
    running.settle()
    assert {name: pod["metadata"]["uid"] for name, pod in running.pods().items()} == before
    assert running.status()["active"] == 3


@pytest.mark.parametrize("lost", ["defects-train-0", "defects-aggregation-0"])
def test_a_healed_worker_gets_the_inputs_with_which_the_run_started(running: FederatedScene, lost: str) -> None:
    before = running.pods()[lost]
    running.cluster.patch(world.MODEL, "model", {"spec": {"url": "/elsewhere/m.pb"}})
    running.cluster.patch(world.DATASET, "data-0", {"spec": {"url": "/elsewhere/d.csv"}})
    running.cluster.delete(world.POD, lost)
    running.manager.restart()
    running.settle()
    assert running.pods()[lost]["metadata"]["uid"] != before["metadata"]["uid"]
    assert running.pods()[lost]["spec"] == before["spec"]
    assert "Model model, Dataset data-0" in running.condition("InputsChanged")["message"]
    running.edit("16")  # a new run
    running.settle()
    assert running.environment(lost, "MODEL_URL") == "/home/data/elsewhere/m.pb"
    assert running.condition("InputsChanged")["status"] == "False"


def test_a_trainer_is_placed_on_the_node_of_its_dataset_or_the_status_warns(scene: FederatedScene) -> None:
    manifest = make.federated_manifest() | {"metadata": {"name": "defects", "namespace": "ns"}}
    for worker, node in zip(manifest["spec"]["trainingWorkers"], (None, "edge-2"), strict=True):
        worker["template"] = make.template(node=node)
    scene.cluster.create(manifest)
    scene.settle()
    assert scene.pods()["defects-train-0"]["spec"]["nodeName"] == "edge-0"
    message = "pod defects-train-1 is on node edge-2, but Dataset data-1 is on node edge-1"
    assert scene.condition("AwayFromDataset")["message"] == message


def test_an_edit_of_one_job_touches_no_pod_of_another(running: FederatedScene) -> None:
    running.job("other")
    running.settle()
    others = {name: pod for name, pod in running.pods().items() if name.startswith("other")}
    running.edit("16")
    running.settle()
    assert len(others) == 3
    assert {name: pod for name, pod in running.pods().items() if name.startswith("other")} == others
    assert running.environment("other-train-0", "AGG_IP") == "other-aggregation.ns"


def test_a_finished_job_is_not_run_again_when_its_pods_go_away(running: FederatedScene) -> None:
    finish(running)
    for name in NAMES:
        running.cluster.delete(world.POD, name)
    running.settle()
    assert running.pods() == {}
    assert (running.status()["phase"], running.status()["succeeded"]) == ("Succeeded", 3)


def test_an_edit_of_a_finished_job_after_a_restart_is_answered_by_a_condition(running: FederatedScene) -> None:
    finish(running)
    running.manager.restart()
    running.edit("16")
    running.settle()
    assert running.condition("SpecChanged")["reason"] == "JobFinished"
    assert [str(event).split()[1] for event in running.recorder.events].count("JobFinished") == 1
    assert {running.environment(f"defects-train-{index}", "batch_size") for index in (0, 1)} == {"32"}
    assert running.manager.errors == []


def test_a_failed_worker_ends_the_job_and_the_other_workers_are_stopped(running: FederatedScene) -> None:
    running.cluster.set_phase("defects-train-0", "Failed")
    running.settle()
    assert running.status()["phase"] == "Failed"
    assert list(running.pods()) == ["defects-train-0"]
    assert "defects-train-0" in running.condition("Failed")["message"]


def test_trainers_are_stopped_when_the_aggregation_worker_completes_the_job(running: FederatedScene) -> None:
    running.cluster.set_phase("defects-aggregation-0", "Succeeded")
    running.settle()
    assert running.status()["phase"] == "Running"
    policy = {"sedna.io/completion-policy": "AggregationWorker"}
    running.cluster.patch(world.FL, "defects", {"metadata": {"annotations": policy}})
    running.settle()
    assert list(running.pods()) == ["defects-aggregation-0"]
    assert [running.status()[field] for field in ("phase", "active", "succeeded", "failed")] == ["Succeeded", 0, 1, 0]


def test_a_worker_that_the_kubelet_marks_failed_while_terminating_is_recreated(running: FederatedScene) -> None:
    running.cluster.delete(world.POD, "defects-train-0")
    running.cluster.set_phase("defects-train-0", "Failed")
    running.settle()
    assert running.status()["phase"] == "Running"
    assert sorted(running.pods()) == NAMES


@pytest.mark.parametrize("propagation", ["Background", "Foreground"])
def test_nothing_is_created_for_a_job_that_is_being_deleted_or_gone(running: FederatedScene, propagation: str) -> None:
    running.cluster.delete(world.FL, "defects", propagation=propagation)
    running.cluster.delete(world.POD, "defects-train-0")
    running.cluster.stop_pod("defects-train-0")
    running.manager.pull_all()
    running.manager.drain()
    assert "defects-train-0" not in running.pods()
    running.settle()
    assert running.pods() == {}
    assert running.cluster.find(world.FL, "defects") is None
    assert running.cluster.find(world.SERVICE, "defects-aggregation") is None


def test_nothing_is_created_for_a_job_that_was_deleted_a_moment_ago_although_the_cache_still_has_it(
    running: FederatedScene,
) -> None:
    running.cluster.delete(world.POD, "defects-train-0", grace=0)
    running.cluster.delete(world.FL, "defects", propagation="Foreground")
    running.manager.pull(world.POD)
    running.manager.drain()
    assert "defects-train-0" not in running.pods()


def test_a_recreated_job_starts_no_worker_while_one_of_the_old_job_may_run(
    running: FederatedScene,
) -> None:
    old = {pod["metadata"]["uid"] for pod in running.pods().values()}
    running.cluster.delete(world.FL, "defects")
    running.job(trainers=1)
    running.cluster.collect()
    for name in NAMES[:2]:  # all names that the new job wants
        running.cluster.stop_pod(name)
    running.manager.pull_all()
    running.manager.drain()
    assert list(running.pods()) == ["defects-train-1"]
    waiting = running.condition("Pending")
    assert waiting["reason"] == "OldWorkersRunning"
    assert "pod defects-train-1 is stopping on node edge-1" in waiting["message"]
    running.settle()
    assert sorted(running.pods()) == NAMES[:2]
    assert not old & {pod["metadata"]["uid"] for pod in running.pods().values()}


def test_a_job_takes_back_the_pods_that_its_predecessor_has_orphaned(running: FederatedScene) -> None:
    before = {pod["metadata"]["uid"] for pod in running.pods().values()}
    for name in NAMES:  # what --cascade=orphan does
        running.cluster.patch(world.POD, name, {"metadata": {"ownerReferences": None}})
    running.cluster.delete(world.FL, "defects")
    running.job()
    running.settle()
    assert {pod["metadata"]["uid"] for pod in running.pods().values() if pod["metadata"]["ownerReferences"]} == before
    (service,) = running.cluster.all(world.SERVICE)
    assert service["spec"]["selector"].items() <= running.pods()[NAMES[0]]["metadata"]["labels"].items()
    assert running.status()["phase"] == "Running"


def test_an_old_worker_that_is_missing_from_a_stale_cache_is_waited_for(scene: FederatedScene) -> None:
    late = world.HandManager(scene.cluster, [federated_learning.setup], recorder=FakeRecorder())
    scene.job()
    scene.settle()
    scene.cluster.delete(world.FL, "defects")
    scene.cluster.delete(world.POD, NAMES[0], grace=0)
    scene.job()
    late.pull(world.FL)
    late.drain()
    assert NAMES[0] not in scene.pods()


def test_a_worker_on_a_node_that_does_not_exist_keeps_the_job_pending_and_is_named(scene: FederatedScene) -> None:
    scene.job()
    scene.settle(kubelets=False)
    for name in NAMES[:2]:
        scene.cluster.set_phase(name, "Running")
    scene.cluster.offline.add("edge-1")
    scene.pass_time(31)
    scene.cluster.offline.clear()
    assert scene.status()["phase"] == "Pending"
    assert scene.condition("Training")["message"] == (
        "waiting for defects-train-1; "
        "node edge-1 has not accepted pod defects-train-1: check that the node exists and is ready"
    )
    collected = {"type": "DisruptionTarget", "status": "True", "reason": "DeletionByPodGC"}
    status = {"phase": "Failed", "conditions": [collected]}
    scene.cluster.patch(world.POD, NAMES[2], {"status": status}, subresource="status")
    scene.settle(kubelets=False)
    assert scene.status()["phase"] == "Pending", "the garbage collector of pods calls it failed and deletes it"
    scene.cluster.delete(world.POD, NAMES[2], grace=0)
    scene.settle()
    assert scene.status()["phase"] == "Running"


def test_a_job_says_which_old_pod_it_waits_for(running: FederatedScene) -> None:
    running.cluster.delete(world.POD, "defects-train-1")
    running.settle(kubelets=False)
    assert running.status()["phase"] == "Pending"
    assert "pod defects-train-1 is stopping on node edge-1" in running.condition("Training")["message"]


def test_conditions_that_others_add_meanwhile_are_never_lost(running: FederatedScene) -> None:
    running.cluster.set_phase("defects-train-0", "Pending")
    running.manager.pull_all()
    running.manager.begin()
    conditions = [*running.status()["conditions"], {"type": "Custom", "status": "True"}]
    running.cluster.patch(world.FL, "defects", {"status": {"conditions": conditions}}, subresource="status")
    while running.manager.step():
        pass
    assert running.condition("Custom")["status"] == "True"
    assert running.condition("Training")["status"] == "False"
    running.settle()
    assert running.manager.errors == []


def test_a_manager_restart_causes_no_writes_for_a_settled_job(running: FederatedScene) -> None:
    writes = len(running.manager.client.writes)
    running.manager.restart()
    running.settle()
    assert len(running.manager.client.writes) == writes


def test_a_job_stays_claimed_for_the_nodes_of_its_trainers_until_it_is_gone(running: FederatedScene) -> None:
    assert list(running.sink.claims[JOB]) == ["edge-0", "edge-1"]
    found = running.cluster.find(world.FL, "defects")
    assert found is not None
    workers = found["spec"]["trainingWorkers"]
    workers[1]["template"]["spec"]["nodeName"] = "edge-9"
    running.cluster.patch(world.FL, "defects", {"spec": {"trainingWorkers": workers}})
    running.settle()
    assert list(running.sink.claims[JOB]) == ["edge-0", "edge-9"]
    running.cluster.delete(world.FL, "defects", propagation="Foreground")
    running.manager.pull_all()
    running.manager.drain()
    assert list(running.sink.claims) == [JOB], "the workers still stop"
    running.settle()
    assert running.sink.claims == {}


def test_a_trainer_placed_by_the_scheduler_is_claimed_where_it_was_bound(scene: FederatedScene) -> None:
    manifest = make.federated_manifest(trainers=1)
    manifest["metadata"] = {"name": "defects", "namespace": "ns"}
    manifest["spec"]["trainingWorkers"][0]["template"] = make.template(nodeSelector={"site": "a"})
    scene.cluster.create(manifest)
    scene.settle()
    assert scene.sink.claims == {}
    scene.cluster.bind("defects-train-0", "edge-7")
    scene.settle()
    assert list(scene.sink.claims[JOB]) == ["edge-7"]


def test_a_manager_that_still_sees_the_old_pods_does_not_delete_the_new_ones_under_their_names(
    running: FederatedScene,
) -> None:
    late = world.HandManager(running.cluster, [federated_learning.setup], recorder=FakeRecorder())
    running.edit("16")
    running.settle()
    new = running.pods()
    late.pull(world.FL)
    late.drain()
    assert running.pods() == new
    assert ("delete", "Pod", "defects-train-0") in late.client.writes, "it tried, and the uid kept it from harm"


def test_a_manager_that_still_sees_the_old_job_leaves_the_new_pods_alone(running: FederatedScene) -> None:
    late = world.HandManager(running.cluster, [federated_learning.setup], recorder=FakeRecorder())
    running.edit("16")
    running.settle()
    new = running.pods()
    late.pull(world.POD)
    late.drain()
    assert running.pods() == new
    assert late.client.writes == []
    running.cluster.delete(world.POD, "defects-train-0", grace=0)
    late.pull(world.POD)
    late.drain()
    assert "defects-train-0" not in running.pods(), "nothing of the old spec comes back"


def test_the_harness_pauses_a_reconcile_before_each_api_call(scene: FederatedScene) -> None:
    scene.job()
    scene.manager.pull_all()
    calls = 0
    scene.manager.begin()
    while scene.manager.running is not None:
        assert len(scene.manager.client.writes) == max(0, calls - 2), "two reads, then one write a step"
        scene.manager.step()
        calls += 1
    assert calls == 7, "the job and its pods read again, a Service, three pods, the status"


def test_a_spec_that_is_changed_and_changed_back_waits_for_the_old_workers_too(running: FederatedScene) -> None:
    running.edit("16")
    running.manager.pull_all()
    running.manager.drain()
    running.cluster.stop_pod(NAMES[1])
    running.edit("32")
    running.settle(kubelets=False)
    assert sorted(running.pods()) == [NAMES[0], NAMES[2]], "the old workers are still stopping"
    running.settle()
    assert sorted(running.pods()) == NAMES
