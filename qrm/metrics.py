"""Prometheus metrics of this package. The only module that imports `prometheus_client`."""

from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING

from prometheus_client import CollectorRegistry
from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily

if TYPE_CHECKING:
    from prometheus_client.metrics_core import Metric

    from qrm.agent import AgentStatus
    from qrm.eviction.manager import EvictionKind

__all__ = ["AgentMetrics", "EvictionMetrics"]


class AgentMetrics:
    """Exports the status of an agent, which is read on each scrape.

    The metrics are `qrm_working` (1 or 0, with the label `part`), `qrm_pods`, `qrm_invalid_pods`,
    `qrm_last_sync_seconds` and `qrm_kills_total`. `qrm_kills_total` has the labels `namespace`, `pod`, `priority`,
    `limit` and `in_order`; see `qrm.reports.kills.KillKind`.
    """

    def __init__(self, registry: CollectorRegistry, status: Callable[[], AgentStatus]) -> None:
        self._status = status
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        """Return the current metrics. Called by the registry on each scrape."""
        status = self._status()
        working = GaugeMetricFamily("qrm_working", "Whether a part of the agent works", labels=["part"])
        for part, problem in status.problems.items():
            working.add_metric([part], 0 if problem else 1)
        yield working
        for name, text, value in (
            ("qrm_pods", "Number of pods on the node", status.pods),
            ("qrm_invalid_pods", "Number of pods with invalid annotations", status.invalid),
            ("qrm_last_sync_seconds", "Seconds since the end of the last synchronization", status.sync_age),
        ):
            yield GaugeMetricFamily(name, text, value=value)
        labels = ["namespace", "pod", "priority", "limit", "in_order"]
        kills = CounterMetricFamily("qrm_kills", "Number of kills because memory ran out", labels=labels)
        for kind, count in status.kills.items():
            values = [kind.namespace, kind.pod, str(kind.priority), kind.limit, str(kind.in_order).lower()]
            kills.add_metric(values, count)
        yield kills


class EvictionMetrics:
    """Exports `qrm_evictions_total` with the labels `by` and `in_order`; see `qrm.eviction.manager.EvictionKind`."""

    def __init__(self, registry: CollectorRegistry, counts: Callable[[], Mapping[EvictionKind, int]]) -> None:
        self._counts = counts
        registry.register(self)

    def collect(self) -> Iterator[Metric]:
        """Return the current metrics. Called by the registry on each scrape."""
        text = "Number of pods evicted because memory was low"
        evictions = CounterMetricFamily("qrm_evictions", text, labels=["by", "in_order"])
        for kind, count in self._counts().items():
            evictions.add_metric([kind.by, str(kind.in_order).lower()], count)
        yield evictions
