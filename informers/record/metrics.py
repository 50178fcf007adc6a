"""The Prometheus metric of the event recorder."""

from prometheus_client import CollectorRegistry, Counter

__all__ = ["CollectorRegistry", "events_by_result"]


def events_by_result(registry: CollectorRegistry | None) -> Counter:
    """Return a new counter with the label `result`. Without a registry, it is not exported."""
    description = "Total number of events by result; held_back: rate limited, dropped: the queue was full"
    return Counter("pysedna_events", description, ["result"], registry=registry)
