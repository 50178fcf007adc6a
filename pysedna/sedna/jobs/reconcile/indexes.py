"""Indexes of the caches, and the way from an event to the jobs that it concerns.

A job is reconciled when it changes, when one of its children or an object that it refers to changes, and when an object
appears or disappears under a name that one of its children needs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from informers import Lister, Object, ObjectKey
from informers.kinds import SECRET, GroupVersionKind
from pysedna.controller import owners
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.job import read_job
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import references
from pysedna.sedna.jobs.children.worker import inputs_of
from pysedna.sedna.jobs.children.workload import child_names
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions

IndexFunction = Callable[[Object], Iterable[str]]
Map = Callable[[Object], Iterable[ObjectKey]]


def owner_index(kind: str) -> str:
    """The index of children by the uid of the job that is their controller."""
    return f"{kind}/owner"


def label_index(kind: str) -> str:
    """The index of pods by the job that their labels name."""
    return f"{kind}/label"


def name_index(kind: str) -> str:
    """The index of jobs by the objects that they name, and of Models and Datasets by their Secret."""
    return f"{kind}/names"


def by_owner(kind: GroupVersionKind) -> IndexFunction:
    """Children of jobs of that kind, whatever the version of its API."""
    group, name = kind[0].rpartition("/")[0], kind[1]

    def uid(obj: Object) -> list[str]:
        owner = obj.controller
        return [owner.uid] if owner is not None and owner.kind == name and owner.group == group else []

    return uid


def by_label(kind: str) -> IndexFunction:
    """Pods by the namespace and name of the job in their labels, so that pods of earlier jobs are found too."""
    key = labels.name_label(kind)

    def job(obj: Object) -> list[str]:
        return [str(ObjectKey(obj.namespace, obj.labels[key]))] if key in obj.labels else []

    return job


def by_name(kind: JobKind[Any], options: JobOptions) -> IndexFunction:
    """Jobs by the objects that they refer to and by their children, existing or not.

    A job whose spec cannot be decoded names no objects.
    """

    def values(obj: Object) -> list[str]:
        job = read_job(obj, kind.spec)
        if isinstance(job, Problem):
            return []
        workers = kind.workers(job, options)
        named = references(inputs_of(workers))
        named += child_names(job, workers, kind.lifecycle.workload_kind)
        return [_value(of, obj.namespace, name) for of, name in named]

    return values


def by_secret(obj: Object) -> list[str]:
    """Models and Datasets by the Secret that they name."""
    name = (obj.get("spec") or {}).get("credentialName")
    return [_value(SECRET, obj.namespace, name)] if name else []


def to_jobs(kind: str, jobs: Lister, of: GroupVersionKind) -> Map:
    """From an object of the kind `of` to the jobs that name it."""

    def keys(obj: Object) -> list[ObjectKey]:
        return [job.key for job in jobs.by_index(name_index(kind), _value(of, obj.namespace, obj.name))]

    return keys


def to_jobs_of_secret(kind: str, jobs: Lister, holders: Mapping[GroupVersionKind, Lister]) -> Map:
    """From a Secret to the jobs that name it, or that name a Model or Dataset (`holders`, by kind) that names it."""

    def keys(obj: Object) -> list[ObjectKey]:
        index, secret = name_index(kind), _value(SECRET, obj.namespace, obj.name)
        values = [secret]
        for holder, lister in holders.items():
            values += [_value(holder, found.namespace, found.name) for found in lister.by_index(index, secret)]
        return [job.key for value in values for job in jobs.by_index(index, value)]

    return keys


def to_job_of_label(kind: str) -> Map:
    """From a pod to the job that its labels name."""
    key = labels.name_label(kind)

    def keys(obj: Object) -> list[ObjectKey]:
        return [ObjectKey(obj.namespace, obj.labels[key])] if obj.labels.get(key) else []

    return keys


def except_owner(kind: GroupVersionKind, to_keys: Map) -> Map:
    """Like `to_keys`, but without the job that controls the object: a second watch would reconcile it a second time."""
    to_owner = owners(kind)

    def keys(obj: Object) -> list[ObjectKey]:
        owner = set(to_owner(obj))
        return [key for key in to_keys(obj) if key not in owner]

    return keys


def _value(kind: GroupVersionKind, namespace: str, name: str) -> str:
    return f"{kind[1]}/{namespace}/{name}"
