"""Workers that a real API server refuses: the job says why, and the workers come when the policy is corrected."""

from collections.abc import Iterator
from typing import Any

import pytest

from informers import Object
from pysedna.controller import Manager
from pysedna.sedna.api import crds
from pysedna.sedna.demo import objects
from pysedna.sedna.jobs import federated_learning
from tests.support.cluster import Cluster
from tests.support.managers import RunningManager
from tests.support.waiting import eventually

pytestmark = [pytest.mark.kube, pytest.mark.parametrize("cluster", ["real"], indirect=True)]

NODES = ("cloud-1", "edge-1", "edge-2")


@pytest.fixture
def manager(cluster: Cluster, namespace: str) -> Iterator[Manager]:
    cluster.install_crds(crds())
    manager = Manager(cluster.client, name="gm", namespaces=[namespace], http=None)
    federated_learning.setup(manager)
    with RunningManager(manager):
        yield manager


@pytest.mark.usefixtures("manager")
def test_workers_that_a_limit_range_refuses_are_created_when_it_is_removed(cluster: Cluster, namespace: str) -> None:
    job = objects.federated_learning_job(namespace, NODES, batch_size="32")

    def create(manifest: dict[str, Any]) -> Object:
        made = {**manifest, "metadata": {**manifest["metadata"], "namespace": namespace}}
        return cluster.client.resource(manifest["apiVersion"], manifest["kind"]).create(made)

    def said() -> str:
        status = cluster.client.resource(job["apiVersion"], job["kind"]).get(key).to_dict().get("status") or {}
        found = [
            condition
            for condition in status.get("conditions") or ()
            if (condition["type"], condition["status"]) == ("Pending", "True")
        ]
        return str(found[0]["message"]) if found else ""

    def pods() -> int:
        return len(cluster.client.resource("v1", "Pod").list(namespace=namespace).items)

    limits = {"limits": [{"type": "Pod", "min": {"cpu": "1"}}]}
    limit = create({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "big"}, "spec": limits})
    for manifest in (*objects.models(namespace), *objects.datasets(namespace, NODES)):
        create(manifest)
    key = create(job).key
    eventually(lambda: "minimum cpu usage per Pod is 1" in said(), "the status says why there are no workers")
    assert pods() == 0
    cluster.client.resource("v1", "LimitRange").delete(limit.key)
    eventually(lambda: pods() == 3, "all workers are created")
    eventually(lambda: not said(), "the status has recovered")
