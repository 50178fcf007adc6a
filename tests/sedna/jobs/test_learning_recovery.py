"""Failures and outages cost a learning job no good model, and crash no local controller."""

from typing import Any

import pytest

from pysedna.sedna.edge import Key
from tests.sedna.jobs import make, world
from tests.sedna.jobs.learning_scene import URL, LearningScene, NewScene

pytestmark = pytest.mark.slow

INCREMENTAL, LIFELONG = "IncrementalLearningJob", "LifelongLearningJob"
BASE = {INCREMENTAL: "BASE_MODEL_URL", LIFELONG: "CLOUD_KB_INDEX"}
FIRST_MODEL, INITIAL_MODEL = "/home/data/output/train/1/model.pb", "/home/data/models/initial.pb"


def start(scene: LearningScene, **spec: Any) -> Any:
    scene.references()
    scene.samples(10)
    scene.create(**spec)
    return scene


def reach(scene: LearningScene, state: str, seconds: float = 200.0) -> None:
    scene.until(lambda: scene.state() == state, seconds)


def start_second_round(scene: LearningScene) -> Any:
    start(scene).until(lambda: scene.rounds() == 1)
    scene.samples(10)
    return scene


def start_with_remote_hot_updates(scene: LearningScene) -> Any:
    spec = make.spec_of(INCREMENTAL)["deploySpec"]
    spec["template"]["spec"]["nodeName"] = "edge-1"
    scene.start_in_store(deploySpec={**spec, "model": {"name": "model", "hotUpdateEnabled": True}})
    return scene


def next_base_model(scene: LearningScene) -> Any:
    reach(scene, "Train/Waiting")
    reach(scene, "Train/Running")
    return scene.environment("a-train-0").get(BASE[scene.kind[1]])


@pytest.mark.parametrize(
    ("kind", "models"),
    [
        (INCREMENTAL, []),
        (INCREMENTAL, [{"format": "onnx", "url": "/output/train/2/model.onnx"}]),
        (INCREMENTAL, [{"format": "pb", "url": "/output/train/2/model.pb", "device_soc_versions": ["other"]}]),
        (LIFELONG, []),
        (LIFELONG, [{"format": "pkl"}]),
    ],
)
def test_an_unusable_result_does_not_replace_the_last_good_one(
    learning_scene: NewScene, kind: str, models: Any
) -> None:
    scene = start_second_round(learning_scene(kind))
    scene.cluster.patch(world.MODEL, "little", {"spec": {"device_soc_versions": ["Ascend310"]}})
    reach(scene, "Train/Running")
    scene.report("edge-0", phase="train", status="completed", output={"models": models})
    reach(scene, "Train/Failed", 2)
    assert next_base_model(scene) == FIRST_MODEL


@pytest.mark.parametrize(
    ("kind", "begin", "expected"),
    [
        (INCREMENTAL, start, INITIAL_MODEL),
        (INCREMENTAL, start_second_round, FIRST_MODEL),
        (LIFELONG, start, None),
        (LIFELONG, start_second_round, FIRST_MODEL),
    ],
)
def test_a_repeated_round_does_not_train_on_its_own_output(
    learning_scene: NewScene, kind: str, begin: Any, expected: str | None
) -> None:
    scene = begin(learning_scene(kind))
    reach(scene, "Eval/Running")
    scene.cluster.set_phase("a-eval-0", "Failed")
    assert next_base_model(scene) == expected


def test_training_starts_from_the_initial_model_if_no_trained_one_has_its_format(learning_scene: NewScene) -> None:
    scene = start_second_round(learning_scene())
    scene.cluster.patch(world.MODEL, "little", {"spec": {"format": "onnx"}})
    assert next_base_model(scene) == INITIAL_MODEL


@pytest.mark.parametrize("kind", BASE)
def test_the_last_good_model_outlives_a_change_of_the_output_directory(learning_scene: NewScene, kind: str) -> None:
    scene = start_second_round(learning_scene(kind))
    scene.cluster.patch(scene.kind, "a", {"spec": {"outputDir": "/other"}})
    reach(scene, "Eval/Running")
    scene.cluster.set_phase("a-eval-0", "Failed")
    assert next_base_model(scene) == FIRST_MODEL


