import threading
from collections.abc import Iterator

import pytest
from informers import Object
from pysedna.controller import Manager
from pysedna.localcluster import LocalCluster

from controller import CRD, DEPLOYMENT, PLAN, conditions_of, deployment_of, setup

DATABASE = {
    "apiVersion": PLAN[0],
    "kind": PLAN[1],
    "metadata": {"name": "database", "namespace": "default", "uid": "1"},
    "spec": {"volume": "data", "hours": 6},
}


# The rules are functions without I/O, so their tests need no server.


def test_the_deployment_follows_the_plan() -> None:
    pod = deployment_of(Object.from_dict(DATABASE))["spec"]["template"]["spec"]
    assert pod["volumes"][0]["persistentVolumeClaim"] == {"claimName": "data"}
    assert pod["containers"][0]["env"] == [{"name": "HOURS", "value": "6"}, {"name": "COPIES", "value": "7"}]


@pytest.mark.parametrize(("replicas", "ready"), [(0, "False"), (1, "True")])
def test_a_plan_is_ready_when_its_pod_is(replicas: int, ready: str) -> None:
    deployment = Object.from_dict({"metadata": {"name": "database"}, "status": {"readyReplicas": replicas}})
    conditions = conditions_of(Object.from_dict(DATABASE), deployment, now="2030-01-01T00:00:00Z")
    assert [(condition["type"], condition["status"]) for condition in conditions] == [("Ready", ready)]


# A local cluster shows how the controller works with an API server, garbage collection and pods.
# `pytest --control-plane=real` runs these tests on a real kube-apiserver.


@pytest.fixture
def cluster(local_cluster: LocalCluster) -> Iterator[LocalCluster]:
    """A cluster on which the controller runs."""
    local_cluster.install_crds([CRD])
    manager = Manager(local_cluster.client, name="test", http=None)
    setup(manager)
    stop = threading.Event()
    running = threading.Thread(target=manager.run, args=(stop,))
    running.start()
    yield local_cluster
    stop.set()
    running.join()


def is_ready(plan: Object | None) -> bool:
    return plan is not None and any(
        condition["status"] == "True" for condition in plan.get("status", {}).get("conditions", [])
    )


def test_a_deleted_deployment_comes_back_until_its_plan_is_deleted(cluster: LocalCluster) -> None:
    plans, deployments = cluster.client.resource(PLAN), cluster.client.resource(DEPLOYMENT)
    plans.create(DATABASE)
    plans.wait_until("default/database", is_ready, timeout=60)
    first = deployments.get("default/database")
    deployments.delete("default/database")
    deployments.wait_until("default/database", lambda found: found is not None and found.uid != first.uid, timeout=60)
    plans.delete("default/database")
    deployments.wait_until("default/database", lambda found: found is None, timeout=60)
