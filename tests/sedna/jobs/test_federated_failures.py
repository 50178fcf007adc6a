"""A federated learning job that meets bad input, rejections, missing things, and hands on its children."""

import pytest

from informers.errors import AlreadyExistsError, ForbiddenError, InvalidError, ServiceUnavailableError
from pysedna.controller import TemporaryError
from tests.sedna.jobs import make, world
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene


@pytest.mark.parametrize("missing", ["model", "data-1"])
def test_a_job_waits_for_a_missing_dependency_and_continues_when_it_appears(
    federated_scene: FederatedScene, missing: str
) -> None:
    scene = federated_scene
    scene.references(missing)
    scene.job()
    scene.settle()
    assert scene.pods() == {}
    waiting = scene.condition("Pending")
    assert (waiting["status"], missing in waiting["message"]) == ("True", True)
    assert scene.status()["phase"] == "Pending"
    assert len([event for event in scene.recorder.events if event.type == "Warning"]) == 1
    scene.references(*({"model", "data-0", "data-1"} - {missing}))
    scene.settle()
    assert sorted(scene.pods()) == NAMES
    assert scene.condition("Pending")["status"] == "False"


def test_a_job_waits_for_a_secret_that_a_dataset_names_and_copies_nothing_of_it(scene: FederatedScene) -> None:
    scene.cluster.patch(world.DATASET, "data-0", {"spec": {"url": "s3://bucket/d.csv", "credentialName": "keys"}})
    scene.job()
    scene.settle()
    assert scene.condition("Pending")["reason"] == "SecretNotFound"
    secret = make.secret("keys")
    scene.cluster.create({**secret, "data": {"ACCESS_KEY_ID": "czNjcmV0", "SECRET_ACCESS_KEY": "czNjcmV0"}})
    scene.settle()
    assert scene.condition("Pending")["reason"] == "SecretInvalid"
    scene.cluster.patch(world.SECRET, "keys", {"metadata": {"annotations": {"s3-endpoint": "store"}}})
    scene.settle()
    assert sorted(scene.pods()) == NAMES
    assert "czNjcmV0" not in str(scene.cluster.all(world.POD))
    assert "s3cret" not in str(scene.cluster.all(world.POD))


def test_a_foreign_pod_with_a_workers_name_stays_and_the_job_continues_when_it_is_gone(
    scene: FederatedScene,
) -> None:
    metadata = {"name": "defects-train-0", "namespace": "ns"}
    scene.cluster.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": world.POD_SPEC})
    scene.settle()
    foreign = scene.pods()["defects-train-0"]
    scene.job()
    scene.settle()
    assert scene.pods()["defects-train-0"] == foreign
    assert scene.condition("Pending")["reason"] == "NameTaken"
    scene.cluster.delete(world.POD, "defects-train-0", grace=0)
    scene.settle()
    assert sorted(scene.pods()) == NAMES
    assert scene.condition("Pending")["status"] == "False"


