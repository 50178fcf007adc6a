"""The Job controller: runs pods until enough of them have succeeded, or too many have failed.

`job_plan` decides. Each run does one step, whose events trigger the next one.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from functools import partial
from typing import Any

from informers import Lister, Object, ObjectKey
from informers.errors import ApiError, ConflictError, NotFoundError
from informers.kinds import JOB, POD
from pysedna.controller import Context, EventRecorder, Manager, Result, Watch
from pysedna.localcluster.controllers.completion_indexes import indexed_template
from pysedna.localcluster.controllers.job_plan import TRACKING, JobPlan, condition, plan
from pysedna.localcluster.controllers.pods import PodControl, slow_start_batch
from pysedna.localcluster.statuses import same_status

NAME_LABEL = "batch.kubernetes.io/job-name"
JOB_INDEX = "cluster-job"
_NAME = "kubernetes.io/job-controller"
_SOON = 0.05


def setup_jobs(manager: Manager, *, backoff: float) -> None:
    """Add the Job controller to a manager. `backoff`: seconds until the first failed pod of a Job is replaced."""
    reconciler = Jobs(
        manager.informers.informer(JOB).lister,
        manager.informers.informer(POD, indexers={JOB_INDEX: job_names}).lister,
        manager.recorder("job-controller"),
        backoff=backoff,
    )
    pods = Watch(POD, lambda pod: [ObjectKey(pod.namespace, name) for name in _job_name(pod)])
    manager.controller("jobs", JOB, reconciler, watches=[pods], workers=2)


def job_names(pod: Object) -> list[str]:
    """Index function: the key of the pod's Job, which may be gone."""
    return [str(ObjectKey(pod.namespace, name)) for name in _job_name(pod)]


def _job_name(pod: Object) -> list[str]:
    name = pod.labels.get(NAME_LABEL)
    return [name] if name else []


class Jobs:
    """Reconciles Jobs: their pods and their status."""

    def __init__(
        self,
        jobs: Lister,
        pods: Lister,
        recorder: EventRecorder,
        *,
        backoff: float = 10.0,
        now: Callable[[], float] = time.time,
    ) -> None:
        self._jobs = jobs
        self._pods = pods
        self._recorder = recorder
        self._backoff = backoff
        self._now = now

    def reconcile(self, key: ObjectKey, context: Context) -> Result | None:
        """Do the next step for one Job. Raises the error of the first pod that could not be created or deleted."""
        job = self._jobs.get(key)
        owned = []
        for pod in self._pods.by_index(JOB_INDEX, str(key)):
            if job is not None and pod.controller is not None and pod.controller.uid == job.uid:
                owned.append(pod.to_dict())
            else:  # its Job is gone, so the pod is not counted any more
                _release(context, pod)
        if job is None or job["spec"].get("managedBy", _NAME) != _NAME:
            return None
        found = plan(job.to_dict(), owned, self._now(), backoff=self._backoff)
        if found.expired:
            with suppress(ConflictError, NotFoundError):
                context.client.resource(JOB).delete(key, uid=job.uid, propagation="Foreground")
            return None
        try:
            self._write_status(job, found.status, context)
        except ConflictError as error:
            context.log.debug("the cache is behind for Job %s, retrying: %s", key, error)
            return Result(requeue_after=_SOON)
        self._execute(job, found, context)
        return None if found.wake is None else Result(requeue_after=max(0.0, found.wake - self._now()))

    def _execute(self, job: Object, found: JobPlan, context: Context) -> None:
        control = PodControl(context.client, self._recorder, job)
        for pod in (*found.release, *found.delete):
            _release(context, Object.from_dict(pod))
        for pod in (*found.delete, *found.stop):
            context.check()
            control.delete(pod)
        indexes = iter(found.create)
        _, error = slow_start_batch(len(found.create), partial(self._create, job, control, indexes, context))
        if error is not None and not (isinstance(error, ApiError) and error.has_cause("NamespaceTerminating")):
            raise error

    def _create(self, job: Object, control: PodControl, indexes: Iterator[int | None], context: Context) -> None:
        context.check()
        template, index = job["spec"]["template"], next(indexes)
        if index is not None:
            template = indexed_template(template, job.name, index)
        metadata = template.get("metadata") or {}
        finalizers = [*(metadata.get("finalizers") or ()), TRACKING]
        prefix = job.name if index is None else f"{job.name}-{index}"
        control.create({**template, "metadata": {**metadata, "finalizers": finalizers}}, prefix=prefix)

    def _write_status(self, job: Object, status: Mapping[str, Any], context: Context) -> None:
        body = job.to_dict()
        before = body.get("status") or {}
        if same_status(status, before):
            return
        context.client.resource(JOB).replace({**body, "status": dict(status)}, subresource="status")
        if condition(status, "Complete") is not None:
            self._recorder.event(job, "Normal", "Completed", "Job completed")
        failed, suspended = condition(status, "Failed"), condition(status, "Suspended") is not None
        if failed is not None:
            self._recorder.event(job, "Warning", failed["reason"], failed["message"])
        if suspended != (condition(before, "Suspended") is not None):
            word = "suspended" if suspended else "resumed"
            self._recorder.event(job, "Normal", word.capitalize(), f"Job {word}")


def _release(context: Context, pod: Object) -> None:
    """Remove the finalizer of a pod, if it still has it."""
    metadata = pod["metadata"]
    finalizers = list(metadata.get("finalizers") or ())
    if TRACKING not in finalizers:
        return
    finalizers.remove(TRACKING)
    changed = {"uid": pod.uid, "resourceVersion": pod.resource_version, "finalizers": finalizers}
    try:
        context.client.resource(POD).patch(pod.key, {"metadata": changed})
    except (ConflictError, NotFoundError) as error:
        context.log.debug("pod %s changed meanwhile, its event causes another run: %s", pod.key, error)
