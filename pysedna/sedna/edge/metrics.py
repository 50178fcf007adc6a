"""Prometheus metrics about the edge nodes and their reports. The values are computed at each scrape."""

from collections.abc import Callable, Iterable, Mapping

from prometheus_client import CollectorRegistry, Metric
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector

from pysedna.sedna.edge.claims import NodeStatus


class EdgeMetrics(Collector):
    """The metrics of one `EdgeLayer`.

    :param nodes: returns the current status of each node.
    :param reports: returns the number of objects with reports that are waiting to be written to the status.
    """

    def __init__(
        self, registry: CollectorRegistry, nodes: Callable[[], Mapping[str, NodeStatus]], reports: Callable[[], int]
    ) -> None:
        self._nodes, self._reports = nodes, reports
        registry.register(self)

    def collect(self) -> Iterable[Metric]:
        """See `prometheus_client.registry.Collector`."""
        connected = GaugeMetricFamily(
            "pysedna_edge_connected", "1 if the local controller of the node is connected, else 0", labels=["node"]
        )
        outstanding = GaugeMetricFamily(
            "pysedna_edge_outstanding_objects", "Objects that have yet to be sent to the node", labels=["node"]
        )
        for name, status in self._nodes().items():
            connected.add_metric([name], float(status.connected))
            outstanding.add_metric([name], status.outstanding)
        yield connected
        yield outstanding
        yield GaugeMetricFamily(
            "pysedna_edge_unwritten_reports", "Reports of nodes that have yet to be written", value=self._reports()
        )
