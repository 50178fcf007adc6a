"""The step of a job's reconcile that carries a `Decision` out. A write that fails does not hold up the other writes."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Literal, NamedTuple

from informers import ConflictError, GroupVersionKind, InformersError, InvalidError, NotFoundError, Object, ObjectKey
from informers.kinds import DEPLOYMENT, POD
from pysedna.controller import Cancelled, Children, Context, FailedWrite, is_paused
from pysedna.sedna.api.common import MODEL
from pysedna.sedna.jobs.children import deployments, labels, problems
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import may_run
from pysedna.sedna.jobs.children.problems import Problem, combine
from pysedna.sedna.jobs.reconcile import deployment_holds, pod_upkeep
from pysedna.sedna.jobs.reconcile.decision import Decision
from pysedna.sedna.jobs.reconcile.job_kind import JobKind
from pysedna.sedna.jobs.reconcile.lifecycle import Plan
from pysedna.sedna.jobs.reconcile.memory import Backoff, JobMemory
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot
from pysedna.sedna.jobs.reconcile.site_records import obsolete_records
from pysedna.sedna.jobs.rollouts.records import REVISION
from workqueue import Clock

FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS = 1.0, 60.0


class _Write(NamedTuple):
    """A request that does not go through `apply_children`."""

    verb: Literal["update", "delete"]
    kind: str
    key: ObjectKey
    send: Callable[[], object]


@dataclass(frozen=True, slots=True)
class Outcome:
    """What has become of a decision.

    :param created: the kind and name of each new child.
    :param problem: why a worker cannot be created or replaced, according to the plan or to the API server.
    :param is_done: all writes have succeeded.
    :param errors: the errors of the writes outside `apply_children` that have failed in this reconcile.
    :param waits: the seconds until each failed write is sent again.
    """

    created: Sequence[tuple[GroupVersionKind, str]]
    problem: Problem | None
    is_done: bool
    errors: Sequence[Exception]
    waits: Sequence[float]


class Writer:
    """Sends the writes for the jobs of one kind."""

    def __init__(self, kind: JobKind[Any], clock: Clock) -> None:
        self._kind, self._lifecycle, self._clock = kind, kind.lifecycle, clock

    def carry_out(self, decision: Decision, memory: JobMemory, context: Context) -> Outcome:
        """Send the writes of a decision. Raise Cancelled if the decision has come from stale caches."""
        snapshot, plan = decision.snapshot, decision.plan
        if decision.needs_current_caches:
            self.confirm(snapshot, context, starts_workers=any(kind in (POD, DEPLOYMENT) for kind, _ in decision.new))
        try:
            children = context.apply_children(decision.desired, check=False)
        except Cancelled:  # a child has changed since it was read, and a Deployment's status may never stop changing
            self._send(_template_updates(snapshot, plan, context), memory)
            raise
        memory.rejections = _rejections(children)
        writes = self._other_writes(snapshot, plan, context)
        if (unsaved := decision.unsaved) is not None:  # this write has failed already, and only needs a backoff
            writes.insert(0, _Write("update", unsaved.kind, unsaved.key, partial(_fail, unsaved.error)))
        errors = self._send(writes, memory)

        absent = [(kind, name) for kind, name in decision.new if children.get(kind, name) is None]
        failed = [problems.of_failed_write(backoff.write) for backoff in memory.backoffs.values()]
        return Outcome(
            created=[child for child in decision.new if child not in absent],
            problem=combine([plan.problem, _write_problem(children, absent, snapshot.job), *failed[:1]]),
            is_done=not (children.failed_writes or absent or failed),
            errors=errors,
            waits=[max(0.0, backoff.due - self._clock.now()) for backoff in memory.backoffs.values()],
        )

    def confirm(self, snapshot: JobSnapshot, context: Context, *, starts_workers: bool = False) -> None:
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
        for live, changed in deployment_holds.held(snapshot):
            if plan.children.get(DEPLOYMENT, {}).get(live.name, live) is live:  # otherwise the plan includes the hold
                hold = partial(_patch_if_unchanged, context, live, changed)
                writes.append(_Write("update", DEPLOYMENT.kind, live.key, hold))
        for pod, patch in pod_upkeep.patches(snapshot):
            writes.append(_Write("update", POD.kind, pod.key, partial(resource(POD).patch, pod.key, patch)))
        for pod in pod_upkeep.evicted_pods_to_delete(snapshot):
            writes.append(_Write("delete", POD.kind, pod.key, partial(resource(POD).delete, pod.key, uid=pod.uid)))
        return writes

    def _send(self, writes: Sequence[_Write], memory: JobMemory) -> list[Exception]:
        """Send the writes that are not in backoff, and return their errors. Events do not shorten a backoff."""
        earlier, memory.backoffs, errors = memory.backoffs, {}, list[Exception]()
        for verb, kind, key, send in writes:
            if (last := earlier.get((verb, kind, key))) is not None and self._clock.now() < last.due:
                memory.backoffs[verb, kind, key] = last
                continue
            try:
                # The object was deleted or changed, and the watch event for that change triggers another reconcile.
                with suppress(NotFoundError, ConflictError):
                    send()
            except InformersError as error:
                errors.append(error.with_traceback(None))
                # The job's status shows the error, whose text may differ on each retry (a request ID, for example).
                # Keep showing the first error of this type, so that a retry does not cause a status update.
                shown = last.write.error if last is not None and type(last.write.error) is type(error) else error
                delay = FIRST_RETRY_SECONDS if last is None else min(2 * last.delay, LONGEST_RETRY_SECONDS)
                failed = FailedWrite(verb, kind, key, shown, persistent=last is not None)
                memory.backoffs[verb, kind, key] = Backoff(failed, delay, self._clock.now() + delay)
        return errors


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
