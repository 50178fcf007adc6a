from collections.abc import Iterator

import pytest
from lightkube.models.apps_v1 import Deployment
from pysedna import ObjectMeta, Status, to_json
from pysedna.testing import LocalCluster, assert_converges, running_manager

from PACKAGE.controller import CRD, BackupPlan, BackupPlanSpec, deployment_of, setup

PLAN = BackupPlan(
    metadata=ObjectMeta(name="database", namespace="default"),
    spec=BackupPlanSpec(volume="data", hours=6),
    status=Status(),
)


def test_the_deployment_follows_the_plan() -> None:
    pod = to_json(deployment_of(PLAN))["spec"]["template"]["spec"]
    assert pod["volumes"][0]["persistentVolumeClaim"] == {"claimName": "data"}
    assert {"name": "HOURS", "value": "6"} in pod["containers"][0]["env"]


def test_the_controller_survives_faults() -> None:
    """Creates, edits and deletes the plan many times, each time with a crash, a failed write or another fault."""
    assert_converges(setup, PLAN)


# A local cluster shows how the controller works with an API server, garbage collection and pods.
# `pytest --control-plane=real` runs these tests on a real kube-apiserver.


@pytest.fixture
def cluster(local_cluster: LocalCluster) -> Iterator[LocalCluster]:
    """A cluster on which the controller runs."""
    local_cluster.install_crds([CRD])
    with running_manager(setup, local_cluster.client):
        yield local_cluster


def is_ready(plan: BackupPlan | None) -> bool:
    return plan is not None and plan.status.is_true("Ready")


def test_a_deployment_comes_back_until_its_plan_is_deleted(cluster: LocalCluster) -> None:
    plans = cluster.client.resource(BackupPlan)
    deployments = cluster.client.resource(Deployment)
    plans.create(PLAN)
    plans.wait_until(PLAN.key, is_ready, timeout=60)
    deployments.delete(PLAN.key)
    deployments.wait_until(PLAN.key, lambda found: found is not None, timeout=60)
    plans.delete(PLAN.key)
    deployments.wait_until(PLAN.key, lambda found: found is None, timeout=60)
