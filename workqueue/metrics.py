"""Prometheus metrics of work queues, under the names that client-go uses.

While a queue works, it reports only how long each item was queued and processed. The counters and gauges are read from
the queue's `statistics()` at each scrape, so they cost nothing between scrapes. `prometheus_client` is imported only
when a `PrometheusQueueMetrics` is created.
"""

from __future__ import annotations  # lets `inspect.signature` work although prometheus_client is imported late

import threading
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import TYPE_CHECKING, Protocol

from workqueue.arguments import checked
from workqueue.core import Statistics

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry
    from prometheus_client.metrics_core import Metric

__all__ = ["QueueMetricsProvider", "PrometheusQueueMetrics", "QueueMetrics"]

_BUCKETS = tuple(10.0**exponent for exponent in range(-8, 4))


class QueueMetrics(Protocol):
    """Receives the durations that one queue reports. Called from any thread, without the queue's lock held."""

    def observe_queue_duration(self, seconds: float) -> None:
        """Report how long an item was queued before `get` returned it.

        The duration counts from when the item was added or, for a delayed item, from when it became due.

        :param seconds: the duration, on the clock of the queue
        """

    def observe_work_duration(self, seconds: float) -> None:
        """Report how long an item was processed: from `get` until `done`.

        :param seconds: the duration, on the clock of the queue
        """


class QueueMetricsProvider(Protocol):
    """Creates the metrics of each queue that has a name."""

    def queue(self, name: str, statistics: Callable[[], Statistics]) -> QueueMetrics:
        """Start to export the metrics of a queue.

        :param name: the name of the queue
        :param statistics: returns the queue's statistics. This is a bound method of the queue, so keep only a weak
            reference to it, or the queue is never freed
        """


