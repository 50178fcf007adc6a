"""A deployment completes only when the file of the Model is the trained model. Otherwise the old worker stays."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from informers.errors import ForbiddenError
from tests.sedna.jobs import make, world
from tests.sedna.jobs.learning_scene import LearningScene, NewScene
from tests.sedna.jobs.node_files import DAMAGED, OLD, TRAINED, deploy, is_check, write

INFERENCE = "a-inference-0"
FIRST, SECOND, COPY = "/output/train/1/model.pb", "/output/train/2/model.pb", "/models/deployed.pb"
HOT = make.spec_of("IncrementalLearningJob")["deploySpec"] | {"model": {"name": "model", "hotUpdateEnabled": True}}


@pytest.fixture
def scene(learning_scene: NewScene, tmp_path: Path) -> LearningScene:
    scene = learning_scene()
    scene.disk = tmp_path
    scene.references()
    return scene


def evaluate(scene: LearningScene, **spec: Any) -> str:
    """Run the first round up to its evaluation, and return the UID of the inference worker."""
    scene.samples(10)
    scene.create(**spec)
    scene.until(lambda: scene.state() == "Eval/Running")
    return worker(scene)


def worker(scene: LearningScene) -> str:
    return str(scene.pods().get(INFERENCE, {"metadata": {"uid": ""}})["metadata"]["uid"])


def has_metrics(scene: LearningScene) -> bool:
    return "metrics" in (scene.cluster.find(world.MODEL, "model") or {}).get("status", {})


def finish_round(scene: LearningScene) -> None:
    before = scene.rounds()
    scene.until(lambda: scene.rounds() > before)
    scene.pass_time(5)


def replace_worker(scene: LearningScene) -> None:
    scene.cluster.delete(world.POD, INFERENCE, grace=0)
    scene.until(lambda: worker(scene), 30)


def forbid(scene: LearningScene, text: str) -> None:
    def admit(pod: Any) -> None:
        if pod["kind"] == "Pod" and text in str(pod):
            raise ForbiddenError("violates a policy")

    scene.manager.client.admit = admit


@pytest.mark.parametrize("url", [COPY, "/deployed.pb", "//models/./m.pb"])
def test_each_deployment_repairs_the_file_before_it_replaces_the_worker(
    scene: LearningScene, tmp_path: Path, url: str
) -> None:
    scene.cluster.patch(world.MODEL, "model", {"spec": {"url": url}})
    old = evaluate(scene)
    for original in (FIRST, SECOND):
        copy = deploy(tmp_path, original, url)
        scene.until(lambda old=old: worker(scene) != old)
        assert copy.read_bytes() == TRAINED
        scene.pass_time(5)
        assert has_metrics(scene)
        assert not any(map(is_check, scene.pods()))
        old = worker(scene)
        scene.samples(10)


@pytest.mark.parametrize("left", [OLD, TRAINED[:5], None], ids=["not copied", "half copied", "no copy"])
def test_a_copy_that_the_local_controller_has_not_finished_is_completed(
    scene: LearningScene, tmp_path: Path, left: bytes | None
) -> None:
    evaluate(scene)
    copy = deploy(tmp_path, FIRST, COPY)
    copy.unlink() if left is None else copy.write_bytes(left)
    finish_round(scene)
    assert copy.read_bytes() == TRAINED


def test_on_a_full_disk_the_job_says_so_and_starts_no_worker_until_the_copy_fits(
    scene: LearningScene, tmp_path: Path
) -> None:
    old, scene.largest_file = evaluate(scene), 5
    write(tmp_path, FIRST, TRAINED)
    copy = write(tmp_path, COPY, TRAINED[:5])
    scene.until(lambda: scene.reason() == "ModelDamaged")
    scene.pass_time(600)
    assert (scene.state(), worker(scene), has_metrics(scene)) == ("Deploy/Ready", old, False)
    scene.cluster.delete(world.POD, INFERENCE, grace=0)
    scene.pass_time(30)
    assert worker(scene) == ""
    scene.largest_file = 100
    [check] = filter(is_check, scene.pods())
    scene.cluster.patch(world.POD, check, {"status": {"initContainerStatuses": None}}, subresource="status")  # a retry
    finish_round(scene)
    assert (copy.read_bytes(), has_metrics(scene), bool(worker(scene))) == (TRAINED, True, True)


@pytest.mark.parametrize(
    ("prepare", "said"),
    [
        (lambda node: (write(node, f"{FIRST}/saved_model.pb", TRAINED), write(node, COPY, OLD)), "a directory"),
        (lambda node: write(node, COPY, DAMAGED), f"No such file or directory: {FIRST}"),
        (lambda node: (write(node, FIRST, b""), write(node, COPY, OLD)), "the trained file is empty"),
    ],
    ids=["a directory", "no original", "empty"],
)
def test_a_model_that_was_not_copied_fails_its_deployment_and_changes_nothing(
    scene: LearningScene, tmp_path: Path, prepare: Callable[[Path], object], said: str
) -> None:
    old = evaluate(scene)
    prepare(tmp_path)
    files = {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()}
    scene.until(lambda: scene.state() == "Deploy/Failed")
    assert said in scene.conditions()[-1]["message"]
    scene.restart_manager()
    scene.until(lambda: scene.state() == "Train/Waiting")
    scene.pass_time(5)
    assert (worker(scene), has_metrics(scene), scene.rounds()) == (old, False, 0)
    assert {file: file.read_bytes() for file in tmp_path.rglob("*") if file.is_file()} == files


def test_a_failed_deployment_keeps_the_worker_of_the_deployment_before(scene: LearningScene, tmp_path: Path) -> None:
    evaluate(scene)
    deploy(tmp_path, FIRST, COPY)
    finish_round(scene)
    old = worker(scene)
    scene.samples(10)
    scene.until(lambda: scene.state() == "Deploy/Failed")
    scene.until(lambda: scene.state() == "Train/Waiting")
    scene.pass_time(5)
    assert worker(scene) == old


def test_a_deployment_waits_for_an_offline_node_and_says_so(scene: LearningScene) -> None:
    old, scene.disk = evaluate(scene), None
    scene.until(lambda: scene.state() == "Deploy/Waiting")
    scene.cluster.offline.add("edge-0")
    scene.pass_time(60)
    assert (scene.state(), scene.reason(), worker(scene)) == ("Deploy/Ready", "CheckingModel", old)
    assert not has_metrics(scene)
    scene.cluster.offline.clear()
    finish_round(scene)
    assert worker(scene) != old


def test_a_worker_that_is_deleted_during_the_deployment_comes_back_after_the_repair(
    scene: LearningScene, tmp_path: Path
) -> None:
    evaluate(scene)
    copy = deploy(tmp_path, FIRST, COPY)
    scene.until(lambda: scene.state() == "Deploy/Ready")
    replace_worker(scene)
    assert copy.read_bytes() == TRAINED


def test_the_model_for_evaluation_is_repaired_too(scene: LearningScene, tmp_path: Path) -> None:
    scene.cluster.create(make.model("other", "/models/other.pb"))
    spec = make.spec_of("IncrementalLearningJob")["evalSpec"] | {"initialEvalModel": {"name": "other"}}
    evaluate(scene, evalSpec=spec)
    copies = [deploy(tmp_path, FIRST, COPY), write(tmp_path, "/models/other.pb", DAMAGED)]
    finish_round(scene)
    assert [each.read_bytes() for each in copies] == [TRAINED, TRAINED]


ELSEWHERE = make.spec_of("IncrementalLearningJob")["deploySpec"] | {"template": make.template(node="edge-1")}


def test_a_model_that_has_not_reached_the_node_of_the_worker_fails_its_deployment(
    scene: LearningScene, tmp_path: Path
) -> None:
    scene.own_disks["edge-1"] = camera = tmp_path / "camera"
    write(camera, COPY, OLD)
    old = evaluate(scene, deploySpec=ELSEWHERE)
    deploy(tmp_path, FIRST, COPY)
    scene.until(lambda: scene.state() == "Deploy/Failed")
    assert "Node edge-1 serves the model, so it must share outputDir with node edge-0" in str(scene.conditions()[-1])
    scene.pass_time(5)
    assert (worker(scene), has_metrics(scene)) == (old, False)


def test_nodes_that_share_only_the_output_both_get_the_trained_model(scene: LearningScene, tmp_path: Path) -> None:
    scene.own_disks["edge-1"] = camera = tmp_path / "camera"
    copies = [write(camera, COPY, OLD), deploy(tmp_path, FIRST, COPY)]
    (camera / "output").symlink_to(tmp_path / "output")
    evaluate(scene, deploySpec=ELSEWHERE)
    finish_round(scene)
    assert ([each.read_bytes() for each in copies], has_metrics(scene)) == ([TRAINED, TRAINED], True)
    assert not any(map(is_check, scene.pods()))


def test_a_file_that_a_user_puts_there_later_is_left_alone(scene: LearningScene, tmp_path: Path) -> None:
    evaluate(scene)
    deploy(tmp_path, FIRST, COPY)
    finish_round(scene)
    mine = write(tmp_path, COPY, DAMAGED)
    scene.restart_manager()
    replace_worker(scene)
    scene.pass_time(5)
    assert (mine.read_bytes(), scene.state()) == (DAMAGED, "Train/Waiting")


def test_where_root_is_forbidden_an_intact_copy_is_deployed_and_a_deleted_worker_comes_back(
    scene: LearningScene, tmp_path: Path
) -> None:
    forbid(scene, "'runAsUser': 0")
    old = evaluate(scene)
    for path in (FIRST, COPY):
        write(tmp_path, path, TRAINED)
    finish_round(scene)
    assert worker(scene) not in (old, "")
    replace_worker(scene)


def test_where_no_pod_may_check_the_job_says_so_and_a_deleted_worker_comes_back(scene: LearningScene) -> None:
    forbid(scene, "sedna-repair")
    evaluate(scene)
    scene.until(lambda: scene.state() == "Deploy/Ready")
    scene.pass_time(30)
    assert "has yet to be checked" in (message := scene.conditions()[-1]["message"])
    assert "violates a policy" in message
    replace_worker(scene)


def test_hot_updates_of_files_on_the_node_have_no_effect_and_the_status_says_so(
    scene: LearningScene, tmp_path: Path
) -> None:
    old = evaluate(scene, deploySpec=HOT)
    assert "hotUpdateEnabled has no effect" in str(scene.cluster.find(scene.kind, "a"))
    copy = deploy(tmp_path, FIRST, COPY)
    finish_round(scene)
    assert (copy.read_bytes(), scene.nodes["edge-0"].hot_updates) == (TRAINED, [])
    assert worker(scene) not in (old, "")
    assert not scene.environment(INFERENCE)["MODEL_HOT_UPDATE_CONFIG"].endswith("/model_config.json")
