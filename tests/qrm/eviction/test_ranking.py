"""The kubelet's order, what it is computed from, and how an eviction is recognized."""

from typing import Any

import pytest

from qrm.demo.sandbox import MIB
from qrm.eviction.ranking import evicted_for_memory, kubelet_order, spared
from qrm.memory_requests import memory_request
from qrm.pod_info import PodInfo
from qrm.pods import Pod
from qrm.qos import IGNORED
from tests.qrm.eviction.pods import info

CLUSTER_CRITICAL = 2_000_000_000

# The first and the second victim of kubelet 1.34, from its log line "pods ranked for eviction".
ORDERS = {
    "OOM priorities do not count": (info("web", 150, 425, 100), info("report", -80, 272, 100)),
    "in one class, the larger excess": (
        info("web", -10, 423, 100, class_value=-100),
        info("report", -80, 264, 100, class_value=-100),
    ),
    "the request counts more than the class": (
        info("web", 150, 423, 100, class_value=100),
        info("report", -80, 264, 400, class_value=-100),
    ),
    "the class counts more than the excess": (
        info("report", -80, 264, 100, class_value=-100),
        info("web", 150, 423, 100, class_value=100),
    ),
}


@pytest.mark.parametrize("case", ORDERS)
def test_pods_are_ranked_as_the_kubelet_ranks_them(case: str) -> None:
    assert kubelet_order(reversed(ORDERS[case])) == list(ORDERS[case])


def test_pods_are_ranked_by_usage_above_their_request_and_not_by_size() -> None:
    small, large = info("small", 0, 50, 10), info("large", 0, 500, 490)
    full, idle = info("full", 0, 100, 100, class_value=-1), info("idle", 0, 200, 900, class_value=-1)
    assert kubelet_order([idle, full, large, small]) == [small, large, full, idle]


def test_critical_and_static_pods_are_not_ranked() -> None:
    highest = info("highest", 0, class_value=1_000_000_000)
    pods = [info("dns", 0, class_value=CLUSTER_CRITICAL), info("etcd", 0, static=True), highest]
    assert kubelet_order(pods) == [highest]


@pytest.mark.parametrize(
    ("others", "expected"),
    [
        ([info("a", -10), info("b", -80), info("c", 160)], "b"),
        ([info("a", -10, terminating=True)], "a"),
        ([info("a", 150)], None),
        ([info("a", IGNORED)], None),
        ([info("a", -10, 0, running=False)], None),
        ([info("a", -10, ended=True)], None),
        ([info("a", -10, static=True)], None),
    ],
)
def test_an_eviction_is_out_of_order_if_a_less_important_pod_could_have_gone(
    others: list[PodInfo], expected: str | None
) -> None:
    found = spared(info("web", 150), others)
    assert (found and found.pod.name) == expected


def asks(mib: int, **fields: str) -> dict[str, Any]:
    return {"resources": {"requests": {"memory": f"{mib}Mi"}}, **fields}


@pytest.mark.parametrize(
    ("spec", "mib"),
    [
        ({"containers": [asks(10), asks(20), {}]}, 30),
        ({"containers": [asks(10)], "initContainers": [asks(40), asks(25)]}, 40),
        ({"containers": [asks(10)], "initContainers": [asks(5, restartPolicy="Always")]}, 15),
        ({"containers": [asks(10)], "initContainers": [asks(5, restartPolicy="Always"), asks(40)]}, 45),
        ({"containers": [asks(10)], "initContainers": [asks(40), asks(5, restartPolicy="Always")]}, 40),
        ({"containers": [asks(10)], **asks(70)}, 70),
        ({"containers": [asks(10)], "overhead": {"memory": "3Mi"}}, 13),
        ({"containers": [{}], "overhead": {"memory": "3Mi"}}, 0),
    ],
)
def test_the_memory_request_of_a_pod_includes_init_containers_and_sidecars(spec: dict[str, Any], mib: int) -> None:
    assert memory_request({"metadata": {}, "spec": spec}) == mib * MIB


@pytest.mark.parametrize(
    ("status", "generation", "mib"),
    [
        ({"allocatedResources": {"memory": "20Mi"}, **asks(10)}, 2, 20),
        (asks(10), 2, 10),
        ({"resources": {}}, 1, 0),
        ({}, 2, 0),
        ({}, 1, 9000),
    ],
)
def test_a_request_counts_only_as_far_as_the_node_has_granted_it(
    status: dict[str, Any], generation: int, mib: int
) -> None:
    obj = {
        "metadata": {"generation": generation},
        "spec": {"containers": [asks(9000, name="main")]},
        "status": {"containerStatuses": [{"name": "main", **status}]},
    }
    assert memory_request(obj) == mib * MIB


@pytest.mark.parametrize(
    ("status", "mib"),
    [
        pytest.param({"allocatedResources": {"memory": "23Mi"}, **asks(10)}, 23, id="includes the overhead"),
        pytest.param(asks(10), 13, id="only the applied resources"),
        pytest.param({}, 9003, id="a kubelet that cannot resize pods"),
    ],
)
def test_a_request_at_pod_level_counts_only_as_far_as_the_node_has_granted_it(status: dict[str, Any], mib: int) -> None:
    spec = {"containers": [{"name": "main"}], "overhead": {"memory": "3Mi"}, **asks(9000)}
    assert memory_request({"metadata": {"generation": 2}, "spec": spec, "status": status}) == mib * MIB


def test_a_pod_is_read_from_its_object() -> None:
    owners = [{"kind": "ConfigMap", "uid": "other"}, {"kind": "DaemonSet", "uid": "set", "controller": True}]
    metadata = {"name": "a", "uid": "1", "ownerReferences": owners, "deletionTimestamp": "2026-01-01T00:00:00Z"}
    obj = {
        "metadata": {**metadata, "annotations": {"kubernetes.io/config.mirror": "hash"}},
        "spec": {"containers": [asks(1)], "priority": 7, "terminationGracePeriodSeconds": 0},
        "status": {"phase": "Succeeded"},
    }
    pod = Pod.from_object(obj)
    assert PodInfo.from_object(obj, pod) == PodInfo(
        pod=pod,
        request=MIB,
        class_value=7,
        static=True,
        controller="set",
        grace_seconds=0,
        running=False,
        terminating=True,
        ended=True,
    )


LOW = "The node was low on resource: memory. Threshold quantity: 100Mi, available: 73132Ki. "


@pytest.mark.parametrize(
    ("status", "expected"),
    [
        ({"phase": "Failed", "reason": "Evicted", "message": LOW}, True),
        ({"phase": "Succeeded", "conditions": [{"type": "DisruptionTarget", "message": LOW}]}, True),
        ({"reason": "Evicted", "message": "The node was low on resource: ephemeral-storage. "}, False),
        ({"reason": "Evicted", "message": "Pod was rejected: The node had condition: [MemoryPressure]. "}, False),
        ({"conditions": [{"type": "DisruptionTarget", "message": "Eviction API: evicting"}, {"type": "Ready"}]}, False),
    ],
)
def test_only_the_kubelets_evictions_for_memory_count(status: dict[str, Any], expected: bool) -> None:
    assert evicted_for_memory({"status": status}) is expected
