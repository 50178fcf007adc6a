"""Pods on nodes that do not exist: which are deleted at once, and which are left alone."""

from typing import Any

import pytest

from informers import Indexer, Lister, ObjectKey
from pysedna.controller import Context, EventRecorder
from pysedna.testing import FakeClient
from pysedna.testing.cluster.nodes.stranded_pods import StrandedPods

KEY = ObjectKey("ns", "p")
DELETED = {"deletionTimestamp": "2026-01-01T00:00:30Z", "deletionGracePeriodSeconds": 30}


def node(name: str, kubelet: str = "") -> dict[str, Any]:
    status = {"nodeInfo": {"kubeletVersion": kubelet}}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status}


@pytest.mark.parametrize(
    ("metadata", "nodes", "left", "recorded"),
    [
        (DELETED, [node("other")], False, []),
        ({}, [node("other")], True, ['node "missing" does not exist, so nothing runs this pod; nodes: other']),
        (DELETED, [node("missing")], True, []),
        (DELETED, [node("simulated", "v1.0.0-simulated")], False, []),
        (DELETED, [node("real", "v1.37.2")], True, []),
        ({}, [node("real", "v1.37.2")], True, []),
    ],
)
def test_only_a_pod_whose_node_is_missing_is_touched_and_only_where_there_is_no_kubelet(
    metadata: dict[str, Any], nodes: list[dict[str, Any]], left: bool, recorded: list[str]
) -> None:
    pod = {"metadata": {"name": "p", "namespace": "ns", **metadata}, "spec": {"nodeName": "missing"}}
    client, pods, known = FakeClient({"apiVersion": "v1", "kind": "Pod", **pod}, *nodes), Indexer(), Indexer()
    pods.replace(client.stored("v1", "Pod"))
    known.replace(client.stored("v1", "Node"))
    messages: list[str] = []
    recorder = EventRecorder("test", lambda occurrence: messages.append(occurrence.message))
    controller = StrandedPods(Lister(pods), Lister(known), frozenset(), recorder)
    controller.reconcile(KEY, Context(client))
    assert (bool(client.stored("v1", "Pod")), messages) == (left, recorded)
