"""The lifecycle of a pod on a simulated node: how its status changes over time. Pure functions.

`sync_pod` takes a pod and the current time. It returns the status that the pod should have, the time at which to call
`sync_pod` again, and whether to delete the pod.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from informers import Json
from pysedna.controller.children.model.readiness import must_succeed
from pysedna.testing.cluster.nodes import containers as c
from pysedna.testing.cluster.nodes.containers import Timestamps
from pysedna.testing.cluster.nodes.pod_status import (
    advance_in_order,
    final_status,
    initial_status,
    is_finished,
    is_removable,
    summary,
)
from pysedna.testing.node_options import NodeOptions

_JOB_SECONDS = 1.0


@dataclass(frozen=True, slots=True)
class SyncResult:
    """The result of `sync_pod`.

    `wake` is the Unix time at which to call `sync_pod` again. If `remove` is true, the pod should be deleted now.
    """

    status: Json
    wake: float | None = None
    remove: bool = False
    timestamps: Mapping[str, float] = field(default_factory=dict)


def sync_pod(
    pod: Mapping[str, Any], now: float, options: NodeOptions, *, timestamps: Timestamps, pod_ip: str, host_ip: str
) -> SyncResult:
    """Compute the status that a scheduled pod should have at the time `now`.

    :param pod: the pod, as a plain dict.
    :param timestamps: the exact times of the pod's state changes. Pass the `SyncResult.timestamps` that the previous
        call returned for this pod.
    """
    metadata, spec = pod["metadata"], pod["spec"]
    owners = [(owner["apiVersion"], owner["kind"]) for owner in metadata.get("ownerReferences") or ()]
    if options.run_seconds is None and (("batch/v1", "Job") in owners or must_succeed(pod)):
        options = replace(options, run_seconds=_JOB_SECONDS)
    options = options.for_pod(metadata.get("annotations") or {})
    if is_finished(pod.get("status") or {}):
        return SyncResult(dict(pod["status"]), None, is_removable(metadata), timestamps)
    status = initial_status(pod, now, pod_ip=pod_ip, host_ip=host_ip)
    deleting = metadata.get("deletionTimestamp") is not None
    if deleting:
        timestamps = {"stop": now, **timestamps}
        until = _grace_deadline(pod, now, options, timestamps)
        if until <= now:
            return SyncResult(final_status(status, spec, now), None, is_removable(metadata), timestamps)
    else:
        until = None
    status, wake, timestamps = _containers(status, pod, now, options, timestamps)
    status = summary(status, spec, now)
    if is_finished(status) and deleting:
        return SyncResult(status, None, is_removable(metadata), timestamps)
    times = [at for at in (wake, until) if at is not None]
    return SyncResult(status, min(times, default=None), False, timestamps)


def _grace_deadline(pod: Mapping[str, Any], now: float, options: NodeOptions, timestamps: Timestamps) -> float:
    grace = pod["metadata"].get("deletionGracePeriodSeconds")
    seconds = options.stop_seconds if grace is None else min(options.stop_seconds, float(grace))
    return timestamps.get("stop", now) + seconds


def _containers(
    status: Json, pod: Mapping[str, Any], now: float, options: NodeOptions, timestamps: Timestamps
) -> tuple[Json, float | None, dict[str, float]]:
    """Update the statuses of the init containers in order. After initialization, update the regular containers too."""
    remembered, wakes = dict(timestamps), list[float]()

    def advance(current: Json, container: Mapping[str, Any], restart: str, initial: bool) -> Json:
        plan = _plan(options, container.get("image", ""), restart, initial=initial)
        found = c.advance(current, plan, now, remembered, uid=pod["metadata"].get("uid", ""))
        remembered.update(found.timestamps)
        if found.wake is not None:
            wakes.append(found.wake)
        return found.status

    return advance_in_order(status, pod["spec"], advance), min(wakes, default=None), remembered


def _plan(options: NodeOptions, image: str, restart: str, *, initial: bool) -> c.Plan:
    run, code = options.run_seconds, options.exit_code
    if initial:
        run, code = None if restart == "Always" else options.init_seconds, options.init_exit_code
    return c.Plan(image, options.start_seconds, run, code, restart, options.backoff_base, options.backoff_max)
