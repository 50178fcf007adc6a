"""The lifecycles of jobs: run to completion, or keep running. `learning` adds rounds. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Protocol

from informers.kinds import DEPLOYMENT, POD, GroupVersionKind
from informers.objects.timestamps import unix_time
from pysedna.sedna.jobs.children import deployments
from pysedna.sedna.jobs.children.job import Job, limits_of
from pysedna.sedna.jobs.children.problems import Problem, combine
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.workload import Workload, manifests
from pysedna.sedna.jobs.reconcile import job_status, service_status
from pysedna.sedna.jobs.reconcile.conditions import FAILED, Condition, ConditionUpdate, find, is_true, pending
from pysedna.sedna.jobs.reconcile.diff import Action, Delete, diff, leftovers, names_taken, old_pods, surplus
from pysedna.sedna.jobs.reconcile.job_status import ConditionTypes
from pysedna.sedna.jobs.reconcile.observed import Observed, old_workers
from pysedna.sedna.jobs.reconcile.status import StatusChange


@dataclass(frozen=True, slots=True)
class Plan:
    """What to do now, and why something else cannot be done. `requeue_after`: seconds until there is more to do."""

    actions: Sequence[Action] = ()
    problem: Problem | None = None
    requeue_after: float | None = None


class Lifecycle(Protocol):
    """How the workers of a job run."""

    @property
    def workload_kind(self) -> GroupVersionKind:
        """The kind of object that runs a worker."""

    def plan(
        self,
        job: Job[Any],
        workloads: Sequence[Workload],
        found: ResolvedReferences,
        observed: Observed,
        invalid: Problem | None,
        *,
        now: str = "",
    ) -> Plan:
        """What to do for a job that is not being deleted. `invalid`: what is wrong with its spec; `now`: RFC 3339."""

    def status(
        self,
        job: Job[Any],
        workloads: Sequence[Workload],
        found: ResolvedReferences,
        observed: Observed,
        *,
        problem: Problem | None,
        now: str,
    ) -> StatusChange:
        """What the status should say. `problem`: why a worker cannot be created; `now`: the time as RFC 3339."""

    def refuse(self, conditions: Sequence[Condition], problem: Problem, now: str) -> ConditionUpdate:
        """The conditions of a job whose spec cannot be read, and the events to record."""

    def phase(self, conditions: Sequence[Condition]) -> object:
        """What the conditions say about which workers are needed.

        If the server has conditions with another phase than the cache, nothing is done until the cache has them too.
        """


@dataclass(frozen=True, slots=True)
class RunsToCompletion:
    """One pod per worker. The job is complete when they have succeeded, and has failed when one of them has.

    The workers belong together: none is created before all can be, and all are replaced when one of them changes. A job
    whose spec is a `JobWorker` has the limits and retries of a Kubernetes Job.
    """

    types: ConditionTypes = field(default_factory=ConditionTypes)
    workload_kind: GroupVersionKind = POD

    def plan(
        self,
        job: Job[Any],
        workloads: Sequence[Workload],
        found: ResolvedReferences,
        observed: Observed,
        invalid: Problem | None,
        *,
        now: str = "",
    ) -> Plan:
        """Creates nothing for a finished job, nor for one whose pods have just decided that it is finished."""
        if self.is_finished(job.conditions):
            return self._clean_up(job, observed, unix_time(now, 0.0))
        progress = job_status.Progress(job, workloads, observed, now)
        if progress.failure or progress.complete:
            return Plan()
        wanted, problems = manifests(job, progress.workloads, found)
        problem = invalid or combine(list(problems.values()))
        if problem is not None:
            return Plan(problem=problem if progress.missing else None, requeue_after=progress.left)
        later = set(progress.missing if progress.delay else progress.queued) - progress.pods.keys()
        wanted = {**wanted, POD: {name: pod for name, pod in wanted[POD].items() if name not in later}}
        current = replace(observed, owned={**observed.owned, POD: progress.pods})
        old = old_workers(observed.earlier) if progress.missing else []
        waits = [wait for wait in (progress.delay if progress.missing else None, progress.left) if wait]
        return Plan(
            diff(wanted, current, job),
            combine([*old, *names_taken(wanted, observed, job)]),
            min(waits, default=None),
        )

    def _clean_up(self, job: Job[Any], observed: Observed, now: float) -> Plan:
        """Stops workers that still run, and deletes the job when its time is over."""
        kept = limits_of(job.spec).ttl_seconds
        ended = find(job.conditions, FAILED if is_true(job.conditions, FAILED) else self.types.complete) or {}
        end = unix_time(ended.get("lastTransitionTime"), None)
        if kept is None or end is None:
            return Plan(leftovers(observed.of(POD).values(), job))
        if (left := end + kept - now) > 0:
            return Plan(leftovers(observed.of(POD).values(), job), requeue_after=left)
        itself = GroupVersionKind(job.object.api_version, job.kind)
        return Plan(
            [Delete(itself, job.object.key, job.uid, f"it finished {kept} seconds ago (ttlSecondsAfterFinished)")]
        )

    def status(
        self,
        job: Job[Any],
        workloads: Sequence[Workload],
        found: ResolvedReferences,
        observed: Observed,
        *,
        problem: Problem | None,
        now: str,
    ) -> StatusChange:
        """See `job_status`."""
        return job_status.status(job, workloads, observed, self.types, problem=problem, now=now)

    def refuse(self, conditions: Sequence[Condition], problem: Problem, now: str) -> ConditionUpdate:
        """Pending."""
        return pending(conditions, problem, now=now)

    def phase(self, conditions: Sequence[Condition]) -> bool:
        """Whether the job is complete or has failed."""
        return self.is_finished(conditions)

    def is_finished(self, conditions: Sequence[Condition]) -> bool:
        """Whether a job with these conditions has finished for good."""
        return self.types.is_finished(conditions)


class KeepsRunning:
    """One Deployment per worker. The workers are independent: each is created and replaced on its own."""

    workload_kind: GroupVersionKind = DEPLOYMENT

    def plan(
        self,
        job: Job[Any],
        workloads: Sequence[Workload],
        found: ResolvedReferences,
        observed: Observed,
        invalid: Problem | None,
        *,
        now: str = "",
    ) -> Plan:
        """Creates what can be created. A problem counts only if its worker is missing or out of date."""
        if invalid is not None:
            return Plan(problem=invalid)
        wanted, problems = manifests(job, workloads, found)
        waiting = [
            Problem(problem.reason, f"{workload.worker.type} worker: {problem.message}")
            for workload in workloads
            if (problem := problems.get(workload.name)) is not None and not _is_current(workload, observed, job)
        ]
        old = [pod for manifest in wanted[DEPLOYMENT].values() for pod in old_pods(manifest, observed, job)]
        problem = combine([*waiting, *old_workers(old), *names_taken(wanted, observed, job)])
        gone = surplus({workload.name for workload in workloads}, observed, job)
        return Plan([*gone, *diff(wanted, observed, job)], problem)

    def status(
        self,
        job: Job[Any],
        workloads: Sequence[Workload],
        found: ResolvedReferences,
        observed: Observed,
        *,
        problem: Problem | None,
        now: str,
    ) -> StatusChange:
        """See `service_status`."""
        return service_status.status(job, workloads, observed, problem=problem, now=now)

    def refuse(self, conditions: Sequence[Condition], problem: Problem, now: str) -> ConditionUpdate:
        """Pending."""
        return pending(conditions, problem, now=now)

    def phase(self, conditions: Sequence[Condition]) -> None:
        """Always the same: a service runs until it is deleted."""


def _is_current(workload: Workload, observed: Observed, job: Job[Any]) -> bool:
    """Whether the Deployment has the template that the spec asks for, so that nothing needs to be created."""
    live = observed.of(DEPLOYMENT).get(workload.name)
    return (
        live is not None
        and live.deletion_timestamp is None
        and deployments.template_hash(live, job.kind) == workload.spec_hash
    )
