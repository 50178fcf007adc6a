"""The watches that trigger the reconcile of a job, in addition to the watches on its own children.

A job is reconciled when an object that the job refers to changes, and when a pod that is labeled with the job's name
changes. An unrelated object may also occupy a name that one of the job's children needs. The job is reconciled when
such an object is created or deleted.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from informers import GroupVersionKind, Object, ObjectKey
from informers.kinds import DEPLOYMENT, POD, SECRET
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
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions


def watches_of(kind: JobKind[Any], options: JobOptions, owns: Sequence[Owns] = ()) -> list[Watch]:
    """Return the watches for the controller of one kind of job.

    :param owns: the kinds of children that the controller owns. The returned watches on these kinds use the same
        caches as the controller's own watches on its children.
    """

    def names(obj: Object) -> list[str]:
        job = read_job(obj, kind.spec)
        if isinstance(job, Problem):
            return []
        workers = kind.workers(job, options)
        named = [*references(inputs_of(workers)), *child_names(job, workers, kind.lifecycle.workload_kind)]
        return [name for _, name in named]

    named, others = named_by(names), [negate(owned_by(kind.resource))] if owns else []
    # A Model's status changes with each site of a rollout, and no service reads that status.
    edits = [any_of(generation_changed, field_changed("metadata.annotations"))]
    holders = [Watch(MODEL, named, edits if kind.lifecycle.workload_kind == DEPLOYMENT else []), Watch(DATASET, named)]
    return [
        *holders,
        Watch(SECRET, named, metadata_only=True),
        *(Watch(SECRET, named_by("spec.credentialName", via=holder), metadata_only=True) for holder in holders),
        *(Watch(child.kind, named, others, managed_fields=True, optional=child.optional) for child in owns),
        Watch(POD, lambda pod: _job_of(pod, kind.name), others, managed_fields=True),
    ]


class ByJob:
    """Finds cached pods and Deployments by the job name in their labels.

    The results include objects that a deleted job of the same name has left behind.
    """

    def __init__(self, manager: Manager, kind: JobKind[Any]) -> None:
        self.kind = kind
        self.jobs, self._index = manager.informers.informer(kind.resource).lister, f"job-{kind.name}"
        kinds = (POD, kind.lifecycle.workload_kind)
        self._caches = {of: manager.informers.informer(of, managed_fields=True) for of in kinds}
        self.pods = self._caches[POD].lister
        for cache in self._caches.values():
            if self._index not in cache.lister.index_names():
                cache.add_index(self._index, lambda obj: [*map(str, _job_of(obj, kind.name))])

    def find(self, kind: GroupVersionKind, job: ObjectKey) -> list[Object]:
        """Return the cached objects of this kind that are labeled with the job's name, sorted by name.

        The order of the objects in a cache differs from one manager process to another. Status messages list these
        objects, so without sorting, each manager would write a different message.
        """
        return sorted(self._caches[kind].lister.by_index(self._index, str(job)), key=lambda obj: obj.name)


def _job_of(worker: Object, kind: str) -> list[ObjectKey]:
    name, _ = labels.job_of(worker.labels, kind)
    return [ObjectKey(worker.namespace, name)] if name else []
