"""Executes the actions of a reconcile, and remembers which have failed.

A failed write does not stop the others, unless it took long. An object that is gone or has changed is not a failure:
the caches will show it, and the next reconcile decides again. All other errors are retried with backoff
and reported in the conditions of the job.

A write that failed waits for 1 s, and twice as long after each further failure, up to a minute. Events do not shorten
that wait: they run the job, and the reconcile skips the writes that still wait. So the number of attempts depends on
time alone, however many events arrive, even if our own writes cause them. A new generation of the job has no failures
yet and is tried at once.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, TypeAlias

from informers import Client, Object, ObjectKey, Resource
from informers.errors import (
    AlreadyExistsError,
    ApiError,
    BadRequestError,
    ConflictError,
    ForbiddenError,
    InformersError,
    InvalidError,
    KindNotFoundError,
    NotFoundError,
)
from informers.kinds import AUTOSCALER, GroupVersionKind
from pysedna.controller import EventRecorder
from pysedna.sedna.jobs.children import labels, problems
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.problems import SERVER_ERROR, Problem
from pysedna.sedna.jobs.reconcile.diff import Action, Create, Delete, Patch, Replace, key_of
from pysedna.sedna.jobs.reconcile.observed import name_taken
from workqueue import Clock
from workqueue.rate_limiters import exponential_delay

FIRST_DELAY = 1.0
MAX_DELAY = 60.0

Write: TypeAlias = tuple[str, GroupVersionKind, str]
"""What is done, and the kind and name of the object that it is done to."""

STATUS: Write = ("Status", GroupVersionKind("", ""), "")
"""The write of the job's own status."""
# Seconds. After a failure that took longer, the other actions wait too. They would probably time out one by one,
# while the status says nothing and other jobs wait for this thread.
SLOW = 1.0
_NAMES_PER_EVENT = 10


def write_of(action: Action) -> Write:
    """The write that an action makes; the same for each attempt at it."""
    return type(action).__name__, action.kind, key_of(action).name


@dataclass(frozen=True, slots=True)
class _Failure:
    """The write waits for `delay` seconds, until the clock says `due`.

    `tried` is the time of the last attempt. `problem`: what the status says about it.
    """

    delay: float
    due: float
    tried: float
    problem: Problem | None


_NONE = _Failure(0.0, -math.inf, -math.inf, None)


class FailedWrites:
    """The writes that have failed for one generation of a job."""

    def __init__(self, version: tuple[str, int], clock: Clock) -> None:
        self.version = version
        self.clock = clock
        self._failures: dict[Write, _Failure] = {}

    def may_try(self, write: Write) -> bool:
        """Whether this write has not failed, or has waited long enough."""
        return self._last(write).due <= self.clock.now()

    def due(self, actions: Iterable[Action]) -> list[Action]:
        """The actions that may be tried now; those that have failed most often or most recently come last."""

        def order(action: Action) -> tuple[float, float]:
            last = self._last(write_of(action))
            return last.delay, last.tried

        return sorted((action for action in actions if self.may_try(write_of(action))), key=order)

    def record_failures(
        self, problems: Mapping[Write, Problem | None], *, slow: bool = False, untried: Iterable[Write] = ()
    ) -> None:
        """Record the failed writes of one reconcile, with what the status may say about them.

        Writes that fail together are retried together. `slow`: the last one took long, and the `untried` ones wait as
        long as that one. If they time out too, the wait goes on growing, so that many workers do not keep a thread busy
        by timing out one after the other.

        A server error is reported when the next attempt fails too, or at once if the attempt was slow. A message that
        differs from the last one only in words with digits (a request id, a time, a count) is not new, and the last
        one stays.
        """
        now = due = self.clock.now()
        delay = 0.0
        for write, problem in problems.items():
            last = self._last(write)
            delay = exponential_delay(last.delay, 1, MAX_DELAY) or FIRST_DELAY
            due = now + delay
            if _gist(last.problem) == _gist(problem):
                problem = last.problem
            elif problem is not None and problem.reason == SERVER_ERROR and last.delay == 0.0 and not slow:
                problem = None
            self._failures[write] = _Failure(delay, due, now, problem)
        for write in untried:
            last = self._last(write)
            self._failures[write] = replace(last, delay=max(last.delay, delay), due=due)

    def record_success(self, write: Write) -> None:
        """The write was made."""
        self._failures.pop(write, None)

    def retry_after(self, writes: Iterable[Write]) -> float | None:
        """Seconds until the first of these writes may be retried; None if none of them has failed."""
        due = [self._failures[write].due for write in writes if write in self._failures]
        return max(0.0, min(due) - self.clock.now()) if due else None

    def problems(self, writes: Iterable[Write]) -> list[Problem]:
        """What the status says about the failed ones among these writes."""
        failures = [self._failures[write] for write in writes if write in self._failures]
        return [failure.problem for failure in failures if failure.problem is not None]

    def _last(self, write: Write) -> _Failure:
        return self._failures.get(write, _NONE)


