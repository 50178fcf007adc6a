"""ObjectTrackingService: follows objects from camera to camera.

There is one tracking worker per camera. The tracking workers ask the re-identification workers whether two objects are
the same.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from pysedna.controller import Controller, Manager
from pysedna.sedna.api import DeploymentWorker, ObjectTrackingServiceSpec
from pysedna.sedna.api.common import WorkerSpec
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs.children import names, problems
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.worker import Worker
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.lifecycle import KeepsRunning

REID = "reidworker"
TRACKING = "trackingworker"
REID_PORT = 9378


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of ObjectTrackingServices to a manager."""
    return add_job_controller(manager, OBJECT_TRACKING, options=options, sink=sink)


def check(job: Job[Any]) -> Problem | None:
    """Return what is wrong with the service, or None. The checks that all kinds share are done elsewhere."""
    if job.spec.tracking_workers:
        return None
    return Problem(problems.INVALID_SPEC, "spec.trackingWorkers is empty: add at least one tracking worker")


def workers(job: Job[ObjectTrackingServiceSpec], options: JobOptions) -> list[Worker]:
    """Return the re-identification worker, followed by the tracking workers."""
    return [reid_worker(job.spec.reid_workers), *tracking_workers(job, job.spec.tracking_workers)]


def reid_worker(spec: DeploymentWorker) -> Worker:
    """Return the re-identification worker, which compares objects."""
    return Worker(REID, spec.template, environment={}, inputs=[], replicas=spec.replicas, port=REID_PORT)


def tracking_workers(
    job: Job[Any], specs: Sequence[WorkerSpec], environment: Mapping[str, str] | None = None
) -> list[Worker]:
    """Return one tracking worker per camera. Each worker also gets the variables in `environment`."""
    return [
        Worker(
            TRACKING,
            spec.template,
            environment={
                "NAMESPACE": job.namespace,
                "SERVICE_NAME": job.name,
                "WORKER_NAME": names.worker_name(TRACKING, job.name, index),
                "EDGEMESH_URL": names.service_address(job.name, job.namespace, REID, REID_PORT),
                **(environment or {}),
            },
            inputs=[],
            replace_on={},
            index=index,
            exclusive=True,
        )
        for index, spec in enumerate(specs)
    ]


OBJECT_TRACKING = JobKind(
    name="ObjectTrackingService",
    spec=ObjectTrackingServiceSpec,
    lifecycle=KeepsRunning(),
    workers=workers,
    check=check,
)