def test_a_pod_with_the_labels_of_a_job_but_no_owner_reference_is_left_alone(running: FederatedScene) -> None:
    copy = running.pods()["defects-train-0"]
    metadata = {"name": "lookalike", "namespace": "ns", "labels": copy["metadata"]["labels"]}
    running.cluster.create({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": copy["spec"]})
    lookalike = running.pods()["lookalike"]
    running.edit("16")
    running.settle(kubelets=False)
    assert running.pods()["lookalike"] == lookalike


@pytest.mark.parametrize("key", ["name", "uid", "worker-type", "spec-hash"])
def test_a_worker_whose_labels_are_taken_away_is_replaced_and_the_others_run_on(
    running: FederatedScene, key: str
) -> None:
    old = running.pods()
    label = f"federatedlearningjob.sedna.io/{key}"
    running.cluster.patch(world.POD, "defects-aggregation-0", {"metadata": {"labels": {label: None}}})
    running.settle()
    new = running.pods()
    assert sorted(new) == NAMES
    assert label in new["defects-aggregation-0"]["metadata"]["labels"]
    changed = [name for name in NAMES if new[name]["metadata"]["uid"] != old[name]["metadata"]["uid"]]
    assert changed == ["defects-aggregation-0"]


def test_a_mark_of_a_generation_that_does_not_exist_keeps_no_worker_from_being_replaced(
    running: FederatedScene,
) -> None:
    mark = {"metadata": {"annotations": {"sedna.io/job-generation": "99"}}}
    for kind, name in ((world.POD, "defects-train-1"), (world.SERVICE, "defects-aggregation")):
        running.cluster.patch(kind, name, mark)
    running.cluster.patch(world.SERVICE, "defects-aggregation", {"spec": {"selector": {"app": "other"}}})
    running.edit("16")
    running.settle()
    assert [running.environment(name, "batch_size") for name in NAMES[1:]] == ["16", "16"]
    service = running.cluster.find(world.SERVICE, "defects-aggregation")
    assert service is not None
    assert "app" not in service["spec"]["selector"]


def test_a_rejected_pod_is_reported_with_the_servers_message_and_the_others_are_created(scene: FederatedScene) -> None:
    scene.job()
    scene.manager.pull_all()
    scene.manager.fail_next = InvalidError("spec.containers[0].image: Required value")
    scene.manager.drain()
    rejected = scene.condition("Pending")
    assert rejected["reason"] == "WorkerRejected"
    assert "spec.containers[0].image: Required value" in rejected["message"]
    assert len(scene.pods()) == 3, "the rejected one was the Service"


def test_a_failed_write_is_tried_again_and_never_swallowed(scene: FederatedScene) -> None:
    scene.job()
    scene.manager.pull_all()
    scene.manager.fail_next = ServiceUnavailableError("try later")
    scene.manager.begin()
    while scene.manager.step():
        pass
    (error,) = scene.manager.errors
    assert "try later" in str(error)
    assert scene.status()["observedGeneration"] == 0, "the spec is not carried out yet"
    scene.settle()
    assert sorted(scene.pods()) == NAMES
    assert scene.status()["observedGeneration"] == 1


def test_a_name_conflict_that_has_vanished_on_lookup_is_not_a_failure(running: FederatedScene) -> None:
    running.cluster.delete(world.POD, "defects-train-0", grace=0)
    running.manager.pull_all()
    running.manager.fail_next = AlreadyExistsError("object is being deleted")
    running.manager.begin()
    while running.manager.step():
        pass
    assert running.manager.errors == []
    running.settle()
    assert sorted(running.pods()) == NAMES


def test_an_exceeded_quota_is_reported_and_retried(scene: FederatedScene) -> None:
    scene.job()
    scene.manager.pull_all()
    scene.manager.fail_next = ForbiddenError("exceeded quota: pods=0")
    scene.manager.begin()
    while scene.manager.step():
        pass
    assert scene.condition("Pending")["reason"] == "WorkerRejected"
    (error,) = scene.manager.errors
    assert isinstance(error, TemporaryError), "a trace in the log would tell nobody anything"


def test_a_terminating_namespace_is_not_reported_as_a_problem(scene: FederatedScene) -> None:
    scene.job()
    scene.manager.pull_all()
    terminating = {"causes": [{"reason": "NamespaceTerminating"}]}
    scene.manager.fail_next = ForbiddenError("namespace is being terminated", details=terminating)
    scene.manager.begin()
    while scene.manager.step():
        pass
    assert scene.condition("Pending") == {}
    assert scene.manager.errors == []


def test_an_unreadable_job_that_passed_the_schema_gets_a_condition_and_blocks_no_other_job(
    scene: FederatedScene,
) -> None:
    manifest = make.federated_manifest("odd")
    manifest["metadata"] = {"name": "odd", "namespace": "ns"}
    manifest["spec"]["trainingWorkers"] = "all of them"
    scene.cluster.create(manifest)
    scene.job()
    scene.settle()
    assert scene.condition("Pending", "odd")["reason"] == "InvalidSpec"
    assert "$.spec.trainingWorkers" in scene.condition("Pending", "odd")["message"]
    assert sorted(scene.pods()) == NAMES
    assert scene.manager.errors == []


def test_a_template_that_passed_an_older_definition_gets_a_condition_and_blocks_no_other_job(
    scene: FederatedScene,
) -> None:
    manifest = make.federated_manifest("odd")
    manifest["metadata"] = {"name": "odd", "namespace": "ns"}
    manifest["spec"]["trainingWorkers"][1]["template"]["spec"]["containers"][0]["env"] = "batch_size=32"
    scene.cluster.create(manifest)
    scene.job()
    scene.settle()
    said = scene.condition("Pending", "odd")
    assert said["reason"] == "InvalidSpec"
    assert "$.spec.trainingWorkers[1]" in said["message"]
    assert "template.spec.containers[0].env" in said["message"]
    assert sorted(scene.pods()) == NAMES
    assert scene.manager.errors == []


def test_a_job_that_becomes_invalid_keeps_the_workers_it_has(running: FederatedScene) -> None:
    before = running.pods()
    running.cluster.patch(world.FL, "defects", {"spec": {"trainingWorkers": []}})
    running.settle()
    assert running.pods() == before
    assert running.condition("Pending")["reason"] == "NoTrainingWorkers"


def test_a_running_job_does_not_become_pending_when_its_model_is_deleted(running: FederatedScene) -> None:
    running.cluster.delete(world.MODEL, "model")
    running.settle()
    assert running.condition("Pending") == {}