def test_a_node_may_start_a_second_training_before_the_manager_hears_of_the_first(learning_scene: NewScene) -> None:
    scene = start(learning_scene())
    scene.pass_time(5)
    with scene.offline("edge-0"):
        scene.pass_time(10)
        scene.samples(10)
        scene.pass_time(10)
    scene.until(lambda: scene.rounds() == 1)


@pytest.mark.parametrize(
    ("stage", "node"), [("Train", "edge-0"), ("Train", "edge-1"), ("Eval", "edge-0"), ("Eval", "edge-1")]
)
def test_a_result_counts_however_long_its_node_was_away(learning_scene: NewScene, stage: str, node: str) -> None:
    scene = learning_scene()
    spec = make.spec_of(INCREMENTAL)
    spec[f"{stage.lower()}Spec"]["template"]["spec"]["nodeName"] = node
    reach(start(scene, **spec), f"{stage}/Running")
    scene.pass_time(2)
    with scene.offline(node):
        scene.pass_time(200)
        assert scene.reason() == "WaitingForResult"
    assert scene.state() == f"{stage}/Completed"


@pytest.mark.parametrize("outage", ["manager restarts", "manager is suspended", "node reconnects", "API error"])
def test_the_timeout_for_a_result_restarts_after_an_outage(learning_scene: NewScene, outage: str) -> None:
    scene = start(learning_scene())
    scene.workers_report = False
    scene.until(lambda: scene.reason() == "WaitingForResult")
    scene.pass_time(50)
    if outage == "node reconnects":
        scene.cut("edge-0")
    elif outage == "API error":
        errors = [ConnectionError()]
        scene.manager.fault = lambda *request: errors.pop() if errors else None
    else:
        scene.manager.clock.advance(600)
    if outage == "manager restarts":
        scene.restart_manager()
    scene.pass_time(55)
    assert scene.state() == "Train/Running"
    scene.until(lambda: scene.reason() == "NoResult", 40)


def test_a_hot_update_waits_for_the_node_of_the_inference_worker(learning_scene: NewScene) -> None:
    scene = start_with_remote_hot_updates(learning_scene())
    with scene.offline("edge-1"):
        reach(scene, "Deploy/Running")
        scene.pass_time(800)
    assert "Failed" not in [condition["type"] for condition in scene.conditions()]
    scene.until(lambda: scene.nodes["edge-1"].hot_updates, 30)


def test_every_hot_update_reaches_inference_on_another_node(learning_scene: NewScene) -> None:
    scene = start_with_remote_hot_updates(learning_scene())
    for _ in range(3):
        reach(scene, "Deploy/Running")
        scene.pass_time(15)
        scene.report("edge-1", phase="deploy", status="completed")
        scene.samples(10)
    assert scene.nodes["edge-1"].hot_updates == [f"s3://store/output/train/{each}/model.pb" for each in (1, 2, 3)]
    assert scene.nodes["edge-1"].removed_files == {"/var/lib/sedna/model-hot-update/-/-"}


def test_samples_that_arrive_while_the_trainer_cannot_start_are_kept_for_the_next_round(
    learning_scene: NewScene,
) -> None:
    scene = learning_scene()
    metadata = {"name": "a-train-0", "namespace": "ns"}
    scene.workers_report = False
    scene.cluster.create({**make.template(), "apiVersion": "v1", "kind": "Pod", "metadata": metadata})
    start(scene).until(lambda: scene.reason() == "NameTaken")
    scene.samples(10)
    scene.pass_time(20)
    scene.cluster.delete(world.POD, "a-train-0", grace=0)
    scene.workers_report = True
    scene.until(lambda: scene.rounds() == 2, 200)


def rotate_keys(scene: LearningScene) -> None:
    scene.set_key("second")
    for node in scene.nodes.values():
        node.revoked_keys.add("first")


def test_a_waiting_job_trains_with_rotated_keys(learning_scene: NewScene) -> None:
    scene = learning_scene(LIFELONG)
    scene.start_in_store()
    scene.pass_time(3)
    rotate_keys(scene)
    reach(scene, "Train/Ready", 20)


def test_a_node_keeps_the_job_while_its_worker_runs_although_the_keys_are_rotated(learning_scene: NewScene) -> None:
    """A local controller drops a worker's result if it does not have the job at that moment."""
    scene = learning_scene()
    scene.start_in_store()
    reach(scene, "Train/Running")
    rotate_keys(scene)
    while scene.state() == "Train/Running":
        assert Key(INCREMENTAL.lower(), "ns", "a") in scene.nodes["edge-0"].objects
        scene.step()
    reach(scene, "Eval/Ready", 50)


