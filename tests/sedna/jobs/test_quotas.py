"""Which ResourceQuotas the pods of a job exceed together."""

import re
from typing import Any

import pytest

from informers import ForbiddenError, Json, Object
from pysedna.sedna.jobs.children.quotas import exceeded_quota
from tests.support.cluster import Cluster
from tests.support.waiting import eventually

GPU = "example.com/gpu"
PAGES = "hugepages-2Mi"
# The resources of each pod's container, the limits of a quota, and the total by which three such pods exceed the quota.
COUNTED = [
    ({"requests": {"cpu": "1500m"}}, {"cpu": "4"}, "cpu=4.5"),
    ({"requests": {"cpu": 1.5}}, {"requests.cpu": "4500m"}, None),
    ({"limits": {"memory": "1k"}}, {"requests.memory": "2k"}, "requests.memory=3000"),
    ({"limits": {"cpu": 2}, "requests": {"cpu": 1}}, {"cpu": "4"}, None),
    ({"limits": {"cpu": 2}, "requests": {"cpu": 1}}, {"limits.cpu": "4"}, "limits.cpu=6"),
    ({"limits": {GPU: 1}}, {f"requests.{GPU}": "2"}, f"requests.{GPU}=3"),
    ({"limits": {GPU: 1}}, {f"limits.{GPU}": "2"}, None),
    ({"limits": {"cpu": 1, PAGES: "2Mi"}}, {PAGES: "4Mi"}, f"{PAGES}=6291456"),
    ({"requests": {"memory": None, "cpu": 2}}, {"cpu": "4"}, "cpu=6"),
    ({"requests": {"cpu": "2 "}}, {"cpu": "4"}, "cpu=6"),
    ({}, {"count/pods": "2"}, "count/pods=3"),
    ({}, {"pods": "3", "services": "0", "requests.storage": "0"}, None),
]
# Two LimitRanges, each with the defaults for one resource.
RANGES = [
    {"limits": [{"type": "Container", "default": {"memory": "2"}, "defaultRequest": {"memory": "1"}}]},
    {"limits": [{"type": "Container", "default": {"cpu": "3"}, "defaultRequest": {"cpu": "2"}}]},
]


def container(name: str, cpu: int | None = None, **fields: Any) -> Json:
    return {"name": name, "image": "main", **({"resources": {"limits": {"cpu": cpu}}} if cpu else {}), **fields}


MAIN, SIDECAR = container("main"), container("sidecar", restartPolicy="Always")
# The spec of a pod, and the CPUs that the pod requests in a namespace with `RANGES`.
PODS = [
    ({"containers": [MAIN, container("second")]}, 4),
    ({"containers": [container("main", 1)]}, 1),
    ({"containers": [MAIN], "initContainers": [SIDECAR, container("init", 1)]}, 4),
    ({"containers": [MAIN], "initContainers": [container("init", 5), SIDECAR]}, 5),
    ({"containers": [MAIN], "initContainers": [SIDECAR, container("init", 5)]}, 7),
]


def quota(spec: Json) -> Json:
    return {"metadata": {"name": "team"}, "spec": spec}


def requested_by_three_pods(resources: Any, spec: Json) -> str | None:
    pods = [{"spec": {"containers": [{"resources": resources}]}}] * 3
    message = exceeded_quota(pods, [Object.from_dict(quota(spec))], [])
    return message and message.split(", ")[1].removeprefix("requested: ")


def rejection(cluster: Cluster, namespace: str, kind: str, *, dry_run: bool = False, **fields: Any) -> str:
    """Create an object. Return why the server forbids that, or ""."""
    manifest = {"metadata": {"generateName": "test-", "namespace": namespace}, **fields}
    try:
        cluster.client.resource("v1", kind).create(manifest, dry_run=dry_run)
    except ForbiddenError as error:
        return error.message
    return ""


def enforce(cluster: Cluster, namespace: str, hard: Json) -> None:
    """Create a quota with its status, and wait until the server enforces the quota, as a rejected Secret shows."""
    quotas, hard = cluster.client.resource("v1", "ResourceQuota"), {**hard, "secrets": "0"}
    key = quotas.create({"metadata": {"name": "team", "namespace": namespace}, "spec": {"hard": hard}}).key
    quotas.patch(key, {"status": {"hard": hard, "used": dict.fromkeys(hard, "0")}}, subresource="status")
    eventually(lambda: "exceeded quota" in rejection(cluster, namespace, "Secret", dry_run=True), "the quota applies")


