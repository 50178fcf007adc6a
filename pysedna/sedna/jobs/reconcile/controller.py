"""The reconciler that all kinds of jobs share: observe, plan, apply the desired children, and report the status.

Each kind of job has a `Lifecycle` object, which says how its workers run: to completion, forever, or in rounds. That
object decides which children (such as pods, Deployments and Services) are desired now, and `apply_children` creates,
updates and deletes the children to match.

Between reconciles, this module remembers only what it needs to measure delays: when the reconciler first saw that a pod
had ended, was terminating or was waiting for its kubelet, the recent evictions, and the writes that have failed.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Generic, Literal, NamedTuple, TypeVar
from weakref import WeakKeyDictionary

from informers import (
    ApiError,
    ConflictError,
    Event,
    GroupVersionKind,
    InformersError,
    InvalidError,
    NotFoundError,
    Object,
    ObjectKey,
)
from informers.kinds import AUTOSCALER, DEPLOYMENT, POD, SERVICE
from informers.objects import unix_time
from informers.support import checked
from pysedna.controller import (
    Cancelled,
    Children,
    Context,
    Controller,
    FailedWrite,
    Manager,
    Owns,
    Result,
    is_paused,
    rfc3339,
)
from pysedna.sedna.api import JobWorker
from pysedna.sedna.api.common import MODEL, Base
from pysedna.sedna.edge import EdgeSink, Key
from pysedna.sedna.edge.claims import NullSink
from pysedna.sedna.edge.objects import edge_object
from pysedna.sedna.jobs.children import deployments, labels, problems
from pysedna.sedna.jobs.children.checks import check_access
from pysedna.sedna.jobs.children.download_pods import is_download_pod
from pysedna.sedna.jobs.children.downloader import Downloader
from pysedna.sedna.jobs.children.job import Job, read_job
from pysedna.sedna.jobs.children.pod_state import is_unaccepted, may_run
from pysedna.sedna.jobs.children.problems import Problem, combine
from pysedna.sedna.jobs.children.references import resolve
from pysedna.sedna.jobs.children.size import check_size
from pysedna.sedna.jobs.children.worker import Worker, inputs_of
from pysedna.sedna.jobs.children.workload import check, child_names, workloads_of
from pysedna.sedna.jobs.reconcile import (
    batching,
    desired_children,
    holds,
    lost_pods,
    pod_upkeep,
    preparation,
    rollouts,
    verdicts,
)
from pysedna.sedna.jobs.reconcile.conditions import StatusChange, problem_fields, update_status
from pysedna.sedna.jobs.reconcile.evictions import Evictions
from pysedna.sedna.jobs.reconcile.inputs import with_inputs
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.lifecycle import Plan
from pysedna.sedna.jobs.reconcile.models import add_model_controller
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed, edge_nodes, is_for
from pysedna.sedna.jobs.reconcile.sites import Sites, earlier_secrets, obsolete_records
from pysedna.sedna.jobs.reconcile.takeover import outdated_pods, take_over
from pysedna.sedna.jobs.reconcile.watches import ByJob, watches_of
from pysedna.sedna.jobs.rollouts.records import REVISION
from workqueue import ItemExponentialFailureRateLimiter

S = TypeVar("S", bound=Base)
_RETRY_SECONDS = 60.0
_NAMES_PER_EVENT = 10
_finders: WeakKeyDictionary[Controller, ByJob] = WeakKeyDictionary()


class _Write(NamedTuple):
    """A request that does not go through `apply_children`."""

    verb: Literal["update", "delete"]
    kind: str
    key: ObjectKey
    send: Callable[[], object]


class _Failure(NamedTuple):
    write: FailedWrite
    due: float


@checked
def add_job_controller(
    manager: Manager, kind: JobKind[S], *, options: JobOptions | None, sink: EdgeSink | None
) -> Controller:
    """Add the controller of one kind of job to a manager.

    :param manager: a manager that has not started yet.
    :param kind: describes the jobs: the type of their spec, their workers, and how the workers run.
    :param options: the settings of the operator; None for the defaults.
    :param sink: receives the messages for edge nodes. With None, no jobs are sent to edge nodes.
    """
    options = options if options is not None else JobOptions()
    owns = [Owns(POD, update=False, strict=False), Owns(SERVICE, prune=False)]
    if kind.lifecycle.workload_kind == DEPLOYMENT:
        owns += [Owns(DEPLOYMENT, strict=False), Owns(AUTOSCALER, optional=True)]
    jobs = JobReconciler(manager, kind, options, sink if sink is not None else NullSink())
    controller = manager.reconciler(
        kind.resource,
        jobs.reconcile,
        name=kind.name.lower(),
        owns=owns,
        adopt="controlled",
        report_status=False,
        forget=jobs.forget,
        while_paused=jobs.while_paused,
        watches=[
            *watches_of(kind, options, owns),
            *(jobs.sites.records.watches_of_job(kind.resource) if jobs.sites else ()),
        ],
        workers=options.workers,
        rate_limiter=ItemExponentialFailureRateLimiter(0.005, _RETRY_SECONDS, clock=manager.clock),
        event_delay=jobs.event_delay,
    )
    if issubclass(kind.spec, JobWorker):
        manager.permit(kind.resource, "delete")  # to delete a job after its ttlSecondsAfterFinished
    if kind.lifecycle.has_sites:
        add_model_controller(manager, options)
    _finders[controller] = jobs.by_job
    return controller


def job_kinds(manager: Manager) -> list[JobKind[Any]]:
    """Return the kinds of all job controllers of a manager, in the order in which they were added.

    :param manager: any manager. It does not have to run.
    """
    return [by_job.kind for by_job in _finders_of(manager)]


def cached_jobs(manager: Manager) -> list[tuple[Object, list[Object]]]:
    """Return each job in the caches of a manager's job controllers, with the pods that are labeled with the job's name.

    :param manager: a running manager. Until its caches have synced, the result is incomplete.
    """
    return [(job, by_job.find(POD, job.key)) for by_job in _finders_of(manager) for job in by_job.jobs.list()]


def cached_pods(manager: Manager) -> list[Object]:
    """Return all pods in the shared cache of a manager's job controllers, including the pods of deleted jobs.

    :param manager: a running manager. Without a job controller, the result is empty.
    """
    return next((by_job.pods.list() for by_job in _finders_of(manager)), [])


def _finders_of(manager: Manager) -> list[ByJob]:
    return [_finders[controller] for controller in manager.controllers() if controller in _finders]


class JobReconciler(Generic[S]):
    """Reconciles the jobs of one kind."""

    def __init__(self, manager: Manager, kind: JobKind[S], options: JobOptions, sink: EdgeSink) -> None:
        self.by_job = ByJob(manager, kind)
        self._kind, self._lifecycle, self._options, self._sink = kind, kind.lifecycle, options, sink
        self._recorder = manager.recorder(f"{kind.name.lower()}-controller")
        self.sites = Sites(manager, self._recorder) if kind.lifecycle.has_sites else None
        self._ended: dict[ObjectKey, dict[str, float]] = {}
        self._terminating: dict[ObjectKey, dict[str, float]] = {}
        self._unaccepted: dict[ObjectKey, dict[str, float]] = {}
        self._rejections: dict[ObjectKey, dict[str, Problem]] = {}
        self._evictions: dict[ObjectKey, Evictions] = {}
        self._failed: dict[ObjectKey, _Failure] = {}
        self._backoff = ItemExponentialFailureRateLimiter[ObjectKey](1.0, _RETRY_SECONDS, clock=manager.clock)
        self._clock = manager.clock

    def reconcile(self, obj: dict[str, Any], context: Context) -> Result | None:
        """Bring one job closer to what its spec asks for."""
        seen, now = Object.from_dict(obj), rfc3339(time.time())
        stored = self._snapshot(seen, now, context)
        if isinstance(stored, Problem):
            self._report_invalid(seen, stored, now, context)
            self._pause_sites(seen, context)
            return None
        job, snapshot = stored.job, lost_pods.set_aside(take_over(stored))
        snapshot, unsaved, recheck = self._roll_out(snapshot, context)
        self._sink.claim(Key.of(seen), dict.fromkeys(edge_nodes(snapshot), (edge_object(seen),)))

        plan = self._lifecycle.plan(snapshot)
        by_kind = desired_children.children(plan.children, (snapshot if plan.adopt else stored).observed, job)
        if plan.adopt:
            by_kind[POD] = {**by_kind[POD], **outdated_pods(stored, snapshot)}
        new = desired_children.new(by_kind, stored.observed)
        if new or plan.is_expired or plan.model_status or desired_children.changes(by_kind, stored.observed, job):
            self._confirm(stored, context, starts_workers=any(kind in (POD, DEPLOYMENT) for kind, _ in new))
        downloads = snapshot.replacements.download_pods
        desired = [child for each in (*by_kind.values(), downloads) for child in each.values()]
        try:
            children = context.apply_children(desired, check=False)
        except Cancelled:  # a child has changed since it was read, and a Deployment's status may never stop changing
            self._send(seen.key, _template_updates(snapshot, plan, context))
            raise
        self._rejections[seen.key] = _rejections(children)
        earlier = self._failed.get(seen.key)
        failure = self._send(seen.key, [*unsaved, *self._other_writes(snapshot, plan, context)])

        absent = [(kind, name) for kind, name in new if children.get(kind, name) is None]
        self._report_created(seen, [child for child in new if child not in absent])
        other = problems.of_failed_write(failure.write) if failure else None
        problem = combine([plan.problem, _write_problem(children, absent, job), other])
        is_done = not (children.failed_writes or absent or failure)
        self._report(replace(snapshot, problem=problem), context, is_done=is_done)
        if failure is not None and failure is not earlier:
            raise failure.write.error.with_traceback(None)  # raise the error, so that it is logged and counted
        retry = max(0.0, failure.due - self._clock.now()) if failure else None
        timers = [plan.requeue_after, snapshot.replacements.requeue_after, recheck, retry]
        timers.append(self.sites.warnings.requeue_after(seen.key) if self.sites else None)
        timers += [snapshot.observed.evictions.requeue_after(), lost_pods.requeue_after(snapshot)]
        waits = [wait for wait in timers if wait is not None]
        return Result(requeue_after=min(waits)) if waits else None

    def while_paused(self, obj: dict[str, Any], context: Context) -> None:
        """Report in the status that a job is paused."""
        seen, now = Object.from_dict(obj), rfc3339(time.time())
        is_reconciled = (seen.get("status") or {}).get("observedGeneration") == seen.generation
        # The workers keep running during a pause. If a local controller restarts meanwhile, it needs the job again, so
        # we keep sending the job to its nodes. But an edit made during the pause must not reach the nodes, so the job
        # is sent only if its current generation has already been reconciled.
        if is_reconciled and isinstance(found := self._snapshot(seen, now, context), JobSnapshot):
            snapshot = lost_pods.set_aside(take_over(found))
            nodes = edge_nodes(rollouts.as_recorded(snapshot) if self.sites else snapshot)
            self._sink.claim(Key.of(seen), dict.fromkeys(nodes, (edge_object(seen),)))
        pause = self._lifecycle.pause
        update_status(context, self._recorder, seen, lambda stored: pause(stored.get("conditions") or (), now))
        self._pause_sites(seen, context)

    def forget(self, key: ObjectKey) -> None:
        """Drop the state kept for a deleted job, and withdraw the job from the edge nodes."""
        self._ended.pop(key, None)
        self._terminating.pop(key, None)
        self._unaccepted.pop(key, None)
        self._rejections.pop(key, None)
        self._evictions.pop(key, None)
        self._failed.pop(key, None)
        self._backoff.forget(key)
        if self.sites is not None:
            self.sites.warnings.forget(key)
        self._sink.claim(Key(self._kind.name.lower(), key.namespace, key.name), {})

    def event_delay(self, key: ObjectKey, event: Event) -> float:
        """Return the seconds by which the reconcile of a job may be delayed after an event."""
        job = self.by_job.jobs.get(key)
        has_starting_worker = partial(self.by_job.has_starting_worker, key)
        return 0.0 if job is None else batching.event_delay(event, job, self._lifecycle, has_starting_worker)

    def _snapshot(self, seen: Object, now: str, context: Context) -> JobSnapshot | Problem:
        """Return what is known about a job, or a Problem if the job cannot be decoded or is too large to expand."""
        job = read_job(seen, self._kind.spec)
        if isinstance(job, Problem):
            return job
        options, workers = self._options, self._kind.workers(job, self._options)
        observed = self._observe(job, workers, now, context)
        if self.sites is not None:
            observed = self.sites.observe(observed, job.object, (worker.model for worker in workers), context)
        found = resolve(
            [*inputs_of(workers), *earlier_secrets(observed)],
            lambda kind, name: context.lister(kind).get(ObjectKey(job.namespace, name)),
            options.host_paths,
        )
        if too_large := check_size(workers, found):
            return too_large
        workloads = workloads_of(job, workers, self._lifecycle.workload_kind)
        cached_for = job.namespace if options.host_paths.allowed else None
        found = replace(found, downloader=Downloader(options.downloader_image, cached_for))
        snapshot = with_inputs(
            JobSnapshot(
                job,
                workloads,
                found,
                observed,
                now,
                workload_kind=self._lifecycle.workload_kind,
                reserved_accounts=options.reserved_accounts,
            )
        )
        if snapshot.problem is not None:
            return snapshot.problem
        forbidden = check_access(job, workers, options.host_paths, options.reserved_accounts)
        return replace(snapshot, problem=forbidden or self._kind.check(job) or check(job, snapshot.workloads))

    def _observe(self, job: Job[S], workers: Sequence[Worker], now: str, context: Context) -> Observed:
        key, is_service = job.object.key, self._lifecycle.workload_kind == DEPLOYMENT
        # The cache is read twice here: first for the job's pods, and then for the job's children. The order matters if
        # a pod reaches the cache between the two reads. With this order, the pod is missing from `Observed.known`,
        # which comes from the first read. Before any worker is started, `_confirm` lists the pods on the API server. It
        # sees a pod that is not in `Observed.known`, and cancels the reconcile.
        pods = self.by_job.find(POD, key)
        kinds = [POD, SERVICE, *([DEPLOYMENT] if is_service else [])]
        kinds += [AUTOSCALER] if is_service and context.serves(AUTOSCALER) else []
        owned = {kind: {child.name: child for child in context.children(kind) if is_for(child, job)} for kind in kinds}
        taken = {
            (kind, name): other
            for kind, name in child_names(job, workers, self._lifecycle.workload_kind)
            if kind in owned and name not in owned[kind]
            if (other := context.lister(kind).get(ObjectKey(job.namespace, name))) is not None
        }
        known, seconds = self._ended.get(key, {}), unix_time(now, 0.0)
        self._ended[key] = {pod.uid: known.get(pod.uid, seconds) for pod in owned[POD].values() if not may_run(pod)}
        downloads = {name: pod for name, pod in owned[POD].items() if is_download_pod(pod, job.kind)}
        owned[POD] = {name: pod for name, pod in owned[POD].items() if name not in downloads}
        of_workers = [pod for pod in pods if not is_download_pod(pod, job.kind)]
        own = [pod for pod in of_workers if is_for(pod, job)]
        return Observed(
            owned,
            taken,
            download_pods=downloads,
            pods=own,
            earlier=[pod for pod in of_workers if not is_for(pod, job) and may_run(pod)],
            known=frozenset(pod.uid for pod in pods),
            ended=self._ended[key],
            terminating=self._time(self._terminating, key, (pod for pod in of_workers if pod.deletion_timestamp)),
            evictions=self._count_evictions(job, own),
            unaccepted=self._time(self._unaccepted, key, filter(is_unaccepted, pods) if self.sites else ()),
            rejections=self._rejections.get(key, {}),
        )

    def _time(
        self, seen: dict[ObjectKey, dict[str, float]], job: ObjectKey, pods: Iterable[Object]
    ) -> dict[str, float]:
        """Return the seconds for which each of the pods has been in some state, by UID.

        :param seen: remembers since when each pod of each job has been in that state.
        """
        known, now = seen.get(job, {}), self._clock.now()
        seen[job] = {pod.uid: known.get(pod.uid, now) for pod in pods}
        return {uid: now - since for uid, since in seen[job].items()}

    def _roll_out(self, snapshot: JobSnapshot, context: Context) -> tuple[JobSnapshot, list[_Write], float | None]:
        """Return the snapshot with the templates that the workers should have now, and what has to be tried again.

        The second result has the write of a record if that write has failed. The third result is the number of seconds
        until a failed dry run must be repeated, if the job has no sites.
        """
        if snapshot.problem is not None:
            self._pause_sites(snapshot.job.object, context)
            return snapshot, [], None
        dry_run = partial(_dry_run, context)
        if self.sites is None:
            snapshot, unchecked = preparation.with_admitted_cache(snapshot, dry_run)
            return snapshot, [], unchecked.retry_after
        snapshot, failed = self.sites.roll_out(snapshot, dry_run, context)
        unsaved = [] if failed is None else [_Write("update", failed.kind, failed.key, partial(_fail, failed.error))]
        return snapshot, unsaved, None

    def _pause_sites(self, job: Object, context: Context) -> None:
        if self.sites is not None:
            self.sites.pause(job, context)

    def _count_evictions(self, job: Job[S], pods: Sequence[Object]) -> Evictions:
        """Update the job's evictions, and record an event for each new eviction, because the evicted pod is deleted."""
        before = self._evictions.get(job.object.key, Evictions())
        after = self._evictions[job.object.key] = before.after(pods, job.kind, self._clock.now())
        for slot, eviction in after.latest.items():
            if eviction is not before.latest.get(slot):
                self._recorder.event(job.object, "Warning", eviction.problem.reason, eviction.problem.message)
        return after

    def _confirm(self, snapshot: JobSnapshot, context: Context, *, starts_workers: bool) -> None:
        """Compare the cached job and pods with the API server, and raise Cancelled if the caches are stale.

        With a stale cache, we could start a worker for a job that has been deleted, or while an old worker still runs.
        """
        job, phase = snapshot.job, self._lifecycle.phase
        try:
            live = context.client.resource(self._kind.resource).get(job.object.key)
        except NotFoundError:
            raise Cancelled("the job has been deleted") from None
        conditions = (live.to_dict().get("status") or {}).get("conditions") or ()
        is_same = (live.uid, live.generation, live.deletion_timestamp) == (job.uid, job.generation, None)
        if not is_same or phase(conditions) != phase(job.conditions):
            raise Cancelled("the job has changed")
        if starts_workers:
            selector = f"{labels.name_label(job.kind)}={job.name}"
            pods = context.client.resource(POD).list(namespace=job.namespace, label_selector=selector).items
            if any(pod.uid not in snapshot.observed.known and may_run(pod) for pod in pods):
                raise Cancelled("the cache lacks a pod of the job")

    def _other_writes(self, snapshot: JobSnapshot, plan: Plan, context: Context) -> list[_Write]:
        """Return the writes that `apply_children` cannot make."""
        job, resource, writes = snapshot.job, context.client.resource, []
        if plan.model_status is not None:
            send = partial(resource(MODEL).patch, *plan.model_status, subresource="status")
            writes.append(_Write("update", MODEL.kind, plan.model_status[0], send))
        if plan.is_expired:
            key = job.object.key
            return [_Write("delete", job.kind, key, partial(resource(self._kind.resource).delete, key, uid=job.uid))]
        for record in obsolete_records(snapshot):
            delete = partial(resource(REVISION).delete, record.key, uid=record.uid)
            writes.append(_Write("delete", REVISION.kind, record.key, delete))
        for live, changed in holds.held(snapshot):
            if plan.children.get(DEPLOYMENT, {}).get(live.name, live) is live:  # otherwise the plan includes the hold
                hold = partial(_patch_if_unchanged, context, live, changed)
                writes.append(_Write("update", DEPLOYMENT.kind, live.key, hold))
        for pod, patch in pod_upkeep.patches(snapshot):
            writes.append(_Write("update", POD.kind, pod.key, partial(resource(POD).patch, pod.key, patch)))
        for pod in pod_upkeep.evicted_pods_to_delete(snapshot):
            writes.append(_Write("delete", POD.kind, pod.key, partial(resource(POD).delete, pod.key, uid=pod.uid)))
        return writes

    def _send(self, job: ObjectKey, writes: Sequence[_Write]) -> _Failure | None:
        """Send the writes of a job, and return the first failure, if any.

        After a failure, no write is retried until the backoff has elapsed, even if events cause more reconciles.
        """
        last, errors = self._failed.get(job), []
        if last is not None and self._clock.now() < last.due and writes:
            return last
        for write in writes:
            try:
                # NotFoundError and ConflictError mean that the object was deleted or changed. They can be ignored,
                # because the watch event for that change triggers another reconcile.
                with suppress(NotFoundError, ConflictError):
                    write.send()
            except InformersError as error:
                errors.append((write, error))
        if not errors:
            self._failed.pop(job, None)
            self._backoff.forget(job)
            return None
        # The error message is shown in the job's status, and may contain a request ID that differs each time. If the
        # previous attempt failed with the same type of error, keep reporting the previous error, so that the status
        # does not change with every retry.
        write, first = errors[0]
        reported = last.write.error if last is not None and type(last.write.error) is type(first) else first
        failed = FailedWrite(write.verb, write.kind, write.key, reported, persistent=last is not None)
        self._failed[job] = _Failure(failed, self._clock.now() + self._backoff.when(job))
        return self._failed[job]

    def _report(self, snapshot: JobSnapshot, context: Context, *, is_done: bool) -> None:
        job, lifecycle = snapshot.job, self._lifecycle

        def status(stored: Mapping[str, Any]) -> StatusChange:
            conditions = stored.get("conditions") or ()
            if lifecycle.phase(conditions) != lifecycle.phase(job.conditions):
                return StatusChange(conditions=conditions)
            change = lifecycle.status(replace(snapshot, job=replace(job, status=stored)))
            return change if is_done else change.without("observedGeneration")

        update_status(context, self._recorder, job.object, status)

    def _report_invalid(self, seen: Object, problem: Problem, now: str, context: Context) -> None:
        def status(stored: Mapping[str, Any]) -> StatusChange:
            conditions, events = self._lifecycle.reject(stored.get("conditions") or (), problem, now)
            fields = {"observedGeneration": seen.generation, **problem_fields(problem)}
            return StatusChange(fields, conditions, events, verdicts.blocked_by(problem))

        update_status(context, self._recorder, seen, status)

    def _report_created(self, seen: Object, created: Sequence[tuple[GroupVersionKind, str]]) -> None:
        if names := [f"{kind.kind} {name}" for kind, name in created]:
            more = f" and {len(names) - _NAMES_PER_EVENT} more" if len(names) > _NAMES_PER_EVENT else ""
            self._recorder.event(
                seen, "Normal", "SuccessfulCreate", f"Created {', '.join(names[:_NAMES_PER_EVENT])}{more}"
            )


