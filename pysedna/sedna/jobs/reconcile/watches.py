"""The watches that trigger the reconcile of a job, in addition to the watches on its own children.

A job is reconciled when an object that the job refers to changes, and when a pod that is labeled with the job's name
changes. An unrelated object may also occupy a name that one of the job's children needs. The job is reconciled when
such an object is created or deleted.
"""

from collections.abc import Sequence
from typing import Any

from informers import GroupVersionKind, Object, ObjectKey
from informers.kinds import POD, SECRET
from pysedna.controller import (
    Manager,
    Owns,
    Watch,
    any_of,
    field_changed,
    generation_changed,
    named_by,
    negate,
    owned_by,
)
from pysedna.sedna.api.common import DATASET, MODEL
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.job import read_job
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import references
from pysedna.sedna.jobs.children.worker import inputs_of
from pysedna.sedna.jobs.children.workload import child_names
from pysedna.sedna.jobs.reconcile.batching import is_starting
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions

_BY_JOB = "sedna.io/by-job"


def watches_of(kind: JobKind[Any], options: JobOptions, owns: Sequence[Owns] = ()) -> list[Watch]:
    """Return the watches for the controller of one kind of job.

    :param owns: the kinds of children that the controller owns. The returned watches on these kinds use the same
        caches as the controller's own watches on its children.
    """

    def names(obj: Object) -> list[str]:
        job = read_job(obj, kind.spec)
        if isinstance(job, Problem) or isinstance(workers := kind.workers_of(job, options), Problem):
            return []
        named = [*references(inputs_of(workers)), *child_names(job, workers, kind.lifecycle.workload_kind)]
        return [name for _, name in named]

    named, others = named_by(names), [negate(owned_by(kind.resource))] if owns else []
    # A Model's status changes with each site of a rollout and each report of a trainer, and a Dataset's status with
    # each count of its samples. A job with one Dataset per node would check all its workers for each node's report.
    edits = [any_of(generation_changed, field_changed("metadata.annotations"))]
    holders = [Watch(of, named, [] if kind.lifecycle.reads_input_status else edits) for of in (MODEL, DATASET)]
    return [
        *holders,
        Watch(SECRET, named, metadata_only=True),
        *(Watch(SECRET, named_by("spec.credentialName", via=holder), metadata_only=True) for holder in holders),
        *(Watch(child.kind, named, others, managed_fields=True, optional=child.optional) for child in owns),
        Watch(POD, lambda pod: _job_of(pod, kind.name), others, managed_fields=True),
    ]


class ByJob:
    """Finds cached pods and Deployments by the job name in their labels.

    The results include objects that a deleted job of the same name has left behind. All kinds of jobs share one index,
    so that an event costs nothing for the kinds that it does not concern.
    """

    def __init__(self, manager: Manager, kind: JobKind[Any]) -> None:
        self.kind = kind
        self.jobs, self._labels = manager.informers.informer(kind.resource).lister, labels.name_labels(kind.name)
        kinds = (POD, kind.lifecycle.workload_kind)
        self._caches = {of: manager.informers.informer(of, managed_fields=True) for of in kinds}
        self.pods = self._caches[POD].lister
        for cache in self._caches.values():
            if _BY_JOB not in cache.lister.index_names():
                cache.add_index(_BY_JOB, _index_values)

    def find(self, kind: GroupVersionKind, job: ObjectKey) -> list[Object]:
        """Return the cached objects of this kind that are labeled with the job's name, sorted by name.

        The order of the objects in a cache differs from one manager process to another. Status messages list these
        objects, so without sorting, each manager would write a different message.
        """
        lister = self._caches[kind].lister
        found = {obj.name: obj for label in self._labels for obj in lister.by_index(_BY_JOB, f"{label} {job}")}
        return [found[name] for name in sorted(found)]

    def has_starting_worker(self, job: ObjectKey) -> bool:
        """Return whether a pod or Deployment of the job is still starting. The job's other workers are not read."""
        listers = [cache.lister for cache in self._caches.values()]
        return any(each.by_index(_BY_JOB, f"{label} {job} starting") for each in listers for label in self._labels)


def _index_values(worker: Object) -> list[str]:
    named = labels.jobs_named_by(worker.labels)
    values = [f"{label} {ObjectKey(worker.namespace, name)}" for label, name in named.items()]
    return [*values, *(f"{value} starting" for value in values if is_starting(worker))]


def _job_of(worker: Object, kind: str) -> list[ObjectKey]:
    name, _ = labels.job_of(worker.labels, kind)
    return [ObjectKey(worker.namespace, name)] if name else []
