"""Decides whether the workers of a job keep crashing, for the condition Crashing. Does no I/O.

A worker runs for a moment between two crashes, and the condition Ready follows that. Crashing stays until no worker has
crashed for `QUIET_SECONDS`. Its message counts the crashes, so its lastHeartbeatTime is the time of the latest crash.
That time is from the manager's clock, because the clock of an edge node is often wrong.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from informers import Object
from informers.objects import CRASH_LOOP, container_statuses, failure_message, unix_time
from pysedna.sedna.api.common import CRASHING
from pysedna.sedna.jobs.children.downloader import runs_downloader
from pysedna.sedna.jobs.children.pod_state import CRASHES, has_crashed, is_active
from pysedna.sedna.jobs.children.problems import RETRYING, Problem, combine
from pysedna.sedna.jobs.reconcile.conditions import find, status_message
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot
from pysedna.sedna.jobs.reconcile.verdicts import Verdict

QUIET_SECONDS = 600.0  # a kubelet resets its backoff after the same time
RECHECK_SECONDS = 60.0


class Crash(NamedTuple):
    """A container that has exited more than once, and a sentence about it."""

    container: str
    message: str


def repeated_crash(pod: Object) -> Crash | None:
    """Return the container of an active pod that has exited most often, or None if no container has exited twice."""
    found = []
    for container in container_statuses(pod.get("status") or {}) if is_active(pod) else ():
        state, name = container.get("state") or {}, str(container.get("name"))
        ended = state.get("terminated") or (container.get("lastState") or {}).get("terminated")
        times = (container.get("restartCount") or 0) + ("running" not in state)
        has_finished = "terminated" in state and not state["terminated"].get("exitCode") and not has_crashed(pod)
        if ended and times > 1 and not has_finished and not runs_downloader(container):
            why = f" ({ended['reason']})" if ended.get("reason", "Error") != "Error" else ""
            message = (
                f"pod {pod.name}: container {name} has exited {times} times, last with code {ended.get('exitCode')}"
            )
            found.append((times, Crash(name, message + why)))
    return max(found)[1] if found else None


def repeated_failure(failed: Sequence[Object]) -> Problem | None:
    """Return a problem if these failed pods of one worker, the newest last, are more than one."""
    if len(failed) < 2:
        return None
    return Problem(RETRYING, f"{failure_message(failed[-1])}; the worker has failed {len(failed)} times")


def crashes_of(snapshot: JobSnapshot, failures: Sequence[Problem] = (), *, is_retrying: bool = False) -> Problem | None:
    """Return the content of the condition Crashing, or None if the job should not have the condition.

    :param failures: the results of `repeated_failure` for the workers that have yet to succeed.
    :param is_retrying: one of these workers does not run.
    """
    pods = sorted(snapshot.observed.pods, key=lambda pod: pod.name)
    crashed = [(pod, crash) for pod in pods if (crash := repeated_crash(pod))]
    problem = combine([*(Problem(CRASH_LOOP, crash.message) for _, crash in crashed), *failures])
    if problem is None or is_retrying or any(has_crashed(pod) for pod, _ in crashed):
        return problem
    if (stored := find(snapshot.job.status.get("conditions") or (), CRASHING)) is None:
        return None
    quiet = unix_time(snapshot.now, 0.0) - unix_time(stored.get("lastHeartbeatTime"), 0.0)
    return problem if quiet < QUIET_SECONDS or stored.get("message") != status_message(problem.message) else None


def may_end_unnoticed(verdict: Verdict | None) -> bool:
    """Return whether a job has the condition Crashing although no worker is down, so that only time ends it."""
    return verdict is not None and verdict.crashes is not None and verdict.reason not in (*CRASHES, RETRYING)
