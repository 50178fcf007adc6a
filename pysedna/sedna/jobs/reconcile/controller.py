"""Adds the controller of a kind of job to a manager: caches, indexes, watches and the reconciler."""

from __future__ import annotations

import time
from typing import TypeVar

from informers import Object, SharedInformer
from informers.kinds import POD, SECRET, SERVICE, GroupVersionKind
from pysedna.controller import Controller, Manager, Watch, rfc3339
from pysedna.sedna.api.common import Base
from pysedna.sedna.edge import EdgeSink, NullSink
from pysedna.sedna.jobs.children.kinds import DATASET, MODEL
from pysedna.sedna.jobs.reconcile import indexes
from pysedna.sedna.jobs.reconcile.failed_writes import MAX_DELAY
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.reconciler import JobReconciler
from workqueue import ItemExponentialFailureRateLimiter

S = TypeVar("S", bound=Base)


def add_job_controller(
    manager: Manager, kind: JobKind[S], *, options: JobOptions | None, sink: EdgeSink | None
) -> Controller:
    """Add the controller of one kind of job to a manager. Without a `sink`, edge nodes are not told about jobs."""
    options = options if options is not None else JobOptions()
    name, job = kind.name, kind.resource
    children = (kind.lifecycle.workload_kind, SERVICE)
    caches = _caches(manager, kind, options)
    listers = {of: informer.lister for of, informer in caches.items()}
    jobs, holders = listers[job], {of: listers[of] for of in (MODEL, DATASET)}
    reconciler = JobReconciler(
        kind,
        listers,
        manager.recorder(f"{name.lower()}-controller"),
        sink if sink is not None else NullSink(),
        options=options,
        now=lambda: rfc3339(time.time()),
        clock=manager.clock,
    )
    return manager.controller(
        name.lower(),
        job,
        reconciler,
        owns=children,
        watches=[
            *(Watch(of, indexes.to_jobs(name, jobs, of)) for of in (*children, *holders)),
            Watch(POD, indexes.to_job_of_label(name)),
            Watch(SECRET, indexes.to_jobs_of_secret(name, jobs, holders), metadata_only=True),
        ],
        workers=options.workers,
        rate_limiter=ItemExponentialFailureRateLimiter(0.005, MAX_DELAY, clock=manager.clock),
    )


def cached_jobs(manager: Manager) -> list[tuple[Object, list[Object]]]:
    """The jobs of all job controllers of a manager, each with the pods whose labels have its name, from the caches."""
    reconcilers = [controller.reconciler for controller in manager.controllers()]
    return [pair for one in reconcilers if isinstance(one, JobReconciler) for pair in one.jobs()]


def _caches(manager: Manager, kind: JobKind[S], options: JobOptions) -> dict[GroupVersionKind, SharedInformer]:
    """The caches that the reconciler reads, with their indexes."""
    name, job = kind.name, kind.resource
    children = (kind.lifecycle.workload_kind, SERVICE)
    caches = {of: manager.informers.informer(of) for of in dict.fromkeys((job, MODEL, DATASET, *children, POD))}
    caches[SECRET] = manager.informers.informer(SECRET, metadata_only=True)
    caches[job].add_index(indexes.name_index(name), indexes.by_name(kind, options))
    for holder in (MODEL, DATASET):
        caches[holder].add_index(indexes.name_index(name), indexes.by_secret)
    for child in children:
        caches[child].add_index(indexes.owner_index(name), indexes.by_owner(job))
    caches[POD].add_index(indexes.label_index(name), indexes.by_label(name))
    return caches
