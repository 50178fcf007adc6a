"""The scheduler where the cluster changes meanwhile: an old cache, a terminating namespace."""

from typing import Any

import pytest

from informers import Indexer, Lister, Object, ObjectKey
from informers.errors import ForbiddenError
from pysedna.controller import Context, EventRecorder
from pysedna.testing import FakeClient
from pysedna.testing.cluster.nodes.scheduler import Scheduler

KEY = ObjectKey("ns", "p")
POD: dict[str, Any] = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {"name": "p", "namespace": "ns"},
    "spec": {"containers": [{"name": "c", "image": "i"}]},
}


def bind(refusal: ForbiddenError) -> None:
    client, cache = FakeClient(POD), Indexer()
    cache.replace(client.stored("v1", "Pod"))
    client.fail_next("create", "Pod", refusal)
    recorder = EventRecorder("default-scheduler", lambda occurrence: None)
    scheduler = Scheduler(Lister(cache), Lister(Indexer()), [("n1", {})], recorder)
    scheduler.reconcile(KEY, Context(client))


def test_a_pod_deleted_with_its_namespace_is_not_a_failure() -> None:
    cause = {"reason": "NamespaceTerminating", "message": "namespace ns is being terminated"}
    bind(ForbiddenError("unable to create new content", details={"causes": [cause]}))


def test_a_forbidden_binding_raises() -> None:
    with pytest.raises(ForbiddenError):
        bind(ForbiddenError("no"))


class CatchesUp:
    """The cache of nodes: it shows the present state from the second look on."""

    def __init__(self, *states: Object) -> None:
        self.states = [*states]

    def get(self, key: ObjectKey) -> Object:
        return self.states.pop(0) if len(self.states) > 1 else self.states[0]


def test_a_node_that_is_cordoned_while_it_is_chosen_gets_no_pod() -> None:
    node = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "spec": {}}
    cordoned = {**node, "spec": {"unschedulable": True}}
    client, pods = FakeClient(POD, cordoned), Indexer()
    pods.replace(client.stored("v1", "Pod"))
    nodes: Any = CatchesUp(Object.from_dict(node), Object.from_dict(cordoned))
    recorder = EventRecorder("default-scheduler", lambda occurrence: None)
    scheduler = Scheduler(Lister(pods), nodes, [("n1", {})], recorder)
    result = scheduler.reconcile(KEY, Context(client))
    assert result is not None
    assert "nodeName" not in client.stored("v1", "Pod")[0]["spec"]
