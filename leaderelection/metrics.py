"""Prometheus metrics of leader election. Metrics that client-go also exports have the same names as in client-go.

`prometheus_client` is imported only when a `PrometheusElectorMetrics` is created.
"""

from __future__ import annotations  # lets `inspect.signature` work although prometheus_client is imported late

from typing import TYPE_CHECKING, Protocol

from informers.support import checked
from leaderelection.errors import FailureReason

if TYPE_CHECKING:
    from prometheus_client import CollectorRegistry

__all__ = ["ElectorMetrics", "ElectorMetricsProvider", "PrometheusElectorMetrics"]


class ElectorMetrics(Protocol):
    """Receives the metrics of one elector, which may call these methods from any of its threads."""

    def leading(self, leads: bool) -> None:
        """Report whether the elector is leading. The elector calls this once when it is created, and at each change.

        :param leads: True if this process is the leader
        """

    def slow_path(self) -> None:
        """Report that a leader had to read the lock before renewing it. A renewal normally needs only a write."""

    def attempt_failed(self, reason: FailureReason) -> None:
        """Report a failed attempt to acquire or renew the lock.

        :param reason: why the attempt failed
        """

    def margin(self, seconds: float) -> None:
        """Report the safety margin, reduced by the longest pause of the process since it became the leader.

        The safety margin (`Config.margin`) is the time between the moment at which a leader stops and the moment at
        which the next leader can start. The elector measures a pause by how late its thread wakes from a timed wait.

        :param seconds: the margin minus the pause. A negative value means that two leaders can act at the same time
        """


class ElectorMetricsProvider(Protocol):
    """Creates the metrics of each elector."""

    def elector(self, name: str) -> ElectorMetrics:
        """Return the metrics of an elector.

        :param name: the name of the elector
        """


class PrometheusElectorMetrics:
    """Exports the metrics of electors with the label `name`. Pass it to a `LeaderElector` as `metrics`.

    `leader_election_master_status` and `leader_election_slowpath_total` are the same as in client-go.
    `leader_election_failed_attempts_total` also has the label `reason`, whose value is a `FailureReason`.

    The safety margin is the time between the moment at which a leader stops and the moment at which the next leader can
    start. `leader_election_margin_seconds` is that margin minus the longest pause of the process since it became the
    leader. If this metric is below 0, two leaders can act at the same time.

    :param registry: the registry to use, by default a new one; also available as the attribute `registry`
    """

    @checked
    def __init__(self, registry: CollectorRegistry | None = None) -> None:
        from prometheus_client import CollectorRegistry, Counter, Gauge

        self.registry = CollectorRegistry() if registry is None else registry
        self._status = Gauge(
            "leader_election_master_status",
            "1 if this process is the leader, otherwise 0.",
            ["name"],
            registry=self.registry,
        )
        self._slow_path = Counter(
            "leader_election_slowpath",
            "Total number of renewals that had to read the lock first.",
            ["name"],
            registry=self.registry,
        )

        self._failed = Counter(
            "leader_election_failed_attempts",
            "Total number of failed attempts to acquire or renew the lease, by reason.",
            ["name", "reason"],
            registry=self.registry,
        )
        self._margin = Gauge(
            "leader_election_margin_seconds",
            "Time between the end of this leader and the start of the next, less the longest measured stall.",
            ["name"],
            registry=self.registry,
        )

    def elector(self, name: str) -> ElectorMetrics:
        """Return the metrics of an elector. Called by the elector.

        :param name: the value of the label `name`
        """
        status, slow_path = self._status.labels(name), self._slow_path.labels(name)
        failed = {reason: self._failed.labels(name, reason.value) for reason in FailureReason}
        remaining = self._margin

        class Metrics:
            def leading(self, leads: bool) -> None:
                status.set(1 if leads else 0)

            def slow_path(self) -> None:
                slow_path.inc()

            def attempt_failed(self, reason: FailureReason) -> None:
                failed[reason].inc()

            def margin(self, seconds: float) -> None:
                remaining.labels(name).set(seconds)

        return Metrics()
