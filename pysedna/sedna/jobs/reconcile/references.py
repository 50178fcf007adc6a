"""What the controllers of Models and of Datasets share: each reports in the status whether jobs can use an object.

The controller of a job also checks the job's Models and Datasets, but only when it starts the job's workers. These
two controllers report a problem earlier, as soon as the Model or Dataset is created.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from informers import GroupVersionKind, InvalidError, Object, ObjectKey
from informers.kinds import SECRET
from pysedna.controller import Context, Manager, Watch, named_by, rfc3339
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
PAUSED = Readiness("Unknown", PAUSE.reason, PAUSE.message)


class ReferenceReporter:
    """Checks the URL and the Secret of Models or Datasets, and writes their status.

    The controller must have the watch `secrets`, which reconciles an object when its Secret changes.
    """

    def __init__(self, manager: Manager, kind: GroupVersionKind, options: JobOptions | None) -> None:
        self._recorder = manager.recorder(f"{kind.kind.lower()}-controller")
        self._host_paths = (options or JobOptions()).host_paths
        self.secrets = Watch(SECRET, named_by("spec.credentialName"), metadata_only=True)

    def problem(self, seen: Object, reference: Input, context: Context) -> Problem | None:
        """Return why no worker can use an object. `reference` is an Input that refers to the object."""

        def look_up(kind: GroupVersionKind, name: str) -> Object | None:
            return context.lister(kind).get(ObjectKey(seen.namespace, name))

        used = storage_of([reference], resolve([reference], look_up, self._host_paths))
        return used if isinstance(used, Problem) else None

    def report(
        self,
        seen: Object,
        problem: Problem | None,
        context: Context,
        compute: Callable[[Mapping[str, Any], str], StatusChange],
    ) -> bool:
        """Write the status that `compute` returns for the latest status and the time. Return False if it is invalid."""
        now = rfc3339(time.time())
        try:
            update_status(context, self._recorder, seen, lambda stored: compute(stored, now))
        except InvalidError:
            # The status is invalid if the cluster has upstream Sedna's Dataset CRD, which requires a number of samples.
            # Adding that number would not help, because the CRD has no field for conditions, so the API server would
            # drop them. An event is the only way left to report the problem.
            if problem is not None:
                self._recorder.event(seen, "Warning", problem.reason, problem.message)
            return False
        return True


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
