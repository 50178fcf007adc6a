"""What the Sedna manager needs for a fleet of sites: for services that share a Model, and for one federated job.

The real controllers of Deployments and ReplicaSets run. The benchmark plays the kubelets.
"""

import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

import sedna
from process import Process
from report import Figures, Table
from setting import Setting

from informers import ConflictError, NotFoundError, ObjectKey
from informers.kinds import POD
from informers.objects import rfc3339
from pysedna.controller import Context, Manager, Result
from pysedna.sedna.api import crds
from pysedna.testing import running_manager
from pysedna.testing.control_plane.ports import free_ports

CONTROLLERS = ("deployment-controller", "replicaset-controller")
CONTROLLER_OPTIONS = ("--kube-api-qps=300", "--kube-api-burst=300")
START, RESTART, EDIT = "start, CPU ms per site", "restart, CPU ms per site", "rollout, CPU ms per site"
REQUESTS, RECONCILES = "rollout, requests per site", "rollout, reconciles per site"
EVENT, MEMORY = "one event, CPU ms", "peak MB"
DOWNLOAD_SECONDS, EVENTS = 2.0, 5
# Where etcd keeps the objects of a row. Pods go last, so that no controller creates them again.
FOLDERS = ("sedna.io/jointinferenceservices", "sedna.io/federatedlearningjobs", "deployments", "replicasets", "pods")

ABOUT = """
In this benchmark, `pysedna manager` runs with all its controllers on {build}, and manages {sites} sites. In the first
row, each site has a JointInferenceService, and all edge workers serve the same Model. In the second row, one
FederatedLearningJob has a trainer at each site. A download takes {download:g} s, and a new worker has to stay ready
for 1 s. No local controller is connected. All times are CPU times of the manager.

- *Start* lasts from the creation of the objects until all workers run.
- *Restart* is the work of a new manager that finds all workers running, including its imports.
- *Rollout* lasts from an edit of the Model until all sites have the new version, which they get in waves.
- *One event* is the cost of a change to the status of one trainer's pod. It is the median of {events} such changes.
"""


def compare(setting: Setting) -> Table:
    """Measure a fleet of services, and a federation."""
    sites = [f"site-{number}" for number in range(setting.size(200))]
    build = setting.programs.ours.build
    table = Table("A fleet", ABOUT.format(build=build, sites=len(sites), download=DOWNLOAD_SECONDS, events=EVENTS))
    rows = {f"{len(sites)} services": services, f"a federation of {len(sites)}": federation}
    setting.cluster.install_crds(crds())
    with running_manager(_setup_kubelets, setting.cluster.client, rbac=False):
        table.measure({row: partial(measure, Fleet(setting), sites) for row, measure in rows.items()}, setting.rounds)
    return table


def services(fleet: Fleet, sites: list[str]) -> Figures:
    """Start a service at each site, restart the manager, and roll a new version of the Model out."""

    def create() -> None:
        fleet.create("Model", "small", url="https://store.example.com/small-1.bin", format="bin")
        for site in sites:
            edge = {"model": {"name": "small"}, "hardExampleMining": {"name": "IBT"}, "template": _template(site)}
            fleet.create("JointInferenceService", site, edgeWorker=edge, cloudWorker=_CLOUD_WORKER)

    def is_rolled_out(generation: int) -> bool:
        status = fleet.get("Model", "small").get("status", {})
        return (status.get("observedGeneration"), status.get("rollout", {}).get("updatedSites")) == (
            generation,
            len(sites),
        )

    with fleet.running(create, partial(is_rolled_out, 1), len(sites)) as figures:
        edit = partial(fleet.patch, "Model", "small", url="https://store.example.com/small-2.bin")
        before, cpu = sedna.counters(fleet.address), fleet.cost(edit, partial(is_rolled_out, 2))
        used = {
            column: (total - before[column]) / len(sites) for column, total in sedna.counters(fleet.address).items()
        }
        figures |= {EDIT: cpu / len(sites), REQUESTS: used[sedna.REQUESTS], RECONCILES: used[sedna.RECONCILES]}
    return figures


def federation(fleet: Fleet, sites: list[str]) -> Figures:
    """Start one job with a trainer at each site, restart the manager, and change the status of one pod."""

    def create() -> None:
        for site in sites:
            fleet.create("Dataset", site, url="/data/train.txt", format="txt", nodeName=site)
        trainers = [{"dataset": {"name": site}, "template": _template(site)} for site in sites]
        fleet.create("FederatedLearningJob", "job", aggregationWorker=_CLOUD_WORKER, trainingWorkers=trainers)

    def runs() -> bool:
        return bool(fleet.get("FederatedLearningJob", "job").get("status", {}).get("active") == len(sites) + 1)

    def report(number: int) -> None:
        key, status = ObjectKey(fleet.namespace, "job-train-0"), {"status": {"message": f"change {number}"}}
        fleet.cluster.client.resource(POD).patch(key, status, subresource="status")

    with fleet.running(create, runs, len(sites)) as figures:
        figures[EVENT] = statistics.median(fleet.cost(partial(report, number)) for number in range(EVENTS))
    return figures


