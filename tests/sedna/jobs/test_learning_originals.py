"""Which file a worker gets for a deployed model, whose copy the local controller may not have truncated."""

from __future__ import annotations

from typing import Any

import pytest

from tests.sedna.jobs import make, world
from tests.sedna.jobs.learning_scene import LearningScene, NewScene

INFERENCE, EVAL = "a-inference-0", "a-eval-0"
FIRST, SECOND, COPY = "/output/train/1/model.pb", "/output/train/2/model.pb", "/models/deployed.pb"


def file_of(scene: LearningScene, pod: str = INFERENCE) -> str:
    """Return the file of the node that the pod opens as the deployed model."""
    spec, variables = scene.pods()[pod]["spec"], scene.environment(pod)
    path = variables["MODEL_URLS" if pod == EVAL else "MODEL_URL"].split(";")[-1]
    mounts = [mount for mount in spec["containers"][0]["volumeMounts"] if path.startswith(mount["mountPath"])]
    assert len({mount["mountPath"] for mount in mounts}) == len(mounts)
    mount = max(mounts, key=lambda mount: len(mount["mountPath"]))
    (source,) = (volume["hostPath"]["path"] for volume in spec["volumes"] if volume["name"] == mount["name"])
    return str(source + path.removeprefix(mount["mountPath"]))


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


def replace_inference_pod(scene: LearningScene) -> None:
    scene.cluster.delete(world.POD, INFERENCE, grace=0)
    scene.pass_time(5)


def is_warned(scene: LearningScene) -> bool:
    return "ModelNotTruncated" in str(scene.recorder.events)


@pytest.mark.parametrize("url", [COPY, "/deployed.pb", "//models/./m.pb"])
def test_inference_reads_the_file_of_the_round_that_was_deployed_last(learning_scene: NewScene, url: str) -> None:
    scene = deployed(learning_scene(), url)
    assert file_of(scene) == FIRST
    finish_round(scene)
    assert (file_of(scene), is_warned(scene)) == (SECOND, False)


def test_a_model_that_was_not_deployed_is_not_served(learning_scene: NewScene) -> None:
    scene = deployed(learning_scene())
    scene.metrics = {"precision": [0.1]}
    finish_round(scene)
    scene.restart_manager()
    replace_inference_pod(scene)
    assert file_of(scene) == FIRST


def test_an_inference_pod_that_is_created_during_the_deployment_gets_the_original(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.references()
    scene.samples(10)
    scene.create()
    scene.until(lambda: scene.state() == "Deploy/Ready")
    replace_inference_pod(scene)
    assert file_of(scene) == FIRST


@pytest.mark.parametrize("compared", [{}, {"initialEvalModel": {"name": "other"}}])
def test_the_next_evaluation_compares_with_the_original(learning_scene: NewScene, compared: dict[str, Any]) -> None:
    scene = learning_scene()
    scene.cluster.create(make.model("other", "/models/other.pb"))
    deployed(scene, evalSpec=make.spec_of("IncrementalLearningJob")["evalSpec"] | compared).samples(10)
    scene.until(lambda: scene.state() == "Eval/Running")
    assert file_of(scene, EVAL) == FIRST


def test_the_original_stays_in_use_after_an_edit_of_the_output_directory(learning_scene: NewScene) -> None:
    scene = deployed(learning_scene())
    scene.cluster.patch(scene.kind, "a", {"spec": {"outputDir": "/other"}})
    replace_inference_pod(scene)
    assert file_of(scene) == FIRST


def test_a_model_that_a_user_points_to_another_file_is_served_from_there(learning_scene: NewScene) -> None:
    scene = deployed(learning_scene())
    scene.cluster.patch(world.MODEL, "model", {"spec": {"url": "/models/mine.pb"}})
    scene.until(lambda: INFERENCE in scene.pods() and file_of(scene) == "/models/mine.pb")


def test_a_model_that_is_created_again_is_served_from_its_own_file(learning_scene: NewScene) -> None:
    scene = deployed(learning_scene())
    scene.cluster.delete(world.MODEL, "model")
    scene.cluster.create(make.model("model", COPY))
    replace_inference_pod(scene)
    assert file_of(scene) == COPY


def test_a_file_that_the_next_training_may_overwrite_is_not_served(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.trained = {"url": "/output/train/latest.pb"}
    assert (file_of(deployed(scene)), is_warned(scene)) == (COPY, True)


def test_a_pod_with_hot_updates_is_not_tied_to_an_earlier_round(learning_scene: NewScene) -> None:
    scene = deployed(learning_scene())
    scene.cluster.patch(scene.kind, "a", {"spec": {"deploySpec": {"model": {"hotUpdateEnabled": True}}}})
    scene.until(lambda: INFERENCE in scene.pods() and "MODEL_HOT_UPDATE" in scene.environment(INFERENCE))
    assert file_of(scene) == COPY


def test_a_job_with_hot_updates_is_warned(learning_scene: NewScene) -> None:
    scene, spec = learning_scene(), make.spec_of("IncrementalLearningJob")["deploySpec"]
    scene.references()
    scene.samples(10)
    scene.create(deploySpec={**spec, "model": {"name": "model", "hotUpdateEnabled": True}})
    scene.until(lambda: scene.state() == "Deploy/Running")
    assert is_warned(scene)
