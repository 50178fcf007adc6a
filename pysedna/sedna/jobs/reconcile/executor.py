"""Carries out what a reconcile does to the children of a job.

A failed write does not stop the others, unless it took long. An object that is gone or has changed is not a failure:
the caches will show it, and the next run decides again. All other errors are retried with backoff (see
`failed_writes`) and reported in the conditions of the job.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from informers import Client, Resource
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
from informers.kinds import AUTOSCALER
from pysedna.controller import EventRecorder
from pysedna.sedna.jobs.children import labels, problems
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.reconcile.actions import Action, Create, Delete, Patch, Replace, key_of
from pysedna.sedna.jobs.reconcile.failed_writes import FailedWrites, Write, write_of
from pysedna.sedna.jobs.reconcile.observed import name_taken

# Seconds. After a failure that took longer, the other actions wait too. They would probably time out one by one,
# while the status says nothing and other jobs wait for this thread.
SLOW = 1.0


@dataclass(slots=True)
class Outcome:
    """The result of the actions. `behind`: the caches lack recent changes, so the job must be run again."""

    problems: list[Problem] = field(default_factory=list)
    failures: list[Exception] = field(default_factory=list)
    behind: bool = False


def carry_out(
    actions: Sequence[Action],
    failed: FailedWrites,
    *,
    client: Client,
    recorder: EventRecorder,
    job: Job[Any],
) -> Outcome:
    """Do the actions in order and record in `failed` which of them have failed.

    Raises only the errors that say that this run may no longer act.
    """
    outcome = Outcome()
    failures: dict[Write, Problem | None] = {}
    slow = False
    left = list(actions)
    while left and not slow:
        action = left.pop(0)
        if outcome.behind and isinstance(action, Create):
            continue  # the child may exist already; the next run, with a newer cache, will know
        began = failed.clock.now()
        try:
            done = _act(action, client.resource(action.kind), job, outcome)
        except InformersError as error:
            if _is_failure(action, error, outcome):
                failures[write_of(action)] = _problem(action, error)
                slow = failed.clock.now() - began > SLOW
        else:
            failed.succeeded(write_of(action))
            if done:
                recorder.event(job.object, "Normal", "Successful" + _VERBS[type(action)], done)
    failed.failed(failures, slow=slow, untried=map(write_of, left))
    return outcome


_VERBS: Mapping[type, str] = {Create: "Create", Replace: "Update", Patch: "Update", Delete: "Delete"}


def _act(action: Action, resource: Resource, job: Job[Any], outcome: Outcome) -> str:
    """Do one action; returns the message of its event, empty if nothing was done."""
    key = key_of(action)
    what = f"{action.kind[1]} {key.name}"
    if isinstance(action, Create):
        try:
            live = resource.create(action.manifest)
        except AlreadyExistsError:
            _already_exists(action, resource, job, outcome)
            return ""
        _expect_labels(action.manifest, live, job)
        return f"Created {what}"
    if isinstance(action, Replace):
        _expect_labels(action.manifest, resource.replace(action.manifest), job)
        return f"Updated {what}: {action.why}"
    if isinstance(action, Patch):
        resource.patch(key, action.patch, subresource=action.subresource)
        return f"Updated {what}: {action.why}"
    resource.delete(key, uid=action.uid)
    return f"Deleted {what}: {action.why}"


def _expect_labels(wanted: Mapping[str, Any], live: Mapping[str, Any], job: Job[Any]) -> None:
    """Raise InvalidError if the stored object lacks labels by which the next run knows that it is up to date.

    That run would replace the object, and so on without end. As a failure, it is retried with backoff and reported.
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


def _already_exists(action: Create, resource: Resource, job: Job[Any], outcome: Outcome) -> None:
    """The name is taken: by a child of the job that the cache does not have yet, or by another object."""
    outcome.behind = True
    try:
        live = resource.get(key_of(action))
    except NotFoundError:
        return  # deleted meanwhile
    if live.controller is None or live.controller.uid != job.uid:
        outcome.problems.append(name_taken(action.kind, live, job))


def _is_failure(action: Action, error: InformersError, outcome: Outcome) -> bool:
    """Whether the write has to be tried again. Otherwise the next run decides again, with newer caches."""
    if isinstance(error, KindNotFoundError) and action.kind == AUTOSCALER:
        said = f"cannot create {key_of(action).name}: the cluster does not serve {action.kind[0]}; remove hpa"
        outcome.problems.append(Problem(problems.AUTOSCALING_UNAVAILABLE, said))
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
    said = error.message if isinstance(error, ApiError) else str(error)
    return Problem(
        problems.REJECTED if refused else problems.SERVER_ERROR,
        f"cannot {_VERBS[type(action)].lower()} {action.kind[1]} {key_of(action).name}: {said}",
    )


def _is_terminating(error: InformersError) -> bool:
    """Whether the namespace is being deleted. The job is deleted with it, so there is nothing to report."""
    return isinstance(error, ForbiddenError) and error.has_cause("NamespaceTerminating")
