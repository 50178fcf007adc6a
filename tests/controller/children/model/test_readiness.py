"""`readiness` on the states of real rollouts, compared with Go's kstatus. `record_rollouts` writes the data."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from informers import Object
from pysedna.controller.children.model.readiness import Readiness, readiness

type Json = dict[str, Any]
ROWS = [json.loads(line) for line in Path(__file__).with_name("rollouts.jsonl").read_text().splitlines()]
LABELED: dict[str, Json] = {label: obj for _, label, obj in ROWS if label}
STATES = {"Current": "Ready", "InProgress": "InProgress", "Terminating": "InProgress", "Failed": "Failed"}


def has(obj: Json, **fields: object) -> bool:
    return any(fields.items() <= condition.items() for condition in obj["status"].get("conditions", ()))


# The kind, the verdict of kstatus, ours, and the objects to which the difference applies.
DIFFERENCES: dict[str, tuple[str, str, str, Callable[[Json], bool]]] = {
    "a Job must complete": ("Job", "Current", "InProgress", lambda job: not has(job, type="Complete")),
    "no rule reads the time": ("Pod", "Failed", "InProgress", lambda pod: has(pod, reason="Unschedulable")),
    "a failed Pod has failed": ("Pod", "Current", "Failed", lambda pod: pod["status"]["phase"] == "Failed"),
    "OnDelete needs ready replicas": (
        *("StatefulSet", "Current", "InProgress"),
        lambda obj: obj["spec"]["updateStrategy"]["type"] == "OnDelete" and not obj["status"].get("readyReplicas"),
    ),
    "a ReplicationController needs available replicas": (
        *("ReplicationController", "Current", "InProgress"),
        lambda obj: not obj["status"].get("availableReplicas"),
    ),
    "an APIService must be available": ("APIService", "Current", "InProgress", lambda api: not has(api, status="True")),
    "an outdated Ready does not count": (
        *("Widget", "Current", "InProgress"),
        lambda obj: obj["metadata"]["generation"] == 2 and has(obj, type="Ready", observedGeneration=1),
    ),
}


@pytest.mark.parametrize("form", [dict, Object.from_dict])
def test_the_state_is_that_of_kstatus_except_for_the_listed_differences(form: Callable[[Json], Any]) -> None:
    seen = set()
    for verdict, _, obj in ROWS:
        expected = STATES[verdict]
        for name, (kind, theirs, ours, applies) in DIFFERENCES.items():
            if (obj["kind"], verdict) == (kind, theirs) and applies(obj):
                expected = ours
                seen.add(name)
        result = readiness(form(obj))
        assert result.state == expected, obj
        assert result.ready == (expected == "Ready") == (not result.message), obj
    assert seen == DIFFERENCES.keys()


def advice(pod: str) -> str:
    return (
        f"; if {pod} has an outdated revision and does not become ready, it blocks the rollout:"
        " delete the pod, which keeps its volume claims"
    )


MESSAGES = {
    "deployment starting": "0 of 3 replicas are available",
    "deployment with a bad image": "1 of 2 replicas are updated",
    "deployment past its deadline": "the rollout exceeded its progress deadline: 1 of 2 replicas are updated",
    "deployment paused": "the rollout is paused",
    "daemon set with a bad image": "1 of 2 replicas are updated",
    "corrected, before": "2 of 3 replicas are ready",
    "corrected": "2 of 3 replicas are ready" + advice("pod db-2"),
    "rolled back, before": "1 of 2 replicas are ready",
    "rolled back": "1 of 2 replicas are ready" + advice("pod back-6"),
    "never ready, before": "0 of 3 replicas are ready",
    "never ready": "0 of 3 replicas are ready" + advice("pod first-0"),
    "job running": "it has not completed yet",
    "job suspended": "it is suspended",
    "job failed": "BackoffLimitExceeded: Job has reached the specified backoff limit",
    "pod unschedulable": "it cannot be scheduled on any node",
    "pod pulling": "the image of container app cannot be pulled",
    "pod backing-off": "the image of container app cannot be pulled",
    "pod crashing": "container app keeps crashing",
    "pod evicted": "Evicted: The node was low on memory.",
    "API without a service": "it is not available: ServiceNotFound",
    "widget unknown": "its condition Ready is Unknown",
    "widget not ready": "Issuing: waiting for the order",
    "widget stalled": "InvalidSize: 1 is too small",
}


@pytest.mark.parametrize(("label", "message"), MESSAGES.items(), ids=MESSAGES)
def test_the_readiness_message_gives_the_reason(label: str, message: str) -> None:
    assert readiness(LABELED[label]).message == message


def test_a_deployment_says_why_its_pods_are_refused() -> None:
    assert "no PriorityClass with name missing" in readiness(LABELED["deployment without pods"]).message


@pytest.mark.parametrize(
    ("spec", "status", "expected"),
    [
        ({}, {"currentReplicas": 1}, advice("pod db-1")),  # the withdrawn revision failed on its second pod
        ({}, {"readyReplicas": 1}, advice("a pod")),
        ({}, {"currentReplicas": 3}, advice("a pod")),  # a pod was not ready before the update
        ({}, {"currentReplicas": 1, "updatedReplicas": 1}, ""),  # the updated pod may be the one that is starting
        ({"updateStrategy": {"rollingUpdate": {"partition": 3}}}, {"currentReplicas": 3}, ""),
        ({"updateStrategy": {"type": "OnDelete"}}, {}, ""),
        ({"updateStrategy": {"type": "Recreate"}}, {}, ""),
        ({"podManagementPolicy": "Parallel"}, {}, ""),
    ],
)
def test_a_blocking_pod_is_named_only_if_the_status_determines_it(spec: Json, status: Json, expected: str) -> None:
    stuck = LABELED["corrected"]
    message = readiness(stuck | {"spec": stuck["spec"] | spec, "status": stuck["status"] | status}).message
    assert message.partition("replicas are ready")[2] == expected


def test_a_kind_of_another_group_does_not_get_the_rule_of_a_built_in_one() -> None:
    assert readiness({"apiVersion": "batch.example.com/v1", "kind": "Job"}) == Readiness("Ready")


def test_a_long_message_of_another_controller_is_cut() -> None:
    condition = {"type": "Ready", "status": "False", "message": "x" * 32768}
    assert readiness({"status": {"conditions": [condition]}}).message == "x" * 1024


def damaged(value: Any) -> Iterator[Any]:
    """Yield copies of `value` in which one part, or the whole, has another type."""
    yield from (None, True, "text", 1.5, [None, []], {"Ready": {"status": "False"}})
    if isinstance(value, dict):
        yield from (value | {name: other} for name, item in value.items() for other in damaged(item))
    elif isinstance(value, list):
        yield from ([*value[:i], other, *value[i + 1 :]] for i, item in enumerate(value) for other in damaged(item))


def test_a_field_of_the_wrong_type_raises_no_error() -> None:
    for obj in LABELED.values():
        for odd in damaged(obj):
            if isinstance(odd, dict):
                result = readiness(odd)
                assert result.ready != bool(result.message), odd