class Fleet:
    """A namespace with a manager."""

    def __init__(self, setting: Setting) -> None:
        self.cluster, self._program = setting.cluster, setting.programs.ours
        self.namespace = self.address = ""

    @contextmanager
    def running(self, create: Callable[[], None], is_done: Callable[[], bool], sites: int) -> Iterator[Figures]:
        """Measure `create` in a new namespace, and then a restart. The block has the restarted manager."""
        self.cluster.clear(*FOLDERS)
        self.namespace = self.cluster.new_namespace()
        self.create("Model", "big", url="/models/big.bin", format="bin")
        with self._start():
            figures = {START: self.cost(create, is_done) / sites}
        with self._start():
            figures[RESTART] = 1000 * self._manager.cpu() / sites
            yield figures
            figures[MEMORY] = self._manager.peak_mb()

    @contextmanager
    def _start(self) -> Iterator[None]:
        self.address = f"127.0.0.1:{free_ports(1)[0]}"
        options = ("--namespace", self.namespace, "--http", self.address, "--no-leader-elect")
        with Process(self._program.command("-m", "pysedna", "manager", *options), self.cluster.kubeconfig) as manager:
            self._manager = manager
            manager.wait_until(partial(sedna.is_ready, self.address), "the manager was ready")
            manager.wait_until_idle(1.2)
            yield

    def cost(self, action: Callable[[], object], is_done: Callable[[], bool] = lambda: True) -> float:
        """Return the CPU milliseconds that follow from `action`, until the manager has been idle for over a second."""
        before = self._manager.cpu()
        action()
        self._manager.wait_until(is_done, "the manager had finished")
        self._manager.wait_until_idle(1.2)
        return 1000 * (self._manager.cpu() - before)

    def create(self, kind: str, name: str, **spec: object) -> None:
        """Create one of Sedna's objects."""
        timing = {"sedna.io/min-ready-seconds": "1"} if kind == "Model" else {}
        metadata = {"name": name, "namespace": self.namespace, "annotations": timing}
        self.cluster.client.resource(sedna.SEDNA, kind).create({"metadata": metadata, "spec": spec})

    def patch(self, kind: str, name: str, **spec: object) -> None:
        """Edit the spec of one of Sedna's objects."""
        self.cluster.client.resource(sedna.SEDNA, kind).patch(ObjectKey(self.namespace, name), {"spec": spec})

    def get(self, kind: str, name: str) -> dict[str, Any]:
        """Read one of Sedna's objects."""
        return self.cluster.client.resource(sedna.SEDNA, kind).get(ObjectKey(self.namespace, name)).to_dict()


def _template(node: str) -> dict[str, Any]:
    container = {"name": "worker", "image": "worker:1", "readinessProbe": {"tcpSocket": {"port": 8080}}}
    return {"spec": {"nodeName": node, "containers": [container]}}


_CLOUD_WORKER = {"model": {"name": "big"}, "template": _template("cloud")}


def _setup_kubelets(manager: Manager) -> None:
    """Let each pod run its init containers, and then keep running. A pod whose command is `true` succeeds instead."""
    initializing: dict[str, float] = {}

    def reconcile(key: ObjectKey, context: Context) -> Result | None:
        if (pod := context.get(POD, key)) is None:
            return None
        resource, spec, left = context.client.resource(POD), pod.to_dict()["spec"], 0.0
        with suppress(ConflictError, NotFoundError):
            if pod.deletion_timestamp:
                resource.delete(key, uid=pod.uid, grace_period=0)
            elif pod["status"]["phase"] == "Pending":
                if "initContainers" in spec:
                    left = initializing.setdefault(pod.uid, time.monotonic() + DOWNLOAD_SECONDS) - time.monotonic()
                if left <= 0 or "startTime" not in pod["status"]:
                    status = _pod_status(spec, is_initializing=left > 0) | {"startTime": pod.creation_timestamp}
                    resource.patch(key, {"metadata": {"uid": pod.uid}, "status": status}, subresource="status")
        return Result(requeue_after=left) if left > 0 else None

    manager.controller("kubelets", POD, reconcile, workers=4)


def _pod_status(spec: dict[str, Any], *, is_initializing: bool) -> dict[str, Any]:
    now = rfc3339(time.time())
    running, ended = {"running": {"startedAt": now}}, {"terminated": {"exitCode": 0}}
    waiting, ends = {"waiting": {"reason": "PodInitializing"}}, spec["containers"][0].get("command") == ["true"]
    phase = "Pending" if is_initializing else "Succeeded" if ends else "Running"
    state = {"Pending": waiting, "Running": running, "Succeeded": ended}[phase]

    def statuses(field: str, state: object, *, ready: bool) -> list[dict[str, Any]]:
        common = {"imageID": "", "restartCount": 0, "ready": ready, "state": state}
        return [{"name": each["name"], "image": each["image"], **common} for each in spec.get(field, ())]

    ready = phase == "Running"
    facts = {"PodScheduled": True, "Initialized": not is_initializing, "ContainersReady": ready, "Ready": ready}
    return {
        "phase": phase,
        "conditions": [{"type": type, "status": str(fact), "lastTransitionTime": now} for type, fact in facts.items()],
        "initContainerStatuses": statuses(
            "initContainers", running if is_initializing else ended, ready=not is_initializing
        ),
        "containerStatuses": statuses("containers", state, ready=ready),
    }
