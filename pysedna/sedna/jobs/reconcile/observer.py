"""The first step of a job's reconcile: reads the job, its inputs and its children from the caches."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import chain

from informers import Object, ObjectKey
from informers.kinds import AUTOSCALER, DEPLOYMENT, POD, SERVICE
from informers.objects import unix_time
from pysedna.controller import Context, EventRecorder
from pysedna.sedna.api.common import Base
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.checks import check_access
from pysedna.sedna.jobs.children.downloads.containers import Downloader
from pysedna.sedna.jobs.children.downloads.download_pods import is_download_pod
from pysedna.sedna.jobs.children.job import Job, read_job
from pysedna.sedna.jobs.children.pod_state import is_unaccepted, may_run
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import resolve
from pysedna.sedna.jobs.children.size import check_size
from pysedna.sedna.jobs.children.worker import Worker, inputs_of
from pysedna.sedna.jobs.children.workload import check, child_names, workloads_of
from pysedna.sedna.jobs.reconcile.evictions import Evictions
from pysedna.sedna.jobs.reconcile.inputs import with_inputs
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.memory import JobMemory
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed, is_for
from pysedna.sedna.jobs.reconcile.site_records import Sites, earlier_secrets
from pysedna.sedna.jobs.reconcile.watches import ByJob
from workqueue import Clock


class Observer[S: Base]:
    """Collects what a reconcile needs to know about a job in a `JobSnapshot`. Each kind of job has one observer.

    :param sites: None if jobs of this kind have no serving workers, and therefore no rollouts.
    """

    def __init__(
        self,
        kind: JobKind[S],
        options: JobOptions,
        by_job: ByJob,
        sites: Sites | None,
        recorder: EventRecorder,
        clock: Clock,
    ) -> None:
        self._kind, self._lifecycle, self._options = kind, kind.lifecycle, options
        self._by_job, self._sites, self._recorder, self._clock = by_job, sites, recorder, clock

    def observe(self, seen: Object, now: str, memory: JobMemory, context: Context) -> JobSnapshot | Problem:
        """Return what is known about a job, or a Problem if the job cannot be decoded or expanded into workers."""
        job = read_job(seen, self._kind.spec)
        if isinstance(job, Problem):
            return job
        job = self._with_past(job, context)
        options, workers = self._options, self._kind.workers_of(job, self._options)
        if isinstance(workers, Problem):
            return workers
        observed = self._objects(job, workers, now, memory, context)
        if self._sites is not None:
            observed = self._sites.observe(observed, job.object, (worker.model for worker in workers), context)
        found = resolve(
            [*inputs_of(workers), *earlier_secrets(observed)],
            lambda kind, name: context.lister(kind).get(ObjectKey(job.namespace, name)),
            options.host_paths,
        )
        if too_large := check_size(workers, found):
            return too_large
        workloads = workloads_of(job, workers, self._lifecycle.workload_kind)
        cached_for = job.namespace if options.host_paths.allowed else None
        downloader = Downloader(options.downloader_image, cached_for)
        found = replace(found, downloader=downloader)
        snapshot = with_inputs(
            JobSnapshot(
                job,
                workloads,
                found,
                observed,
                now,
                workload_kind=self._lifecycle.workload_kind,
                reserved_accounts=options.reserved_accounts,
            )
        )
        if isinstance(snapshot, Problem):
            return snapshot
        forbidden = check_access(job, workers, options.host_paths, options.reserved_accounts)
        problem = forbidden or self._kind.check(job) or check(job, snapshot.workloads, self._lifecycle.stages)
        return replace(snapshot, spec_problem=problem)

    def _with_past(self, job: Job[S], context: Context) -> Job[S]:
        """Fill in `Job.earlier_uids` and `Job.deployed`, which a restored job needs to keep its workers."""
        kinds = dict.fromkeys((SERVICE, POD, self._lifecycle.workload_kind))
        uids = labels.earlier_uids(job, chain.from_iterable(map(context.children, kinds)))
        deployed = None if self._sites is None else self._sites.last_deployed(job.object, context)
        return replace(job, earlier_uids=uids, deployed=deployed)

    def _objects(
        self, job: Job[S], workers: Sequence[Worker], now: str, memory: JobMemory, context: Context
    ) -> Observed:
        key, is_service = job.object.key, self._lifecycle.workload_kind == DEPLOYMENT
        # The cache is read twice here: first for the job's pods, and then for the job's children. The order matters if
        # a pod reaches the cache between the two reads. With this order, the pod is missing from `Observed.known`,
        # which comes from the first read. Before any worker is started, `Writer` lists the pods on the API server. It
        # sees a pod that is not in `Observed.known`, and cancels the reconcile.
        pods = self._by_job.find(POD, key)
        kinds = [POD, SERVICE, *([DEPLOYMENT] if is_service else [])]
        kinds += [AUTOSCALER] if is_service and context.serves(AUTOSCALER) else []
        owned = {kind: {child.name: child for child in context.children(kind) if is_for(child, job)} for kind in kinds}
        taken = {
            (kind, name): other
            for kind, name in child_names(job, workers, self._lifecycle.workload_kind)
            if kind in owned and name not in owned[kind]
            if (other := context.lister(kind).get(ObjectKey(job.namespace, name))) is not None
        }
        memory.ended = _since(memory.ended, (pod for pod in owned[POD].values() if not may_run(pod)), unix_time(now, 0))
        downloads = {name: pod for name, pod in owned[POD].items() if is_download_pod(pod, job.kind)}
        owned[POD] = {name: pod for name, pod in owned[POD].items() if name not in downloads}
        of_workers = [pod for pod in pods if not is_download_pod(pod, job.kind)]
        own = [pod for pod in of_workers if is_for(pod, job)]
        clock = self._clock.now()
        memory.terminating = _since(memory.terminating, (pod for pod in of_workers if pod.deletion_timestamp), clock)
        memory.unaccepted = _since(memory.unaccepted, filter(is_unaccepted, pods), clock)
        memory.evictions = self._count_evictions(job, own, memory.evictions)
        return Observed(
            owned,
            taken,
            download_pods=downloads,
            pods=own,
            earlier=[pod for pod in of_workers if not is_for(pod, job) and may_run(pod)],
            known=frozenset(pod.uid for pod in pods),
            ended=memory.ended,
            terminating={uid: clock - since for uid, since in memory.terminating.items()},
            evictions=memory.evictions,
            unaccepted={uid: clock - since for uid, since in memory.unaccepted.items()},
            rejections=memory.rejections,
        )

    def _count_evictions(self, job: Job[S], pods: Sequence[Object], before: Evictions) -> Evictions:
        """Return the job's evictions, and record an event for each new eviction, because the evicted pod is deleted."""
        after = before.after(pods, job.kind, self._clock.now())
        for slot, eviction in after.latest.items():
            if eviction is not before.latest.get(slot):
                self._recorder.event(job.object, "Warning", eviction.problem.reason, eviction.problem.message)
        return after


def _since(known: Mapping[str, float], pods: Iterable[Object], now: float) -> dict[str, float]:
    """Return since when each of the pods has been in some state, by UID. `known` is the previous result."""
    return {pod.uid: known.get(pod.uid, now) for pod in pods}
