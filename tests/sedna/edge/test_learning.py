"""What a local controller is shown of a learning job."""

import json
from typing import Any

import pytest

from informers import Object
from pysedna.sedna.edge import Memory
from pysedna.sedna.edge.learning import edge_learning_job
from pysedna.sedna.edge.objects import edge_model
from pysedna.sedna.edge.stages import put

NOW = "2026-01-02T03:04:05Z"
METRIC = {"condition": {"metric": "precision_delta", "operator": ">", "threshold": 0.1}}
SPEC = {
    "outputDir": "/output",
    "dataset": {"name": "samples"},
    "trainSpec": {"trigger": {}},
    "deploySpec": {"trigger": METRIC},
}


def job(*states: str, **metadata: Any) -> Object:
    conditions = put([], "Train", "Waiting", NOW, data={"round": 4, "samples": 30, "start": 1})
    conditions = put(conditions, "Train", "Ready", NOW, data={"input": {"outputDir": "/output/train/5"}})
    conditions = put(conditions, "Train", "Starting", NOW, data={"samples": 50})
    for state in states:
        conditions = put(conditions, *state.split("/"), NOW)
    body = {"apiVersion": "sedna.io/v1alpha1", "kind": "IncrementalLearningJob", "spec": SPEC}
    found = {"name": "a", "namespace": "ns", "uid": "u", **metadata}
    return Object.from_dict({**body, "metadata": found, "status": {"conditions": conditions}})


def shown(job: Object, **more: Any) -> dict[str, Any]:
    return dict(json.loads(edge_learning_job(job, **more).content))


def test_the_local_controller_learns_the_round_and_the_samples_in_use() -> None:
    events = shown(job("Train/Running"))["metadata"]["annotations"]
    assert (events["sedna.io/rounds"], events["sedna.io/number-of-samples"]) == ("5", "50")


def test_annotations_of_users_are_not_sent_because_it_deletes_the_directory_that_one_of_them_names() -> None:
    events = shown(job("Train/Running", annotations={"sedna.io/model-hot-update-config": "/etc/passwd"}))["metadata"]
    assert events["annotations"]["sedna.io/model-hot-update-config"] == "/var/lib/sedna/model-hot-update/-/-"


def test_conditions_have_every_field() -> None:
    *_, last = shown(job("Train/Completed", "Eval/Waiting"))["status"]["conditions"]
    empty = {"reason": "", "message": "", "data": ""}
    times = {"lastHeartbeatTime": NOW, "lastTransitionTime": NOW}
    assert last == {"type": "Waiting", "status": "True", "stage": "Eval", **empty, **times}


def test_the_local_controller_compares_the_first_value_of_a_metric() -> None:
    trigger = shown(job("Train/Running"))["spec"]["deploySpec"]["trigger"]
    assert trigger["condition"]["metric"] == "precision_delta[0]"


def test_a_job_that_waits_for_evaluation_has_a_frame_that_collects_its_samples_again() -> None:
    waiting = edge_learning_job(job("Train/Completed", "Eval/Waiting"))
    assert waiting.needs is Memory.REPLAYED
    assert waiting.replay is not None
    replay = json.loads(waiting.replay)
    assert replay["metadata"]["annotations"]["sedna.io/number-of-samples"] == "30"
    assert replay["status"]["conditions"][-1]["stage"] == "Train"


@pytest.mark.parametrize(("state", "stage"), [("Eval/Running", "Eval"), ("Eval/Waiting", "Deploy")])
def test_a_node_that_does_not_decide_never_sees_a_waiting_stage(state: str, stage: str) -> None:
    (*_, last) = shown(job(state), decides=False)["status"]["conditions"]
    assert (last["stage"], last["type"] == "Waiting") == (stage, False)


def test_the_local_controller_writes_a_deployed_model_to_the_file_system_of_the_node() -> None:
    metadata = {"name": "m", "namespace": "ns"}
    body = {"apiVersion": "sedna.io/v1alpha1", "kind": "Model", "metadata": metadata}
    for url, expected in (("/m.pb", "/rootfs/m.pb"), ("s3://m/m.pb", "s3://m/m.pb")):
        model = Object.from_dict({**body, "spec": {"url": url, "format": "pb"}})
        assert json.loads(edge_model(model, root="/rootfs").content)["spec"]["url"] == expected
