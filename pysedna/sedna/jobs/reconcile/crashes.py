"""Decides whether the workers of a job keep crashing, for the condition Crashing. Does no I/O.

A worker runs for a moment between two crashes, and the condition Ready follows that. Crashing stays until the worker
has run for `STABLE_SECONDS`, and clearly longer than its last run. So its lastTransitionTime is the start of the
crashes.
"""

import math
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from informers import Object
from informers.objects import CRASH_LOOP, container_statuses, failure_message, unix_time
from pysedna.sedna.jobs.children.downloads.containers import runs_downloader
from pysedna.sedna.jobs.children.pod_state import CRASHES, VANISHED, clock_lag, has_crashed, is_active
from pysedna.sedna.jobs.children.problems import RETRYING, Problem, combine
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot
from pysedna.sedna.jobs.reconcile.readiness import Verdict

STABLE_SECONDS = 600.0  # a kubelet resets its backoff after a run of this length
LONGEST_STABLE_SECONDS = 7200.0  # a worker that fails after weeks must not count as crashing for weeks
RECHECK_SECONDS = 60.0


class Crash(NamedTuple):
    """The name of a container that keeps exiting, and a sentence about it."""

    container: str
    message: str


def repeated_crash(pod: Object, now: float) -> Crash | None:
    """Return the first container of an active pod that has failed again, and is not stable yet."""
    status = pod.get("status") or {}
    finished = [each for each in status.get("initContainerStatuses") or () if _has_succeeded(each)]
    for container in container_statuses(status) if is_active(pod) else ():
        state, name = container.get("state") or {}, str(container.get("name"))
        ended = state.get("terminated") or (container.get("lastState") or {}).get("terminated")
        exits = (container.get("restartCount") or 0) + ("running" not in state)
        if not ended or exits < 2 or runs_downloader(container) or container in finished or _is_reboot(pod, ended):
            continue
        lasted = unix_time(ended.get("finishedAt"), 0.0) - unix_time(ended.get("startedAt"), math.inf)
        if _is_unstable(pod, state, now, min(max(STABLE_SECONDS, 2 * lasted), LONGEST_STABLE_SECONDS)):
            why = f" ({ended['reason']})" if ended.get("reason", "Error") != "Error" else ""
            return Crash(name, f"pod {pod.name}: container {name} keeps exiting with code {ended.get('exitCode')}{why}")
    return None


def _has_succeeded(container: Mapping[str, Any]) -> bool:
    return bool(((container.get("state") or {}).get("terminated") or {}).get("exitCode") == 0)


def _is_reboot(pod: Object, ended: Mapping[str, Any]) -> bool:
    """Return whether a reboot of the node explains a container's restart count, which includes reboots.

    A reboot explains the count in these cases:

    - The container has vanished, as after a power cut.
    - The pod's sandbox was created after the container's last run, so the reboot has ended that run.
    - The sandbox was created just before a long last run, so the end of that run is the first failure since the reboot.
    """
    conditions = (pod.get("status") or {}).get("conditions") or ()
    set_up = [each.get("lastTransitionTime") for each in conditions if each.get("type") == "PodReadyToStartContainers"]
    started, finished = (unix_time(ended.get(name), math.inf) for name in ("startedAt", "finishedAt"))
    since = started - STABLE_SECONDS if finished - started >= STABLE_SECONDS else finished
    return ended.get("reason") in VANISHED or any(unix_time(time, 0.0) > since for time in set_up)


def _is_unstable(pod: Object, state: Mapping[str, Any], now: float, stable: float) -> bool:
    """Return whether a container that has been restarted is down, or has run for less than `stable` seconds."""
    if "running" not in state:
        return has_crashed(pod)
    # The clock of an edge node may be right, or as wrong as when the node accepted the pod.
    started = unix_time(state["running"].get("startedAt"), math.inf)
    return any(abs(now - started - lag) < stable for lag in (0.0, clock_lag(pod)))


def repeated_failure(failed: Sequence[Object], successor: Object | None, now: float) -> Problem | None:
    """Return a problem if several pods of one worker have failed, and their successor is not stable yet.

    :param failed: the pods of the earlier attempts, the newest last.
    :param successor: the pod of the current attempt, if that pod runs.
    """
    if len(failed) < 2 or (successor and now - unix_time(successor.creation_timestamp, now) >= STABLE_SECONDS):
        return None
    return Problem(RETRYING, f"{failure_message(failed[-1])}; the worker has failed {len(failed)} times")


def crashes_of(snapshot: JobSnapshot, failures: Iterable[Problem] = ()) -> Problem | None:
    """Return the content of the condition Crashing, if any. `failures` are the results of `repeated_failure`."""
    pods, now = sorted(snapshot.observed.pods, key=lambda pod: pod.name), unix_time(snapshot.now, 0.0)
    crashes = filter(None, (repeated_crash(pod, now) for pod in pods))
    return combine([*(Problem(CRASH_LOOP, crash.message) for crash in crashes), *failures])


def may_end_unnoticed(verdict: Verdict | None) -> bool:
    """Return whether a job has the condition Crashing although no worker is down, so that only time ends it."""
    return verdict is not None and verdict.crashes is not None and verdict.reason not in (*CRASHES, RETRYING)
