"""Prometheus metrics of admission webhooks, under the name that controller-runtime uses."""

from __future__ import annotations

from collections.abc import Iterable

from prometheus_client import CollectorRegistry, Histogram

__all__ = ["AdmissionMetrics", "CollectorRegistry"]

_RESULTS = ("allowed", "denied", "failed", "invalid")


class AdmissionMetrics:
    """Exports `controller_runtime_webhook_latency_seconds`, a histogram with the labels `webhook` and `result`.

    `webhook` is the path. The results are allowed, denied, failed (the handler raised) and invalid (not a review).
    """

    def __init__(self, registry: CollectorRegistry, paths: Iterable[str]) -> None:
        self._seconds = Histogram(
            "controller_runtime_webhook_latency_seconds",
            "Duration of admission reviews in seconds, by webhook and result",
            ["webhook", "result"],
            registry=registry,
            buckets=(0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 2.5, 5.0, 10.0),
        )
        for path in paths:
            for result in _RESULTS:
                self._seconds.labels(path, result)

    def observe(self, path: str, result: str, seconds: float) -> None:
        """Count one review."""
        self._seconds.labels(path, result).observe(seconds)
