"""A learning job repairs the file of its deployed model, which the local controller has not truncated."""

import os
from pathlib import Path
from typing import Any

import pytest

from tests.sedna.jobs import make, world
from tests.sedna.jobs.learning_scene import LearningScene, NewScene
from tests.sedna.jobs.repairs import DAMAGED, OLD, TRAINED, deploy, run_repair, write

INFERENCE, DOWNLOAD = "a-inference-0", "a-inference-0-download-"
FIRST, SECOND, COPY = "/output/train/1/model.pb", "/output/train/2/model.pb", "/models/deployed.pb"
HOT = {"model": {"name": "model", "hotUpdateEnabled": True}}


def repairs(pod: Any, node: Path, original: str = FIRST, copy: str = COPY) -> bool:
    """Return whether the pod makes an intact file of a damaged copy of this original."""
    file = deploy(node, original, copy)
    run_repair(pod, node)
    return file.read_bytes() == TRAINED


def finish_round(scene: LearningScene) -> None:
    before = scene.rounds()
    scene.samples(10)
    scene.until(lambda: scene.rounds() > before)
    scene.pass_time(5)


def deployed(scene: LearningScene, url: str = COPY, **spec: Any) -> LearningScene:
    scene.references()
    scene.cluster.patch(world.MODEL, "model", {"spec": {"url": url}})
    scene.create(**spec)
    finish_round(scene)
    return scene


def started(scene: LearningScene, state: str, **spec: Any) -> LearningScene:
    scene.references()
    scene.samples(10)
    scene.create(**spec)
    scene.until(lambda: scene.state() == state)
    return scene


def next_inference_pod(scene: LearningScene) -> Any:
    scene.cluster.delete(world.POD, INFERENCE, grace=0)
    scene.until(lambda: INFERENCE in scene.pods())
    return scene.pods()[INFERENCE]


def is_warned(scene: LearningScene) -> bool:
    return "ModelNotTruncated" in str(scene.recorder.events)


@pytest.mark.parametrize("url", [COPY, "/deployed.pb", "//models/./m.pb"])
def test_each_deployment_repairs_the_file_of_the_model(learning_scene: NewScene, tmp_path: Path, url: str) -> None:
    scene = deployed(learning_scene(), url)
    assert repairs(scene.pods()[INFERENCE], tmp_path / "first", FIRST, url)
    finish_round(scene)
    assert repairs(scene.pods()[INFERENCE], tmp_path / "second", SECOND, url)
    assert not is_warned(scene)


@pytest.mark.parametrize(
    ("original", "copy"),
    [
        pytest.param(TRAINED, OLD, id="a user has put another file back"),
        pytest.param(TRAINED, TRAINED[:5], id="the copy is shorter"),
        pytest.param(None, DAMAGED, id="the round has been removed"),
        pytest.param(b"", OLD, id="the trained file is empty"),
        pytest.param(TRAINED, None, id="the node has no copy"),
    ],
)
def test_any_other_file_stays_as_it_is_and_the_pod_starts(
    learning_scene: NewScene, tmp_path: Path, original: bytes | None, copy: bytes | None
) -> None:
    pod = deployed(learning_scene()).pods()[INFERENCE]
    files = {write(tmp_path, path, data): data for path, data in ((FIRST, original), (COPY, copy)) if data is not None}
    run_repair(pod, tmp_path)
    assert {file: file.read_bytes() for file in tmp_path.rglob("*.pb")} == files
    required = [each["hostPath"] for each in pod["spec"]["volumes"] if each["hostPath"]["type"] != "DirectoryOrCreate"]
    assert required == [{"path": "/models", "type": "Directory"}]


def test_a_trained_file_that_is_being_written_again_does_not_cut_the_copy(
    learning_scene: NewScene, tmp_path: Path
) -> None:
    scene = learning_scene()
    scene.trained = {"url": (latest := "/output/train/latest.pb")}
    pod = deployed(scene).pods()[INFERENCE]
    assert repairs(pod, tmp_path, latest)
    copy = tmp_path / COPY.lstrip("/")
    os.utime(write(tmp_path, latest, TRAINED[:5]), (0, copy.stat().st_mtime + 60))
    run_repair(pod, tmp_path)
    assert copy.read_bytes() == TRAINED


def test_the_file_is_repaired_before_the_old_worker_stops(learning_scene: NewScene, tmp_path: Path) -> None:
    scene = started(learning_scene(), "Eval/Running")
    old = scene.pods()[INFERENCE]["metadata"]["uid"]
    scene.until(lambda: any(name.startswith(DOWNLOAD) for name in scene.pods()))
    [download] = [pod for name, pod in scene.pods().items() if name.startswith(DOWNLOAD)]
    assert repairs(download, tmp_path)
    assert scene.pods()[INFERENCE]["metadata"]["uid"] == old


def test_a_round_that_was_not_deployed_is_not_compared(learning_scene: NewScene, tmp_path: Path) -> None:
    scene = deployed(learning_scene())
    scene.metrics = {"precision": [0.1]}
    finish_round(scene)
    scene.restart_manager()
    assert repairs(next_inference_pod(scene), tmp_path, FIRST)


def test_a_pod_that_is_created_during_the_deployment_repairs_too(learning_scene: NewScene, tmp_path: Path) -> None:
    assert repairs(next_inference_pod(started(learning_scene(), "Deploy/Ready")), tmp_path)


def test_the_model_for_evaluation_is_repaired_too(learning_scene: NewScene, tmp_path: Path) -> None:
    scene = learning_scene()
    scene.cluster.create(make.model("other", "/models/other.pb"))
    deployed(
        scene, evalSpec=make.spec_of("IncrementalLearningJob")["evalSpec"] | {"initialEvalModel": {"name": "other"}}
    )
    assert repairs(scene.pods()[INFERENCE], tmp_path, copy="/models/other.pb")


def test_the_repair_outlasts_an_edit_of_the_output_directory(learning_scene: NewScene, tmp_path: Path) -> None:
    scene = deployed(learning_scene())
    scene.cluster.patch(scene.kind, "a", {"spec": {"outputDir": "/other"}})
    assert repairs(next_inference_pod(scene), tmp_path)


def test_a_file_to_which_a_user_points_the_model_is_not_touched(learning_scene: NewScene, tmp_path: Path) -> None:
    scene = deployed(learning_scene())
    scene.cluster.patch(world.MODEL, "model", {"spec": {"url": "/models/mine.pb"}})
    scene.until(lambda: INFERENCE in scene.pods() and scene.environment(INFERENCE)["MODEL_URL"].endswith("mine.pb"))
    assert not repairs(scene.pods()[INFERENCE], tmp_path, copy="/models/mine.pb")


def test_a_job_with_hot_updates_is_warned_and_its_next_pod_repairs(learning_scene: NewScene, tmp_path: Path) -> None:
    spec = make.spec_of("IncrementalLearningJob")["deploySpec"] | HOT
    scene = started(learning_scene(), "Deploy/Running", deploySpec=spec)
    assert is_warned(scene)
    assert repairs(next_inference_pod(scene), tmp_path)
