"""The world of one ReidJob, for tests that move it step by step."""

from typing import Any

from pysedna.sedna.jobs import reid
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world

REID = ("sedna.io/v1alpha1", "ReidJob")


class BatchScene:
    def __init__(self) -> None:
        self.cluster, self.recorder = world.Cluster(), FakeRecorder()
        self.manager = world.HandManager(self.cluster, [reid.setup], recorder=self.recorder)

    def job(self, **limits: Any) -> None:
        spec = {"template": make.template(), **limits}
        metadata = {"name": "reid", "namespace": "ns"}
        self.cluster.create({"apiVersion": REID[0], "kind": REID[1], "metadata": metadata, "spec": spec})
        self.settle()

    def settle(self, seconds: float = 30.0) -> None:
        world.pass_time(self.cluster, self.manager, seconds)

    def pods(self) -> dict[str, str]:
        return {pod["metadata"]["name"]: pod["status"]["phase"] for pod in self.cluster.all(world.POD)}

    def end(self, pod: str, phase: str) -> None:
        self.cluster.set_phase(pod, phase)
        self.settle()

    @property
    def status(self) -> dict[str, Any]:
        found = self.cluster.find(REID, "reid")
        assert found is not None
        return dict(found["status"])

    def condition(self, type: str) -> dict[str, Any]:
        return next((each for each in self.status["conditions"] if each["type"] == type), {})
