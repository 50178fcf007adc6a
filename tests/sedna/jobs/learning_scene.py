"""The world of learning jobs: a cluster, a manager, a simulated local controller on each node, and their workers.

Time is that of the manager's clock. Everything happens in steps, so a test can stop it anywhere.
"""

import base64
import resource
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from informers.objects.timestamps import rfc3339
from pysedna.sedna.edge import Key
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.frames import Report, encode
from pysedna.sedna.edge.learning import needed_memory
from pysedna.sedna.edge.node import Save, Send
from pysedna.sedna.edge.reports import apply_report
from pysedna.sedna.edge.stages import data_of, newest, state
from pysedna.sedna.jobs import incremental_learning, lifelong_learning
from pysedna.sedna.jobs.learning import edge_controller
from pysedna.sedna.jobs.reconcile import controller
from pysedna.sedna.testing.local_controller_state import LocalControllerState
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, node_files, world

NODES = ("edge-0", "edge-1")
URL, STORED_URL = "/data/d.txt", "s3://store/data/d.txt"
LOOK, WORK = 10.0, 5.0  # seconds between two looks of a local controller, and for which a worker works


class LearningScene:
    """`workers_report`: whether workers report a result before they end. `trained`: overrides in a trainer's result.

    `lingering`: the names of the pods that keep running after their report. `disk`: the folder with the files of the
    nodes. Without one, each check of a deployed file passes.
    """

    def __init__(self, patch: Any, kind: str = "IncrementalLearningJob") -> None:
        self.kind = ("sedna.io/v1alpha1", kind)
        self.cluster, self.recorder = world.Cluster(), FakeRecorder()
        self.nodes = {name: LocalControllerState({URL: 0}) for name in NODES}
        self.ledger: dict[str, Any] = {}
        self.claims = Claims(secure=True)
        self.workers_report, self.metrics = True, {"precision": [0.9]}
        setups = [incremental_learning.setup, lifelong_learning.setup]
        for module in (controller, edge_controller):
            patch(module, "time", SimpleNamespace(time=lambda: 1e9 + self.manager.clock.now()))
        self.manager = world.HandManager(self.cluster, setups, recorder=self.recorder, sink=self.claims)
        self.trained: dict[str, Any] = {}
        self.lingering: set[str] = set()
        self.disk: Path | None = None
        self.own_disks: dict[str, Path] = {}  # of the nodes that do not share `disk`
        self.largest_file = resource.RLIM_INFINITY  # for which the disk has room
        self._reported: set[str] = set()
        self._unsent: dict[str, list[Report]] = {}
        self._looked = 0.0
        self._working: dict[str, float] = {}
        self.connect()

    @property
    def now(self) -> float:
        return float(self.manager.clock.now())

    # What users and the cluster do

    def create(self, name: str = "a", **spec: Any) -> None:
        metadata = {"name": name, "namespace": "ns"}
        body = {"apiVersion": self.kind[0], "kind": self.kind[1], "metadata": metadata}
        self.cluster.create({**body, "spec": {**make.spec_of(self.kind[1]), **spec}})

    def references(self) -> None:
        self.cluster.create(make.model("little", "/models/initial.pb"))
        self.cluster.create(make.model("model", "/models/deployed.pb"))
        self.cluster.create(make.dataset("samples", URL, format="txt"))

    def set_key(self, key: str, secret: str = "keys") -> None:
        """Create or change a Secret for the store."""
        data = dict.fromkeys(("ACCESS_KEY_ID", "SECRET_ACCESS_KEY"), base64.b64encode(key.encode()).decode())
        if self.cluster.find(("v1", "Secret"), secret) is None:
            self.cluster.create({**make.secret(secret, **{"s3-endpoint": "store"}), "data": data})
        else:
            self.cluster.patch(("v1", "Secret"), secret, {"data": data})

    def start_in_store(self, **spec: Any) -> None:
        """Create a job whose Dataset and output are in a store, with enough samples for a round."""
        self.set_key("first")
        self.references()
        self.cluster.patch(world.DATASET, "samples", {"spec": {"url": STORED_URL, "credentialName": "keys"}})
        self.samples(10)
        self.create(outputDir="s3://store/output", credentialName="keys", **spec)

    def samples(self, number: int) -> None:
        """More samples arrive at the Dataset."""
        for node in self.nodes.values():
            node.samples[URL] += number
            node.samples[STORED_URL] = node.samples[URL]

    def restart_manager(self) -> None:
        """The manager's process ends, and another one takes over."""
        self.claims = self.manager._sink = Claims(secure=True)
        self.manager.restart()
        jobs = [job["metadata"]["name"] for job in self.cluster.all(self.kind)]
        existing = [Key(self.kind[1].lower(), "ns", name) for name in jobs]
        models = [Key("model", "ns", model["metadata"]["name"]) for model in self.cluster.all(world.MODEL)]
        data = [Key("dataset", "ns", dataset["metadata"]["name"]) for dataset in self.cluster.all(world.DATASET)]
        self.claims.restore(self.ledger, [*existing, *models, *data])
        self.connect()

    def connect(self) -> None:
        for node in NODES:
            self.claims.connect(node, self.now)

    def cut(self, node: str, *, restart: bool = False) -> None:
        """A connection breaks and comes back."""
        self.claims.disconnect(node)
        if restart:
            self.nodes[node].restart(self.now)
        self.claims.connect(node, self.now)

    @contextmanager
    def offline(self, node: str) -> Iterator[None]:
        """The node works on without a connection, and sends its reports afterwards."""
        self.claims.disconnect(node)
        self._unsent[node] = []
        yield
        self.claims.connect(node, self.now)
        for report in self._unsent.pop(node):
            self._deliver(node, report)

    # What can be seen

    def conditions(self, name: str = "a") -> list[Any]:
        return list(((self.cluster.find(self.kind, name) or {}).get("status") or {}).get("conditions") or ())

    def state(self, name: str = "a") -> str:
        return "/".join(state(self.conditions(name)))

    def reason(self, name: str = "a") -> str:
        return str((self.conditions(name) or [{}])[-1].get("reason", ""))

    def rounds(self, name: str = "a") -> int:
        """How many rounds are complete."""
        return int(data_of(newest(self.conditions(name), "Train", "Waiting")).get("round", 0))

    def pods(self) -> dict[str, Any]:
        return {pod["metadata"]["name"]: pod for pod in self.cluster.all(world.POD)}

    def environment(self, pod: str) -> dict[str, str]:
        variables = self.pods()[pod]["spec"]["containers"][0]["env"]
        return {variable["name"]: variable.get("value", "") for variable in variables}

    # Time

    def until(self, condition: Any, seconds: float = 1000.0) -> None:
        """Let everything happen until the condition is true."""
        end = self.now + seconds
        while not condition():
            assert self.now < end, f"not within {seconds:g} s; {self.state()} {self.conditions()[-1:]}"
            self.step()

    def pass_time(self, seconds: float) -> None:
        end = self.now + seconds
        while self.now < end:
            self.step(end - self.now)

    def step(self, most: float = LOOK) -> None:
        """Do everything that is due, then advance the clock to what comes next, at most by this many seconds."""
        moved = [self.cluster.collect(), self._run_kubelets(), self._work()]
        moved += [self.manager.pull_all(), self.manager.run_due()]
        waits = [most, LOOK - (self.now - self._looked), *(due - self.now for due in self.manager.queue.values())]
        waits += [ready - self.now for ready in self._working.values()]
        for node in NODES:
            waits.append(self._talk(node))
        if self.now - self._looked >= LOOK:
            self._looked = self.now
            for node in NODES:
                for report in self.nodes[node].poll():
                    self._deliver(node, report)
        elif not any(moved):
            self.manager.clock.advance(max(0.001, min(waits)))

    def _run_kubelets(self) -> bool:
        if self.disk is None:
            return self.cluster.run_kubelets()
        pods = self.pods().items()
        checks = {
            name: pod for name, pod in pods if node_files.is_check(name) and "deletionTimestamp" not in pod["metadata"]
        }
        new = {name: pod for name, pod in checks.items() if "initContainerStatuses" not in pod["status"]}
        for name, pod in new.items():
            disk = self.own_disks.get(pod["spec"].get("nodeName"), self.disk)
            status = node_files.run_check(pod, disk, self.largest_file)
            self.cluster.patch(world.POD, name, {"status": status}, subresource="status")
        return self.cluster.run_kubelets(only=lambda name: name not in checks) or bool(new)

    def _talk(self, node: str) -> float:
        """Send the next frame for a node. Returns the seconds until there may be another one."""
        step = self.claims.next(node, self.now)
        if isinstance(step, Send):
            report = self.nodes[node].handle(encode(step.operation, step.key, step.content), self.now)
            if report is not None:
                self._deliver(node, report)
            self.claims.acknowledge(node, self.now)
        elif isinstance(step, Save):
            self.ledger[node] = dict(step.record)
            self.claims.on_saved(node, step.record)
        else:
            return LOOK if step.seconds is None else step.seconds
        return 0.0

    def report(self, node: str, name: str = "a", **content: Any) -> None:
        """A worker, or the local controller of its node, reports on a job."""
        self._deliver(node, Report(Key(self.kind[1].lower(), "ns", name), content))

    def _deliver(self, node: str, report: Report) -> None:
        """The manager writes a report into the status, if the object is on that node."""
        if node in self._unsent:
            self._unsent[node].append(report)
            return
        if not self.claims.on_report(node, report.key, needed_memory(report.content)):
            return
        kind = next(kind for kind in ("Dataset", self.kind[1]) if kind.lower() == report.key.kind)
        found = self.cluster.find((self.kind[0], kind), report.key.name)
        if found is not None:
            related = SimpleNamespace(spec=self._spec_of, nodes=self._nodes_of)
            change = apply_report(found, replace(report, node=node), related, rfc3339(1e9 + self.now))
            if change is not None:
                self.cluster.patch((self.kind[0], kind), report.key.name, {"status": change}, subresource="status")

    def _spec_of(self, kind: str, name: str) -> Any:
        return (self.cluster.find((self.kind[0], kind), name) or {}).get("spec", {})

    def _nodes_of(self, labels: Any) -> list[str]:
        pods = [pod for pod in self.pods().values() if labels.items() <= pod["metadata"]["labels"].items()]
        return [pod["spec"].get("nodeName") for pod in pods]

    def _work(self) -> bool:
        """Workers for training and evaluation work, report their result, and end."""
        done = False
        pods = {
            pod["metadata"]["uid"]: pod
            for name, pod in self.pods().items()
            if "inference" not in name and "-download-" not in name and pod["status"].get("phase") == "Running"
            if pod["metadata"]["uid"] not in self._reported
        }
        self._working = {uid: self._working.get(uid, self.now + WORK) for uid in pods}
        for uid, ready in list(self._working.items()):
            if ready <= self.now:
                self._finish(pods[uid])
                done = True
        return done

    def _finish(self, pod: Any) -> None:
        name = pod["metadata"]["name"]
        job, type, _ = name.rsplit("-", 2)
        if self.workers_report:
            variables = self.environment(name)
            urls = [(variables.get("MODEL_URL") or variables.get("OUTPUT_URL", "")) + "/model.pb"]
            if type == "eval":
                urls = variables.get("MODEL_URLS", "").split(";")
            urls = [url.replace("/downloads/", "s3://") for url in urls]
            metrics = [self.metrics, {name: [0.5] for name in self.metrics}]
            models = [
                {"format": "pb", "url": url.removeprefix("/home/data"), "metrics": measured}
                for url, measured in zip(urls, metrics, strict=False)
            ]
            if type == "train":
                models[0] |= self.trained
            content = {"phase": type, "status": "completed", "output": {"models": models}}
            node = pod["spec"]["nodeName"]
            if Key(self.kind[1].lower(), "ns", job) in self.nodes[node].objects:  # otherwise Sedna's drops the result
                self.report(node, job, **content)
        if name in self.lingering:
            self._reported.add(pod["metadata"]["uid"])
            return
        ended = {"terminated": {"exitCode": 0, "finishedAt": rfc3339(1e9 + self.now)}}
        status = {"phase": "Succeeded", "containerStatuses": [{"name": "worker", "state": ended}]}
        self.cluster.patch(world.POD, name, {"status": status}, subresource="status")


type NewScene = Callable[..., LearningScene]
