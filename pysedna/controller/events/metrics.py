"""Prometheus metrics of the event recorder."""

from prometheus_client import CollectorRegistry, Counter


class EventMetrics:
    """Metrics of the event recorder."""

    def __init__(self, registry: CollectorRegistry) -> None:
        self._total = Counter(
            "pysedna_events",
            "Total number of events by result; held_back: rate limited, dropped: the queue was full",
            ["result"],
            registry=registry,
        )

    def count(self, result: str) -> None:
        """Count one event with that result."""
        self._total.labels(result).inc()
