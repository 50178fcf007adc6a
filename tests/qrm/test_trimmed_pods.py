"""Trimming a pod loses nothing that the agent reads."""

from typing import Any

import pytest

from informers import Object
from qrm.ceilings import MIRROR_KEY
from qrm.demo.sandbox import annotations_for
from qrm.eviction.ranking import evicted_for_memory
from qrm.pod_info import PodInfo
from qrm.pods import Pod
from qrm.trimmed_pods import trim

LOW = "The node was low on resource: memory. " + "Details. " * 1000
MAIN = {"name": "main", "resources": {"requests": {"memory": "1Gi"}}}


def status_of(name: str, state: str) -> dict[str, Any]:
    return {"name": name, "containerID": f"containerd://{name}", "state": {state: {"message": "x" * 4000}}}


CHANGES: dict[str, dict[str, dict[str, Any]]] = {
    "plain": {},
    "priority": {"metadata": {"annotations": annotations_for(-80)}},
    "static": {"metadata": {"annotations": {MIRROR_KEY: "36b6d6be73b1065af369b3985edafa09"}}},
    "owners": {
        "metadata": {"ownerReferences": [{"uid": "1"}] * 1000 + [{"kind": "DaemonSet", "uid": "2", "controller": True}]}
    },
    "terminating": {"metadata": {"deletionTimestamp": "2025-01-01T00:00:00Z", "deletionGracePeriodSeconds": 5}},
    "class": {"spec": {"priority": 2_000_001_000, "priorityClassName": "system-node-critical"}},
    "no grace": {"spec": {"terminationGracePeriodSeconds": 0}},
    "requests": {"spec": {"containers": [MAIN] * 1000, "overhead": {"memory": "1Mi"}}},
    "resized": {"status": {"containerStatuses": [{"name": "main", "allocatedResources": {"memory": "1Mi"}}]}},
    "no request": {"spec": {"containers": [{"name": "main"}], "overhead": {"memory": "1Mi"}}},
    "containers": {
        "status": {
            "phase": "Running",
            "initContainerStatuses": [status_of("setup", "terminated"), status_of("proxy", "running")],
            "containerStatuses": [status_of("main", "running"), *(status_of(str(n), "waiting") for n in range(100))],
        }
    },
    "evicted": {"status": {"phase": "Failed", "message": LOW}},
    "being evicted": {"status": {"conditions": [{"type": "Ready"}, {"type": "DisruptionTarget", "message": LOW}]}},
}


@pytest.mark.parametrize("case", CHANGES)
def test_a_trimmed_pod_is_small_and_keeps_the_fields_that_the_agent_reads(case: str) -> None:
    plain: dict[str, dict[str, Any]] = {
        "metadata": {"namespace": "shop", "name": "web", "uid": "1"},
        "spec": {"containers": [MAIN]},
        "status": {},
    }
    whole = Object.from_dict({key: part | CHANGES[case].get(key, {}) for key, part in plain.items()})
    trimmed = trim(whole)
    assert PodInfo.from_object(trimmed, Pod.from_object(trimmed)) == PodInfo.from_object(whole, Pod.from_object(whole))
    assert evicted_for_memory(trimmed) == evicted_for_memory(whole)
    assert len(trimmed.raw) < 1000