class PrometheusQueueMetrics:
    """Exports the metrics of work queues to a `prometheus_client` registry.

    The metrics have the label `name`, and the same names as in client-go:

    `workqueue_depth`, `workqueue_adds_total`, `workqueue_queue_duration_seconds`, `workqueue_work_duration_seconds`,
    `workqueue_unfinished_work_seconds`, `workqueue_longest_running_processor_seconds`, `workqueue_retries_total`.

    One more metric, `workqueue_oldest_item_age_seconds`, has the value of `Statistics.oldest_age`.

    `workqueue_depth` counts the items that are ready, plus the items that were added again while being processed. If
    several queues have the same name, their metrics are combined. After a queue has been garbage collected, its
    counters keep the values of the last scrape, and the queue no longer contributes to the gauges.

    This object is itself a Prometheus collector, so passing it to `registry.unregister` removes all of its metrics.

    :param registry: the registry to use, by default a new one; also available as the attribute `registry`
    :param labels: the names of the labels. Each label gets the queue's name as its value. For example,
        controller-runtime uses the labels `name` and `controller`
    :raises ValueError: the registry already has a metric with the same name as one of the metrics above
    """

    @checked
    def __init__(self, registry: CollectorRegistry | None = None, *, labels: Sequence[str] = ("name",)) -> None:
        from prometheus_client import CollectorRegistry, Histogram

        self.registry = CollectorRegistry() if registry is None else registry
        self._labels = labels
        self._lock = threading.Lock()
        self._sources: dict[str, _Source] = {}
        self._queue_duration = Histogram(
            "workqueue_queue_duration_seconds",
            "Seconds that items waited in the queue before they were processed.",
            labels,
            buckets=_BUCKETS,
            registry=None,
        )
        self._work_duration = Histogram(
            "workqueue_work_duration_seconds",
            "Seconds that it took to process items.",
            labels,
            buckets=_BUCKETS,
            registry=None,
        )
        # Register this object as the one collector of all work queue metrics, so that they can be unregistered at once.
        self.registry.register(self)

    def queue(self, name: str, statistics: Callable[[], Statistics]) -> QueueMetrics:
        """Start to export the metrics of a queue. Called by the queue.

        :param name: the name of the queue, which becomes the value of each label
        :param statistics: the method `statistics` of the queue, to which only a weak reference is kept
        """
        with self._lock:
            self._sources.setdefault(name, _Source()).add(statistics)
        values = [name] * len(self._labels)
        queued, worked = self._queue_duration.labels(*values), self._work_duration.labels(*values)
        return _QueueDurations(queued.observe, worked.observe)

    def describe(self) -> Iterator[Metric]:
        """Return the metrics to the registry, which calls this method to detect duplicate names."""
        return self.collect()

    def collect(self) -> Iterator[Metric]:
        """Return the current metrics; called by the registry at each scrape."""
        from prometheus_client.metrics_core import CounterMetricFamily, GaugeMetricFamily

        labels = self._labels
        depth = GaugeMetricFamily("workqueue_depth", "Number of queued items, except delayed ones.", labels=labels)
        adds = CounterMetricFamily("workqueue_adds", "Total number of items added to the queue.", labels=labels)
        retries = CounterMetricFamily(
            "workqueue_retries", "Total number of items added with a delay or a rate limit.", labels=labels
        )
        unfinished = GaugeMetricFamily(
            "workqueue_unfinished_work_seconds",
            "Seconds since processing started, summed over the items being processed.",
            labels=labels,
        )
        longest = GaugeMetricFamily(
            "workqueue_longest_running_processor_seconds",
            "Seconds since processing started, for the item that is taking longest.",
            labels=labels,
        )
        oldest = GaugeMetricFamily(
            "workqueue_oldest_item_age_seconds",
            "Seconds for which the oldest ready item has been waiting for a worker.",
            labels=labels,
        )
        with self._lock:
            for name, source in self._sources.items():
                total_adds, total_retries, snapshots = source.read()
                values = [name] * len(labels)
                depth.add_metric(values, sum(snapshot.ready + snapshot.pending for snapshot in snapshots))
                adds.add_metric(values, total_adds)
                retries.add_metric(values, total_retries)
                unfinished.add_metric(values, sum(snapshot.unfinished_seconds for snapshot in snapshots))
                longest.add_metric(values, max((snapshot.longest_processing for snapshot in snapshots), default=0.0))
                oldest.add_metric(values, max((snapshot.oldest_age for snapshot in snapshots), default=0.0))
        yield from (depth, adds, retries, unfinished, longest, oldest)
        yield from self._queue_duration.collect()
        yield from self._work_duration.collect()


class _QueueDurations:
    def __init__(self, queue_duration: Callable[[float], None], work_duration: Callable[[float], None]) -> None:
        self.observe_queue_duration = queue_duration
        self.observe_work_duration = work_duration


class _Source:
    """Holds weak references to all queues with one name, and the counter totals of garbage-collected queues."""

    def __init__(self) -> None:
        self._adds = 0
        self._retries = 0
        self._queues: list[tuple[Callable[[], Callable[[], Statistics] | None], list[int]]] = []

    def add(self, statistics: Callable[[], Statistics]) -> None:
        is_method = hasattr(statistics, "__self__")
        reference = weakref.WeakMethod(statistics) if is_method else lambda: statistics
        self._remove_freed()
        self._queues.append((reference, [0, 0]))

    def read(self) -> tuple[int, int, list[Statistics]]:
        """Return the total adds and retries, including those of freed queues, and a snapshot of each live queue."""
        self._remove_freed()
        snapshots = []
        for reference, seen in self._queues:
            statistics = reference()
            if statistics is not None:
                snapshot = statistics()
                seen[:] = snapshot.adds, snapshot.retries
                snapshots.append(snapshot)
        adds = self._adds + sum(adds for _, (adds, _) in self._queues)
        retries = self._retries + sum(retries for _, (_, retries) in self._queues)
        return adds, retries, snapshots

    def _remove_freed(self) -> None:
        for queue in list(self._queues):
            reference, seen = queue
            if reference() is None:
                self._adds += seen[0]
                self._retries += seen[1]
                self._queues.remove(queue)
