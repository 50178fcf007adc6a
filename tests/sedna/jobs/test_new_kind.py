"""A kind of job that only lists its workers gets everything else from the shared code."""

import importlib
import tomllib
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from informers.kinds import DEPLOYMENT, POD
from pysedna.controller import TerminalError, crd
from pysedna.sedna.api import FederatedLearningJobSpec
from pysedna.sedna.jobs import JobOptions
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.worker import Input, Worker
from pysedna.sedna.jobs.children.workload import workloads_of
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.sedna.jobs.reconcile.job_kind import JobKind
from pysedna.sedna.jobs.reconcile.lifecycle import KeepsRunning, Lifecycle, RunsToCompletion
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world


def workers(job: Job[FederatedLearningJobSpec], options: JobOptions) -> list[Worker]:
    spec = job.spec.aggregation_worker
    return [Worker("only", spec.template, {"JOB_NAME": job.name}, [Input("MODEL_URL", model=spec.model.name)])]


@pytest.mark.parametrize(
    ("lifecycle", "child", "status"),
    [
        (RunsToCompletion(), ("v1", "Pod", "defects-only-0"), {"phase": "Running", "active": 1}),
        (KeepsRunning(), ("apps/v1", "Deployment", "defects-deployment-only"), {"active": 1, "failed": 0}),
    ],
)
def test_a_kind_that_lists_one_worker_gets_its_child_and_its_status(
    lifecycle: Lifecycle, child: tuple[str, str, str], status: dict[str, Any]
) -> None:
    kind = JobKind(name="FederatedLearningJob", spec=FederatedLearningJobSpec, lifecycle=lifecycle, workers=workers)

    def setup(manager: Any, **more: Any) -> None:
        add_job_controller(manager, kind, **more)

    cluster = world.Cluster()
    manager = world.HandManager(cluster, [setup], recorder=FakeRecorder())
    cluster.create({**make.federated_manifest(), "metadata": {"name": "defects", "namespace": "ns"}})
    world.settle(cluster, manager)
    api_version, child_kind, name = child
    assert cluster.find((api_version, child_kind), name) is None, "the Model is missing"
    cluster.create(make.model("model"))
    world.settle(cluster, manager)
    assert cluster.find((api_version, child_kind), name) is not None
    stored = cluster.find(world.FL, "defects")["status"]
    assert {field: stored[field] for field in status} == status


def test_replicas_are_rejected_for_a_worker_that_runs_as_one_pod() -> None:
    def three(job: Job[FederatedLearningJobSpec], options: JobOptions) -> list[Worker]:
        return [replace(worker, replicas=3) for worker in workers(job, options)]

    kind = JobKind(name=world.FL[1], spec=FederatedLearningJobSpec, lifecycle=RunsToCompletion(), workers=three)
    cluster = world.Cluster()
    manager = world.HandManager(cluster, [partial(add_job_controller, kind=kind)], recorder=FakeRecorder())
    cluster.create({**make.federated_manifest(), "metadata": {"name": "defects", "namespace": "ns"}})
    world.settle(cluster, manager)
    assert "replicas and autoscaling have no effect" in str(cluster.find(world.FL, "defects")["status"])


@pytest.mark.parametrize(("error", "is_public"), [(TerminalError, True), (ValueError, False)])
def test_the_text_of_an_error_of_workers_is_in_the_status_or_else_in_the_log(
    error: type[Exception], is_public: bool, caplog: pytest.LogCaptureFixture
) -> None:
    def fail(job: Job[FederatedLearningJobSpec], options: JobOptions) -> list[Worker]:
        raise error("swordfish")

    kind = JobKind(name="FederatedLearningJob", spec=FederatedLearningJobSpec, lifecycle=KeepsRunning(), workers=fail)
    cluster, recorder = world.Cluster(), FakeRecorder()
    manager = world.HandManager(cluster, [partial(add_job_controller, kind=kind)], recorder=recorder)
    cluster.create({**make.federated_manifest(), "metadata": {"name": "defects", "namespace": "ns"}})
    world.settle(cluster, manager)
    status = str(cluster.find(world.FL, "defects")["status"])
    assert "InvalidSpec" in status
    assert ("swordfish" in status) is is_public
    assert any(each.exc_info and each.levelname == "WARNING" for each in caplog.records) is not is_public


