"""Whatever happens to a learning job, it goes on: it is never stuck, skips no round and never has two trainers.

No local controller crashes (the simulated ones raise), and only a complete round replaces the model to train from.

A long search: JOBS_EXAMPLES=1000 pytest tests/sedna/jobs/test_learning_histories.py --timeout 0
"""

import os
from itertools import pairwise
from typing import Any

import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st

from pysedna.sedna.edge.stages import base_models, put
from tests.sedna.jobs import make, world
from tests.sedna.jobs.learning_scene import LearningScene, NewScene

DEVICES = "device_soc_versions"
TRAINED = [{}, {"format": "onnx"}, {"url": 7}, {DEVICES: ["b"]}, {DEVICES: "a"}, {"metrics": [1]}, {"classes": 3}]
MODEL_EDITS = [{"format": "onnx"}, {"format": "pb"}, {DEVICES: ["a"]}]
STATES = [
    (stage, type)
    for stage in ("Train", "Eval", "Deploy")
    for type in ("Waiting", "Ready", "Starting", "Running", "Completed")
]
INHERITED = st.tuples(st.integers(0, 3 * len(STATES)), st.sampled_from([None, *TRAINED]))
EVENTS = st.one_of(
    st.tuples(st.just("time"), st.sampled_from([1.0, 5.0, 12.0, 40.0])),
    st.tuples(st.just("samples"), st.sampled_from([1, 10])),
    st.tuples(st.just("cut"), st.booleans()),
    st.tuples(st.just("restart"), st.none()),
    st.tuples(st.just("pod"), st.tuples(st.sampled_from(["train", "eval", "inference"]), st.booleans())),
    st.tuples(
        st.just("report"),
        st.tuples(st.sampled_from(["train", "eval", "deploy"]), st.sampled_from(["ready", "completed", "failed", "x"])),
    ),
    st.tuples(st.just("results"), st.sampled_from(["lost", "unfit", "worse", "good"])),
    st.tuples(st.just("edit"), st.sampled_from([6, 7, 9])),
    st.tuples(st.just("model"), st.none()),
    st.tuples(st.just("model edit"), st.tuples(st.sampled_from(["little", "model"]), st.sampled_from(MODEL_EDITS))),
    st.tuples(st.just("trained"), st.sampled_from(TRAINED)),
    st.tuples(st.just("outage"), st.integers(1, 3)),
    st.tuples(st.just("round"), st.none()),
)


def upstream_conditions(length: int, trained: dict[str, Any] | None) -> list[Any]:
    """What Sedna's manager leaves after so many steps. It keeps all conditions, and checks no result."""
    conditions = []
    for index in range(length):
        number, (stage, type) = index // len(STATES) + 1, STATES[index % len(STATES)]
        model = {"format": "pb", "url": f"/output/train/{number}/model.pb", "metrics": {"precision": [0.9]}}
        data: dict[str, Any] = {}
        if type == "Ready":
            folder = f"{stage.lower()}/{number}"
            urls = {"dataURL": f"/output/data/{folder}/data.txt", "outputDir": f"/output/{folder}"}
            data = {"input": {"models": [model, model], **urls}}
        elif type == "Completed" and trained is not None:
            data = {"output": {"models": [model | trained] if stage == "Train" else [model, model]}}
        conditions += put([], stage, type, "2001-09-09T01:00:00Z", data=data)
    return conditions


