"""The kubelet's evictions are reported. tests/kube/test_eviction.py has those of the agent."""

import queue
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from pysedna.testing import FakeClient
from qrm.ceilings import Ceilings
from qrm.demo.sandbox import annotations_for
from qrm.eviction.manager import EvictionManager
from qrm.eviction.memory import MemoryMeter
from qrm.metrics import EvictionMetrics
from qrm.pod_sources import ApiPods
from tests.support.waiting import eventually

RUNNING = {"containerStatuses": [{"name": "main", "containerID": "containerd://1", "state": {"running": {}}}]}
EVICTED = {"phase": "Failed", "message": "The node was low on resource: memory. ", "containerStatuses": []}


class Node:
    def __init__(self, cgroups: Path) -> None:
        statuses = {"web": (95, RUNNING), "cache": (0, RUNNING), "report": (-80, RUNNING), "earlier": (50, EVICTED)}
        self.client = FakeClient(*(self.pod(name, *rest) for name, rest in statuses.items()))
        self.events = queue.Queue[tuple[str, str, str]]()
        self.source = ApiPods(self.client, "node", Ceilings(others=90))
        self.manager = EvictionManager(self.client, self.source, MemoryMeter(str(cgroups)), self.record)
        self.registry = CollectorRegistry()
        EvictionMetrics(self.registry, self.manager.counts)

    @staticmethod
    def pod(name: str, priority: int, status: dict[str, Any]) -> dict[str, Any]:
        metadata = {"namespace": "default", "name": name, "annotations": annotations_for(priority)}
        spec = {"nodeName": "node", "containers": [{"name": "main", "image": "any"}]}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec, "status": status}

    def record(self, pod: Any, kind: str, reason: str, message: str) -> None:
        self.events.put((pod["metadata"]["name"], reason, message))

    def set_status(self, name: str, status: dict[str, Any]) -> None:
        self.client.resource("v1", "Pod").patch(f"default/{name}", {"status": status}, subresource="status")

    def counted(self, in_order: str) -> float | None:
        return self.registry.get_sample_value("qrm_evictions_total", {"by": "kubelet", "in_order": in_order})


@pytest.fixture
def node(tmp_path: Path) -> Iterator[Node]:
    node, known = Node(tmp_path), queue.Queue[None]()
    node.manager.start()
    node.source.start(lambda: known.put(None))
    try:
        known.get(timeout=60)
        yield node
    finally:
        node.manager.stop()
        node.source.stop()


def test_each_eviction_is_counted_once_and_one_out_of_order_gets_an_event(node: Node) -> None:
    node.set_status("web", EVICTED)
    node.set_status("web", {"reason": "Evicted"})
    node.client.resource("v1", "Pod").delete("default/web")
    node.set_status("report", EVICTED)
    node.set_status("cache", EVICTED)
    eventually(lambda: node.counted("true") == 2)
    assert node.counted("false") == 1
    message = "the kubelet evicted default/web (priority 90) although default/report (priority -80) was running"
    assert list(node.events.queue) == [("web", "EvictedOutOfOrder", f"{message}; see `pysedna qrm explain`")]


def test_the_readiness_check_says_that_the_agent_does_not_evict(node: Node) -> None:
    assert node.manager.check() == "off: the kubelet evicts in its own order"