@pytest.mark.parametrize(("resources", "hard", "requested"), COUNTED)
def test_three_pods_count_as_kubernetes_counts_them(resources: Json, hard: Json, requested: str | None) -> None:
    assert requested_by_three_pods(resources, {"hard": hard}) == requested


@pytest.mark.kube
@pytest.mark.parametrize("cluster", ["real"], indirect=True)
@pytest.mark.parametrize(("resources", "hard", "requested"), COUNTED)
def test_a_real_api_server_rejects_the_same_pods(
    cluster: Cluster, namespace: str, resources: Json, hard: Json, requested: str | None
) -> None:
    enforce(cluster, namespace, hard)
    spec = {"containers": [{"name": "main", "image": "main", "resources": resources}]}
    exceeded = re.findall(
        r"requested: ([^=]+)=", "".join(rejection(cluster, namespace, "Pod", spec=spec) for _ in range(3))
    )
    assert exceeded == ([] if requested is None else [requested.partition("=")[0]])


@pytest.mark.parametrize(
    ("resources", "spec", "requested"),
    [
        ({}, {"hard": {"pods": "0"}, "scopes": ["Terminating"]}, None),
        ({}, {"hard": {"pods": "0"}, "scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass"}]}}, None),
        ({"requests": {"cpu": "many"}}, {"hard": {"cpu": "4"}}, None),
        ({"requests": {"cpu": "1e999999999"}}, {"hard": {"cpu": "4"}}, "cpu=2.76701161106e+19"),
        ({"requests": {"cpu": "-1e1000000"}}, {"hard": {"cpu": "4"}}, None),
        ({"requests": ["cpu"]}, {"hard": {"cpu": "4"}}, None),
        ({}, {}, None),
    ],
)
def test_scopes_and_malformed_amounts_are_left_out(resources: Any, spec: Json, requested: str | None) -> None:
    assert requested_by_three_pods(resources, spec) == requested


@pytest.mark.parametrize(
    ("spec", "cpus"),
    [
        *PODS,
        # Resources for the whole pod need a feature gate before Kubernetes 1.34.
        ({"containers": [MAIN], "resources": {"requests": {"cpu": 5}, "limits": {"cpu": 6}}}, 5),
        ({"containers": [MAIN], "resources": {"limits": {"cpu": 6}}}, 2),
    ],
)
def test_init_containers_and_the_defaults_of_limit_ranges_count(spec: Json, cpus: int) -> None:
    ranges = [Object.from_dict({"metadata": {"name": "team"}, "spec": each}) for each in RANGES]
    quotas = [Object.from_dict(quota({"hard": {"cpu": "0"}}))]
    assert f"requested: cpu={cpus}," in str(exceeded_quota([{"spec": spec}], quotas, ranges))


@pytest.mark.kube
@pytest.mark.parametrize("cluster", ["real"], indirect=True)
@pytest.mark.parametrize(("spec", "cpus"), PODS)
def test_a_real_api_server_counts_the_same_cpus(cluster: Cluster, namespace: str, spec: Json, cpus: int) -> None:
    for each in RANGES:
        assert not rejection(cluster, namespace, "LimitRange", spec=each)
    enforce(cluster, namespace, {"cpu": "0"})
    eventually(
        lambda: f"requested: cpu={cpus}," in rejection(cluster, namespace, "Pod", spec=spec, dry_run=True),
        "the server applies the LimitRanges",
    )


@pytest.mark.parametrize("cpus", [("1", "3"), ("3", "1")])
def test_of_two_defaults_for_the_same_resource_the_smaller_counts(cpus: tuple[str, str]) -> None:
    specs = [{"limits": [{"type": "Container", "defaultRequest": {"cpu": each}}]} for each in cpus]
    ranges = [Object.from_dict({"metadata": {"name": "team"}, "spec": each}) for each in specs]
    quotas = [Object.from_dict(quota({"hard": {"cpu": "0"}}))]
    assert "requested: cpu=1," in str(exceeded_quota([{"spec": {"containers": [MAIN]}}], quotas, ranges))
