"""What the Sedna manager needs to get federated jobs running, to replace a deleted worker, and for a large job."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

import urllib3
from cluster import Cluster, samples
from large_job import pod_status
from process import Process
from report import Figures, Table
from setting import Setting

from informers import Event, ObjectKey
from pysedna.sedna.api import crds
from pysedna.testing import running_manager
from pysedna.testing.cluster.controllers import setup_nodes
from pysedna.testing.control_plane.ports import free_ports

SEDNA, NODE, WORKERS, CHANGES = "sedna.io/v1alpha1", "node-1", 5, 6
JOB = (SEDNA, "FederatedLearningJob")
REQUESTS, RECONCILES = "requests per job", "reconciles per job"

ABOUT = """
In this benchmark, `pysedna manager` runs on {build} and starts FederatedLearningJobs on a simulated node. Each job has
five workers, and the measurement lasts until all workers are active. *Repair* is the time from the deletion of a
worker's pod until a watch shows the replacement pod.
"""


def jobs(setting: Setting) -> Table:
    """Measure jobs that are created one by one, and at once."""
    few, many = setting.size(5), setting.size(50)
    rows = {
        f"{few} jobs, one by one": partial(measure, setting, few, at_once=False),
        f"{many} jobs at once": partial(measure, setting, many, at_once=True),
    }
    table = Table("Sedna", ABOUT.format(build=setting.programs.ours.build))
    setting.cluster.install_crds(crds())
    with running_manager(partial(setup_nodes, nodes=[NODE]), setting.cluster.client, rbac=False):
        table.measure(rows, setting.rounds)
    return table


def measure(setting: Setting, count: int, *, at_once: bool) -> Figures:
    """Start a manager for a new namespace, and create the jobs."""
    cluster, running = setting.cluster, set[str]()
    namespace = cluster.new_namespace()

    def observe(event: Event) -> None:
        if event.object.get("status", {}).get("active") == WORKERS:
            running.add(event.object.name)

    with cluster.watching(JOB, namespace, observe), _manager(setting, namespace) as (manager, address):
        before, cpu = counters(address), manager.cpu()
        for number in range(count):
            _create(cluster, namespace, JOB[1], f"job-{number}", _spec(WORKERS - 1))
            if not at_once:
                manager.wait_until(partial(running.__contains__, f"job-{number}"), "the job was running")
        manager.wait_until(lambda: len(running) == count, "all jobs were running")
        manager.wait_until_idle()
        figures = {column: (total - before[column]) / count for column, total in counters(address).items()}
        figures["CPU ms per job"] = 1000 * (manager.cpu() - cpu) / count
        pods = cluster.client.resource("v1", "Pod").iterate(namespace=namespace)
        one_per_job = {pod.controller: pod for pod in pods if "train" in pod.name}
        return figures | {"repair p50, ms": cluster.repair_ms([*one_per_job.values()][:10])}


def reconcile_ms(setting: Setting, trainers: int) -> float:
    """Return the CPU milliseconds of a reconcile that follows a change of one pod of a running job."""
    cluster = setting.cluster
    cluster.install_crds(crds())
    namespace, pods = cluster.new_namespace(), cluster.client.resource("v1", "Pod")

    def keys() -> list[ObjectKey]:
        return [pod.key for pod in pods.iterate(namespace=namespace, metadata_only=True)]

    def report(key: ObjectKey, message: str) -> None:
        pods.patch(key, {"status": pod_status("Running") | {"message": message}}, subresource="status")

    def active() -> object:
        return cluster.client.resource(*JOB).get(f"{namespace}/job").get("status", {}).get("active")

    def work_after(change: int) -> tuple[float, float]:
        reconciles = counters(address)[RECONCILES]
        report(workers[0], f"change {change}")
        manager.wait_until(lambda: counters(address)[RECONCILES] > reconciles, "it had handled the change")
        manager.wait_until_idle()
        return manager.cpu(), counters(address)[RECONCILES]

    with _manager(setting, namespace) as (manager, address):
        _create(cluster, namespace, JOB[1], "job", _spec(trainers))
        manager.wait_until(lambda: len(keys()) > trainers, "it had created all workers")
        for key in (workers := keys()):
            report(key, "")
        manager.wait_until(lambda: active() == len(workers), "all workers were active")
        _, first, *_, last = map(work_after, range(2 + CHANGES))
    return 1000 * (last[0] - first[0]) / (last[1] - first[1])


@contextmanager
def _manager(setting: Setting, namespace: str) -> Iterator[tuple[Process, str]]:
    """Run a manager for a namespace that has a Model and a Dataset, and yield it with the address of its metrics."""
    cluster, address = setting.cluster, f"127.0.0.1:{free_ports(1)[0]}"
    options = ("--controllers", JOB[1].lower(), "--namespace", namespace, "--http", address, "--no-leader-elect")
    _create(cluster, namespace, "Model", "model", {"url": "/models/model.pb", "format": "pb"})
    _create(cluster, namespace, "Dataset", "data", {"url": "/data/data.csv", "format": "csv", "nodeName": NODE})
    with Process(setting.programs.ours.command("-m", "pysedna", "manager", *options), cluster.kubeconfig) as manager:
        manager.wait_until(partial(is_ready, address), "the manager was ready")
        manager.wait_until_idle()
        yield manager, address


def _create(cluster: Cluster, namespace: str, kind: str, name: str, spec: dict[str, Any]) -> None:
    cluster.client.resource(SEDNA, kind).create({"metadata": {"name": name, "namespace": namespace}, "spec": spec})


def _spec(trainers: int) -> dict[str, Any]:
    template = {"spec": {"nodeName": NODE, "containers": [{"name": "worker", "image": "worker:1"}]}}
    return {
        "aggregationWorker": {"model": {"name": "model"}, "template": template},
        "trainingWorkers": [{"dataset": {"name": "data"}, "template": template}] * trainers,
    }


def is_ready(address: str) -> bool:
    """Return whether the manager that serves health checks at `address` is ready."""
    try:
        return urllib3.request("GET", f"http://{address}/readyz", retries=False).status == 200
    except urllib3.exceptions.HTTPError:
        return False


def counters(address: str) -> Figures:
    """Return how many requests and reconciles the manager at `address` has counted."""
    metrics = urllib3.request("GET", f"http://{address}/metrics").data
    names = {REQUESTS: "rest_client_requests_total", RECONCILES: "controller_runtime_reconcile_total"}
    return {column: sum(value for _, value in samples(metrics, name)) for column, name in names.items()}
