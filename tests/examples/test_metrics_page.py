"""The reference of metrics lists what the code exports."""

import re
from pathlib import Path
from unittest.mock import Mock

from prometheus_client import CollectorRegistry

from informers import SharedInformerFactory
from informers.metrics import PrometheusEventMetrics, PrometheusInformerMetrics, PrometheusRequestMetrics
from leaderelection.metrics import PrometheusElectorMetrics
from pysedna.admission.metrics import AdmissionMetrics
from pysedna.controller.clusters.metrics import ClusterCollector
from pysedna.controller.loop.reporting.metrics import ControllerMetrics
from pysedna.sedna.edge.metrics import EdgeMetrics
from pysedna.testing import FakeClient
from qrm.metrics import AgentMetrics, EvictionMetrics
from workqueue.metrics import PrometheusQueueMetrics

PAGE = Path(__file__).parents[2] / "docs/reference/metrics.md"


def test_the_reference_lists_exactly_the_metrics_of_all_providers_on_one_registry() -> None:
    registry = CollectorRegistry()
    for provider in PrometheusQueueMetrics, PrometheusElectorMetrics, PrometheusRequestMetrics, PrometheusEventMetrics:
        provider(registry)
    ControllerMetrics(registry)
    AdmissionMetrics(registry, ["/validate"])
    registry.register(ClusterCollector(dict))
    EdgeMetrics(registry, dict, int)
    AgentMetrics(registry, lambda: Mock(problems={}, kills={}))
    EvictionMetrics(registry, dict)
    client = FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}})
    with SharedInformerFactory(client, metrics=PrometheusInformerMetrics(registry)) as factory:
        # Some metrics exist only for a handler, or after an index function has failed.
        informer = factory.informer("v1", "ConfigMap", indexers={"failing": lambda obj: [obj["missing"]]})
        informer.add_event_handler(on_event=lambda event: None)
        factory.wait_for_sync(timeout=60)
        exported = {metric.name + ("_total" if metric.type == "counter" else "") for metric in registry.collect()}
    assert set(re.findall(r"^\| `(\w+)`", PAGE.read_text(), re.MULTILINE)) == exported
