"""Computes the status of a Sedna service, such as a JointInferenceService, from its Deployments and pods. Does no I/O.

A worker is active when its Deployment has the template of the current spec and has finished its rollout. The worker
may still serve an earlier version of its Model, because the Model's status reports on that. A worker has failed when it
cannot run without help, for example because of a crash loop, an image that cannot be pulled, or a stuck rollout. A
worker is never both active and failed. Neither state is final: the status recovers when the workers do.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from informers import Object
from informers.kinds import DEPLOYMENT, POD
from pysedna.controller import readiness
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import (
    PodState,
    is_active,
    may_run,
    pod_problem,
    pod_state,
)
from pysedna.sedna.jobs.children.problems import SCALED_TO_ZERO, Problem, combine
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.conditions import (
    FAILED,
    PENDING,
    RUNNING,
    SUSPENDED,
    Condition,
    StatusChange,
    StatusEvent,
    problem_fields,
    report,
    set_condition,
)
from pysedna.sedna.jobs.reconcile.crashes import crashes_of
from pysedna.sedna.jobs.reconcile.inputs import downloaded_models
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed
from pysedna.sedna.jobs.reconcile.readiness import of_workers

STILL_SERVES = "worker still serves"  # in the condition Running of a service whose edit has not been applied


@dataclass(frozen=True, slots=True)
class _State:
    """The state of one worker. `waits` says what the worker is waiting for, and `blocker` says why it cannot run."""

    worker: str
    active: bool = False
    waits: Sequence[str] = ()
    blocker: Problem | None = None
    is_scaled_to_zero: bool = False


def status(snapshot: JobSnapshot, problem: Problem | None) -> StatusChange:
    """Compute the status of a service."""
    job, observed, now = snapshot.job, snapshot.observed, snapshot.now
    behind = snapshot.replacements.behind
    states = [_state(job, workload, observed, workload.name in behind) for workload in snapshot.to_run]
    blockers = [
        replace(state.blocker, message=f"{state.worker} worker: {state.blocker.message}")
        for state in states
        if state.blocker is not None
    ]
    fields: dict[str, Any] = {
        "active": sum(1 for state in states if state.active),
        "failed": len(blockers),
        "observedGeneration": job.generation,
        "models": downloaded_models(filter(is_active, observed.pods), job.kind),
    }
    if not job.status.get("startTime") and (observed.of(DEPLOYMENT) or problem is None):
        fields["startTime"] = now
    waiting = _wait_reason(states)
    conditions, events = report(job.conditions, PENDING, problem, now=now)
    conditions = _set_running(conditions, waiting, now)
    conditions, failures = report(conditions, FAILED, combine(blockers), now=now)
    events += [StatusEvent("Warning", "workerFailed", failure.message) for failure in failures]
    shown = combine([problem, *blockers]) or waiting
    verdict = replace(of_workers(shown, are_running=waiting is None), crashes=crashes_of(snapshot))
    return StatusChange(fields | problem_fields(shown), conditions, events, verdict)


def _state(job: Job[Any], workload: Workload, observed: Observed, is_behind: bool) -> _State:
    worker = workload.worker.type
    if workload.kind == POD:  # the worker is a pod without a Deployment, adopted from Sedna's Global Manager
        return _state_of_pod(job, workload, observed.of(POD)[workload.name], observed)
    found, pods = observed.of(DEPLOYMENT).get(workload.name), observed.pods_of(workload, job)
    adopted = [pod for pod in observed.adopted_pods(workload, job) if pod_state(pod) is PodState.RUNNING]
    old_worker_serves = adopted or (is_behind and found is not None and deployments.is_available(found))
    waits = [f"the old {worker} {STILL_SERVES}"] if old_worker_serves else []
    if found is None:
        return _State(worker, waits=waits)
    by_uid = {pod.uid: pod for pod in (*pods, *observed.stopping_beside(workload, job))}
    waits += _waits(found, [*by_uid.values()], observed)
    if found.deletion_timestamp is not None:
        return _State(worker, waits=waits)
    digest = deployments.template_hash(found, job.kind)
    # The spec hash of a pod is empty if its Deployment was adopted from Sedna's Global Manager.
    own = [pod for pod in pods if labels.spec_hash_of(pod, job.kind) in (digest, "")]
    blockers = [blocker for pod in own if (blocker := pod_problem(pod)) is not None]
    stuck = deployments.rollout_problem(found)
    if stuck is not None:
        blockers.append(stuck)
    is_available = deployments.is_available(found)
    if not is_available and (evicted := observed.evictions.problem(workload)) is not None:
        blockers.append(evicted)
    is_current = digest == workload.spec_hash and not is_behind
    # A Deployment that stops its old pod first may report the old template's exceeded deadline until it has a new pod.
    blockers = [replace(blocker, is_outdated=not (is_current and own)) for blocker in blockers]
    serves = is_current and is_available and not blockers
    return _State(worker, serves, waits, combine(blockers), _is_scaled_to_zero(found))


def _state_of_pod(job: Job[Any], workload: Workload, pod: Object, observed: Observed) -> _State:
    blocker, wait = pod_problem(pod), observed.why_pending(pod)
    is_current = labels.spec_hash_of(pod, job.kind) == workload.spec_hash
    runs = pod_state(pod) is PodState.RUNNING and is_current
    blocker = blocker and replace(blocker, is_outdated=not is_current)
    return _State(workload.worker.type, runs and blocker is None, [wait] if wait else [], blocker)


def _is_scaled_to_zero(found: Object) -> bool:
    return deployments.replicas(found) == 0 and not deployments.is_held(found)


def _waits(found: Object, pods: Sequence[Object], observed: Observed) -> list[str]:
    """Return messages that say what an unavailable worker is waiting for, as far as that is known."""
    if _is_scaled_to_zero(found):
        return [f"Deployment {found.name} is scaled to 0"]
    waits = [detail for pod in pods if (detail := observed.why_pending(pod))]
    if found.deletion_timestamp is not None or deployments.is_recreated(found):
        waits += [observed.why_lingering(pod) for pod in pods if pod_state(pod) is PodState.STOPPING and may_run(pod)]
    if not waits and (found.get("status") or {}).get("replicas", 0) > deployments.replicas(found):
        waits.append(f"Deployment {found.name}: {readiness(found).message}")
    return waits


def _wait_reason(states: Sequence[_State]) -> Problem | None:
    """Return which workers are unavailable and what they are waiting for, or None if all workers are available."""
    missing = [state for state in states if not state.active]
    if not missing:
        return None
    message = f"workers not available: {', '.join(state.worker for state in missing)}"
    reason = "WorkersUnavailable"
    if all(state.is_scaled_to_zero for state in missing):
        reason = SUSPENDED if len(missing) == len(states) else SCALED_TO_ZERO
    return Problem(reason, "; ".join([message, *(wait for state in missing for wait in state.waits)]))


def _set_running(conditions: Sequence[Condition], waiting: Problem | None, now: str) -> list[Condition]:
    reason, message = "WorkersAvailable", "all workers are available"
    if waiting is not None:
        reason, message = waiting.reason, waiting.message
    return set_condition(conditions, RUNNING, waiting is None, now=now, reason=reason, message=message)
