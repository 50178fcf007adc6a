"""The controller of Models and Datasets, which reports in their status whether jobs can use them.

The controller of a job also checks the job's Models and Datasets, but only when it starts the job's workers. The
controller in this module reports a problem earlier, as soon as the Model or Dataset is created.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Literal

from informers import GroupVersionKind, InvalidError, Object, ObjectKey
from informers.kinds import SECRET
from pysedna.controller import Context, Controller, Manager, Result, Watch, named_by, rfc3339
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import resolve, storage_of
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.jobs.reconcile.conditions import (
    PAUSE,
    READY,
    StatusChange,
    StatusEvent,
    find,
    set_condition,
    update_status,
)
from pysedna.sedna.jobs.reconcile.job_kind import JobOptions


@dataclass(frozen=True, slots=True)
class Readiness:
    """Whether jobs can use a Model or Dataset.

    `status`, `reason` and `message` go into the condition Ready, and `fields` holds other status fields to write.
    `requeue_after` is the number of seconds until the object must be checked again.
    """

    status: bool | Literal["Unknown"]
    reason: str
    message: str
    fields: Mapping[str, Any] = field(default_factory=dict)
    requeue_after: float | None = None


USABLE = Readiness(True, "Usable", "jobs can refer to it; whether the file exists is not checked")

Check = Callable[[Object, Mapping[str, Any]], Readiness]
"""A function that returns the Readiness of a Model or Dataset, given the object and its latest status.

The function is called only if the object's URL and Secret are valid.
"""


def add_reference_controller(
    manager: Manager,
    kind: GroupVersionKind,
    reference: Callable[[str], Input],
    check: Check = lambda obj, stored: USABLE,
    *,
    options: JobOptions | None,
) -> Controller:
    """Add the controller of Models or Datasets to a manager.

    :param reference: a function that takes the name of a Model or Dataset, and returns an Input that refers to it.
    """
    recorder = manager.recorder(f"{kind[1].lower()}-controller")
    host_paths = (options or JobOptions()).host_paths

    def reconcile(obj: dict[str, Any], context: Context) -> Result | None:
        seen = Object.from_dict(obj)
        inputs = [reference(seen.name)]
        found = resolve(inputs, lambda of, name: context.lister(of).get(ObjectKey(seen.namespace, name)), host_paths)
        used = storage_of(inputs, found)
        problem, now = used if isinstance(used, Problem) else None, rfc3339(time.time())

        def judge(stored: Mapping[str, Any]) -> Readiness:
            return check(seen, stored) if problem is None else Readiness(False, problem.reason, problem.message)

        try:
            update_status(context, recorder, seen, lambda stored: status(seen, stored, judge(stored), now))
        except InvalidError:
            # The status is invalid if the cluster has upstream Sedna's Dataset CRD, which requires a number of samples.
            # Adding that number would not help, because the CRD has no field for conditions, so the API server would
            # drop them. An event is the only way left to report the problem.
            if problem is not None:
                recorder.event(seen, "Warning", problem.reason, problem.message)
            return None
        requeue_after = judge(seen.get("status") or {}).requeue_after
        return None if requeue_after is None else Result(requeue_after=requeue_after)

    def while_paused(obj: dict[str, Any], context: Context) -> None:
        seen, now = Object.from_dict(obj), rfc3339(time.time())
        unknown = Readiness("Unknown", PAUSE.reason, PAUSE.message)
        with suppress(InvalidError):  # Sedna's own CRD may reject the status; see `reconcile`
            update_status(context, recorder, seen, lambda stored: status(seen, stored, unknown, now))

    secrets = Watch(SECRET, named_by("spec.credentialName"), metadata_only=True)
    return manager.reconciler(
        kind, reconcile, name=kind[1].lower(), report_status=False, while_paused=while_paused, watches=[secrets]
    )


def status(seen: Object, stored: Mapping[str, Any], ready: Readiness, now: str) -> StatusChange:
    """Return the status change that sets the condition Ready, with an event if there is a new problem."""
    before = stored.get("conditions") or ()
    reason, message = ready.reason, ready.message
    conditions = set_condition(
        before, READY, ready.status, now=now, reason=reason, message=message, observed_generation=seen.generation
    )
    previous = find(before, READY) or {}
    is_new = ready.status is False and (previous.get("reason"), previous.get("message")) != (reason, message)
    return StatusChange(ready.fields, conditions, [StatusEvent("Warning", reason, message)] if is_new else [])
