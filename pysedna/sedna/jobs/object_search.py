"""ObjectSearchService: finds an object in the pictures of several cameras.

Users send their queries to the user worker, which receives results from the tracking workers. The tracking workers are
the same as in an ObjectTrackingService.
"""

from pysedna.controller import Controller, Manager
from pysedna.sedna.api import ObjectSearchServiceSpec
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs.children import names
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.worker import Worker
from pysedna.sedna.jobs.object_tracking import check, reid_worker, tracking_workers
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.lifecycle import KeepsRunning

USER = "userworker"
USER_PORT = 9379


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of ObjectSearchServices to a manager."""
    return add_job_controller(manager, OBJECT_SEARCH, options=options, sink=sink)


def workers(job: Job[ObjectSearchServiceSpec], options: JobOptions) -> list[Worker]:
    """Return the re-identification worker, the user worker and the tracking workers, in that order."""
    user = Worker(
        USER,
        job.spec.user_worker.template,
        environment={
            "NAMESPACE": job.namespace,
            "SERVICE_NAME": job.name,
            "WORKER_NAME": names.worker_name(USER, job.name),
        },
        inputs=[],
        port=USER_PORT,
        replace_on={},
    )
    address = {"USERWORKER_URL": names.service_address(job.name, job.namespace, USER, USER_PORT)}
    return [
        reid_worker(job.spec.reid_workers),
        user,
        *tracking_workers(job, job.spec.tracking_workers, address),
    ]


OBJECT_SEARCH = JobKind(
    name="ObjectSearchService",
    spec=ObjectSearchServiceSpec,
    lifecycle=KeepsRunning(),
    workers=workers,
    check=check,
)
