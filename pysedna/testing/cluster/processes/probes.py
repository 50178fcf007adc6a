"""When a container is probed, and what the results mean. Pure functions."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from pysedna.testing.cluster.processes.runs import ContainerRun

STARTUP, READINESS, LIVENESS = "startupProbe", "readinessProbe", "livenessProbe"


@dataclass(frozen=True, slots=True)
class ProbeResults:
    """The recent results of a probe.

    `succeeded` is the latest result, and `count` is how many times in a row that result has occurred. `due` is the time
    of the next attempt.
    """

    due: float
    succeeded: bool = False
    count: int = 0


def active(container: Mapping[str, Any], run: ContainerRun) -> Iterator[str]:
    """Yield the kinds of probe that apply to a running container now.

    Readiness and liveness probes only begin after the startup probe has succeeded.
    """
    if run.started is not None and run.alive:
        for kind in (READINESS, LIVENESS) if run.has_started else (STARTUP,):
            if kind in container:
                yield kind


def first(probe: Mapping[str, Any], run: ContainerRun) -> ProbeResults:
    """Return the initial results for a probe that has not run yet."""
    return ProbeResults((run.started or 0.0) + probe.get("initialDelaySeconds", 0))


def record_result(tally: ProbeResults, succeeded: bool, now: float, period: float) -> ProbeResults:
    """Return `tally` updated with one more result. The next attempt is due in `period` seconds."""
    count = tally.count + 1 if succeeded == tally.succeeded else 1
    return replace(tally, due=now + period, succeeded=succeeded, count=count)


def period_of(kind: str, probe: Mapping[str, Any], run: ContainerRun) -> float:
    """Return the number of seconds between two attempts of a probe.

    While a container is not ready, its readiness probe runs at least once per second.
    """
    period = float(probe.get("periodSeconds", 10))
    return min(period, 1.0) if kind == READINESS and not run.ready else period


def decides(tally: ProbeResults, probe: Mapping[str, Any]) -> bool:
    """Return whether the latest result has just reached the probe's success or failure threshold."""
    threshold = probe.get("successThreshold", 1) if tally.succeeded else probe.get("failureThreshold", 3)
    return bool(tally.count == threshold)


def port_number(container: Mapping[str, Any], port: int | str) -> int:
    """Return the number of a port that is given by number or by name. Raises ValueError for an unknown name."""
    named = {declared.get("name"): declared["containerPort"] for declared in container.get("ports") or ()}
    return int(named.get(port, port))
