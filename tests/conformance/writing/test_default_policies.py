"""What a deletion without a propagation policy does, for every built-in kind of the embedded cluster."""

from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from informers import NotFoundError, yaml
from pysedna.testing import FakeClient
from tests.support.cluster import Cluster
from tests.support.waiting import eventually

pytestmark = pytest.mark.needs_cluster

HOLD = "example.com/hold"
CONTENT = yaml.load(Path(__file__).with_name("minimal_objects.yaml").read_bytes())
EVENT = {"eventTime": "2026-01-01T00:00:00.000000Z", "type": "Normal", "reason": "A", "action": "A"}
KINDS = [each for each in FakeClient().resources() if "delete" in each.verbs]


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: f"{kind.kind}.{kind.group}")
def test_only_jobs_and_replication_controllers_orphan_by_default(cluster: Cluster, namespace: str, kind: Any) -> None:
    if (kind.api_version, kind.kind) not in {(each.api_version, each.kind) for each in cluster.client.resources()}:
        pytest.skip("this version of Kubernetes does not serve the kind")
    resource, content = cluster.client.resource(kind.api_version, kind.kind), CONTENT.get(kind.kind, {})
    if kind.kind == "Event":
        about = {"involvedObject" if kind.group == "" else "regarding": {"namespace": namespace}}
        by = {"reportingComponent" if kind.group == "" else "reportingController": "a", "reportingInstance": "a"}
        content = EVENT | about | by
    metadata = {"name": f"{namespace}-d", "finalizers": [HOLD], **({"namespace": namespace} if kind.namespaced else {})}
    made = resource.create(content | {"metadata": metadata | content.get("metadata", {})})
    policy = {"orphan", "foregroundDeletion"}.intersection(resource.delete(made.key).finalizers)
    with suppress(NotFoundError):  # a real server removes some kinds without waiting for their finalizers
        resource.patch(made.key, {"metadata": {"finalizers": None}})
    assert policy == ({"orphan"} if kind.kind in ("Job", "ReplicationController") else set())


@pytest.mark.parametrize(("policy", "left"), [(None, 1), ("Background", 0)])
def test_the_pods_of_a_job_stay_unless_a_policy_is_given(
    cluster: Cluster, namespace: str, policy: Any, left: int
) -> None:
    jobs, pods = cluster.client.resource("batch/v1", "Job"), cluster.client.resource("v1", "Pod")
    job = jobs.create({"metadata": {"name": "a", "namespace": namespace}, **CONTENT["Job"]})
    eventually(lambda: pods.list(namespace=namespace).items)
    jobs.delete(job.key, propagation=policy)
    eventually(lambda: not jobs.list(namespace=namespace).items)

    def living() -> list[Any]:
        return [pod.controller for pod in pods.list(namespace=namespace) if not pod.deletion_timestamp]

    eventually(lambda: living() == [None] * left)
