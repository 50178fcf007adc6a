"""What a Job needs: which pods to create and delete, and its status. Pure functions on plain dicts.

As in Kubernetes, each pod has a finalizer until it is counted, so that no pod is missed or counted twice, even if it is
deleted. This takes three steps: the status lists the finished pod in `uncountedTerminatedPods`, then the pod loses its
finalizer, then the status counts it.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from informers.objects.timestamps import unix_time
from informers.objects.views import JsonView
from pysedna.controller import rfc3339, set_condition
from pysedna.localcluster.controllers.completion_indexes import index_of, parse_indexes, render_indexes
from pysedna.localcluster.controllers.pods import is_pod_active, rank_for_deletion, ready_since
from workqueue.rate_limiters import exponential_delay

TRACKING = "batch.kubernetes.io/job-tracking"
"""The finalizer of pods that have not been counted."""
_MAX_BACKOFF = 600.0


@dataclass(frozen=True, slots=True)
class JobPlan:
    """The next step for a Job.

    `create`: the completion index of each pod to create, or None for pods without index. `delete`: surplus pods, which
    are not counted. `stop`: pods that are deleted because the Job fails, and counted. `release`: pods that can lose
    their finalizer. `expired`: whether to delete the Job. `wake`: when to plan again, in wall-clock seconds, or None if
    only an event can change the plan.
    """

    status: dict[str, Any]
    create: tuple[int | None, ...] = ()
    delete: tuple[JsonView, ...] = ()
    stop: tuple[JsonView, ...] = ()
    release: tuple[JsonView, ...] = ()
    expired: bool = False
    wake: float | None = None


@dataclass(slots=True)
class _Tally:
    """The pods of a Job, sorted by what they mean to it."""

    succeeded: int
    failed: int
    completed: set[int]
    uncounted: dict[str, list[str]] = field(default_factory=dict)
    release: list[JsonView] = field(default_factory=list)
    active: list[JsonView] = field(default_factory=list)
    terminating: list[JsonView] = field(default_factory=list)

    @property
    def all_succeeded(self) -> int:
        return self.succeeded + len(self.uncounted["succeeded"])

    @property
    def all_failed(self) -> int:
        return self.failed + len(self.uncounted["failed"])


def plan(job: JsonView, pods: Sequence[JsonView], now: float, *, backoff: float) -> JobPlan:
    """Return the next step for a Job with these pods. `backoff`: seconds until the first failed pod is replaced."""
    spec, status = job["spec"], dict(job.get("status") or {})
    tally = _tally(job, pods)
    finished = condition(status, "Complete") or condition(status, "Failed")
    if finished is not None:
        ttl = spec.get("ttlSecondsAfterFinished")
        end = None if ttl is None else unix_time(finished["lastTransitionTime"], now) + float(ttl)
        expired = end is not None and end <= now
        return JobPlan(status, release=tuple(tally.release), expired=expired, wake=None if expired else end)
    suspended = bool(spec.get("suspend"))
    deleted = job["metadata"].get("deletionTimestamp") is not None
    _suspend_or_start(status, now, suspended=suspended)
    verdict = _verdict(spec, status, tally, now)
    create: tuple[int | None, ...] = ()
    delete: Sequence[JsonView] = ()
    stop: Sequence[JsonView] = ()
    wake = None
    if deleted:
        pass  # the garbage collector deletes the pods
    elif verdict is not None:
        stop = tally.active
        _end(status, verdict, now, settled=not (tally.active or tally.terminating or any(tally.uncounted.values())))
    elif suspended:
        delete = tally.active
    else:
        create, delete = _difference(spec, tally, now)
        retry = _retry_at(pods, now, backoff) if create else now
        if retry > now:
            create, wake = (), retry
        wake = min((at for at in (wake, _deadline(spec, status)) if at is not None), default=None)
    status |= _counts(spec, tally, now)
    return JobPlan(status, create, tuple(delete), tuple(stop), tuple(tally.release), wake=wake)


def condition(status: JsonView, type: str) -> JsonView | None:
    """Return the condition of this type if it is true."""
    found = (entry for entry in status.get("conditions") or () if entry["type"] == type and entry["status"] == "True")
    return next(found, None)


def _tally(job: JsonView, pods: Sequence[JsonView]) -> _Tally:
    spec, status = job["spec"], job.get("status") or {}
    indexed = spec.get("completionMode") == "Indexed"
    recorded = {name: set((status.get("uncountedTerminatedPods") or {}).get(name) or ()) for name in _OUTCOMES}
    tracked = {pod["metadata"]["uid"] for pod in pods if TRACKING in (pod["metadata"].get("finalizers") or ())}
    completed = parse_indexes(status.get("completedIndexes") or "")
    tally = _Tally(
        succeeded=int(status.get("succeeded", 0)) + len(recorded["succeeded"] - tracked),
        failed=int(status.get("failed", 0)) + len(recorded["failed"] - tracked),
        completed=set(completed),
        uncounted={name: sorted(recorded[name] & tracked) for name in _OUTCOMES},
    )
    for pod in pods:
        uid, outcome = pod["metadata"]["uid"], _outcome(pod, spec)
        if outcome is None:
            (tally.active if is_pod_active(pod) else tally.terminating).append(pod)
            continue
        if (pod.get("status") or {}).get("phase") not in ("Succeeded", "Failed"):
            tally.terminating.append(pod)
        if uid not in tracked:
            continue
        index = index_of(pod) if indexed and outcome == "succeeded" else None
        if index is not None:  # its index is enough to count a pod only once
            tally.completed.add(index)
        elif uid not in recorded[outcome]:
            tally.uncounted[outcome].append(uid)
        if index in completed or any(uid in recorded[name] for name in _OUTCOMES):
            tally.release.append(pod)
    if indexed:
        tally.succeeded = len(tally.completed)
    return tally


_OUTCOMES = ("succeeded", "failed")


def _outcome(pod: JsonView, spec: JsonView) -> str | None:
    """Return "succeeded", "failed", or None for a pod that may still do either."""
    phase = (pod.get("status") or {}).get("phase")
    if phase in ("Succeeded", "Failed"):
        return str(phase).lower()
    deleted = pod["metadata"].get("deletionTimestamp") is not None
    return "failed" if deleted and spec.get("podReplacementPolicy") != "Failed" else None


def _suspend_or_start(status: dict[str, Any], now: float, *, suspended: bool) -> None:
    was_suspended = condition(status, "Suspended") is not None
    if suspended != was_suspended:
        word = "suspended" if suspended else "resumed"
        reason, message = f"Job{word.capitalize()}", f"Job {word}"
        conditions = status.get("conditions") or []
        status["conditions"] = set_condition(
            conditions, "Suspended", suspended, reason=reason, message=message, now=rfc3339(now)
        )
    if suspended:
        status.pop("startTime", None)
    else:
        status.setdefault("startTime", rfc3339(now))


def _verdict(spec: JsonView, status: JsonView, tally: _Tally, now: float) -> tuple[str, str, str] | None:
    """Return how the Job ends (the final condition, its reason and message), or None if it goes on."""
    for target, final in _TARGETS.items():
        known = condition(status, target)
        if known is not None:
            return final, known["reason"], known["message"]
    limit = int(spec.get("backoffLimit", 6))
    if tally.all_failed > limit or _restarted_too_often(spec, tally.active, limit):
        return "Failed", "BackoffLimitExceeded", "Job has reached the specified backoff limit"
    deadline = _deadline(spec, status)
    if deadline is not None and deadline <= now:
        return "Failed", "DeadlineExceeded", "Job was active longer than specified deadline"
    completions = spec.get("completions")
    enough = tally.all_succeeded >= (1 if completions is None else int(completions))
    if enough and not tally.active:
        return "Complete", "CompletionsReached", "Reached expected number of succeeded pods"
    return None


_TARGETS = {"FailureTarget": "Failed", "SuccessCriteriaMet": "Complete"}
"""The conditions that announce how a Job ends, while its last pods stop."""


def _restarted_too_often(spec: JsonView, active: Sequence[JsonView], limit: int) -> bool:
    if spec["template"]["spec"].get("restartPolicy") != "OnFailure":
        return False
    statuses = [pod.get("status") or {} for pod in active]
    containers = [
        container
        for status in statuses
        for name in ("initContainerStatuses", "containerStatuses")
        for container in status.get(name) or ()
    ]
    return sum(int(container.get("restartCount", 0)) for container in containers) >= max(1, limit)


def _deadline(spec: JsonView, status: JsonView) -> float | None:
    seconds, start = spec.get("activeDeadlineSeconds"), unix_time(status.get("startTime"), None)
    return None if seconds is None or start is None else start + float(seconds)


def _end(status: dict[str, Any], verdict: tuple[str, str, str], now: float, *, settled: bool) -> None:
    """Announce how the Job ends and, once all pods have stopped and been counted, end it."""
    final, reason, message = verdict
    announcement = next(target for target, other in _TARGETS.items() if other == final)
    for type in (announcement, final) if settled else (announcement,):
        conditions = status.get("conditions") or []
        status["conditions"] = set_condition(conditions, type, True, reason=reason, message=message, now=rfc3339(now))
    if settled and final == "Complete":
        status["completionTime"] = rfc3339(now)


def _difference(spec: JsonView, tally: _Tally, now: float) -> tuple[tuple[int | None, ...], Sequence[JsonView]]:
    """Return what to create and what to delete to have the right number of active pods."""
    parallelism, completions = int(spec.get("parallelism", 1)), spec.get("completions")
    if completions is not None:
        wanted = min(parallelism, max(0, int(completions) - tally.all_succeeded))
    else:
        wanted = len(tally.active) if tally.all_succeeded else parallelism
    surplus = len(tally.active) - wanted
    if surplus > 0:
        return (), rank_for_deletion(tally.active, now=now)[:surplus]
    present = [*tally.active, *(tally.terminating if spec.get("podReplacementPolicy") == "Failed" else ())]
    missing = max(0, wanted - len(present))
    if spec.get("completionMode") != "Indexed":
        return (None,) * missing, ()
    taken = tally.completed | {index_of(pod) for pod in present}
    free = (index for index in range(int(completions or 0)) if index not in taken)
    return tuple(index for index, _ in zip(free, range(missing), strict=False)), ()


def _retry_at(pods: Sequence[JsonView], now: float, backoff: float) -> float:
    """Return when the next pod may start: the delay doubles with each failure since the last success."""
    ends = sorted((_finished_at(pod, now), pod["status"]["phase"]) for pod in pods if _is_over(pod))
    failures = 0
    for _, phase in reversed(ends):
        if phase == "Succeeded":
            break
        failures += 1
    return ends[-1][0] + exponential_delay(backoff, failures - 1, _MAX_BACKOFF) if failures else now


def _is_over(pod: JsonView) -> bool:
    return (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed")


def _finished_at(pod: JsonView, now: float) -> float:
    statuses = pod["status"].get("containerStatuses") or ()
    ends = [((container.get("state") or {}).get("terminated") or {}).get("finishedAt") for container in statuses]
    return max(unix_time(end, now) for end in [*filter(None, ends), pod["metadata"]["creationTimestamp"]])


def _counts(spec: JsonView, tally: _Tally, now: float) -> dict[str, Any]:
    counts: dict[str, Any] = {
        "active": len(tally.active),
        "ready": sum(ready_since(pod, now) is not None for pod in tally.active),
        "terminating": len(tally.terminating),
        "succeeded": tally.succeeded,
        "failed": tally.failed,
        "uncountedTerminatedPods": {name: uids for name, uids in tally.uncounted.items() if uids},
    }
    if spec.get("completionMode") == "Indexed":
        counts["completedIndexes"] = render_indexes(tally.completed)
    return counts
