"""Prometheus metrics for informers, for the requests of a client, and for recorded events.

Informer metrics are read from `SharedInformer.status()` on each scrape, so they cost nothing between scrapes and need
no thread. Requests are counted as they complete. `prometheus_client` is not imported until one of the classes is
instantiated.
"""

from __future__ import annotations  # lets `inspect.signature` work although prometheus_client is imported late

import threading
import weakref
from collections.abc import Callable, Collection, Iterator
from functools import lru_cache
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from informers.cache.status import InformerMetricsProvider
from informers.support.arguments import checked
from workqueue.fork import after_fork

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry
    from prometheus_client.metrics_core import Metric

    from informers.cache.status import InformerStatus
    from informers.transport.trace import RequestTrace

__all__ = ["InformerMetricsProvider", "PrometheusEventMetrics", "PrometheusInformerMetrics", "PrometheusRequestMetrics"]

type _Labels = tuple[str, ...]

# Only the last 15 digits of a resourceVersion are exported, as in client-go, because a Prometheus value is a float64,
# which represents 15 decimal digits exactly.
_VERSION_DIGITS = 15
_SECONDS = (0.005, 0.025, 0.1, 0.25, 0.5, 1.0, 2.0, 4.0, 8.0, 15.0, 30.0, 60.0)
_BYTES = (64.0, 256.0, 512.0, 1024.0, 4096.0, 16384.0, 65536.0, 262144.0, 1048576.0, 4194304.0, 16777216.0)


class PrometheusRequestMetrics:
    """Counts a client's requests: ``Client.from_kubeconfig(on_request=PrometheusRequestMetrics(registry))``.

    The metrics have the same names as in client-go. `rest_client_requests_total` has the labels `code` (``<error>`` if
    there was no response), `method` and `host`. `rest_client_request_duration_seconds`,
    `rest_client_request_size_bytes` and `rest_client_response_size_bytes` have the labels `verb` (the HTTP method) and
    `host`.

    Each attempt is counted, so a request that is retried once counts twice. For a watch, only the request that opens
    the watch is counted.

    :param registry: the registry for the metrics; None creates a new registry, available as the attribute `registry`
    """

    @checked
    def __init__(self, registry: CollectorRegistry | None = None) -> None:
        from prometheus_client import CollectorRegistry, Counter, Histogram

        self.registry = CollectorRegistry() if registry is None else registry
        # Looking up a time series by its labels takes longer than updating it, so the lookups are cached.
        self._series = lru_cache(maxsize=4096)(self._find_series)
        self._requests = Counter(
            "rest_client_requests_total",
            "Number of HTTP requests, partitioned by status code, method, and host.",
            ["code", "method", "host"],
            registry=self.registry,
        )
        self._seconds, self._sent, self._received = (
            Histogram(f"rest_client_{name}", text, ["verb", "host"], buckets=buckets, registry=self.registry)
            for name, text, buckets in (
                ("request_duration_seconds", "Request latency in seconds.", _SECONDS),
                ("request_size_bytes", "Request size in bytes.", _BYTES),
                ("response_size_bytes", "Response size in bytes.", _BYTES),
            )
        )

    def __call__(self, trace: RequestTrace) -> None:
        """Count one attempt. Called by the client."""
        self._count(trace, None)

    def _count(self, trace: RequestTrace, group: str | None) -> None:
        origin = "/".join(trace.url.split("/", 3)[:3])
        requests, seconds, sent, received = self._series(trace.status, trace.method, origin, group)
        requests.inc()
        seconds.observe(trace.seconds)
        sent.observe(trace.sent_bytes)
        received.observe(trace.received_bytes)

    def _find_series(self, status: int | None, method: str, origin: str, group: str | None) -> tuple[Any, ...]:
        host, histograms = urlsplit(origin).netloc, (self._seconds, self._sent, self._received)
        requests = self._requests.labels("<error>" if status is None else str(status), method, host)
        return requests, *(histogram.labels(method, group or host) for histogram in histograms)

    def for_group(self, name: str) -> Callable[[RequestTrace], None]:
        """Return an ``on_request`` for the clients of many servers. This method is private to the library.

        Each server would add about a hundred time series to the histograms, so there the servers share one `host`.

        :param name: the value of that label
        """
        return lambda trace: self._count(trace, name)

    def forget(self, hosts: Collection[str]) -> None:
        """Remove the counters of servers that are no longer used. This method is private to the library.

        :param hosts: values of the label `host`
        """
        samples = [sample for family in self._requests.collect() for sample in family.samples]
        for labels in {tuple(sample.labels.values()) for sample in samples if sample.labels["host"] in hosts}:
            self._requests.remove(*labels)
        self._series.cache_clear()


class PrometheusEventMetrics:
    """Counts recorded events: ``EventBroadcaster(client, on_result=PrometheusEventMetrics(registry))``.

    The metric is `pysedna_events_total`, with the label `result`. See `informers.record.EventBroadcaster` for the
    possible results.

    :param registry: the registry for the metrics; None creates a new registry, available as the attribute `registry`
    """

    @checked
    def __init__(self, registry: CollectorRegistry | None = None) -> None:
        from prometheus_client import CollectorRegistry, Counter

        self.registry = CollectorRegistry() if registry is None else registry
        description = "Total number of events by result; held_back: rate limited, dropped: the queue was full"
        self._events = Counter("pysedna_events", description, ["result"], registry=self.registry)

    def __call__(self, result: str) -> None:
        """Count one event. Called by the broadcaster."""
        self._events.labels(result).inc()