class History:
    """Plays events, and watches the job meanwhile."""

    def __init__(self, scene: LearningScene, conditions: list[Any]) -> None:
        self.scene = scene
        scene.references()
        scene.samples(10)
        scene.create()
        if conditions:
            scene.cluster.patch(scene.kind, "a", {"status": {"conditions": conditions}}, subresource="status")
            scene.pass_time(1)
        self.rounds, self.base = [scene.rounds()], base_models(scene.conditions())

    def watch(self) -> None:
        rounds = self.scene.rounds()
        if rounds != self.rounds[-1]:
            self.rounds.append(rounds)
            self.base = base_models(self.scene.conditions())
        assert base_models(self.scene.conditions()) == self.base or self.scene.state() == "Deploy/Completed"
        trainers = [pod for name, pod in self.scene.pods().items() if "-train-" in name]
        assert len(trainers) <= 1

    def pass_time(self, seconds: float) -> None:
        end = self.scene.now + seconds
        while self.scene.now < end:
            self.scene.step()
            self.watch()

    def act(self, name: str, value: Any) -> None:
        scene = self.scene
        if name == "time":
            self.pass_time(value)
        elif name == "samples":
            scene.samples(value)
        elif name == "cut":
            scene.cut("edge-0", restart=value)
        elif name == "restart":
            scene.restart_manager()
        elif name == "pod":
            self.hit(*value)
        elif name == "report":
            phase, status = value
            scene.report("edge-0", phase=phase, status=status, input=None, output=None)
        elif name == "results":
            scene.workers_report = value != "lost"
            scene.metrics = {"unfit": {}, "worse": {"precision": [0.1]}}.get(value, {"precision": [0.9]})
        elif name == "trained":
            scene.trained = value
        elif name == "round":
            scene.samples(10)
            self.pass_time(40.0)
        elif name == "outage":
            with scene.offline("edge-0"):
                for _ in range(value):
                    self.act("round", None)
        else:
            self.edit(name, value)

    def edit(self, name: str, value: Any) -> None:
        """A user changes the job or a Model."""
        scene = self.scene
        if name == "model edit" and scene.cluster.find(world.MODEL, value[0]):
            scene.cluster.patch(world.MODEL, value[0], {"spec": value[1]})
        elif name == "edit":
            scene.cluster.patch(scene.kind, "a", {"spec": {"dataset": {"trainProb": value / 10}}})
        elif name == "model" and scene.cluster.find(world.MODEL, "little"):
            scene.cluster.delete(world.MODEL, "little")
        elif name == "model":
            scene.cluster.create(make.model("little", "/models/initial.pb"))

    def hit(self, type: str, deleted: bool) -> None:
        """The pod of a worker is deleted, or fails."""
        name = f"a-{type}-0"
        if name in self.scene.pods() and deleted:
            self.scene.cluster.delete(world.POD, name)
        elif name in self.scene.pods():
            self.scene.cluster.set_phase(name, "Failed")

    def recover(self) -> None:
        """Nothing more happens to the job, except that samples arrive."""
        self.act("results", "good")
        self.act("trained", {})
        for name in ("little", "model"):
            self.edit("model edit", (name, {"format": "pb"}))
        if self.scene.cluster.find(world.MODEL, "little") is None:
            self.act("model", None)
        for _ in range(2):
            before, end = self.scene.rounds(), self.scene.now + 1500.0
            self.scene.samples(10)
            while self.scene.rounds() == before:
                assert self.scene.now < end, f"stuck: {self.scene.conditions()[-1]}"
                self.scene.step()
                self.watch()


@pytest.mark.parametrize("kind", ["IncrementalLearningJob", "LifelongLearningJob"])
@pytest.mark.slow
@pytest.mark.hypothesis
def test_a_job_always_advances_from_round_to_round(learning_scene: NewScene, kind: str) -> None:
    @settings(
        max_examples=int(os.environ.get("JOBS_EXAMPLES", "2")),
        deadline=None,
        suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large],
    )
    @example((0, None), [("time", 12.0), ("cut", True), ("restart", None), ("time", 12.0), ("cut", True)])
    @example((0, None), [("round", None), ("trained", {"classes": 3}), ("round", None), ("cut", True)])
    @example((21, {"format": "onnx"}), [("round", None)])
    @example((29, {"url": 7}), [])
    @given(st.just((0, None)) | INHERITED, st.lists(EVENTS, max_size=12))
    def play(inherited: tuple[int, Any], events: list[tuple[str, Any]]) -> None:
        history = History(learning_scene(kind), upstream_conditions(*inherited))
        try:
            for name, value in events:
                history.act(name, value)
                history.watch()
            history.recover()
        finally:
            history.scene.manager.kill()
        assert all(later == earlier + 1 for earlier, later in pairwise(history.rounds)), history.rounds

    play()
