"""The controller of Models and Datasets: says whether jobs can use them.

Jobs check the same when they start their workers. Here it is reported as soon as the object exists.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Literal

from informers import Lister, Object, ObjectKey
from informers.errors import InvalidError
from informers.kinds import SECRET, GroupVersionKind
from pysedna.controller import Context, Controller, EventRecorder, Manager, Result, Watch, rfc3339
from pysedna.sedna.edge.locations import HostPaths
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import resolve, storage_of
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.jobs.reconcile import indexes
from pysedna.sedna.jobs.reconcile.conditions import READY, StatusEvent, find, set_condition
from pysedna.sedna.jobs.reconcile.job_kind import JobOptions
from pysedna.sedna.jobs.reconcile.status import StatusChange, write_status


@dataclass(frozen=True, slots=True)
class Readiness:
    """The condition Ready, and other `fields` of the status. `requeue_after`: seconds until the next check."""

    status: bool | Literal["Unknown"]
    reason: str
    message: str
    fields: Mapping[str, Any] = field(default_factory=dict)
    requeue_after: float | None = None


USABLE = Readiness(True, "Usable", "jobs can refer to it; whether the file exists is not checked")

Check = Callable[[Object, Mapping[str, Any]], Readiness]
"""Judges an object whose URL and Secret are valid, given its latest status."""


def add_reference_controller(
    manager: Manager,
    kind: GroupVersionKind,
    reference: Callable[[str], Input],
    check: Check = lambda obj, stored: USABLE,
    *,
    options: JobOptions | None,
) -> Controller:
    """Add the controller of Models or Datasets to a manager. `reference`: how a worker refers to one of that name."""
    name, index = kind[1].lower(), indexes.name_index(kind[1])
    holders = manager.informers.informer(kind)
    holders.add_index(index, indexes.by_secret)
    secrets = manager.informers.informer(SECRET, metadata_only=True)
    reconciler = ReferenceReconciler(
        kind,
        reference,
        {kind: holders.lister, SECRET: secrets.lister},
        manager.recorder(f"{name}-controller"),
        check=check,
        host_paths=(options or JobOptions()).host_paths,
        now=lambda: rfc3339(time.time()),
    )
    to_holders = indexes.to_jobs(kind[1], holders.lister, SECRET)
    return manager.controller(name, kind, reconciler, watches=[Watch(SECRET, to_holders, metadata_only=True)])


class ReferenceReconciler:
    """Reconciles the objects of one kind. `now` gives the time as RFC 3339."""

    def __init__(
        self,
        kind: GroupVersionKind,
        reference: Callable[[str], Input],
        listers: Mapping[GroupVersionKind, Lister],
        recorder: EventRecorder,
        *,
        check: Check,
        host_paths: HostPaths,
        now: Callable[[], str],
    ) -> None:
        self._kind = kind
        self._reference = reference
        self._listers = listers
        self._recorder = recorder
        self._check = check
        self._host_paths = host_paths
        self._now = now

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Report whether one object can be used."""
        seen = self._listers[self._kind].get(key)
        if seen is None or seen.deletion_timestamp is not None:
            return None
        inputs = [self._reference(seen.name)]
        found = resolve(
            inputs, lambda kind, name: self._listers[kind].get(ObjectKey(seen.namespace, name)), self._host_paths
        )
        used = storage_of(inputs, found)
        problem, now = used if isinstance(used, Problem) else None, self._now()
        resource = context.client.resource(self._kind)

        def judge(stored: Mapping[str, Any]) -> Readiness:
            return self._check(seen, stored) if problem is None else Readiness(False, problem.reason, problem.message)

        try:
            write_status(resource, seen, lambda stored: status(seen, stored, judge(stored), now), self._recorder)
        except InvalidError:  # Sedna's own definition requires a number of samples, and drops conditions
            if problem is not None:
                self._recorder.event(seen, "Warning", problem.reason, problem.message)
            return None
        requeue_after = judge(seen.get("status") or {}).requeue_after
        return None if requeue_after is None else Result(requeue_after=requeue_after)


def status(seen: Object, stored: Mapping[str, Any], ready: Readiness, now: str) -> StatusChange:
    """The condition Ready, with an event if there is a new problem."""
    before = stored.get("conditions") or ()
    reason, message = ready.reason, ready.message
    conditions = set_condition(
        before, READY, ready.status, now=now, reason=reason, message=message, observed_generation=seen.generation
    )
    told = find(before, READY) or {}
    is_news = ready.status is False and (told.get("reason"), told.get("message")) != (reason, message)
    return StatusChange(ready.fields, conditions, [StatusEvent("Warning", reason, message)] if is_news else [])