def test_an_installed_package_adds_a_kind_whose_workers_come_back_and_follow_an_edit(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    folder = Path(__file__).parents[3] / "examples" / "batch_inference"
    project = tomllib.loads((folder / "pyproject.toml").read_text())["project"]
    module, name = project["entry-points"]["pysedna.controllers"]["batchinferencejob"].split(":")
    monkeypatch.syspath_prepend(folder)
    example = importlib.import_module(module)
    definition = crd(example.BatchInferenceJob, "example.com/v1")
    assert definition["metadata"]["name"] == "batchinferencejobs.example.com"
    cluster = world.Cluster(("example.com/v1", "BatchInferenceJob"))
    manager = world.HandManager(cluster, [getattr(example, name)], recorder=FakeRecorder())
    for manifest in (make.model("model"), make.dataset("data")):
        cluster.create(manifest)
    spec = {"model": {"name": "model"}, "dataset": {"name": "data"}, "template": make.template(), "parallelism": 2}
    metadata = {"name": "a", "namespace": "ns"}
    cluster.create({"apiVersion": "example.com/v1", "kind": "BatchInferenceJob", "metadata": metadata, "spec": spec})
    world.settle(cluster, manager)
    workers = ["a-inference-0", "a-inference-1"]
    assert [pod["metadata"]["name"] for pod in cluster.all(world.POD)] == workers
    cluster.delete(world.POD, "a-inference-1")
    world.settle(cluster, manager)
    assert [pod["metadata"]["name"] for pod in cluster.all(world.POD)] == workers

    cluster.patch(("example.com/v1", "BatchInferenceJob"), "a", {"spec": {"batchSize": 64}})
    world.settle(cluster, manager)
    variables = [pod["spec"]["containers"][0]["env"] for pod in cluster.all(world.POD)]
    assert [{"name": "BATCH_SIZE", "value": "64"} in each for each in variables] == [True, True]


@pytest.mark.parametrize(
    ("replace_on", "is_replaced"), [(None, True), ({"BATCH_SIZE": "32"}, False), ({}, False)], ids=str
)
@pytest.mark.parametrize("kind", [POD, DEPLOYMENT])
def test_a_changed_variable_replaces_a_worker_unless_it_is_excluded(
    kind: Any, replace_on: dict[str, str] | None, is_replaced: bool
) -> None:
    def hash_with(server: str) -> str:
        worker = Worker("only", make.template(), {"BATCH_SIZE": "32", "SERVER": server}, [], replace_on=replace_on)
        return workloads_of(make.federated_job(), [worker], kind)[0].spec_hash

    assert (hash_with("a") != hash_with("b")) is is_replaced


MISTAKES: dict[str, Callable[[Worker], Any]] = {
    "for 'PART', got 1": lambda worker: [replace(worker, environment={"PART": 1})],
    "for 'RATES', got dict": lambda worker: [replace(worker, environment={"RATES": {"initial": "0.1"}})],
    "replace_on: expected": lambda worker: [replace(worker, replace_on={"parts": {1, 2}})],
    "a list of Workers, got NoneType": lambda worker: None,
    "a list of Workers, got Worker": lambda worker: worker,
    "a list of Workers, got generator": lambda worker: (each for each in [worker]),
    "a list of Workers, got list of list": lambda worker: [[worker]],
    "two workers of the type 'only' have the index 0": lambda worker: [worker, replace(worker, index=0)],
}


@pytest.mark.parametrize("message", MISTAKES)
def test_an_error_in_the_list_of_workers_is_shown_in_the_status_and_stops_no_worker(message: str) -> None:
    def fails_after_an_edit(job: Job[FederatedLearningJobSpec], options: JobOptions) -> Any:
        (worker,) = workers(job, options)
        return MISTAKES[message](worker) if job.generation > 1 else [worker]

    kind = JobKind(
        name=world.FL[1], spec=FederatedLearningJobSpec, lifecycle=RunsToCompletion(), workers=fails_after_an_edit
    )
    cluster = world.Cluster()
    manager = world.HandManager(cluster, [partial(add_job_controller, kind=kind)], recorder=FakeRecorder())
    cluster.create(make.model("model"))
    cluster.create({**make.federated_manifest(), "metadata": {"name": "defects", "namespace": "ns"}})
    world.settle(cluster, manager)
    (pod,) = cluster.all(world.POD)
    cluster.patch(world.FL, "defects", {"spec": {"trainingWorkers": []}})
    world.settle(cluster, manager)
    status = cluster.find(world.FL, "defects")["status"]
    assert status["reason"] == "InvalidSpec"
    assert message in status["message"]
    assert cluster.all(world.POD) == [pod]
