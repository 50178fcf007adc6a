"""Prometheus metrics of webhooks, with the names, labels and buckets that controller-runtime uses."""

from collections.abc import Iterable
from contextlib import AbstractContextManager

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram

__all__ = ["AdmissionMetrics", "CollectorRegistry"]

_PREFIX = "controller_runtime_webhook"
_SECONDS = tuple(10.0**exponent for exponent in range(-8, 4))
_CODES = {"allowed": "200", "denied": "200", "failed": "200", "invalid": "400"}


class AdmissionMetrics:
    """Exports `controller_runtime_webhook_*`, and `pysedna_webhook_reviews_total` with the label `result`.

    The label `webhook` holds the URL path of the webhook. The label `result` is "allowed", "denied", "failed" or
    "invalid". "failed" means that the handler raised an exception. Such a review is also counted in the metric that
    controller-runtime uses for Go panics. "invalid" means that the request body was not a review.
    """

    def __init__(self, registry: CollectorRegistry, paths: Iterable[str]) -> None:
        seconds = Histogram(
            f"{_PREFIX}_latency_seconds", "Duration of reviews", ["webhook"], registry=registry, buckets=_SECONDS
        )
        requests = Counter(
            f"{_PREFIX}_requests", "Total number of reviews by HTTP status code", ["webhook", "code"], registry=registry
        )
        results = Counter(
            "pysedna_webhook_reviews", "Total number of reviews by result", ["webhook", "result"], registry=registry
        )
        self._panics = Counter(f"{_PREFIX}_panics", "Total number of exceptions in handlers", registry=registry)
        gauge = Gauge(f"{_PREFIX}_requests_in_flight", "Number of unanswered reviews", ["webhook"], registry=registry)
        self._in_flight = {path: gauge.labels(path) for path in paths}
        self._series = {
            (path, result): (seconds.labels(path), requests.labels(path, code), results.labels(path, result))
            for path in self._in_flight
            for result, code in _CODES.items()
        }

    def in_flight(self, path: str) -> AbstractContextManager[object]:
        """Return a context manager that counts a request as in flight while the block runs."""
        return self._in_flight[path].track_inprogress()

    def observe(self, path: str, result: str, seconds: float) -> None:
        """Record the result and the duration of one review."""
        histogram, requests, results = self._series[path, result]
        histogram.observe(seconds)
        requests.inc()
        results.inc()
        if result == "failed":
            self._panics.inc()
