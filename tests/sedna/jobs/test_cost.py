"""The work for a fleet follows what has changed, and grows no faster than the fleet. The work is counted in calls."""

import gc
import weakref
from collections.abc import Callable
from functools import partial
from types import ModuleType
from typing import Any
from unittest.mock import Mock

import pytest

from informers import Object
from pysedna.controller import Manager
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.objects import EdgeObject, Key
from pysedna.sedna.jobs import federated_learning, incremental_learning, object_tracking
from pysedna.sedna.jobs.children.job import read_job
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.reconcile import record_store
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed
from pysedna.sedna.jobs.reconcile.takeover import take_over
from pysedna.sedna.jobs.rollouts.records import read_site
from pysedna.sedna.jobs.rollouts.waves import MAX_UNAVAILABLE
from pysedna.testing import FakeClient, FakeRecorder, reconcile_once
from tests.sedna.jobs import make, world
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.sedna.jobs.rollouts.fleet import Fleet
from tests.support.calls import count_calls


def claim(trainers: int) -> Callable[[], object]:
    job = EdgeObject(Key("federatedlearningjob", "ns", "a"), b"{}")
    return partial(Claims().claim, job.key, {f"edge-{number}": [job] for number in range(trainers)})


def federation(trainers: int) -> dict[str, Any]:
    workers = [{"dataset": {"name": "data"}, "template": make.template(node=f"edge-{n}")} for n in range(trainers)]
    aggregator = {"model": {"name": "model"}, "template": make.template(node="cloud")}
    return {
        "apiVersion": "sedna.io/v1alpha1",
        "kind": "FederatedLearningJob",
        "metadata": {"name": "a", "namespace": "ns"},
        "spec": {"aggregationWorker": aggregator, "trainingWorkers": workers},
    }


def reconcile(trainers: int) -> Callable[[], object]:
    client = FakeClient(federation(trainers), make.model("model"), make.dataset("data"))
    once = partial(reconcile_once, federated_learning.setup, client, "ns/a")
    for _ in range(2):
        once()
    assert len(client.stored("v1", "Pod")) == trainers + 1
    return once


def takeover(trainers: int) -> Callable[[], object]:
    kind, manifest, pods = JOB_KINDS["FederatedLearningJob"], federation(trainers), {}
    for number, worker in enumerate(manifest["spec"]["trainingWorkers"]):
        metadata = {"name": f"a-train-x{number}", "generateName": "a-train-"}
        pods[metadata["name"]] = Object.from_dict({**worker["template"], "metadata": metadata})
    job = read_job(Object.from_dict(manifest), kind.spec)
    snapshot = JobSnapshot(job, make.workloads(kind, job), ResolvedReferences(), Observed({world.POD: pods}), now="")
    assert [each.name for each in take_over(snapshot).workloads if each.worker.type == "train"] == [*pods]
    return partial(take_over, snapshot)


@pytest.mark.parametrize(
    ("prepare", "sizes"), [(claim, (10, 50, 90)), (reconcile, (2, 12, 22)), (takeover, (2, 12, 22))]
)
def test_the_calls_grow_linearly(prepare: Callable[[int], Callable[[], object]], sizes: tuple[int, ...]) -> None:
    few, more, many = (count_calls(prepare(size)) for size in sizes)
    assert many - more <= 1.1 * (more - few)


def calls_of_a_service(cameras: int) -> dict[str, int]:
    """Return the calls of one reconcile for each of the states that a service with many workers goes through."""
    kind, cluster, calls = (world.SEDNA, "ObjectTrackingService"), world.Cluster(), {}
    manager = world.HandManager(cluster, [object_tracking.setup], recorder=FakeRecorder())

    def measure(state: str) -> None:
        cluster.patch(kind, "a", {"metadata": {"annotations": {"state": state}}})
        manager.pull_all()
        calls[state] = count_calls(partial(manager.run_due, within=1))

    spec = partial(make.spec_of, kind[1], workers=cameras)
    metadata = {"name": "a", "namespace": "ns"}
    cluster.create({"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, "spec": spec()})
    measure("new")
    while cluster.run_deployments() or cluster.run_kubelets():
        pass
    measure("running")
    cluster.patch(kind, "a", {"spec": spec(value="edited")})
    measure("edited")
    measure("downloading")
    for pod in cluster.all(world.POD):
        cluster.delete(world.POD, pod["metadata"]["name"])
    measure("stopping")
    manager.clock.advance(60)
    measure("lost")
    return calls


def test_the_calls_for_a_service_grow_linearly_with_its_workers() -> None:
    calls_of_a_service(1)  # the first reconciles of a process import modules and fill caches
    few, more, many = map(calls_of_a_service, (2, 10, 18))
    growth = {state: (many[state] - more[state]) / (more[state] - few[state]) for state in few}
    assert max(growth.values()) <= 1.1, growth


def test_a_reconcile_of_a_model_does_not_decode_the_unchanged_records_of_its_sites(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    fleet, decode = Fleet(2), Mock(wraps=read_site)
    monkeypatch.setattr(record_store, "read_site", decode)
    fleet.annotate(world.MODEL, "little", MAX_UNAVAILABLE, "no number")
    fleet.pass_time(5)
    assert "no number" in str(fleet.status(world.MODEL, "little"))
    assert decode.call_count == 0


@pytest.mark.parametrize("kind", [federated_learning, incremental_learning, object_tracking])
def test_the_caches_of_a_manager_are_freed_with_the_manager(kind: ModuleType) -> None:
    manager = Manager(FakeClient(kinds=world.DEFINITIONS), name="test", http=None)
    kind.setup(manager)
    caches = weakref.WeakSet(manager.informers.informers())
    assert caches
    del manager
    gc.collect()
    assert not caches


@pytest.mark.parametrize("edited", ["Model", "services"])
def test_a_good_rollout_costs_at_most_25_requests_per_site_and_none_afterwards(edited: str) -> None:
    sites, requests = 8, list[str]()
    fleet = Fleet(sites)
    fleet.manager.fault = lambda verb, kind, key: requests.append(verb)
    if edited == "Model":
        fleet.ship("v2")
    else:
        for index in range(sites):
            fleet.edit_site(index, image="worker:2")
    fleet.pass_time(100)
    assert (fleet.rollout(), sites < len(requests) <= 25 * sites) == ("8/8 Complete", True), len(requests)
    requests.clear()
    fleet.pass_time(3600)
    assert not requests
