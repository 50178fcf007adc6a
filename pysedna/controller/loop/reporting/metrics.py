"""Prometheus metrics of controllers and managers, under the names that controller-runtime uses.

Every metric is registered in the registry that is passed in, never in the global one, so several managers can run in
one process.
"""

import collections
import logging
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from prometheus_client import REGISTRY, CollectorRegistry, Counter, Gauge, Histogram, Metric
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.exposition import choose_encoder

from pysedna.controller.loop.result import Decision, Ending

__all__ = ["CollectorRegistry", "ControllerMetrics", "ProcessRegistry", "exposition"]

_SECONDS = (
    *(0.005, 0.01, 0.025, 0.05, 0.1, 0.15, 0.2, 0.25, 0.3, 0.35, 0.4, 0.45, 0.5, 0.6, 0.7, 0.8, 0.9, 1.0),
    *(1.25, 1.5, 1.75, 2.0, 2.5, 3.0, 3.5, 4.0, 4.5, 5, 6, 7, 8, 9, 10, 15, 20, 25, 30, 40, 50, 60),
)
_PREFIX = "controller_runtime"
_MAX_STATES = 50  # for each controller. Reconcile functions choose their own reasons, and each reason is a time series

_log = logging.getLogger(__name__)

type Observe = Callable[[Decision, float], None]
"""Records a finished reconcile in the metrics, given how it ended (a `Decision`) and its duration in seconds."""


class ObjectState(NamedTuple):
    """What the conditions Ready and Stalled say about an object. The fields are labels of ``pysedna_objects``."""

    ready: str
    reason: str
    stalled: bool


NO_STATE = ObjectState("Unknown", "", False)
"""The state of an object that has no Ready condition."""


class ObjectStates(NamedTuple):
    """The objects that a controller reconciles."""

    objects: Iterable[ObjectState] = ()
    left_behind: Mapping[str, int] = {}
    """The number of children with the label pysedna.io/left-behind, by kind."""


class _ObjectStatesCollector:
    """Counts at each scrape, so that neither a watch event nor a reconcile has to do anything for these metrics."""

    def __init__(self) -> None:
        self.sources: dict[str, Callable[[], ObjectStates]] = {}

    def collect(self) -> Iterator[Metric]:
        objects = GaugeMetricFamily(
            "pysedna_objects",
            "Number of objects by the status and reason of the condition Ready, and by the condition Stalled",
            labels=["controller", *ObjectState._fields],
        )
        children = GaugeMetricFamily(
            "pysedna_left_behind_children",
            "Number of children with the label pysedna.io/left-behind",
            labels=["controller", "kind"],
        )
        for controller, object_states in [*self.sources.items()]:
            states = object_states()
            for state, count in _bounded(collections.Counter(states.objects)).items():
                objects.add_metric([controller, state.ready, state.reason, str(state.stalled).lower()], count)
            for kind, count in states.left_behind.items():
                children.add_metric([controller, kind], count)
        yield from (objects, children)


def _bounded(counts: collections.Counter[ObjectState]) -> collections.Counter[ObjectState]:
    """Return the most common states, and count all other states under the reason "Other"."""
    result = collections.Counter[ObjectState]()
    for rank, (state, count) in enumerate(counts.most_common()):
        result[state if rank < _MAX_STATES else state._replace(reason="Other")] += count
    return result


