"""Finds out from its pods how far a job has come that runs to completion. Does no I/O.

The job is complete when all workers that must succeed have succeeded. The job has failed when the pod of a worker has
failed and there are no retries left. With the default restart policy (OnFailure), a crash only restarts the container
and does not fail the pod. Evicted pods, pods that are being deleted and pods of an older spec do not count, whatever
their phase. A worker that has succeeded still counts after its pod has been deleted (see `succeeded_workers`).

A pod that has failed is kept for its logs, and the pod of the worker's next attempt gets a new name. Because failed
pods are kept, the failures can be counted from the existing pods at any time, and no count is lost when the manager
restarts.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from informers import Object
from informers.kinds import POD
from informers.objects import failure_message, unix_time
from pysedna.sedna.jobs.children import labels, names
from pysedna.sedna.jobs.children.job import Job, Limits, limits_of
from pysedna.sedna.jobs.children.pod_state import PodState, is_active, pod_problem, pod_state, restarts
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.crashes import repeated_failure
from pysedna.sedna.jobs.reconcile.evictions import FIRST_DELAY, MAX_DELAY
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed
from pysedna.sedna.jobs.reconcile.succeeded_workers import Success, successes_of
from workqueue.rate_limiters import exponential_delay


@dataclass(frozen=True, slots=True)
class Attempts:
    """The current attempt of each worker. An attempt is one pod, and a worker gets a new pod for each retry.

    - `workloads`: the Workload of each worker, with its name set to the name of the pod of the current attempt.
    - `pods`: the job's pods by name, except for the pods of earlier attempts.
    - `past`: the pods of earlier attempts, which have failed. Those of one worker are in the order of their attempts.
    - `count`: the number of failed pods plus the number of container restarts.
    """

    workloads: Sequence[Workload]
    pods: Mapping[str, Object]
    past: Sequence[Object] = ()
    count: int = 0

    def next_start(self, observed: Observed) -> float:
        """Return the Unix time at which new pods may start.

        The delay after a failed pod starts at 10 seconds, and doubles with each further failure.
        """
        ends = [end for pod in self.past if (end := observed.ended.get(pod.uid)) is not None]
        return max(ends) + exponential_delay(FIRST_DELAY, len(self.past) - 1, MAX_DELAY) if ends else 0.0


def attempts(job: Job[Any], workloads: Sequence[Workload], observed: Observed, retries: int | None) -> Attempts:
    """Return the current attempt of each worker of a job.

    A worker whose pod has failed gets another attempt (a new pod), unless there were too many failures. `retries` is
    the total number of failures that the job allows. If `retries` is None, no worker gets another attempt.
    """
    pods = observed.of(POD)
    if retries is None or not workloads:
        return Attempts(workloads, pods)
    by_worker: dict[tuple[str | None, str | None], list[Object]] = {}
    count = 0
    for pod in pods.values():
        if labels.spec_hash_of(pod, job.kind) == workloads[0].spec_hash:
            by_worker.setdefault(labels.worker_of(pod.labels, job.kind), []).append(pod)
            count += pod_state(pod) is PodState.FAILED
            # Do not count the restarts of a pod that was adopted from Sedna's Global Manager. Such a pod can have many
            # restarts that are not failures, because by default its containers restart even after they have succeeded.
            # The Global Manager sets no limit on restarts.
            count += restarts(pod) if is_active(pod) and labels.ADOPTED not in pod.annotations else 0
    current, past = [], []
    for workload in workloads:
        worker = workload.worker
        tries = by_worker.get((worker.type, str(worker.index or 0)), [])
        first = names.pod_name(job.name, worker.type, worker.index or 0)
        newest = max(tries, key=lambda pod: names.attempt_of(pod.name, first), default=None)
        attempt = 0 if newest is None else names.attempt_of(newest.name, first)
        if newest is not None and pod_state(newest) is PodState.FAILED and count <= retries:
            attempt += 1
        attempt = max(attempt, names.attempt_of(workload.name, first))  # a lost pod may hold an attempt's name
        name = names.pod_name(job.name, worker.type, worker.index or 0, attempt) if attempt else workload.name
        current.append(replace(workload, name=name))
        failed = (pod for pod in tries if pod.name != name and pod_state(pod) is PodState.FAILED)
        past += sorted(failed, key=lambda pod: names.attempt_of(pod.name, first))
    earlier = {pod.name for pod in past}
    return Attempts(current, {name: pod for name, pod in pods.items() if name not in earlier}, past, count)


class Progress:
    """The workers of a job, grouped by the state of their pods.

    - `workloads`: the Workload of each worker, named after the pod of the worker's current attempt.
    - `pods`: the job's pods by name, except for the failed pods of earlier attempts.
    - `successes`: the record of the workers that have succeeded, with or without a pod.
    - `missing`, `queued`, `starting`, `running`, `succeeded`: the names of the workers in each state. A queued worker
      has to wait for another worker to end, because of `parallelism`.
    - `parallelism`: how many pods may run at once, or None if all workers have to run at the same time.
    - `is_suspended`: whether the spec has `suspend`. All missing workers are then queued.
    - `failure`: why the job has failed, or None.
    - `retried`: for each worker that has failed repeatedly and has yet to succeed, what has happened.
    - `delay`: the seconds until the missing workers may start.
    - `left`: the seconds until the job's deadline, or None if it has no deadline.
    """

    def __init__(self, snapshot: JobSnapshot) -> None:
        job, observed = snapshot.job, snapshot.observed
        limits, now = limits_of(job.spec), unix_time(snapshot.now, 0.0)
        tries = attempts(job, snapshot.workloads, observed, limits.retries)
        self.workloads, self.pods, self.successes = tries.workloads, tries.pods, successes_of(snapshot)
        self.parallelism, self.is_suspended = limits.parallelism, limits.is_suspended
        self._states = {name: pod_state(pod) for name, pod in self.pods.items()}
        self._current = {each.name: self.pods[each.name] for each in self.workloads if self._has_current_pod(each, job)}
        self._group_workers()
        self._explain(snapshot, tries, now)
        failed = [self.pods[name] for name in self._names_in(PodState.FAILED)]
        self.counts = {"active": self.active, "succeeded": len(self.succeeded), "failed": len(failed) + len(tries.past)}
        self.delay = max(0.0, tries.next_start(observed) - now)
        self.left = _seconds_left(job, limits, now)
        self.failure = _failure(limits, tries, failed, self.left)

    def _has_current_pod(self, workload: Workload, job: Job[Any]) -> bool:
        return (
            workload.name in self.pods
            and workload.name not in self.successes.void
            and labels.spec_hash_of(self.pods[workload.name], job.kind) == workload.spec_hash
            and self._states[workload.name] not in (PodState.STOPPING, PodState.EVICTED)
        )

    def _names_in(self, state: PodState) -> list[str]:
        return [name for name in self._current if self._states[name] is state]

    def _group_workers(self) -> None:
        """Sort the workers by their state."""
        done = {workload.name for workload in self.workloads if Success.of(workload) in self.successes.valid}
        done.update(self._names_in(PodState.SUCCEEDED))
        self.succeeded = [workload.name for workload in self.workloads if workload.name in done]
        self.missing = [
            each.name for each in self.workloads if each.name not in self._current and each.name not in done
        ]
        self.active, free = sum(1 for pod in self.pods.values() if is_active(pod)), len(self.missing)
        if self.parallelism is not None:
            free = 0 if self.is_suspended else max(0, self.parallelism - self.active)
        soon = {*self.missing[:free], *self._names_in(PodState.WAITING)}
        self.starting = [workload.name for workload in self.workloads if workload.name in soon]
        self.queued, self.running = self.missing[free:], self._names_in(PodState.RUNNING)
        decisive = {workload.name for workload in self.workloads if workload.worker.must_succeed}
        self.complete = bool(decisive) and decisive <= done

    def _explain(self, snapshot: JobSnapshot, tries: Attempts, now: float) -> None:
        """Find out what keeps workers from running: `blockers` need attention, and `waits` pass by themselves."""
        job, observed, soon, done = snapshot.job, snapshot.observed, set(self.starting), set(self.succeeded)
        starting = [workload for workload in self.workloads if workload.name in soon]
        unfinished = [workload for workload in self.workloads if workload.name not in done]
        self.retried = _retried(job, unfinished, tries.past, {name: self.pods[name] for name in self.running}, now)
        self.blockers = [*filter(None, map(pod_problem, self._current.values()))]
        self.blockers += filter(None, map(observed.evictions.problem, starting))
        self.blockers += [self.retried[name] for name in self.starting if name in self.retried]
        lingering = [pod for name, pod in self.pods.items() if self._states[name] is PodState.STOPPING]
        lingering += [pod for workload in starting for pod in observed.lost_beside(workload, job)]
        self.waits = [*map(observed.why_lingering, lingering)]
        self.waits += filter(None, map(observed.why_pending, self._current.values()))
        if self.missing and not self.retried:
            self.waits += [f"{failure_message(pod)} and is tried again" for pod in tries.past[-1:]]


def _seconds_left(job: Job[Any], limits: Limits, now: float) -> float | None:
    started = None if limits.is_suspended else unix_time(job.status.get("startTime"), None)
    return None if limits.deadline_seconds is None or started is None else started + limits.deadline_seconds - now


def _retried(
    job: Job[Any], workloads: Sequence[Workload], past: Sequence[Object], running: Mapping[str, Object], now: float
) -> dict[str, Problem]:
    failed: dict[labels.Slot, list[Object]] = {}
    for pod in past:
        failed.setdefault(labels.slot_of(pod.labels, job.kind), []).append(pod)
    found = {each.name: repeated_failure(failed.get(each.slot, ()), running.get(each.name), now) for each in workloads}
    return {name: problem for name, problem in found.items() if problem is not None}


def _failure(limits: Limits, tries: Attempts, failed: Sequence[Object], left: float | None) -> Problem | None:
    """Return why a job with these failed pods has failed, or None if the job has not failed."""
    detail = [failure_message(pod) for pod in failed or tries.past]
    if limits.retries is not None and tries.count > limits.retries:
        message = f"pods failed or restarted more often than backoffLimit allows ({limits.retries})"
        return Problem("BackoffLimitExceeded", "; ".join([message, *detail[-1:]]))
    if failed:
        return Problem("workerFailed", "; ".join(detail))
    if left is not None and left <= 0:
        message = f"the job ran longer than activeDeadlineSeconds allows ({limits.deadline_seconds})"
        return Problem("DeadlineExceeded", message)
    return None
