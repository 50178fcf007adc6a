"""The I/O of a job's reconcile for the job's sites: reads their records, lets `rollouts` decide, and stores the result.

A record is stored before the worker is changed, and a worker is never changed because of a stale record.
"""

import time
from collections.abc import Iterable, Mapping
from dataclasses import replace

from informers import InformersError, Object, ObjectKey
from informers.record import EventRecorder
from pysedna.controller import Context, FailedWrite, Manager
from pysedna.sedna.api.common import MODEL
from pysedna.sedna.jobs.children.labels import slot_of
from pysedna.sedna.jobs.children.pinning import node_names
from pysedna.sedna.jobs.children.pod_state import is_ready
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.jobs.reconcile import record_store, rollouts
from pysedna.sedna.jobs.reconcile.decision import Choice
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed, SiteRecord
from pysedna.sedna.jobs.reconcile.pod_warnings import PodWarnings
from pysedna.sedna.jobs.reconcile.preparation import DryRun
from pysedna.sedna.jobs.reconcile.record_store import RecordStore
from pysedna.sedna.jobs.rollouts.records import REVISION, Rollout, read_rollout, read_site, unreadable


class Sites:
    """The sites of all jobs of one kind."""

    def __init__(self, manager: Manager, recorder: EventRecorder) -> None:
        self._recorder = recorder
        self.records, self._clock = RecordStore(manager), manager.clock
        self.warnings = PodWarnings(manager)
        self._epoch: float | None = None

    def last_deployed(self, job: Object, context: Context) -> str | None:
        """Return the value of `Job.deployed`."""
        sites = filter(None, map(read_site, self.records.of_job(job, context).values()))
        return next((site.deployed for site in sites if site.namespace == job.namespace), None)

    def observe(self, observed: Observed, job: Object, models: Iterable[str], context: Context) -> Observed:
        """Return `observed` with the job's records and warnings, and with the rollouts of the named Models."""
        records = self.records.of_job(job, context)
        warnings = self.warnings.update(job.key, observed.download_pods.values(), context)
        of_models = self._of_models(job.namespace, models, context)
        problem = unreadable([*records.values(), *of_models.values()])
        return replace(observed, records=records, rollouts=_rollouts(of_models), warnings=warnings, unreadable=problem)

    def roll_out(self, snapshot: JobSnapshot, dry_run: DryRun, context: Context) -> Choice:
        """Store the next records of a job's sites, and return the result of `rollouts.with_rollout`.

        If a record cannot be stored, the workers stay as the stored records say, and the failed write is returned too.
        """
        job, chosen = snapshot.job.object, rollouts.with_rollout(snapshot, dry_run, self._now())
        for record in chosen.replacements.records:
            try:
                _save(context, job, record)
            except InformersError as error:
                failed = FailedWrite("update", REVISION.kind, ObjectKey(job.namespace, record.name), error, False)
                return Choice(rollouts.as_recorded(replace(snapshot, references=chosen.references)), failed)
            if record.warning is not None:
                self._recorder.event(job, "Warning", record.warning.reason, record.warning.message)
        return Choice(chosen, requeue_after=self.warnings.requeue_after(job.key))

    def pause(self, job: Object, pods: Iterable[Object], context: Context) -> None:
        """Record that the workers of a paused or invalid job cannot be replaced, so that no rollout waits for them."""
        records = self.records.of_job(job, context)
        models = (site.model for site in map(read_site, records.values()) if site is not None)
        of_models = _rollouts(self._of_models(job.namespace, models, context))
        ready = {
            (slot_of(pod.labels, job.kind)[0], node)
            for pod in filter(is_ready, pods)
            for node in ("", *node_names(pod))
        }
        for record in rollouts.paused_records(records, of_models, ready):
            _save(context, job, record)

    def _of_models(self, namespace: str, names: Iterable[str], context: Context) -> Mapping[str, Object | None]:
        """Return the record of each named Model that exists."""
        models = [context.lister(MODEL).get(ObjectKey(namespace, name)) for name in names if name]
        return {model.name: self.records.of_model(model, context) for model in models if model}

    def _now(self) -> float:
        """Return the Unix time, which the next manager can use too. This time does not jump with the system's clock."""
        if self._epoch is None:
            self._epoch = time.time() - self._clock.now()
        return self._epoch + self._clock.now()


def earlier_secrets(observed: Observed) -> list[Input]:
    """Return an Input for the Secret of each earlier version of a Model that a worker may still get."""
    sites = filter(None, map(read_site, observed.records.values()))
    versions = [*(site.version for site in sites), *(rollout.previous for rollout in observed.rollouts.values())]
    return [Input("", secret=version.credential_name) for version in versions if version and version.credential_name]


def obsolete_records(snapshot: JobSnapshot) -> list[Object]:
    """Return the records of workers that a valid spec no longer has."""
    needed = {record.name for record in snapshot.replacements.records}
    return [
        each for name, each in snapshot.observed.records.items() if name not in needed and not snapshot.spec_problem
    ]


def _rollouts(records: Mapping[str, Object | None]) -> Mapping[str, Rollout]:
    return {name: rollout for name, stored in records.items() if (rollout := read_rollout(stored)) is not None}


def _save(context: Context, job: Object, record: SiteRecord) -> None:
    is_written = record.annotations and record_store.save(context, job, record.name, record.stored, record.annotations)
    if not is_written and record.is_acted_on and record.stored is not None:
        record_store.confirm(context, record.stored)
