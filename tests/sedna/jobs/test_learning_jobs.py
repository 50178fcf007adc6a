"""Learning jobs from their creation on, with simulated local controllers and workers."""

import os
import re
from pathlib import Path
from typing import Any

import pytest

from informers import InvalidError, Lister, Object, ObjectKey
from informers.errors import ForbiddenError
from pysedna.cli.sedna.validate import command as validate
from pysedna.sedna.edge import EdgeObject, Key
from pysedna.sedna.jobs import JobOptions
from pysedna.sedna.jobs.children.job import Job, read_job
from pysedna.sedna.jobs.incremental_learning import INCREMENTAL_LEARNING
from pysedna.sedna.jobs.learning.workers import input_at
from pysedna.sedna.jobs.lifelong_learning import LIFELONG_LEARNING
from tests.sedna.jobs import make, world
from tests.sedna.jobs.learning_scene import LearningScene, NewScene
from tests.support.command_line import CliRunner

SAMPLES = "SEDNA_SAMPLES"  # names a folder with the samples that Sedna publishes
KINDS = ["IncrementalLearningJob", "LifelongLearningJob"]
COMMON = {"value": "32", "NAMESPACE": "ns", "JOB_NAME": "a", "LC_SERVER": "http://localhost:9100"}
DATA = {"ORIGINAL_DATASET_URL": "/home/data/data/d.txt", "DATA_PATH_PREFIX": "/home/data"}
KNOWLEDGE = {"KB_SERVER": "http://localhost:9020"}
TRAIN_DATA = {"TRAIN_DATASET_URL": "/home/data/output/data/train/1/data.txt", **DATA}
TEST_DATA = {"TEST_DATASET_URL": "/home/data/output/data/eval/1/data.txt", **DATA}
MINING = {"HEM_NAME": "IBT", "HEM_PARAMETERS": "[]"}

ENVIRONMENTS = {
    "IncrementalLearningJob": {
        "a-train-0": {
            "WORKER_NAME": "train-worker-a",
            "BASE_MODEL_URL": "/home/data/models/initial.pb",
            "MODEL_URL": "/home/data/output/train/1",
            **TRAIN_DATA,
        },
        "a-eval-0": {
            "WORKER_NAME": "eval-worker-a",
            "MODEL_URLS": "/home/data/output/train/1/model.pb;/home/data/models/deployed.pb",
            **TEST_DATA,
        },
        "a-inference-0": {
            "WORKER_NAME": "inferworker-a",
            "MODEL_URL": "/home/data/models/deployed.pb",
            "DATA_PATH_PREFIX": "/home/data",
            **MINING,
        },
    },
    "LifelongLearningJob": {
        "a-train-0": {
            "WORKER_NAME": "train-worker-a",
            "OUTPUT_URL": "/home/data/output/train/1",
            "HAS_COMPLETED_INITIAL_TRAINING": "false",
            **KNOWLEDGE,
            **TRAIN_DATA,
        },
        "a-eval-0": {
            "WORKER_NAME": "eval-worker-a",
            "MODEL_URLS": "/home/data/output/train/1/model.pb",
            "OUTPUT_URL": "/home/data/output/eval/1",
            **KNOWLEDGE,
            **TEST_DATA,
        },
        "a-inference-0": {
            "WORKER_NAME": "inferworker-a",
            "MODEL_URLS": "/home/data/output/deploy/index.pkl",
            "OUTPUT_URL": "/home/data/output",
            "DATA_PATH_PREFIX": "/home/data",
        },
    },
}


def running(scene: LearningScene, **spec: Any) -> Any:
    """The scene with a job that has enough samples for a round."""
    scene.references()
    scene.samples(10)
    scene.create(**spec)
    return scene


@pytest.mark.parametrize("kind", KINDS)
def test_environments_are_the_contract(learning_scene: NewScene, kind: str) -> None:
    scene = running(learning_scene(kind))
    seen: dict[str, dict[str, str]] = {}

    def round_is_complete() -> bool:
        seen.update({name: scene.environment(name) for name in scene.pods().keys() - seen if "download" not in name})
        return scene.rounds() == 1 and "a-inference-0" in seen

    scene.until(round_is_complete)
    assert seen == {name: {**COMMON, **own} for name, own in ENVIRONMENTS[kind].items()}