def test_a_result_counts_although_the_keys_were_rotated_while_its_node_was_away(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.start_in_store()
    reach(scene, "Train/Running")
    with scene.offline("edge-0"):
        rotate_keys(scene)
        scene.pass_time(10)
    reach(scene, "Eval/Ready", 50)


def test_a_hot_update_uses_keys_that_were_rotated_between_two_managers(learning_scene: NewScene) -> None:
    scene, spec = learning_scene(), make.spec_of(INCREMENTAL)["deploySpec"]
    spec["template"]["spec"]["nodeName"] = "edge-1"
    scene.start_in_store(deploySpec={**spec, "model": {"name": "model", "hotUpdateEnabled": True}})
    reach(scene, "Eval/Running")
    rotate_keys(scene)
    scene.restart_manager()
    scene.until(lambda: scene.nodes["edge-1"].hot_updates, 60)


def test_a_job_sees_new_samples_after_its_dataset_was_sent_again(learning_scene: NewScene) -> None:
    scene = start(learning_scene())
    scene.until(lambda: scene.rounds() == 1)
    scene.cut("edge-0")
    scene.pass_time(15)
    scene.cluster.patch(world.DATASET, "samples", {"status": None}, subresource="status")  # so it is counted again
    scene.pass_time(5)
    scene.samples(10)
    reach(scene, "Train/Running", 30)


def test_lifelong_inference_moves_to_a_new_output_directory_with_the_next_deployment(learning_scene: NewScene) -> None:
    scene = start(learning_scene(LIFELONG), outputDir="/new/old")
    scene.until(lambda: scene.rounds() == 1 and "a-inference-0" in scene.pods())
    before = scene.pods()["a-inference-0"]["metadata"]["uid"]
    scene.cluster.patch(scene.kind, "a", {"spec": {"outputDir": "/new"}})
    scene.samples(10)
    reach(scene, "Eval/Running")
    assert scene.pods()["a-inference-0"]["metadata"]["uid"] == before
    scene.until(lambda: scene.rounds() == 2)
    scene.pass_time(2)
    assert scene.environment("a-inference-0")["MODEL_URLS"] == "/home/data/new/deploy/index.pkl"


@pytest.mark.parametrize(
    ("kind", "edit", "secret"),
    [
        (INCREMENTAL, {"outputDir": "/new", "credentialName": None}, "keys"),
        (LIFELONG, {"outputDir": "/new", "credentialName": None}, "keys"),
        (LIFELONG, {"credentialName": "renamed"}, "renamed"),
    ],
)
def test_an_earlier_result_is_read_with_the_secret_of_its_store(
    learning_scene: NewScene, kind: str, edit: dict[str, Any], secret: str
) -> None:
    scene = learning_scene(kind)
    scene.start_in_store()
    scene.set_key("first", "renamed")
    scene.until(lambda: scene.rounds() == 1)
    scene.cluster.patch(scene.kind, "a", {"spec": edit})
    if "outputDir" in edit:
        scene.cluster.patch(world.DATASET, "samples", {"spec": {"url": URL, "credentialName": None}})
    scene.samples(10)
    assert "store/output/train/1/model.pb" in next_base_model(scene)
    pod = scene.pods()["a-train-0"]["spec"]
    reader = pod["initContainers" if kind == INCREMENTAL else "containers"][0]
    sources = {variable["name"]: variable.get("valueFrom") for variable in reader["env"]}
    assert sources["ACCESS_KEY_ID"]["secretKeyRef"]["name"] == secret


@pytest.mark.parametrize("kind", [INCREMENTAL, LIFELONG])
def test_a_job_that_comes_back_without_its_status_keeps_serving_until_it_deploys_again(
    learning_scene: NewScene, kind: str
) -> None:
    def inference_pod() -> str | None:
        return scene.pods().get("a-inference-0", {}).get("metadata", {}).get("uid")

    scene = start(learning_scene(kind))
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(20)
    serving = scene.pods()["a-inference-0"]["metadata"]["uid"]
    scene.cluster.delete(scene.kind, "a", propagation="Orphan")
    scene.pass_time(20)
    scene.create()
    reach(scene, "Eval/Running")
    assert inference_pod() == serving
    scene.until(lambda: inference_pod() not in (None, serving))
