"""What the controllers of Models and of Datasets share: each reports in the status whether jobs can use an object.

The controller of a job also checks the job's Models and Datasets, but only when it starts the job's workers. These
two controllers report a problem earlier, as soon as the Model or Dataset is created.
"""

import time
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from informers import GroupVersionKind, InvalidError, Object, ObjectKey
from informers.kinds import SECRET
from pysedna.controller import Context, Manager, Watch, named_by, rfc3339
from pysedna.sedna.api.common import READY
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import resolve, storage_of
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.jobs.reconcile.conditions import StatusChange, StatusEvent, find, update_status
from pysedna.sedna.jobs.reconcile.job_kind import JobOptions
from pysedna.sedna.jobs.reconcile.readiness import Verdict


@dataclass(frozen=True, slots=True)
class Readiness:
    """Whether jobs can use a Model or Dataset.

    `fields` holds other status fields to write. `requeue_after` is the number of seconds until the object must be
    checked again.
    """

    verdict: Verdict
    fields: Mapping[str, Any] = field(default_factory=dict)
    requeue_after: float | None = None


USABLE = Verdict(True, "Usable", "jobs can refer to it; whether the file exists is not checked")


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
        except InvalidError as error:
            if not error.violates_schema:
                raise
            # The status is invalid if the cluster has upstream Sedna's Dataset CRD, which requires a number of samples.
            # Adding that number would not help, because the CRD has no field for conditions, so the API server would
            # drop them. An event is the only way left to report the problem.
            if problem is not None:
                self._recorder.event(seen, "Warning", problem.reason, problem.message)
            return False
        return True


def status(seen: Object, stored: Mapping[str, Any], ready: Readiness) -> StatusChange:
    """Return the status change that reports the readiness, with an event if there is a new problem."""
    conditions, verdict = stored.get("conditions") or (), replace(ready.verdict, generation=seen.generation)
    previous, detail = find(conditions, READY) or {}, (verdict.reason, verdict.message)
    is_new = verdict.ready is False and (previous.get("reason"), previous.get("message")) != detail
    fields = {**ready.fields, "observedGeneration": seen.generation}
    return StatusChange(fields, conditions, [StatusEvent("Warning", *detail)] if is_new else [], verdict)
