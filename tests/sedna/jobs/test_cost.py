"""The work for a federated job grows no faster than the number of its trainers. The work is counted in calls."""

from collections.abc import Callable
from functools import partial

import pytest

from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.objects import EdgeObject, Key
from pysedna.sedna.jobs.federated_learning import setup
from pysedna.testing import FakeClient, reconcile_once
from tests.sedna.jobs import make
from tests.support.calls import count_calls


def claim(trainers: int) -> Callable[[], object]:
    job = EdgeObject(Key("federatedlearningjob", "ns", "a"), b"{}")
    return partial(Claims().claim, job.key, {f"edge-{number}": [job] for number in range(trainers)})


def reconcile(trainers: int) -> Callable[[], object]:
    workers = [{"dataset": {"name": "data"}, "template": make.template(node=f"edge-{n}")} for n in range(trainers)]
    aggregator = {"model": {"name": "model"}, "template": make.template(node="cloud")}
    job = {
        "apiVersion": "sedna.io/v1alpha1",
        "kind": "FederatedLearningJob",
        "metadata": {"name": "a", "namespace": "ns"},
        "spec": {"aggregationWorker": aggregator, "trainingWorkers": workers},
    }
    client = FakeClient(job, make.model("model"), make.dataset("data"))
    once = partial(reconcile_once, setup, client, "ns/a")
    for _ in range(2):
        once()
    assert len(client.stored("v1", "Pod")) == trainers + 1
    return once


@pytest.mark.parametrize(("prepare", "sizes"), [(claim, (10, 50, 90)), (reconcile, (2, 12, 22))])
def test_the_calls_grow_linearly(prepare: Callable[[int], Callable[[], object]], sizes: tuple[int, ...]) -> None:
    few, more, many = (count_calls(prepare(size)) for size in sizes)
    assert many - more <= 1.1 * (more - few)