def _rejections(children: Children) -> dict[str, Problem]:
    found = {write.key.name: problems.of_failed_write(write) for write in children.failed_writes}
    return {name: problem for name, problem in found.items() if problem and problem.reason == problems.REJECTED}


def _fail(error: Exception) -> None:
    raise error


def _template_updates(snapshot: JobSnapshot, plan: Plan, context: Context) -> list[_Write]:
    """Return a write for each Deployment that the plan changes. These writes do not conflict with a new status."""
    planned = plan.children.get(DEPLOYMENT, {})
    return [
        _Write("update", DEPLOYMENT.kind, live.key, partial(_patch_if_unchanged, context, live, planned[name]))
        for name, live in snapshot.observed.of(DEPLOYMENT).items()
        if planned.get(name, live) is not live and not is_paused(live)
    ]


def _patch_if_unchanged(context: Context, deployment: Object, changed: Mapping[str, Any]) -> None:
    """Send a JSON patch that tests the Deployment's UID and generation. Do nothing if the Deployment has changed.

    The server answers with 422 both if such a test fails and if an admission policy denies the patch.
    """
    resource = context.client.resource(DEPLOYMENT)
    try:
        resource.patch(deployment.key, [*deployments.json_patch(deployment, changed)], type="json")
    except InvalidError:
        live = resource.get(deployment.key)
        if (live.uid, live.generation) == (deployment.uid, deployment.generation):
            raise


def _dry_run(context: Context, pod: Mapping[str, Any]) -> Problem | None:
    """Return why the API server would not create a pod, or None if it would create the pod."""
    try:
        context.client.resource(POD).create(pod, dry_run=True)
    except ApiError as error:
        return Problem(problems.REJECTED if problems.is_rejection(error) else problems.SERVER_ERROR, error.message)
    return None


def _write_problem(children: Children, absent: Sequence[tuple[GroupVersionKind, str]], job: Job[Any]) -> Problem | None:
    """Return the problem to report if some of the desired children could not be written or do not exist."""
    if children.failed_writes or not absent:
        return combine(map(problems.of_failed_write, children.failed_writes))
    names = ", ".join(f"{kind.kind} {name}" for kind, name in absent)
    return Problem(
        problems.REJECTED,
        f"{names} had to be created again and again, and has to wait: check whether an admission webhook has removed "
        f"or changed the labels {labels.prefix(job.kind)}*",
    )
