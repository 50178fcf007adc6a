"""Which nodes a pod fits on, as a table."""

from typing import Any

import pytest

from informers.objects.views import Json
from pysedna.testing.cluster.nodes.binding import choose
from tests.support.objects import pod

CORDONED = "node(s) were unschedulable"
TAINTED = "node(s) had untolerated taint(s)"
ELSEWHERE = "node(s) didn't match Pod's node affinity/selector"


def node(name: str = "n", *, labels: Json | None = None, ready: str | None = "True", **spec: Any) -> Json:
    conditions = [{"type": "Ready", "status": ready}] if ready else []
    return {"metadata": {"name": name, "labels": labels or {}}, "spec": spec, "status": {"conditions": conditions}}


def tolerating(**toleration: Any) -> Json:
    return pod(tolerations=[toleration])


def affine(*terms: Json) -> Json:
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [*terms]}}
    return pod(affinity={"nodeAffinity": required})


def expression(key: str, operator: str, *values: str) -> Json:
    return {"matchExpressions": [{"key": key, "operator": operator, "values": [*values]}]}


def tainted(effect: str = "NoSchedule") -> Json:
    return node(taints=[{"key": "edge", "value": "yes", "effect": effect}])


GPU = node(labels={"gpu": "a100", "cores": "8"})


@pytest.mark.parametrize(
    ("pod", "node", "obstacle"),
    [
        (pod(), node(), None),
        (pod(), node(unschedulable=True), CORDONED),
        (tolerating(key="node.kubernetes.io/unschedulable", operator="Exists"), node(unschedulable=True), None),
        (pod(), node(ready=None), None),
        (pod(), node(ready="False"), TAINTED),
        (pod(), node(ready="Unknown"), TAINTED),
        (tolerating(key="node.kubernetes.io/not-ready", operator="Exists"), node(ready="False"), None),
        (pod(), node(taints=[{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]), None),
        (pod(), tainted(), TAINTED),
        (pod(), tainted("NoExecute"), TAINTED),
        (pod(), tainted("PreferNoSchedule"), None),
        (tolerating(key="edge", value="yes"), tainted(), None),
        (tolerating(key="edge", value="no"), tainted(), TAINTED),
        (tolerating(key="edge", operator="Exists", effect="NoSchedule"), tainted(), None),
        (tolerating(key="edge", operator="Exists", effect="NoSchedule"), tainted("NoExecute"), TAINTED),
        (tolerating(operator="Exists"), tainted(), None),
        (pod(nodeSelector={"gpu": "a100"}), GPU, None),
        (pod(nodeSelector={"gpu": "h100"}), GPU, ELSEWHERE),
        (affine(expression("gpu", "In", "a100", "h100")), GPU, None),
        (affine(expression("gpu", "NotIn", "a100")), GPU, ELSEWHERE),
        (affine(expression("tpu", "NotIn", "v5")), GPU, None),
        (affine(expression("gpu", "Exists")), node(), ELSEWHERE),
        (affine(expression("gpu", "DoesNotExist")), node(), None),
        (affine(expression("cores", "Gt", "4")), GPU, None),
        (affine(expression("cores", "Lt", "4")), GPU, ELSEWHERE),
        (affine(expression("gpu", "Gt", "4")), GPU, ELSEWHERE),
        (affine(expression("tpu", "Exists"), expression("gpu", "Exists")), GPU, None),
        (affine({}), GPU, ELSEWHERE),
        (affine({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n"]}]}), GPU, None),
    ],
)
def test_a_pod_goes_only_where_a_scheduler_would_put_it(pod: Json, node: Json, obstacle: str | None) -> None:
    expected = ("n", "") if obstacle is None else (None, f"0/1 nodes are available: 1 {obstacle}.")
    assert choose(pod, [node], 0) == expected


def test_the_nodes_that_fit_take_turns() -> None:
    nodes = [node("a"), node("b", unschedulable=True), node("c")]
    assert [choose(pod(), nodes, turn)[0] for turn in range(4)] == ["a", "c", "a", "c"]


def test_the_message_counts_the_nodes_by_reason() -> None:
    nodes = [node("a", unschedulable=True), node("b", ready="False"), node("c", unschedulable=True)]
    message = f"0/3 nodes are available: 1 {TAINTED}, 2 {CORDONED}."
    assert choose(pod(), nodes, 0) == (None, message)
