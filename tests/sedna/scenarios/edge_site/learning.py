"""`LearningJob`: a job that learns in rounds. The scenario plays its workers."""

from collections.abc import Mapping
from typing import Any

from pysedna.sedna.edge.stages import data_of, newest, round_of, state
from tests.sedna.scenarios.edge_site.site import Site

DATA = "/data/samples.txt"
INCREMENTAL = "IncrementalLearningJob"


def template(node: str = "edge-0") -> dict[str, Any]:
    return {"spec": {"nodeName": node, "containers": [{"name": "worker", "image": "worker:1"}]}}


def trigger(metric: str, threshold: float) -> dict[str, Any]:
    return {"checkPeriodSeconds": 1, "condition": {"metric": metric, "operator": ">", "threshold": threshold}}


class LearningJob:
    """Creates the job "job" on edge-0, with the Dataset "samples" and the Models "initial" and "deployed".

    It begins with enough samples for one round. `inference`: the node of that worker. `spec` replaces whole fields.
    """

    def __init__(
        self, site: Site, kind: str = INCREMENTAL, *, hot: bool = False, inference: str = "edge-0", **spec: Any
    ) -> None:
        self.site, self.kind, self.node, self.samples = site, kind, site.node(), 0
        self.add_samples()
        site.create("Dataset", "samples", url=DATA, format="txt", nodeName=self.node.name)
        defaults: dict[str, Any] = {
            "dataset": {"name": "samples", "trainProb": 0.8},
            "trainSpec": {"template": template(), "trigger": trigger("num_of_samples", 10)},
            "evalSpec": {"template": template()},
            "deploySpec": {"template": template(inference)},
            "outputDir": "/output",
        }
        nodes = {self.node, site.node(inference)}
        if kind == INCREMENTAL:
            for name in ("initial", "deployed"):
                for node in nodes:
                    node.write(f"/models/{name}/model.pb", name)
                site.create("Model", name, url=f"/models/{name}/model.pb", format="pb")
            defaults["initialModel"] = {"name": "initial"}
            defaults["deploySpec"] |= {
                "model": {"name": "deployed", "hotUpdateEnabled": hot},
                "trigger": trigger("precision_delta", 0.1),
                "hardExampleMining": {"name": "IBT"},
            }
        self.key = site.create(kind, "job", **defaults | spec)

    def add_samples(self, number: int = 20) -> None:
        """More samples arrive; by default enough for another round."""
        self.samples += number
        self.node.set_samples(DATA, self.samples)

    def conditions(self) -> list[Any]:
        return self.site.status(self.kind, "job").get("conditions") or []

    def state(self) -> str:
        return "/".join(state(self.conditions()))

    def round(self) -> int:
        """The number of the last round that has begun."""
        return round_of(newest(self.conditions(), "Train", "Ready"))

    def input(self, stage: str) -> dict[str, Any]:
        """What the local controller last gave to "Train", "Eval" or "Deploy"."""
        return dict(data_of(newest(self.conditions(), stage, "Ready"))["input"])

    def reach(self, wanted: str) -> None:
        """Wait for a state that lasts, such as "Eval/Running"."""
        try:
            self.site.until(lambda: self.state() == wanted, f"the job is in {wanted}")
        except AssertionError as error:
            error.add_note("\n".join(map(str, self.conditions())))
            raise

    def worker(self, stage: str) -> dict[str, Any]:
        """The running pod of "train", "eval" or "inference", as soon as there is one."""
        pods = self.site.until(lambda: self.site.pods(f"-{stage}-"), f"the {stage} worker runs")
        return max(pods, key=lambda pod: pod["metadata"]["creationTimestamp"])

    def environment(self, stage: str) -> dict[str, str]:
        variables = self.worker(stage)["spec"]["containers"][0]["env"]
        return {variable["name"]: variable.get("value", "") for variable in variables}

    def write_model(self, stage: str = "train") -> dict[str, Any]:
        """Write the model of this round, and return it as a worker reports it."""
        file = "model.pb" if self.kind == INCREMENTAL else "index.pkl"
        url = f"/output/{stage}/{self.round()}/{file}"
        self.node.write(url, f"model of round {self.round()}")
        return {"format": file.partition(".")[2], "url": url}

    def finish(self, stage: str, *models: Mapping[str, Any], status: str = "completed") -> None:
        """Wait until the worker of "train" or "eval" runs, report its result, and wait until the job has moved on."""
        self.reach(f"{stage.capitalize()}/Running")
        running = self.conditions()[-1]
        self.site.node(self.worker(stage)["spec"]["nodeName"]).report(self.key, stage, status, *models)
        self.site.until(lambda: self.conditions()[-1] != running, f"the result of {stage} has arrived")

    def train(self) -> None:
        self.reach("Train/Running")
        self.finish("train", self.write_model())

    def evaluate(self, new: Any = (0.9,), old: Any = (0.5,)) -> None:
        """Report the precisions of the trained and the deployed model."""
        self.reach("Eval/Running")
        if self.kind == INCREMENTAL:
            deployed = {"format": "pb", "url": "/models/deployed/model.pb", "metrics": {"precision": old}}
            self.finish("eval", {**self.write_model(), "metrics": {"precision": new}}, deployed)
        else:
            self.finish("eval", self.write_model("eval"))