class FailureMemory:
    """The failed writes of one controller's jobs, kept for as long as a job exists.

    Safe for several threads as long as no two work on one job at once.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._jobs: dict[ObjectKey, FailedWrites] = {}

    def of(self, job: Object) -> FailedWrites:
        """The failed writes of this generation of the job."""
        version = (job.uid, job.generation)
        known = self._jobs.get(job.key)
        if known is None or known.version != version:
            known = self._jobs[job.key] = FailedWrites(version, self._clock)
        return known

    def forget(self, key: ObjectKey) -> None:
        """The job does not exist any more."""
        self._jobs.pop(key, None)


def _gist(problem: Problem | None) -> tuple[str, list[str]] | None:
    """The reason and the words without digits. A server may quote a whole spec, so this takes linear time."""
    if problem is None:
        return None
    return problem.reason, [word for word in problem.message.split() if not re.search(r"\d", word)]


@dataclass(slots=True)
class ExecutionResult:
    """The result of the actions. `behind`: the caches lack recent changes, so the job must be run again."""

    done: list[Action] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)
    failures: list[Exception] = field(default_factory=list)
    behind: bool = False


def execute(
    actions: Sequence[Action],
    failed: FailedWrites,
    *,
    client: Client,
    recorder: EventRecorder,
    job: Job[Any],
) -> ExecutionResult:
    """Do the actions in order, record in `failed` which of them have failed, and record events for the others.

    Raises only the errors that say that this reconcile may no longer act.
    """
    outcome = ExecutionResult()
    try:
        _act_in_order(actions, failed, client, job, outcome)
    finally:
        for reason, message in events_of(outcome.done):
            recorder.event(job.object, "Normal", reason, message)
    return outcome


def events_of(done: Iterable[Action]) -> list[tuple[str, str]]:
    """The reason and message of the events for these actions. Actions with the same verb and cause share one."""
    groups: dict[tuple[str, str], list[str]] = {}
    for action in done:
        why = "" if isinstance(action, Create) else f": {action.why}"
        groups.setdefault((_VERBS[type(action)], why), []).append(f"{action.kind[1]} {key_of(action).name}")
    events = []
    for (verb, why), names in groups.items():
        more = f" and {len(names) - _NAMES_PER_EVENT} more" if len(names) > _NAMES_PER_EVENT else ""
        events.append((f"Successful{verb}", f"{verb}d {', '.join(names[:_NAMES_PER_EVENT])}{more}{why}"))
    return events


def _act_in_order(
    actions: Sequence[Action], failed: FailedWrites, client: Client, job: Job[Any], outcome: ExecutionResult
) -> None:
    failures: dict[Write, Problem | None] = {}
    slow = False
    left = list(actions)
    while left and not slow:
        action = left.pop(0)
        if outcome.behind and isinstance(action, Create):
            continue  # the child may exist already; the next reconcile, with a newer cache, will know
        began = failed.clock.now()
        try:
            _act(action, client.resource(action.kind), job, outcome)
        except InformersError as error:
            if _is_failure(action, error, outcome):
                failures[write_of(action)] = _problem(action, error)
                slow = failed.clock.now() - began > SLOW
        else:
            failed.record_success(write_of(action))
    failed.record_failures(failures, slow=slow, untried=map(write_of, left))


_VERBS: Mapping[type, str] = {Create: "Create", Replace: "Update", Patch: "Update", Delete: "Delete"}


def _act(action: Action, resource: Resource, job: Job[Any], outcome: ExecutionResult) -> None:
    """Do one action, and add it to `outcome.done` unless the child to create exists already."""
    if isinstance(action, Create):
        try:
            live = resource.create(action.manifest)
        except AlreadyExistsError:
            _already_exists(action, resource, job, outcome)
            return
        _expect_labels(action.manifest, live, job)
    elif isinstance(action, Replace):
        _expect_labels(action.manifest, resource.replace(action.manifest), job)
    elif isinstance(action, Patch):
        resource.patch(action.key, action.patch, subresource=action.subresource)
    else:
        resource.delete(action.key, uid=action.uid)
    outcome.done.append(action)


def _expect_labels(wanted: Mapping[str, Any], live: Mapping[str, Any], job: Job[Any]) -> None:
    """Raise InvalidError if the stored object lacks labels by which the next reconcile knows that it is up to date.

    That reconcile would replace the object, and so on without end. As a failure, it is retried with backoff and
    reported.
    """
    kept = _labels(live)
    lost = [
        key
        for key, value in _labels(wanted).items()
        if key.startswith(labels.prefix(job.kind)) and kept.get(key) != value
    ]
    if lost:
        raise InvalidError(
            f"the cluster has removed or changed the labels {', '.join(lost)}: check its admission webhooks"
        )


def _labels(manifest: Mapping[str, Any]) -> Mapping[str, Any]:
    """The labels of the pods, if the manifest has a template for them, or else its own."""
    template = (manifest.get("spec") or {}).get("template") or manifest
    return (template.get("metadata") or {}).get("labels") or {}


def _already_exists(action: Create, resource: Resource, job: Job[Any], outcome: ExecutionResult) -> None:
    """The name is taken: by a child of the job that the cache does not have yet, or by another object."""
    outcome.behind = True
    try:
        live = resource.get(key_of(action))
    except NotFoundError:
        return  # deleted meanwhile
    if live.controller is None or live.controller.uid != job.uid:
        outcome.problems.append(name_taken(action.kind, live, job))


def _is_failure(action: Action, error: InformersError, outcome: ExecutionResult) -> bool:
    """Whether the write has to be tried again. Otherwise the next reconcile decides again, with newer caches."""
    if isinstance(error, KindNotFoundError) and action.kind == AUTOSCALER:
        detail = f"cannot create {key_of(action).name}: the cluster does not serve {action.kind[0]}; remove hpa"
        outcome.problems.append(Problem(problems.AUTOSCALING_UNAVAILABLE, detail))
        return False
    if isinstance(error, NotFoundError | ConflictError) and not isinstance(action, Create):
        outcome.behind = True
        return False
    if not _is_terminating(error):
        outcome.failures.append(error)
    return True


def _problem(action: Action, error: InformersError) -> Problem | None:
    """What the status says about a failed write."""
    if _is_terminating(error):
        return None
    refused = isinstance(error, ForbiddenError | InvalidError | BadRequestError)
    detail = error.message if isinstance(error, ApiError) else str(error)
    return Problem(
        problems.REJECTED if refused else problems.SERVER_ERROR,
        f"cannot {_VERBS[type(action)].lower()} {action.kind[1]} {key_of(action).name}: {detail}",
    )


def _is_terminating(error: InformersError) -> bool:
    """Whether the namespace is being deleted. The job is deleted with it, so there is nothing to report."""
    return isinstance(error, ForbiddenError) and error.has_cause("NamespaceTerminating")
