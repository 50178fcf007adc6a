"""What the Models and Datasets of a job mean for its workers. Pure.

A worker that serves follows its Model: the Model's location is part of its spec hash, so an edit replaces it.
"""

from __future__ import annotations

from dataclasses import replace

from informers.kinds import DEPLOYMENT, POD
from pysedna.sedna.api import Model
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot


def with_inputs(snapshot: JobSnapshot) -> JobSnapshot:
    """Return the snapshot with workloads that take their Models and Datasets into account."""
    return replace(snapshot, workloads=[_follow_models(workload, snapshot) for workload in snapshot.workloads])


def _follow_models(workload: Workload, snapshot: JobSnapshot) -> Workload:
    worker, kind, observed = workload.worker, snapshot.job.kind, snapshot.observed
    serves = workload.kind == DEPLOYMENT or (worker.independent and not worker.must_succeed)
    models = [snapshot.references.models.get(input_.model) for input_ in worker.inputs if input_.model]
    if not serves or not models:
        return workload
    locations = [(model.spec.url, model.spec.credential_name) for model in models if isinstance(model, Model)]
    if len(locations) == len(models):
        return replace(workload, spec_hash=f"{workload.spec_hash}-{labels.spec_hash(locations)}")
    # A Model was deleted. The worker that has loaded it stays up to date for as long as its own spec is the same.
    live = [deployments.template_hash(found, kind) for found in observed.of(DEPLOYMENT).values()]
    live += [labels.spec_hash_of(pod, kind) for pod in observed.of(POD).values()]
    return next((replace(workload, spec_hash=old) for old in live if old.startswith(workload.spec_hash)), workload)
