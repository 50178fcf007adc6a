"""An incremental learning job that deploys a model under the earlier commit. Its local controller is simulated."""

from informers import Client, Object
from pysedna.sedna.edge import Key, stages
from pysedna.sedna.testing.local_controller import LocalController
from tests.support.waiting import eventually
from tests.upgrade.scene import LEARNING_NODE, MODEL, POD, SEDNA, is_true, manifest, template

JOB = (SEDNA, "IncrementalLearningJob")
SAMPLES, ORIGINAL, COPY = "/data/samples/all.txt", "/data/output/train/1/model.pb", "/data/models/deployed.pb"


class Learning:
    """The job `a` in the namespace `learning`."""

    def __init__(self, client: Client) -> None:
        self._client = client

    def create(self) -> None:
        def stage(name: str, metric: str, threshold: float) -> dict[str, object]:
            condition = {"metric": metric, "operator": ">", "threshold": threshold}
            return {"template": {"spec": pod(name)}, "trigger": {"condition": condition}}

        def pod(image: str) -> object:
            return template(image, nodeName=LEARNING_NODE)["spec"]

        served = {"model": {"name": "deployed"}, "hardExampleMining": {"name": "IBT"}}
        job = {
            "dataset": {"name": "samples", "trainProb": 0.8},
            "initialModel": {"name": "initial"},
            "trainSpec": stage("train", "num_of_samples", 5),
            "evalSpec": {"template": {"spec": pod("eval")}},
            "deploySpec": stage("inference", "precision_delta", 0.1) | served,
            "outputDir": "/data/output",
        }
        self._client.resource("v1", "Namespace").create({"metadata": {"name": "learning"}})
        for kind, name, spec in (
            (MODEL, "initial", {"url": "/data/models/initial.pb", "format": "pb"}),
            (MODEL, "deployed", {"url": COPY, "format": "pb"}),
            ((SEDNA, "Dataset"), "samples", {"url": SAMPLES, "format": "txt", "nodeName": LEARNING_NODE}),
            (JOB, "a", job),
        ):
            self._client.resource(kind).create(manifest(kind, f"learning/{name}", spec))

    def deploy(self, port: int) -> Object:
        """Run one round with the manager that serves edge nodes on this port, and return the new inference pod."""
        first = self.next_inference_pod()
        trained = {"format": "pb", "url": ORIGINAL}
        scores = [trained | {"metrics": {"precision": [0.9]}}, trained | {"url": COPY, "metrics": {"precision": [0.5]}}]
        with LocalController(f"ws://127.0.0.1:{port}", LEARNING_NODE, samples={SAMPLES: 20}, period=0.5) as controller:
            for stage, models in ((stages.TRAIN, [trained]), (stages.EVAL, scores)):
                eventually(lambda stage=stage: self._state() == (stage, stages.RUNNING), f"the stage {stage} runs")
                result = {"phase": stage.lower(), "status": "completed", "output": {"models": models}}
                controller.report(Key("incrementallearningjob", "learning", "a"), result)
            pod = self.next_inference_pod(after=first)
            eventually(lambda: self._state() == (stages.TRAIN, stages.WAITING), "the round is complete")
        return pod

    def next_inference_pod(self, after: Object | None = None) -> Object:
        def ready() -> list[Object]:
            pods = self._client.resource(POD).list(namespace="learning", field_selector="metadata.name=a-inference-0")
            return [pod for pod in pods if is_true(pod, "Ready") and (after is None or pod.uid != after.uid)]

        return eventually(ready, "an inference pod is ready")[0]

    def has_recorded_original(self) -> bool:
        return "originals" in stages.data_of(stages.newest(self._conditions(), stages.DEPLOY, stages.READY))

    def _state(self) -> tuple[str, str]:
        return stages.state(self._conditions())

    def _conditions(self) -> list[stages.Condition]:
        return self._client.resource(JOB).get("learning/a").to_dict()["status"]["conditions"]