class ControllerMetrics:
    """The metrics of all controllers of one manager, with the label `controller`."""

    def __init__(self, registry: CollectorRegistry) -> None:
        label = ["controller"]

        def counter(name: str, counted: str, *labels: str) -> Counter:
            return Counter(f"{_PREFIX}_{name}", f"Total number of {counted}", [*label, *labels], registry=registry)

        self._total = counter("reconcile", "reconciliations by result", "result")
        self._errors = counter("reconcile_errors", "failed reconciliations")
        self._terminal = counter("terminal_reconcile_errors", "failed reconciliations that are not retried")
        self._panics = counter(
            "reconcile_panics", "reconciliations that failed with a programming error, such as TypeError"
        )
        self._timeouts = counter("reconcile_timeouts", "reconciliations that exceeded their timeout")
        self._seconds = Histogram(
            f"{_PREFIX}_reconcile_time_seconds",
            "Duration of reconciliations in seconds",
            label,
            buckets=_SECONDS,
            registry=registry,
        )
        self._workers = Gauge(
            f"{_PREFIX}_max_concurrent_reconciles", "Number of workers of the controller", label, registry=registry
        )
        self._active = Gauge(
            f"{_PREFIX}_active_workers", "Number of workers that are reconciling", label, registry=registry
        )
        self._paused = Gauge(
            "pysedna_paused_objects",
            "Number of objects with the annotation pysedna.io/paused",
            label,
            registry=registry,
        )
        self._object_states = _ObjectStatesCollector()
        registry.register(self._object_states)

    def register_object_states(self, controller: str, object_states: Callable[[], ObjectStates]) -> None:
        """Export how many objects of a controller are in each state. `object_states` is called for each scrape."""
        self._object_states.sources[controller] = object_states

    def register_paused(self, controller: str, count: Callable[[], int]) -> None:
        """Export how many objects of a reconciler are paused. `count` is called for each scrape."""
        self._paused.labels(controller).set_function(count)

    def register(self, controller: str, workers: int, active: Callable[[], int]) -> Observe:
        """Export the metrics of a controller, starting at 0. `active` returns how many workers are reconciling."""
        self._workers.labels(controller).set(workers)
        self._active.labels(controller).set_function(active)
        # Look up the labelled metrics only once, because the lookup takes longer than incrementing a counter.
        counted = [ending for ending in Ending if ending is not Ending.ABANDONED]
        total = {ending: self._total.labels(controller, ending.value) for ending in counted}
        errors, terminal = self._errors.labels(controller), self._terminal.labels(controller)
        panics, timeouts = self._panics.labels(controller), self._timeouts.labels(controller)
        durations = self._seconds.labels(controller)

        def observe(decision: Decision, seconds: float) -> None:
            durations.observe(seconds)
            if decision.timed_out:
                timeouts.inc()
            if decision.ending is Ending.ABANDONED:
                return
            total[decision.ending].inc()
            if decision.ending is Ending.ERROR:
                errors.inc()
            if decision.terminal:
                terminal.inc()
            if decision.panic:
                panics.inc()

        return observe


class ProcessRegistry(CollectorRegistry):
    """The registry of a process with one manager. It exports the metrics of the manager and of the default registry.

    The default registry has the user's metrics, `process_*` and `python_*`. If one of these metrics has the same name
    as a metric of the manager, only the manager's metric is exported, and a warning is logged. A scrape with duplicate
    metric families would be invalid.
    """

    def __init__(self) -> None:
        super().__init__()
        self._reported: set[str] = set()

    def collect(self) -> Iterator[Metric]:
        """Yield the metric families of both registries."""
        taken: set[str] = set()
        for family in super().collect():
            taken |= _names(family)
            yield family
        for family in REGISTRY.collect():
            if taken.isdisjoint(_names(family)):
                yield family
            elif family.name not in self._reported:
                self._reported.add(family.name)
                _log.warning("the metric %s is not exported, because the manager has one with that name", family.name)


def _names(family: Metric) -> set[str]:
    # `header` is the metric name in the HELP and TYPE lines of a scrape. Even a family without samples has these lines.
    header = f"{family.name}_total" if family.type == "counter" else family.name
    return {family.name, header, *(sample.name for sample in family.samples)}


def exposition(registry: CollectorRegistry, accept: str) -> tuple[bytes, str]:
    """Return the metrics as text, and its content type, in the format that the `Accept` header prefers."""
    encode, content_type = choose_encoder(accept)
    return encode(registry), content_type
