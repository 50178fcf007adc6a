"""The lifecycle of a pod on a simulated node: how its status changes over time. Pure functions.

`look` takes the pod from the API and the time, and returns the status it should have, when to call it again, and
whether to delete the pod.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from informers.objects.views import Json
from pysedna.localcluster.nodes import containers as c
from pysedna.localcluster.nodes.containers import Moments
from pysedna.localcluster.nodes.node_options import NodeOptions
from pysedna.localcluster.nodes.pod_status import begun, ended, in_order, is_over, mark_evicted, removable, summary


@dataclass(frozen=True, slots=True)
class PodLook:
    """The result of `look`. `wake`: when to call it again, in wall-clock seconds. `remove`: delete the pod now."""

    status: Json
    wake: float | None = None
    remove: bool = False
    moments: Mapping[str, float] = field(default_factory=dict)


def look(
    pod: Mapping[str, Any], now: float, options: NodeOptions, *, moments: Moments, pod_ip: str, host_ip: str
) -> PodLook:
    """Bring a bound pod, given as a plain dict, to its state at `now`. `moments`: those of the last call's result."""
    metadata, spec = pod["metadata"], pod["spec"]
    options = options.for_pod(metadata.get("annotations") or {})
    if is_over(pod.get("status") or {}):
        return PodLook(dict(pod["status"]), None, removable(metadata), moments)
    status = begun(pod, now, pod_ip=pod_ip, host_ip=host_ip)
    deleting = metadata.get("deletionTimestamp") is not None
    if deleting:
        moments = {"stop": now, **moments}
        until = _grace_over(pod, now, options, moments)
        if until <= now:
            return PodLook(ended(status, spec, now, options.stop_exit_code), None, removable(metadata), moments)
    elif options.evict_seconds is not None:
        moments = {"pod/start": now, **moments}
        until = moments["pod/start"] + options.evict_seconds
        if until <= now:
            return PodLook(mark_evicted(ended(status, spec, now, options.stop_exit_code), now))
    else:
        until = None
    status, wake, moments = _containers(status, pod, now, options, moments)
    status = summary(status, spec, now)
    if is_over(status) and deleting:
        return PodLook(status, None, removable(metadata), moments)
    times = [at for at in (wake, until) if at is not None]
    return PodLook(status, min(times, default=None), False, moments)


def _grace_over(pod: Mapping[str, Any], now: float, options: NodeOptions, moments: Moments) -> float:
    grace = pod["metadata"].get("deletionGracePeriodSeconds")
    seconds = options.stop_seconds if grace is None else min(options.stop_seconds, float(grace))
    return moments.get("stop", now) + seconds


def _containers(
    status: Json, pod: Mapping[str, Any], now: float, options: NodeOptions, moments: Moments
) -> tuple[Json, float | None, dict[str, float]]:
    """Advance the init containers in order, and the other containers once those are done."""
    remembered, wakes = dict(moments), list[float]()

    def advance(one: Json, container: Mapping[str, Any], restart: str, initial: bool) -> Json:
        plan = _plan(options, restart, initial=initial)
        found = c.advance(one, plan, now, remembered, uid=pod["metadata"].get("uid", ""))
        remembered.update(found.moments)
        if found.wake is not None:
            wakes.append(found.wake)
        return found.status

    return in_order(status, pod["spec"], advance), min(wakes, default=None), remembered


def _plan(options: NodeOptions, restart: str, *, initial: bool) -> c.Plan:
    run, code = options.run_seconds, options.exit_code
    if initial:
        run, code = None if restart == "Always" else options.init_seconds, options.init_exit_code
    return c.Plan(options.start_seconds, run, code, restart, options.backoff_base, options.backoff_max)
