"""Services that share a Model, with the real controllers and with kubelets that act on the words in a pod's spec.

A worker crashes if its spec contains "crash", and never becomes ready if its spec contains "hang". An image with
"missing" in its name cannot be pulled. A download fails if its URL contains a word in `Fleet.gone`, unless the node's
cache keeps the download for the pod's revision.

A worker whose spec contains "brief", or whose node is in `Fleet.faulty`, is ready for a few seconds after each start.
"""

import json
from collections.abc import Sequence
from typing import Any

from pysedna.sedna.api import crds
from pysedna.sedna.jobs import incremental_learning, joint_inference, object_tracking
from pysedna.sedna.jobs.children.downloads.containers import uses_node_cache
from pysedna.sedna.jobs.rollouts.site import MIN_READY
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.rollouts.container import Container

PAUSED = "pysedna.io/paused"
STORE = "https://store/"
REVISION = ("apps/v1", "ControllerRevision")
SETUPS = [each.setup for each in (joint_inference, object_tracking, incremental_learning)]


def crds_that_drop_our_status() -> list[Any]:
    """Return CRDs in whose statuses a Model and a service have only the fields that Sedna's own CRDs define."""
    kept = {
        "Model": ("metrics", "updateTime"),
        "JointInferenceService": ("active", "conditions", "failed", "metrics", "startTime"),
    }
    definitions: list[Any] = [*crds()]
    for spec in (each["spec"] for each in definitions if each["spec"]["names"]["kind"] in kept):
        (version,) = spec["versions"]
        status = version["schema"]["openAPIV3Schema"]["properties"]["status"]
        status["properties"] = {name: status["properties"][name] for name in kept[spec["names"]["kind"]]}
        del status["default"], version["additionalPrinterColumns"]
    return definitions


