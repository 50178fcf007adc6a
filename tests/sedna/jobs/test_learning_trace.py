"""Recorded rounds of incremental learning with a real local controller: the manager sends the same frames."""

import base64
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest

from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.stages import AT_WORK, state
from tests.sedna.jobs import make
from tests.sedna.jobs.learning_scene import LearningScene, NewScene

RECORDING = Path(__file__).with_name("incremental_learning_trace.jsonl")  # one frame per line

INITIAL, DEPLOYED = ({"format": "pb", "url": f"/models/{name}.pb"} for name in ("initial", "deployed"))
TRAINED = {"format": "pb", "url": "/output/train/1/model.pb", "metrics": {"precision": [0.7]}}
BETTER, OLD = ({**TRAINED, "metrics": {"precision": [0.9]}}, {**DEPLOYED, "metrics": {"precision": [0.6]}})


def _input(stage: str, number: int, *models: Any) -> dict[str, Any]:
    url = f"/output/data/{stage}/{number}/data.txt"
    return {"models": list(models), "dataURL": url, "outputDir": f"/output/{stage}/{number}"}


REPORTS: list[tuple[float, dict[str, Any]]] = [
    (0.03, {"numberOfSamples": 20}),
    (10.22, {"phase": "Train", "status": "Ready", "input": _input("train", 1, INITIAL)}),
    (10.48, {"phase": "train", "status": "completed", "output": {"models": [TRAINED]}}),
    (20.22, {"phase": "Eval", "status": "Ready", "input": _input("eval", 1, TRAINED, DEPLOYED)}),
    (20.30, {"phase": "eval", "status": "completed", "output": {"models": [BETTER, OLD]}}),
    (30.22, {"phase": "Deploy", "status": "Ready", "input": {"models": [TRAINED, DEPLOYED]}}),
    (60.03, {"numberOfSamples": 40}),
    (60.22, {"phase": "Train", "status": "Ready", "input": _input("train", 2, TRAINED)}),
    (60.32, {"phase": "train", "status": "completed", "output": {"models": [TRAINED]}}),
]
# The frames to the node: the object, and of a job the state, the rounds and the samples that it shows.
FRAMES = [
    (0.03, "helmets", ""),
    (0.07, "deployed", ""),
    (0.09, "initial", ""),
    (0.14, "helmet", "Train/Waiting 0 0"),
    (10.42, "helmet", "Train/at work 1 20"),
    (11.42, "helmet", "Eval/Waiting 1 20"),
    (20.24, "helmet", "Eval/at work 1 20"),
    (21.25, "helmet", "Deploy/Waiting 1 20"),
    (30.05, "helmets", ""),
    (30.08, "deployed", ""),
    (30.11, "initial", ""),
    (30.28, "helmet", "Train/Waiting 1 20"),
    (60.25, "helmet", "Train/at work 2 40"),
    (61.26, "helmet", "Eval/Waiting 2 40"),
]


def summary(content: Mapping[str, Any]) -> str:
    if "status" not in content:
        return ""
    stage, type = state(content["status"]["conditions"])
    events = content["metadata"]["annotations"]
    rounds, samples = (events[f"sedna.io/{name}"] for name in ("rounds", "number-of-samples"))
    return f"{stage}/{'at work' if type in AT_WORK else type} {rounds} {samples}"


class Node:
    """A node that answers as the recorded one did. `sent`: the frames that it got."""

    def __init__(self, counted: Report) -> None:
        self.sent: list[tuple[float, str, str]] = []
        self._counted: Report | None = counted

    def handle(self, frame: str, now: float) -> Report | None:
        message = json.loads(frame)
        assert message["header"]["operation"] == "insert"
        content = json.loads(base64.b64decode(message["content"]))
        self.sent.append((now, message["header"]["resourceName"], summary(content)))
        counted, self._counted = self._counted, None
        return counted

    def poll(self) -> list[Report]:
        return []


def check(scene: LearningScene, reports: Any, frames: Any) -> None:
    """Play the reports, and compare the frames."""
    start, (_, counted), *more = scene.now, *reports
    data = Key("dataset", "ns", "helmets")
    node = scene.nodes["edge-0"] = Node(Report(data, counted))
    scene.workers_report = False
    for name in ("initial", "deployed"):
        scene.cluster.create(make.model(name, f"/models/{name}.pb"))
    scene.cluster.create(make.dataset("helmets", format="txt"))
    spec = make.spec_of("IncrementalLearningJob")
    models = {"initialModel": {"name": "initial"}, "deploySpec": {**spec["deploySpec"], "model": {"name": "deployed"}}}
    scene.create("helmet", **models, dataset={"name": "helmets", "trainProb": 0.8})
    for time, content in more:
        scene.pass_time(start + time - scene.now)
        if "phase" in content:
            scene.report("edge-0", "helmet", **content)
        else:
            scene._deliver("edge-0", Report(data, content))
    scene.pass_time(1.5)
    # The recording has no check of the deployed file. Its frame delays the next one by the pause between two frames.
    sent = [frame for frame in node.sent if not frame[2].startswith("Deploy/Ready")]
    checks = [time for time, _, shown in node.sent if shown.startswith("Deploy/Ready")]
    assert [frame[1:] for frame in sent] == [frame[1:] for frame in frames]
    for (time, *_), (recorded, *what) in zip(sent, frames, strict=True):
        delay = 1 if any(0 < time - check < 1.3 for check in checks) else 0
        assert time - start - delay == pytest.approx(recorded, abs=0.3), what


def test_the_reports_of_a_recorded_round_lead_to_the_recorded_frames(learning_scene: NewScene) -> None:
    check(learning_scene(), REPORTS, FRAMES)


def test_the_reports_of_a_whole_recording_lead_to_its_frames(learning_scene: NewScene) -> None:
    original = [message for message in map(json.loads, RECORDING.read_text().splitlines()) if message["content"]]
    reports = [(message["t"], message["content"]) for message in original if message["to"] == "manager"]
    frames = [
        (message["t"], message["name"], summary(message["content"])) for message in original if message["to"] == "edge"
    ]
    check(learning_scene(), reports, frames)