class PrometheusInformerMetrics:
    """Exports the status of informers to Prometheus. Pass an instance to an informer or a factory as `metrics`.

    These metrics have the label `name`, which is the name of the informer: `informer_synced`, `informer_objects`,
    `informer_queued_items`, `informer_store_resource_version` (the last 15 digits of the resourceVersion),
    `informer_lag_seconds` (see `ReflectorStatus.lag`; present after the first list), `informer_time_travel_total`,
    `informer_unreadable_total`, `informer_index_errors_total` (which also has the label `index`),
    `reflector_lists_total`, `reflector_watches_total`, `reflector_events_total` and `reflector_failures_total`.

    These metrics have the labels `name` and `handler`: `informer_handler_pending`, `informer_handler_delivered_total`,
    `informer_handler_coalesced_total` and `informer_handler_failed_total`.

    If several informers have the same name, their values are added up. The exceptions are the resourceVersion and the
    lag, for which the maximum is reported. A stopped informer is not reported.

    :param registry: the registry for the metrics; None creates a new registry, available as the attribute `registry`
    """

    @checked
    def __init__(self, registry: CollectorRegistry | None = None) -> None:
        from prometheus_client import CollectorRegistry

        self.registry = CollectorRegistry() if registry is None else registry
        self._lock = threading.Lock()
        self._informers: list[Callable[[], Callable[[], InformerStatus] | None]] = []
        self.registry.register(self)
        after_fork(self, PrometheusInformerMetrics._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def informer(self, status: Callable[[], InformerStatus]) -> None:
        """Start reporting an informer. Called by the informer.

        :param status: the informer's bound method `status`. Only a weak reference to it is kept.
        """
        with self._lock:
            # Drop the freed informers here too, because the metrics might never be scraped.
            self._informers = [*(each for each in self._informers if each() is not None), weakref.WeakMethod(status)]

    def collect(self) -> Iterator[Metric]:
        """Return the current metrics. Called by the registry on each scrape."""
        table = _Table()
        for status in self._statuses():
            if status.state != "stopped":
                _fill(table, status)
        yield from table.families()

    def _statuses(self) -> list[InformerStatus]:
        with self._lock:
            methods = [(reference, reference()) for reference in self._informers]
            self._informers = [reference for reference, method in methods if method is not None]
        return [method() for _, method in methods if method is not None]


def _fill(table: _Table, status: InformerStatus) -> None:
    name = (status.name,)
    table.gauge("informer_synced", "Whether the informer has synced.", name, status.synced)
    table.gauge("informer_objects", "Number of objects in the cache.", name, status.objects)
    table.gauge(
        "informer_queued_items", "Number of objects with changes that are not in the cache yet.", name, status.queued
    )
    if status.lag is not None:
        text = "Seconds since the API server last confirmed that the cache is up to date."
        table.highest("informer_lag_seconds", text, name, status.lag)
    table.count(
        "informer_time_travel",
        "Number of events dropped because the cache had the same or a newer version.",
        name,
        status.time_travel,
    )
    table.count(
        "informer_unreadable", "Number of list items and events that could not be decoded.", name, status.unreadable
    )
    for index, errors in status.index_errors.items():
        table.count(
            "informer_index_errors",
            "Number of exceptions raised by an index function.",
            (status.name, index),
            errors,
            "index",
        )
    for source in status.sources:
        version = source.resource_version[-_VERSION_DIGITS:]
        if version.isdecimal():
            text = "Last 15 digits of the newest resourceVersion received."
            table.highest("informer_store_resource_version", text, name, int(version))
        table.count("reflector_lists", "Number of list requests, one per page.", name, source.lists)
        table.count("reflector_watches", "Number of watch requests.", name, source.watches)
        table.count("reflector_events", "Number of events received from watches.", name, source.events)
        table.count("reflector_failures", "Number of failed requests and streams.", name, source.failures)
    for handler in status.handlers:
        labels = (status.name, handler.name)
        table.gauge(
            "informer_handler_pending", "Number of events waiting for a handler.", labels, handler.pending, "handler"
        )
        for what, text, value in (
            ("delivered", "Number of events delivered to a handler.", handler.delivered),
            ("coalesced", "Number of events merged with others because a handler was slow.", handler.coalesced),
            ("failed", "Number of handler calls that raised an exception.", handler.failed),
        ):
            table.count(f"informer_handler_{what}", text, labels, value, "handler")


class _Table:
    """The values of one scrape, by metric and labels. Values with the same metric and labels are combined."""

    def __init__(self) -> None:
        self._values: dict[tuple[str, str, str, str], dict[_Labels, float]] = {}

    def gauge(self, name: str, text: str, labels: _Labels, value: float, label: str = "") -> None:
        """Add `value` to a gauge. If the metric has a second label besides "name", `label` is that label's name."""
        self._add(("gauge", name, text, label), labels, value)

    def count(self, name: str, text: str, labels: _Labels, value: float, label: str = "") -> None:
        """Add to a counter."""
        self._add(("counter", name, text, label), labels, value)

    def highest(self, name: str, text: str, labels: _Labels, value: float) -> None:
        """Set a gauge to the highest value seen."""
        present = self._values.setdefault(("gauge", name, text, ""), {})
        present[labels] = max(value, present.get(labels, 0))

    def _add(self, family: tuple[str, str, str, str], labels: _Labels, value: float) -> None:
        present = self._values.setdefault(family, {})
        present[labels] = present.get(labels, 0) + value

    def families(self) -> Iterator[Metric]:
        """Return the metrics in the form that the registry expects."""
        from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily

        for (kind, name, text, label), values in self._values.items():
            labels = ["name", label] if label else ["name"]
            family: GaugeMetricFamily | CounterMetricFamily
            if kind == "gauge":
                family = GaugeMetricFamily(name, text, labels=labels)
            else:
                family = CounterMetricFamily(name, text, labels=labels)
            for label_values, value in values.items():
                family.add_metric(label_values, value)
            yield family
