"""Incremental learning jobs that deploy a model under the earlier commit. Their local controller is simulated."""

from informers import Client, Object
from pysedna.sedna.edge import Key, stages
from pysedna.sedna.testing.local_controller import LocalController
from tests.support.waiting import eventually
from tests.upgrade.scene import LEARNING_NODE, MODEL, POD, SEDNA, is_true, manifest, template

NAMESPACES = ("learning", "hot-learning")
JOB = (SEDNA, "IncrementalLearningJob")
SAMPLES, ORIGINAL, COPY = "/data/samples/all.txt", "/data/output/train/1/model.pb", "/data/models/deployed.pb"


class Learning:
    """The job `a` in one of the `NAMESPACES`. In the second, it asks for hot updates."""

    def __init__(self, client: Client, namespace: str) -> None:
        self._client, self._namespace, self._is_hot = client, namespace, namespace == NAMESPACES[1]

    def create(self) -> None:
        def stage(name: str, metric: str, threshold: float) -> dict[str, object]:
            condition = {"metric": metric, "operator": ">", "threshold": threshold}
            return {"template": {"spec": pod(name)}, "trigger": {"condition": condition}}

        def pod(image: str) -> object:
            return template(image, nodeName=LEARNING_NODE)["spec"]

        served = {"model": {"name": "deployed", "hotUpdateEnabled": self._is_hot}, "hardExampleMining": {"name": "IBT"}}
        job = {
            "dataset": {"name": "samples", "trainProb": 0.8},
            "initialModel": {"name": "initial"},
            "trainSpec": stage("train", "num_of_samples", 5),
            "evalSpec": {"template": {"spec": pod("eval")}},
            "deploySpec": stage("inference", "precision_delta", 0.1) | served,
            "outputDir": "/data/output",
        }
        self._client.resource("v1", "Namespace").create({"metadata": {"name": self._namespace}})
        for kind, name, spec in (
            (MODEL, "initial", {"url": "/data/models/initial.pb", "format": "pb"}),
            (MODEL, "deployed", {"url": COPY, "format": "pb"}),
            ((SEDNA, "Dataset"), "samples", {"url": SAMPLES, "format": "txt", "nodeName": LEARNING_NODE}),
            (JOB, "a", job),
        ):
            self._client.resource(kind).create(manifest(kind, f"{self._namespace}/{name}", spec))

    def deploy(self, controller: LocalController) -> Object:
        """Run one round, and return the inference pod that serves its model."""
        pod, key = self.next_inference_pod(), Key("incrementallearningjob", self._namespace, "a")
        trained = {"format": "pb", "url": ORIGINAL}
        scores = [trained | {"metrics": {"precision": [0.9]}}, trained | {"url": COPY, "metrics": {"precision": [0.5]}}]
        for stage, models in ((stages.TRAIN, [trained]), (stages.EVAL, scores)):
            eventually(lambda stage=stage: self._state() == (stage, stages.RUNNING), f"the stage {stage} runs")
            controller.report(key, {"phase": stage.lower(), "status": "completed", "output": {"models": models}})
        ends = ((stages.DEPLOY, stages.RUNNING), (stages.TRAIN, stages.WAITING))
        eventually(lambda: self._state() in ends, "the model is deployed")
        if self._state() == ends[0]:
            controller.report(key, {"phase": "deploy", "status": "completed"})
        else:
            pod = self.next_inference_pod(after=pod)
        eventually(lambda: self._state() == (stages.TRAIN, stages.WAITING), "the round is complete")
        return pod

    def next_inference_pod(self, after: Object | None = None) -> Object:
        def ready() -> list[Object]:
            pods = self._client.resource(POD).list(
                namespace=self._namespace, field_selector="metadata.name=a-inference-0"
            )
            return [pod for pod in pods if is_true(pod, "Ready") and (after is None or pod.uid != after.uid)]

        return eventually(ready, "an inference pod is ready")[0]

    def has_unchecked_copy(self) -> bool:
        return bool(stages.data_of(stages.newest(self._conditions(), stages.DEPLOY, stages.READY)).get("originals"))

    def _state(self) -> tuple[str, str]:
        return stages.state(self._conditions())

    def _conditions(self) -> list[stages.Condition]:
        return self._client.resource(JOB).get(f"{self._namespace}/a").to_dict()["status"]["conditions"]


def deploy_all(client: Client, port: int) -> list[Object]:
    """Run one round of each job with the manager that serves edge nodes on this port. Return the inference pods."""
    pods = []
    with LocalController(f"ws://127.0.0.1:{port}", LEARNING_NODE, samples={SAMPLES: 20}, period=0.5) as controller:
        for namespace in NAMESPACES:
            (learning := Learning(client, namespace)).create()
            pods.append(learning.deploy(controller))
    return pods
