"""The Prometheus metrics of member clusters. The caches of a member are reported like the manager's own."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from urllib.parse import urlsplit

from prometheus_client import Metric
from prometheus_client.core import GaugeMetricFamily

from informers import Client, ObjectKey, RequestTrace
from informers.metrics import PrometheusRequestMetrics
from informers.rest import request_hook


class ClusterCollector:
    """Reports ``pysedna_cluster_up`` at each scrape, so that a removed member leaves no time series behind."""

    def __init__(self, availability: Callable[[], Mapping[ObjectKey, bool]]) -> None:
        self._availability = availability

    def collect(self) -> Iterator[Metric]:
        """Yield the metric. Called by the registry."""
        up = GaugeMetricFamily("pysedna_cluster_up", "1 if a member cluster can be used, else 0", labels=["cluster"])
        for key, is_up in self._availability().items():
            up.add_metric([str(key)], is_up)
        yield up


class RequestCounter:
    """Counts the requests to members in the request metrics of the hub's own client, if it has any. Thread-safe."""

    def __init__(self, hub: Client) -> None:
        hook = request_hook(hub)
        self._metrics = hook if isinstance(hook, PrometheusRequestMetrics) else None
        self._own_host = _host(hub.server)
        self._hosts: set[str] = set()  # those that have counters

    def hook_for(self, member: Client) -> Callable[[RequestTrace], None] | None:
        """Return the function that counts the requests of a member's client, unless the client counts them itself."""
        if self._metrics is None or request_hook(member) is self._metrics:
            return None
        count, host = self._metrics.for_group("members"), _host(member.server)

        def on_request(trace: RequestTrace) -> None:
            count(trace)
            self._hosts.add(host)

        return on_request

    def keep_only(self, servers: Iterable[str]) -> None:
        """Remove the counters of the members that are gone, so that a changing fleet leaves nothing behind."""
        if self._metrics is not None and (gone := self._hosts.copy() - {self._own_host, *map(_host, servers)}):
            self._hosts.difference_update(gone)
            self._metrics.forget(gone)


def _host(server: str) -> str:
    return urlsplit(server).netloc
