"""The controller of a kind of job: reads the caches, lets the pure parts decide, writes children and status.

A reconcile compares what the job wants with what exists and does what is missing. Between reconciles it remembers only
which writes have failed, so that events do not repeat them too early, and when it saw pods end.

Before a reconcile changes children it reads the job itself from the server. So a reconcile with an old copy of the job
does nothing, and nothing is created for a job that has been deleted or has finished meanwhile.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Generic, TypeVar

from informers import Event, KindNotFoundError, Lister, NotFoundError, Object, ObjectKey, SharedInformer
from informers.errors import ForbiddenError, InformersError
from informers.kinds import AUTOSCALER, DEPLOYMENT, POD, SECRET, SERVICE, GroupVersionKind
from informers.objects.timestamps import unix_time
from pysedna.controller import Context, Controller, EventRecorder, Manager, Result, Watch, rfc3339
from pysedna.sedna.api import JobWorker
from pysedna.sedna.api.common import DATASET, MODEL, Base
from pysedna.sedna.edge import EdgeSink, Key, NullSink, edge_object
from pysedna.sedna.jobs.children import labels, names
from pysedna.sedna.jobs.children.checks import check_access
from pysedna.sedna.jobs.children.job import Job, read_job
from pysedna.sedna.jobs.children.pod_state import may_run
from pysedna.sedna.jobs.children.problems import Problem, combine
from pysedna.sedna.jobs.children.references import resolve
from pysedna.sedna.jobs.children.worker import Worker, inputs_of
from pysedna.sedna.jobs.children.workload import check, child_names, workload_name, workloads_of
from pysedna.sedna.jobs.errors import ChildrenNotWritten
from pysedna.sedna.jobs.reconcile import batching, indexes
from pysedna.sedna.jobs.reconcile.diff import starts_workers
from pysedna.sedna.jobs.reconcile.executor import (
    MAX_DELAY,
    STATUS,
    ExecutionResult,
    FailedWrites,
    FailureMemory,
    Write,
    execute,
    write_of,
)
from pysedna.sedna.jobs.reconcile.indexes import label_index, owner_index
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed, any_newer, edge_nodes
from pysedna.sedna.jobs.reconcile.status import StatusChange, problem_fields, write_status
from pysedna.sedna.jobs.reconcile.takeover import take_over
from workqueue import Clock, ItemExponentialFailureRateLimiter

S = TypeVar("S", bound=Base)
# The event that the cache lacks will run the job again; this is for the case that it does not come.
_BEHIND = Result(requeue_after=1.0)
_AUTOSCALER_SECONDS = 60.0  # between two reads of autoscalers, which are not watched


def add_job_controller(
    manager: Manager, kind: JobKind[S], *, options: JobOptions | None, sink: EdgeSink | None
) -> Controller:
    """Add the controller of one kind of job to a manager.

    :param manager: a manager that has not started yet.
    :param kind: the spec, the workers and the lifecycle of the jobs.
    :param options: the settings of the operator; None for the defaults.
    :param sink: takes what edge nodes need to know. With None, they are not told about jobs.
    """
    options = options if options is not None else JobOptions()
    name, job = kind.name, kind.resource
    children = (kind.lifecycle.workload_kind, SERVICE)
    caches = _caches(manager, kind, options)
    listers = {of: informer.lister for of, informer in caches.items()}
    jobs, holders = listers[job], {of: listers[of] for of in (MODEL, DATASET)}
    reconciler = JobReconciler(
        kind,
        listers,
        manager.recorder(f"{name.lower()}-controller"),
        sink if sink is not None else NullSink(),
        options=options,
        now=lambda: rfc3339(time.time()),
        clock=manager.clock,
    )
    _permit_writes(manager, kind)
    by_label = indexes.to_job_of_label(name)
    return manager.controller(
        name.lower(),
        job,
        reconciler,
        owns=children,
        watches=[
            *(Watch(of, indexes.except_owner(job, indexes.to_jobs(name, jobs, of))) for of in children),
            *(Watch(of, indexes.to_jobs(name, jobs, of)) for of in holders),
            Watch(POD, indexes.except_owner(job, by_label) if POD in children else by_label),
            Watch(SECRET, indexes.to_jobs_of_secret(name, jobs, holders), metadata_only=True),
        ],
        workers=options.workers,
        rate_limiter=ItemExponentialFailureRateLimiter(0.005, MAX_DELAY, clock=manager.clock),
        event_delay=reconciler.event_delay,
    )


def cached_jobs(manager: Manager) -> list[tuple[Object, list[Object]]]:
    """The jobs of all job controllers of a manager, each with the pods whose labels have its name, from the caches.

    :param manager: a running manager. Until its caches have synced, the result is incomplete.
    """
    reconcilers = [controller.reconciler for controller in manager.controllers()]
    return [pair for reconciler in reconcilers if isinstance(reconciler, JobReconciler) for pair in reconciler.jobs()]


def _permit_writes(manager: Manager, kind: JobKind[S]) -> None:
    """Declare what the reconciler sends besides the reads of its caches."""
    manager.permit(kind.resource, "patch", subresource="status")
    manager.permit(SERVICE, "create", "patch")
    manager.permit(POD, "patch")  # to adopt those of Sedna's manager
    if kind.lifecycle.workload_kind == DEPLOYMENT:
        manager.permit(DEPLOYMENT, "create", "update", "delete")
        manager.permit(AUTOSCALER, "get", "create", "update", "delete")
    else:
        manager.permit(POD, "create", "delete")
    if issubclass(kind.spec, JobWorker):
        manager.permit(kind.resource, "delete")  # after ttlSecondsAfterFinished


def _caches(manager: Manager, kind: JobKind[S], options: JobOptions) -> dict[GroupVersionKind, SharedInformer]:
    """The caches that the reconciler reads, with their indexes."""
    name, job = kind.name, kind.resource
    children = (kind.lifecycle.workload_kind, SERVICE)
    caches = {of: manager.informers.informer(of) for of in dict.fromkeys((job, MODEL, DATASET, *children, POD))}
    caches[SECRET] = manager.informers.informer(SECRET, metadata_only=True)
    caches[job].add_index(indexes.name_index(name), indexes.by_name(kind, options))
    for holder in (MODEL, DATASET):
        caches[holder].add_index(indexes.name_index(name), indexes.by_secret)
    for child in children:
        caches[child].add_index(indexes.owner_index(name), indexes.by_owner(job))
    caches[POD].add_index(indexes.label_index(name), indexes.by_label(name))
    return caches


class JobReconciler(Generic[S]):
    """Reconciles the jobs of one kind.

    `now` gives the wall clock's time as RFC 3339, for timestamps only. `clock` measures the backoff of failed writes.
    """

    def __init__(
        self,
        kind: JobKind[S],
        listers: Mapping[GroupVersionKind, Lister],
        recorder: EventRecorder,
        sink: EdgeSink,
        *,
        options: JobOptions,
        now: Callable[[], str],
        clock: Clock,
    ) -> None:
        self._kind = kind
        self._listers = listers
        self._recorder = recorder
        self._sink = sink
        self._failed = FailureMemory(clock)
        self._ended: dict[ObjectKey, dict[str, float]] = {}
        self._options = options
        self._now = now

    def jobs(self) -> list[tuple[Object, list[Object]]]:
        """The jobs in the cache, each with the pods whose labels have its name."""
        return [(job, self._pods_by_label(job.key)) for job in self._listers[self._kind.resource].list()]

    def event_delay(self, key: ObjectKey, event: Event) -> float:
        """Seconds that the reconcile of a job may wait after an event."""
        job = self._listers[self._kind.resource].get(key)
        if job is None:
            return 0.0
        workers = self._pods_by_label(key)
        if self._kind.lifecycle.workload_kind == DEPLOYMENT:
            workers = [*self._listers[DEPLOYMENT].by_index(owner_index(job.kind), job.uid), *workers]
        return batching.event_delay(event, job, self._kind.lifecycle, workers)

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Bring one job closer to what its spec asks for. Changes that this causes, or waits for, come back as events.

        A reconcile whose caches are behind the server does what is safe and asks to be run again. Raises
        `ChildrenNotWritten`, or an error of the client, when a write has failed. The next reconcile skips that write
        and asks to be run again when it is due.
        """
        seen = self._listers[self._kind.resource].get(key)
        if seen is None:
            self._failed.forget(key)
            self._ended.pop(key, None)
            self._sink.claim(Key(self._kind.name.lower(), key.namespace, key.name), {})
            return None
        failed = self._failed.of(seen)
        job = read_job(seen, self._kind.spec)
        if isinstance(job, Problem):
            if seen.deletion_timestamp is None:
                self._write(context, seen, self._invalid_spec_status(seen, job), failed)
            return _retry(failed, [])
        return None if job.deleting else self._run(seen, job, failed, context)

    def _run(self, seen: Object, job: Job[S], failed: FailedWrites, context: Context) -> Result | None:
        workers = self._kind.workers(job, self._options)
        observed = self._observe(job, workers, context)
        if any_newer(observed, job):
            if not self._is_current(job, context):
                return _BEHIND
            job = replace(job, newest=True)
        lifecycle = self._kind.lifecycle
        workloads = workloads_of(job, workers, lifecycle.workload_kind)
        found = resolve(
            inputs_of(workers),
            lambda kind, name: self._listers[kind].get(ObjectKey(job.namespace, name)),
            self._options.host_paths,
        )
        forbidden = check_access(job, workers, self._options.host_paths, self._options.reserved_accounts)
        invalid = forbidden or self._kind.check(job) or check(job, workloads)
        adoptions, snapshot = take_over(JobSnapshot(job, workloads, found, observed, self._now(), invalid))
        plan = lifecycle.plan(snapshot)
        actions = [*adoptions, *plan.actions] if plan.adopt else plan.actions
        due = failed.due(actions)
        outcome = ExecutionResult()
        if due:
            if not self._is_current(job, context):
                return _BEHIND
            if starts_workers(due) and self._misses_pods(job, observed, context):
                outcome.behind = True
            else:
                outcome = execute(due, failed, client=context.client, recorder=self._recorder, job=job)
        writes = [write_of(action) for action in actions]
        problem = combine([plan.problem, *outcome.problems, *failed.problems(writes)])
        done = not outcome.behind and failed.retry_after(writes) is None

        def status(stored: Mapping[str, Any]) -> StatusChange:
            conditions = stored.get("conditions") or ()
            if lifecycle.phase(conditions) != lifecycle.phase(job.conditions):
                return StatusChange(conditions=conditions)
            change = lifecycle.status(replace(snapshot, job=replace(job, status=stored), problem=problem))
            return change if done else change.without("observedGeneration")

        self._write(context, seen, status, failed)
        self._sink.claim(Key.of(seen), {node: [edge_object(seen)] for node in edge_nodes(snapshot)})
        if outcome.failures:
            raise ChildrenNotWritten(f"{job.kind} {seen.key}", outcome.failures)
        poll = _AUTOSCALER_SECONDS if any(worker.autoscaling is not None for worker in workers) else None
        return _BEHIND if outcome.behind else _retry(failed, writes, plan.requeue_after, poll)

    def _observe(self, job: Job[S], workers: Sequence[Worker], context: Context) -> Observed:
        workload_kind = self._kind.lifecycle.workload_kind
        # Read first: a pod that the cache receives meanwhile then counts as unknown, and no worker is started.
        pods = sorted(self._pods_by_label(ObjectKey(job.namespace, job.name)), key=_name)
        owned: dict[GroupVersionKind, dict[str, Object]] = {}
        for kind in (workload_kind, SERVICE):
            children = self._listers[kind].by_index(owner_index(job.kind), job.uid)
            here = [child for child in children if child.namespace == job.namespace]
            # Sorted, because the order of a cache differs between managers, and with it the messages in the status.
            owned[kind] = {child.name: child for child in sorted(here, key=_name)}
        taken: dict[tuple[GroupVersionKind, str], Object] = {}
        for kind, name in child_names(job, workers, workload_kind):
            if name not in owned[kind]:
                other = self._listers[kind].get(ObjectKey(job.namespace, name))
                if other is not None:
                    taken[kind, name] = other
        if workload_kind == DEPLOYMENT:
            owned[AUTOSCALER] = {}
            for live in self._autoscalers(job, workers, context):
                if live.controller is not None and live.controller.uid == job.uid:
                    owned[AUTOSCALER][live.name] = live
                else:
                    taken[AUTOSCALER, live.name] = live
        return Observed(
            owned,
            taken,
            pods=[pod for pod in pods if _is_for(pod, job)],
            earlier=[pod for pod in pods if not _is_for(pod, job) and may_run(pod)],
            known=frozenset(pod.uid for pod in pods),
            ended=self._record_ends(job.object.key, owned.get(POD, {})),
        )

    def _record_ends(self, job: ObjectKey, pods: Mapping[str, Object]) -> Mapping[str, float]:
        """Record which pods of a job have ended, and return `Observed.ended`."""
        known, now = self._ended.get(job, {}), unix_time(self._now(), 0.0)
        self._ended[job] = {pod.uid: known.get(pod.uid, now) for pod in pods.values() if not may_run(pod)}
        return self._ended[job]

    def _autoscalers(self, job: Job[S], workers: Sequence[Worker], context: Context) -> list[Object]:
        """The autoscalers under the names that the job uses, read from the server.

        Many clusters do not serve autoscaling, so there is no cache of them. They are read if the spec asks for one,
        and after each change of the spec, which may have removed one.
        """
        asked = any(worker.autoscaling is not None for worker in workers)
        if not asked and job.generation in (1, job.status.get("observedGeneration")):
            return []
        resource = context.client.resource(AUTOSCALER)
        found = []
        for worker in workers:
            name = names.autoscaler_name(workload_name(job, worker, DEPLOYMENT))
            try:
                found.append(resource.get(ObjectKey(job.namespace, name)))
            except (NotFoundError, KindNotFoundError, ForbiddenError):
                continue
        return found

    def _pods_by_label(self, job: ObjectKey) -> list[Object]:
        """The pods whose labels name this job, or an earlier one of the same name."""
        return self._listers[POD].by_index(label_index(self._kind.name), str(job))

    def _is_current(self, job: Job[S], context: Context) -> bool:
        """Whether the server has the same job with the same spec and phase, and it is not being deleted."""
        try:
            live = context.client.resource(self._kind.resource).get(ObjectKey(job.namespace, job.name))
        except NotFoundError:
            return False
        if live.uid != job.uid or live.generation != job.generation or live.deletion_timestamp:
            return False
        status: Mapping[str, Any] = live.to_dict().get("status") or {}
        phase = self._kind.lifecycle.phase
        return phase(status.get("conditions") or ()) == phase(job.conditions)

    def _misses_pods(self, job: Job[S], observed: Observed, context: Context) -> bool:
        """Whether the server has an unknown pod of this job's name, for which a new worker may have to wait."""
        selector = f"{labels.name_label(job.kind)}={job.name}"
        live = context.client.resource(POD).list(namespace=job.namespace, label_selector=selector)
        return any(pod.uid not in observed.known and may_run(pod) for pod in live.items)

    def _invalid_spec_status(self, seen: Object, problem: Problem) -> Callable[[Mapping[str, Any]], StatusChange]:
        now = self._now()

        def status(stored: Mapping[str, Any]) -> StatusChange:
            conditions, events = self._kind.lifecycle.refuse(stored.get("conditions") or (), problem, now)
            return StatusChange({"observedGeneration": seen.generation, **problem_fields(problem)}, conditions, events)

        return status

    def _write(
        self, context: Context, seen: Object, status: Callable[[Mapping[str, Any]], StatusChange], failed: FailedWrites
    ) -> None:
        if not failed.may_try(STATUS):
            return
        try:
            write_status(context.client.resource(self._kind.resource), seen, status, self._recorder)
        except InformersError:
            failed.record_failures({STATUS: None})
            raise
        failed.record_success(STATUS)


def _retry(failed: FailedWrites, writes: Sequence[Write], *waits: float | None) -> Result | None:
    """When to run again: to repeat these writes or that of the status, or after the shortest of `waits` seconds."""
    delays = [delay for delay in (failed.retry_after([*writes, STATUS]), *waits) if delay is not None]
    return Result(requeue_after=min(delays)) if delays else None


def _name(obj: Object) -> str:
    return obj.name


def _is_for(pod: Object, job: Job[Any]) -> bool:
    """Whether a pod was made for this job, and not for an earlier one of the same name."""
    owned = pod.controller is not None and pod.controller.uid == job.uid
    return owned or pod.labels.get(labels.uid_label(job.kind)) == job.uid