def test_a_better_model_is_deployed_by_a_new_inference_pod(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: "a-inference-0" in scene.pods())
    first = scene.pods()["a-inference-0"]["metadata"]["uid"]
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(5)
    assert scene.pods()["a-inference-0"]["metadata"]["uid"] != first
    model = scene.cluster.find(world.MODEL, "model")
    assert model["status"]["metrics"] == [{"key": "precision", "value": "[0.9]"}]


@pytest.mark.slow
def test_a_model_gets_its_metrics_although_the_clock_of_the_api_server_is_ahead(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.cluster.time += 86400
    running(scene).until(lambda: scene.rounds() == 1)
    assert scene.cluster.find(world.MODEL, "model")["status"]["metrics"] == [{"key": "precision", "value": "[0.9]"}]


def test_a_job_says_once_that_the_status_of_its_model_is_rejected(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.manager.fault = lambda verb, kind, key: (
        ForbiddenError(f"denied at {scene.now}") if (verb, kind) == ("patch", world.MODEL) else None
    )
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(2)
    before = scene.conditions()[-1]
    assert before["message"].startswith("cannot update Model model: denied")
    scene.pass_time(20)
    assert scene.conditions()[-1] == before
    scene.manager.fault = lambda verb, kind, key: None
    scene.pass_time(60)
    assert scene.cluster.find(world.MODEL, "model")["status"]["metrics"]
    assert scene.reason() != "WorkerRejected"


def test_a_model_that_was_created_again_does_not_get_the_metrics_of_the_old_one(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.rounds() == 1)
    scene.cluster.delete(world.MODEL, "model")
    scene.pass_time(2)
    scene.cluster.create(make.model("model", "/models/deployed.pb"))
    scene.pass_time(5)
    assert "metrics" not in scene.cluster.find(world.MODEL, "model").get("status", {})


def test_a_worse_model_is_not_deployed(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.metrics = {"precision": [0.4]}
    scene.until(lambda: "a-inference-0" in scene.pods())
    first = scene.pods()["a-inference-0"]["metadata"]["uid"]
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(5)
    assert scene.pods()["a-inference-0"]["metadata"]["uid"] == first


def test_with_hot_updates_the_inference_worker_loads_the_new_model_while_it_runs(learning_scene: NewScene) -> None:
    spec = make.spec_of("IncrementalLearningJob")["deploySpec"]
    spec["template"]["spec"]["nodeName"] = "edge-1"
    scene = learning_scene()
    scene.start_in_store(deploySpec={**spec, "model": {"name": "model", "hotUpdateEnabled": True}})
    scene.until(lambda: scene.state() == "Deploy/Running")
    scene.pass_time(5)
    key = Key("incrementallearningjob", "ns", "a")
    folder = "/var/lib/sedna/model-hot-update/ns/incrementallearningjob/a"
    annotations = scene.nodes["edge-1"].objects[key]["metadata"]["annotations"]
    assert annotations["sedna.io/model-hot-update-config"] == f"{folder}/model_config.json"
    pod = scene.pods()["a-inference-0"]
    assert folder in [volume["hostPath"]["path"] for volume in pod["spec"]["volumes"]]
    assert scene.environment("a-inference-0")["MODEL_HOT_UPDATE_CONFIG"] == "/model-hot-update/model_config.json"
    scene.report("edge-1", phase="deploy", status="completed")
    scene.until(lambda: scene.rounds() == 1, 20)
    assert scene.pods()["a-inference-0"] == pod


@pytest.mark.parametrize("event", ["an edit", "a broken connection"])
def test_the_folder_for_hot_updates_stays_while_the_inference_worker_runs(learning_scene: NewScene, event: str) -> None:
    scene = learning_scene()
    spec = make.spec_of("IncrementalLearningJob")["deploySpec"]
    scene.start_in_store(deploySpec={**spec, "model": {"name": "model", "hotUpdateEnabled": True}})
    scene.until(lambda: scene.state() == "Deploy/Running")
    scene.pass_time(5)
    if event == "an edit":
        scene.cluster.patch(scene.kind, "a", {"spec": {"outputDir": "s3://store/other"}})
    else:
        scene.cut("edge-0")
        scene.pass_time(5)
        scene.report("edge-0", phase="deploy", status="completed")
    scene.until(lambda: scene.state() == "Train/Waiting", 20)
    scene.pass_time(5)
    assert scene.nodes["edge-0"].removed_files == {"/var/lib/sedna/model-hot-update/-/-"}


def test_workers_run_on_other_nodes_than_the_dataset(learning_scene: NewScene) -> None:
    spec = make.spec_of("IncrementalLearningJob")
    for part in ("trainSpec", "evalSpec"):
        spec[part]["template"]["spec"]["nodeName"] = "edge-1"
    scene = running(learning_scene(), **spec)
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(60)
    assert scene.nodes["edge-1"].objects == {}, "it relayed the reports, and was told to forget the job"


def test_the_evaluation_has_its_samples_after_the_node_was_restarted(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Train/Running")
    scene.cut("edge-0", restart=True)
    scene.until(lambda: scene.state() == "Eval/Ready", 60)


@pytest.mark.slow
@pytest.mark.parametrize("at", ["Train/Waiting", "Train/Running", "Eval/Waiting", "Eval/Running", "Deploy/Waiting"])
def test_another_manager_continues_the_round(learning_scene: NewScene, at: str) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.state() == at)
    pods = {name: pod["metadata"]["uid"] for name, pod in scene.pods().items()}
    scene.restart_manager()
    scene.until(lambda: scene.rounds() == 1 or "Failed" in scene.state(), 120)
    assert scene.rounds() == 1
    trainer = scene.pods()["a-train-0"]["metadata"]["uid"]
    assert trainer == pods.get("a-train-0", trainer), "nothing is trained twice"


def test_the_inference_worker_does_not_need_the_dataset(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Train/Running")
    scene.cluster.delete(world.DATASET, "samples")
    for name in ("a-train-0", "a-inference-0"):
        scene.cluster.delete(world.POD, name, grace=0)
    scene.pass_time(2)
    assert scene.reason() == "DatasetNotFound"
    assert scene.pods().keys() == {"a-inference-0"}
    scene.cluster.create(make.dataset("samples", "/data/d.txt", format="txt"))
    scene.until(lambda: scene.rounds() == 1)


def test_an_inference_pod_that_has_failed_is_replaced(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.pass_time(2)
    failed = scene.pods()["a-inference-0"]["metadata"]["uid"]
    scene.cluster.set_phase("a-inference-0", "Failed")
    scene.pass_time(12)
    assert scene.pods()["a-inference-0"]["metadata"]["uid"] != failed


@pytest.mark.parametrize("pod", ["a-train-0", "a-inference-0"])
def test_a_pod_that_its_node_has_stopped_is_replaced_within_the_round(learning_scene: NewScene, pod: str) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Train/Running")
    evicted = scene.pods()[pod]["metadata"]["uid"]
    scene.cluster.patch(world.POD, pod, {"status": {"phase": "Failed", "reason": "Terminated"}}, subresource="status")
    scene.pass_time(2)
    assert (scene.state(), scene.pods()[pod]["metadata"]["uid"] != evicted) == ("Train/Running", True)


def test_a_worker_does_not_fall_back_on_files_that_its_job_has_overwritten(learning_scene: NewScene) -> None:
    def editions() -> list[str]:
        job = read_job(Object.from_dict(scene.cluster.find(scene.kind, "a")), INCREMENTAL_LEARNING.spec)
        return [worker.edition for worker in INCREMENTAL_LEARNING.workers(job, JobOptions())]

    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Train/Running")
    first = editions()
    scene.cluster.set_phase("a-train-0", "Failed")
    scene.until(lambda: scene.state() == "Train/Waiting")
    assert [new != old for new, old in zip(editions(), first, strict=True)] == [True, True, False]
    scene.until(lambda: scene.rounds() == 1)
    assert editions()[2] != first[2]


def test_a_failed_worker_starts_the_round_again_after_a_pause(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Train/Running")
    scene.cluster.set_phase("a-train-0", "Failed")
    scene.until(lambda: scene.state() == "Train/Failed", 2)
    assert scene.reason() == "WorkerFailed"
    scene.until(lambda: scene.rounds() == 1, 120)


@pytest.mark.slow
def test_an_edit_starts_the_round_again(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Eval/Running")
    scene.cluster.patch(scene.kind, "a", {"spec": {"dataset": {"trainProb": 0.7}}})
    scene.until(lambda: scene.state() == "Train/Waiting", 2)
    scene.until(lambda: scene.rounds() == 1)


@pytest.mark.slow
def test_all_samples_are_new_when_the_dataset_moves_to_another_node(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.nodes["edge-1"].samples["/data/d.txt"] = 8
    scene.until(lambda: scene.rounds() == 1)
    scene.cluster.patch(world.DATASET, "samples", {"spec": {"nodeName": "edge-1"}})
    scene.until(lambda: scene.rounds() == 2, 200)


def test_an_edited_model_replaces_the_inference_worker(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: "a-inference-0" in scene.pods())
    scene.cluster.patch(world.MODEL, "model", {"spec": {"url": "/models/v2.pb"}})
    scene.until(lambda: "/models/v2.pb" in str(scene.pods().get("a-inference-0")))


def test_a_waiting_job_says_why(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.rounds() == 1 and scene.reason() == "WaitingForSamples")
    scene.nodes["edge-0"].samples["/data/d.txt"] = 2
    scene.until(lambda: scene.reason() == "DatasetShrunk", 200)


def test_a_new_template_replaces_only_its_own_worker(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Train/Running")
    before = {name: pod["metadata"]["uid"] for name, pod in scene.pods().items()}
    template = make.template(node="edge-0")
    scene.cluster.patch(scene.kind, "a", {"spec": {"deploySpec": {"template": template}}})
    scene.pass_time(2)
    after = {name: pod["metadata"]["uid"] for name, pod in scene.pods().items()}
    assert {name for name in before if before[name] != after[name]} == {"a-inference-0"}


def test_a_template_that_would_be_rejected_does_not_stop_the_training(learning_scene: NewScene) -> None:
    def admit(pod: dict[str, Any]) -> None:
        if "train:2" in str(pod):
            raise InvalidError("too large")

    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Train/Running")
    before, scene.manager.client.admit = scene.pods()["a-train-0"], admit
    (job,) = scene.cluster.all(scene.kind)
    edited = {"spec": {"containers": [make.container(image="train:2")]}}
    for template, reason in ((edited, "WorkerRejected"), (job["spec"]["trainSpec"]["template"], "")):
        scene.cluster.patch(scene.kind, "a", {"spec": {"trainSpec": {"template": template}}})
        scene.pass_time(1)
        assert (scene.pods()["a-train-0"]["metadata"]["uid"], scene.reason()) == (before["metadata"]["uid"], reason)
    scene.until(lambda: scene.rounds() == 1)


def test_two_jobs_do_not_disturb_each_other_and_a_deleted_one_leaves_nothing(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.create("b")
    scene.until(lambda: scene.rounds("a") == scene.rounds("b") == 1)
    scene.cluster.delete(scene.kind, "a")
    scene.pass_time(60)
    assert {name[0] for name in scene.pods()} == {"b"}
    jobs = {key.name for key in scene.nodes["edge-0"].objects if key.kind == "incrementallearningjob"}
    assert jobs == {"b"}


@pytest.mark.parametrize("hot", [False, True])
def test_the_local_controller_gets_urls_at_which_it_can_replace_the_models(learning_scene: NewScene, hot: bool) -> None:
    scene = learning_scene()
    deploy = make.spec_of("IncrementalLearningJob")["deploySpec"]
    running(scene, deploySpec={**deploy, "model": {"name": "model", "hotUpdateEnabled": hot}})
    scene.pass_time(5)
    scene.create("b", initialModel={"name": "model"}, deploySpec={**deploy, "model": {"name": "little"}})
    scene.pass_time(5)
    urls = {key.name: obj["spec"]["url"] for key, obj in scene.nodes["edge-0"].objects.items() if key.kind == "model"}
    assert urls == {"little": "/rootfs/models/initial.pb", "model": "/rootfs/models/deployed.pb"}


@pytest.mark.parametrize(
    ("kind", "spec", "reason", "said"),
    [
        (KINDS[0], {"outputDir": "http://store/output"}, "InvalidSpec", "spec.outputDir"),
        (KINDS[1], {"outputDir": "s3://store/output"}, "InvalidSpec", "spec.credentialName"),
        (KINDS[1], {"outputDir": "s3://store/output", "credentialName": "keys"}, "SecretNotFound", "keys"),
        (
            KINDS[0],
            {"dataset": {"name": "table", "trainProb": 0.8}},
            "DatasetInvalid",
            "must be txt for this kind of job",
        ),
        (KINDS[0], {"dataset": {"name": "none", "trainProb": 0.8}}, "DatasetNotFound", "none"),
        (KINDS[0], {"initialModel": {"name": "none"}}, "ModelNotFound", "none"),
    ],
)
def test_a_job_that_a_local_controller_cannot_handle_is_rejected(
    learning_scene: NewScene, kind: str, spec: dict[str, Any], reason: str, said: str
) -> None:
    scene = learning_scene(kind)
    scene.cluster.create(make.dataset("table", "/data/table.csv"))
    running(scene, **spec)
    scene.pass_time(2)
    assert scene.reason() == reason
    assert said in scene.conditions()[-1]["message"]
    assert scene.nodes["edge-0"].objects == {}


@pytest.mark.parametrize(
    ("kind", "format", "hangs"), [(KINDS[0], "txt", True), (KINDS[1], "TXT", True), (KINDS[1], "csv", False)]
)
def test_a_txt_dataset_of_the_node_cannot_have_its_output_in_a_store(
    learning_scene: NewScene, kind: str, format: str, hangs: bool
) -> None:
    scene = learning_scene(kind)
    scene.set_key("first")
    running(scene, outputDir="s3://store/output", credentialName="keys")
    scene.cluster.patch(world.DATASET, "samples", {"spec": {"format": format}})
    scene.pass_time(12)
    assert (scene.state() == "Train/Waiting") is hangs
    assert ("move the Dataset to the S3 store" in str(scene.conditions())) is hangs


def test_a_job_reports_if_its_node_cannot_get_its_credentials(learning_scene: NewScene) -> None:
    scene = learning_scene()
    secret = make.secret("keys", **{"s3-endpoint": "store"})
    scene.cluster.create({**secret, "data": {"ACCESS_KEY_ID": "aWQ="}})
    running(scene, credentialName="keys")
    scene.pass_time(2)
    assert scene.reason() == "NotSentToNode"
    assert "has no SECRET_ACCESS_KEY" in scene.conditions()[-1]["message"]
    scene.cluster.patch(scene.kind, "a", {"spec": {"credentialName": None}})
    scene.until(lambda: scene.rounds() == 1)


def test_a_job_reports_that_the_ledger_withholds_it(learning_scene: NewScene, monkeypatch: pytest.MonkeyPatch) -> None:
    scene = learning_scene()
    with monkeypatch.context() as patch:
        patch.setattr("pysedna.sedna.edge.shares.CAPACITY", 0)
        running(scene)
        scene.until(lambda: scene.reason() == "NotSentToNode")
        assert "share of the node's ledger" in scene.conditions()[-1]["message"]
    other = Key("dataset", "other", "d")
    for wanted in ([EdgeObject(other, b"{}")], []):  # a deletion makes room
        scene.claims.claim(other, dict.fromkeys(scene.nodes, wanted))
    scene.until(lambda: scene.reason() != "NotSentToNode")


def test_the_reason_does_not_flap_between_a_pod_problem_and_a_node_problem(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.cluster.create(make.secret("keys", **{"s3-endpoint": "store"}))
    running(scene, credentialName="keys")
    scene.until(lambda: scene.reason() == "NotSentToNode")
    waiting = {"name": "worker", "state": {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}}
    trouble = {"status": {"phase": "Running", "containerStatuses": [waiting]}}
    scene.cluster.patch(world.POD, "a-inference-0", trouble, subresource="status")
    reasons = []
    for _ in range(40):
        scene.step()
        reasons.append(scene.reason())
    assert set(reasons[20:]) == {"ImagePullBackOff"}


@pytest.mark.parametrize(
    ("url", "secret"), [("s3://store/output/train/1", "keys"), ("s3://store/output-models/model.pb", None)]
)
def test_the_secret_of_the_job_is_for_its_output_only(url: str, secret: str | None) -> None:
    spec = {**make.spec_of("LifelongLearningJob"), "outputDir": "s3://store/output", "credentialName": "keys"}
    manifest = {"apiVersion": "sedna.io/v1alpha1", "kind": "LifelongLearningJob", "metadata": {"name": "a"}}
    job = read_job(Object.from_dict({**manifest, "spec": spec}), LIFELONG_LEARNING.spec)
    assert isinstance(job, Job)
    assert input_at(job, "MODEL_URLS", url).secret == secret


@pytest.mark.parametrize(
    ("metrics", "said"),
    [
        ({}, "for the new model: {}"),
        ({"recall": [0.9]}, "for the new model: {'recall'"),
        ({"precision": "good"}, "needs a number or a list of numbers"),
    ],
)
def test_results_that_a_local_controller_cannot_compare_fail(learning_scene: NewScene, metrics: Any, said: str) -> None:
    scene = running(learning_scene())
    scene.metrics = metrics
    scene.until(lambda: scene.state() == "Eval/Failed")
    assert said in scene.conditions()[-1]["message"]


@pytest.mark.slow
@pytest.mark.parametrize("change", ["samples", "template"])
def test_unusable_results_stop_the_retries_until_samples_or_template_change(
    learning_scene: NewScene, change: str
) -> None:
    scene = running(learning_scene())
    scene.metrics = {"recall": 0.9}
    scene.until(lambda: "waiting for new samples" in str(scene.conditions()))
    before, scene.metrics = scene.conditions(), {"precision": 0.9}
    scene.pass_time(400)
    assert scene.conditions() == before
    if change == "samples":
        scene.samples(1)
    else:
        template = {"spec": {"containers": [{"name": "worker", "image": "fixed"}]}}
        scene.cluster.patch(scene.kind, "a", {"spec": {"evalSpec": {"template": template}}})
    scene.until(lambda: scene.rounds() == 1)


@pytest.mark.parametrize("model", ["little", "model"])
def test_a_training_without_a_model_in_a_format_that_the_job_uses_fails(learning_scene: NewScene, model: str) -> None:
    scene = learning_scene()
    scene.references()
    scene.cluster.patch(world.MODEL, model, {"spec": {"format": "onnx"}})
    scene.samples(10)
    scene.create()
    scene.until(lambda: scene.state() == "Train/Failed")
    assert f"none in onnx, the format of Model {model}" in scene.conditions()[-1]["message"]


def test_a_node_that_does_not_answer_fails_the_stage(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.state() == "Eval/Waiting")
    scene.nodes["edge-0"].poll = list
    scene.until(lambda: scene.state() == "Eval/Failed", 120)
    assert scene.reason() == "NoAnswer"


@pytest.mark.slow
def test_a_dataset_may_be_deleted_just_before_it_is_sent_to_its_node(
    learning_scene: NewScene, monkeypatch: pytest.MonkeyPatch
) -> None:
    scene, look_up = learning_scene(), Lister.get

    def look_up_and_delete(lister: Lister, key: ObjectKey) -> Object | None:
        found = look_up(lister, key)
        if found is not None and found.kind == "Dataset":
            scene.cluster.delete(world.DATASET, key.name)
            scene.manager.pull(world.DATASET)
        return found

    monkeypatch.setattr(Lister, "get", look_up_and_delete)
    running(scene)
    scene.until(lambda: scene.reason() == "DatasetNotFound", 100)
    assert scene.manager.errors == []


def test_a_node_has_time_to_answer_after_the_job_is_sent_again(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.start_in_store()
    scene.until(lambda: scene.state() == "Eval/Waiting")
    scene.cluster.delete(("v1", "Secret"), "keys")
    scene.pass_time(200)
    assert scene.state() == "Eval/Waiting"
    scene.set_key("first")
    scene.until(lambda: scene.state() != "Eval/Waiting")
    assert scene.state() == "Eval/Ready"


def test_the_samples_of_sedna_have_no_mistake_except_for_a_field_without_effect(tmp_path: Path) -> None:
    folder = os.environ.get(SAMPLES)
    if not folder:
        pytest.skip(f"{SAMPLES} does not name a folder with Sedna's samples")
    texts = {path.name: path.read_text() for path in Path(folder).rglob("*.yaml")}
    learning = {
        name: text for name, text in texts.items() if re.search("^kind: (Incremental|Lifelong)", text, re.MULTILINE)
    }
    assert learning
    for name, text in learning.items():
        (tmp_path / name).write_text(re.sub(r"\$\w+", "x", text.replace("$OUTPUT", "/output")))
    result = CliRunner().invoke(validate, [str(tmp_path / name) for name in learning])
    (mistake,) = result.stdout.splitlines()  # one sample sets a period that Sedna's local controller discards
    assert "checkPeriodSeconds: not implemented" in mistake


def test_two_trainings_that_a_disconnected_node_requests_run_as_one(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(5)
    queued = []
    for _ in range(2):
        scene.samples(10)
        queued += [report for report in scene.nodes["edge-0"].poll() if "input" in report.content]
    scene.cut("edge-0")
    scene.report("edge-0", **queued[0].content)
    assert scene.state() == "Train/Waiting"
    scene.until(lambda: scene.state() == "Train/Running")
    assert scene.environment("a-train-0")["MODEL_URL"] == "/home/data/output/train/2"


def test_without_a_knowledge_base_a_lifelong_job_says_what_to_install_and_keeps_serving(
    learning_scene: NewScene, monkeypatch: pytest.MonkeyPatch
) -> None:
    scene = running(learning_scene("LifelongLearningJob"))
    scene.until(lambda: scene.rounds() == 1 and "a-inference-0" in scene.pods())
    with monkeypatch.context() as patch:
        patch.setattr(world, "JobOptions", lambda: JobOptions(knowledge_base_server=""))
        scene.restart_manager()
    scene.samples(10)
    scene.cluster.delete(world.POD, "a-inference-0", grace=0)
    scene.pass_time(30)
    assert (scene.state(), scene.reason()) == ("Train/Waiting", "NoKnowledgeBase")
    assert "deploy/knowledge-base" in scene.conditions()[-1]["message"]
    assert "a-inference-0" in scene.pods()
    scene.restart_manager()
    scene.until(lambda: scene.rounds() == 2)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("other", "clashes"), [("evalSpec", False), ("deploySpec", True)])
def test_only_workers_that_run_at_the_same_time_clash_over_a_port(
    learning_scene: NewScene, kind: str, other: str, clashes: bool
) -> None:
    template = make.template(node="edge-0", containers=[make.container(ports=[{"containerPort": 6006}])])
    scene = learning_scene(kind)
    scene.references()
    scene.create(**{name: make.spec_of(kind)[name] | {"template": template} for name in ("trainSpec", other)})
    scene.samples(20)
    scene.until(lambda: scene.reason() == "PortClash" or scene.rounds() == 1)
    assert (scene.reason() == "PortClash") is clashes
    assert not (clashes and scene.pods()), "the clash is reported before any training"


@pytest.mark.parametrize(("eval_port", "trainer_stays"), [(6006, False), (6007, True)])
def test_a_trainer_that_outlives_its_stage_is_stopped_if_the_evaluation_needs_its_port(
    learning_scene: NewScene, eval_port: int, trainer_stays: bool
) -> None:
    def stage(name: str, port: int) -> dict[str, Any]:
        template = make.template(node="edge-0", containers=[make.container(ports=[{"containerPort": port}])])
        return make.spec_of(scene.kind[1])[name] | {"template": template}

    scene = learning_scene()
    scene.references()
    scene.create(trainSpec=stage("trainSpec", 6006), evalSpec=stage("evalSpec", eval_port))
    scene.samples(20)
    scene.lingering.add("a-train-0")
    scene.until(lambda: "a-eval-0" in scene.pods())
    assert ("a-train-0" in scene.pods()) is trainer_stays
    scene.until(lambda: scene.rounds() == 1)
    assert not [event for event in scene.recorder.events if "Warning" in str(event)]


def test_the_evictions_of_a_stage_that_is_over_are_not_reported(learning_scene: NewScene) -> None:
    scene = running(learning_scene())
    scene.lingering.add("a-eval-0")
    for _ in range(2):
        scene.until(lambda: scene.pods().get("a-eval-0", {}).get("status", {}).get("phase") == "Running")
        stopped = {"status": {"phase": "Failed", "reason": "Terminated"}}
        scene.cluster.patch(world.POD, "a-eval-0", stopped, subresource="status")
    scene.until(lambda: scene.reason() == "WorkerEvicted")
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(60)
    assert scene.reason() == "WaitingForSamples"