class Fleet:
    """`fewest` is the smallest number of sites that have served at any time since the start."""

    def __init__(self, sites: int, *, definitions: Sequence[Any] = world.DEFINITIONS, **template: Any) -> None:
        self.cluster, self.recorder = world.Cluster(definitions=definitions), FakeRecorder()
        self.manager = world.HandManager(self.cluster, SETUPS, recorder=self.recorder)
        self.gone, self.has_cache, self.fewest = {"expired"}, True, 0
        self.faulty: set[str] = set()
        self._containers: dict[str, Container] = {}
        self._wakes: list[float] = []
        self._fetched: set[tuple[str, str]] = set()
        self._kept: dict[str, str] = {}
        self.cluster.create(make.model("little", f"{STORE}v1"))
        self.cluster.create(make.model("model"))
        for name in ("little", "model"):
            self.annotate(world.MODEL, name, MIN_READY, "10")
        for index in range(sites):
            self.add_site(index, **template)
        self.pass_time(20)
        self.fewest = len(self.serving())

    # Users

    def add_site(self, index: int, **template: Any) -> None:
        spec = make.spec_of(world.JI[1])
        spec["edgeWorker"]["template"] = make.template(node=f"edge-{index}", **template)
        metadata = {"name": f"site-{index}", "namespace": "ns"}
        self.cluster.create({"apiVersion": world.SEDNA, "kind": world.JI[1], "metadata": metadata, "spec": spec})

    def ship(self, name: str) -> None:
        self.cluster.patch(world.MODEL, "little", {"spec": {"url": STORE + name}})

    def annotate(self, kind: world.Kind, name: str, key: str, value: str | None) -> None:
        self.cluster.patch(kind, name, {"metadata": {"annotations": {key: value}}})

    def edit_site(self, index: int, **container: Any) -> None:
        template = {"spec": {"containers": [make.container(**container)]}}
        self.cluster.patch(world.JI, f"site-{index}", {"spec": {"edgeWorker": {"template": template}}})

    def run_command(self, containing: str) -> None:
        """Run the last command in the Model's message whose argument contains a text."""
        commands = [part for part in self.condition("RolledOut")["message"].split("`")[1::2] if containing in part]
        self.annotate(world.MODEL, "little", *commands[0].split()[-1].split("=", 1))

    # What can be seen

    def workers(self) -> dict[str, Any]:
        """Return the pod of each edge node's worker."""
        pods = [pod for pod in self.cluster.all(world.POD) if "-download-" not in pod["metadata"]["name"]]
        return {pod["spec"]["nodeName"]: pod for pod in pods if pod["spec"]["nodeName"].startswith("edge")}

    def serving(self) -> dict[int, str]:
        """Return the model that each serving site has."""
        return {
            int(node.removeprefix("edge-")): pod["spec"]["initContainers"][0]["args"][0].removeprefix(STORE)
            for node, pod in self.workers().items()
            if "deletionTimestamp" not in pod["metadata"] and "initContainers" in pod["spec"]
            if any((each["type"], each["status"]) == ("Ready", "True") for each in pod["status"].get("conditions", ()))
        }

    def status(self, kind: world.Kind, name: str) -> dict[str, Any]:
        return dict((self.cluster.find(kind, name) or {})["status"])

    def site(self, index: int) -> dict[str, Any]:
        return self.status(world.JI, f"site-{index}")

    def rollout(self) -> str:
        rollout = self.status(world.MODEL, "little")["rollout"]
        return f"{rollout['progress']} {rollout['phase']}"

    def condition(self, type: str) -> dict[str, Any]:
        return next(each for each in self.status(world.MODEL, "little")["conditions"] if each["type"] == type)

    # Time

    def pass_time(self, seconds: float) -> None:
        self.until(lambda: False, seconds, must_happen=False)

    def until(self, happens: Any, seconds: float = 1000, *, must_happen: bool = True) -> None:
        clock, end = self.manager.clock, self.manager.clock.now() + seconds
        while not happens():
            moved = [self.cluster.collect(), self.cluster.run_deployments(), self._run_kubelets()]
            self.fewest = min(self.fewest, len(self.serving()))
            if not any([*moved, self.manager.pull_all(), self.manager.run_due()]):
                if clock.now() >= end:
                    assert not must_happen, f"not within {seconds:g} s: {self.condition('RolledOut')}"
                    return
                clock.advance(max(0.001, min([end, *self._wakes, *self.manager.queue.values()]) - clock.now()))

    def _run_kubelets(self) -> bool:
        before, failing = self.cluster.server.store.version, set()
        for pod in self.cluster.all(world.POD):
            name, status = pod["metadata"]["name"], self._failure(pod)
            if status and "deletionTimestamp" not in pod["metadata"]:
                failing.add(name)
                if pod["spec"]["nodeName"] not in self.cluster.offline and "startTime" not in pod["status"]:
                    status |= {"startTime": "2001-09-09T01:46:40Z"}
                    self.cluster.patch(world.POD, name, {"status": status}, subresource="status")
        self.cluster.run_kubelets(only=lambda name: name not in failing)
        self._wakes = [
            self._run_container(pod) for pod in self.workers().values() if pod["status"]["phase"] == "Running"
        ]
        return self.cluster.server.store.version != before

    def _run_container(self, pod: dict[str, Any]) -> float:
        """Let a running worker exit and restart if it is faulty. Return the time of its next change."""
        now, is_faulty = self.manager.clock.now(), pod["spec"]["nodeName"] in self.faulty or "brief" in str(pod["spec"])
        container = self._containers.setdefault(pod["metadata"]["uid"], Container(now))
        if container.advance(now, is_faulty=is_faulty):
            state = {"name": "worker", "state": {"running": {}}} if container.runs else waiting("CrashLoopBackOff")
            status = {
                "conditions": [{"type": type, "status": str(container.runs)} for type in ("Ready", "ContainersReady")],
                "containerStatuses": [state | {"ready": container.runs, "restartCount": container.restarts}],
            }
            self.cluster.patch(world.POD, pod["metadata"]["name"], {"status": status}, subresource="status")
        return container.next_change(is_faulty=is_faulty)

    def _failure(self, pod: dict[str, Any]) -> dict[str, Any] | None:
        spec = pod["spec"]
        for init in spec.get("initContainers", ()):
            options, node = dict(arg.partition("=")[::2] for arg in init["args"]), spec["nodeName"]
            if (
                "startTime" not in pod["status"]
                and "--keep" in options
                and options["--revision"] != self._kept.get(node)
            ):
                self._kept[node] = options["--keep"]
            is_cached = self.has_cache and options["--revision"] == self._kept.get(node)
            if self.has_cache and uses_node_cache(spec) and not any(word in init["args"][0] for word in self.gone):
                self._fetched.add((node, options["--revision"]))
            is_cached |= self.has_cache and (node, options["--revision"]) in self._fetched
            if any(word in init["args"][0] for word in self.gone) and not is_cached:
                return {"initContainerStatuses": [{"name": init["name"], "state": {"terminated": {"exitCode": 11}}}]}
        text = "" if "-download-" in pod["metadata"]["name"] else json.dumps(spec)
        if any("missing" in str(each.get("image")) for each in (spec["containers"][0], *spec.get("volumes", ()))):
            return {"containerStatuses": [waiting("ImagePullBackOff")]}
        if "crash" in text:
            return {"phase": "Running", "containerStatuses": [waiting("CrashLoopBackOff")]}
        return {"phase": "Running"} if "hang" in text else None


def waiting(reason: str) -> dict[str, Any]:
    return {"name": "worker", "state": {"waiting": {"reason": reason}}}


def models(fleet: Fleet) -> list[str | None]:
    return [fleet.serving().get(index) for index in range(len(fleet.cluster.all(world.JI)))]


def report(fleet: Fleet, index: int, **status: Any) -> None:
    pod = fleet.workers()[f"edge-{index}"]["metadata"]["name"]
    fleet.cluster.patch(world.POD, pod, {"status": status}, subresource="status")


def set_ready(fleet: Fleet, index: int, *, pod: bool, containers: bool) -> None:
    """The node controller marks only the pod as not ready, whereas a kubelet marks its containers too."""
    conditions = [{"type": "Ready", "status": str(pod)}, {"type": "ContainersReady", "status": str(containers)}]
    report(fleet, index, conditions=conditions)


def crash(fleet: Fleet, index: int) -> None:
    report(fleet, index, conditions=None, containerStatuses=[waiting("CrashLoopBackOff")])
