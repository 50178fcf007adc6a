"""When a container is probed, and what the results mean. Pure functions."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from pysedna.testing.cluster.processes.runs import ContainerRun

STARTUP, READINESS, LIVENESS = "startupProbe", "readinessProbe", "livenessProbe"


@dataclass(frozen=True, slots=True)
class ProbeResults:
    """The latest results of a probe: how many in a row were equal, and when the next attempt is due."""

    due: float
    succeeded: bool = False
    count: int = 0


def active(container: Mapping[str, Any], run: ContainerRun) -> Iterator[str]:
    """The kinds of probes that a running container needs now. The others wait until it has started."""
    if run.started is not None and run.alive:
        for kind in (READINESS, LIVENESS) if run.has_started else (STARTUP,):
            if kind in container:
                yield kind


def first(probe: Mapping[str, Any], run: ContainerRun) -> ProbeResults:
    """The tally of a probe that has not been tried."""
    return ProbeResults((run.started or 0.0) + probe.get("initialDelaySeconds", 0))


def record_result(tally: ProbeResults, succeeded: bool, now: float, period: float) -> ProbeResults:
    """The tally after one more result. `period`: seconds until the next attempt."""
    count = tally.count + 1 if succeeded == tally.succeeded else 1
    return replace(tally, due=now + period, succeeded=succeeded, count=count)


def period_of(kind: str, probe: Mapping[str, Any], run: ContainerRun) -> float:
    """The seconds between two attempts. While a container is not ready, there is one at least every second."""
    period = float(probe.get("periodSeconds", 10))
    return min(period, 1.0) if kind == READINESS and not run.ready else period


def decides(tally: ProbeResults, probe: Mapping[str, Any]) -> bool:
    """Whether the latest result was the one that completes the required number of equal results."""
    threshold = probe.get("successThreshold", 1) if tally.succeeded else probe.get("failureThreshold", 3)
    return bool(tally.count == threshold)


def port_number(container: Mapping[str, Any], port: int | str) -> int:
    """The number of a port that is given by number or by name. Raises ValueError."""
    named = {declared.get("name"): declared["containerPort"] for declared in container.get("ports") or ()}
    return int(named.get(port, port))
