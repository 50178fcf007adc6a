"""ReidJob: finds the same object again in the features that other services have extracted.

Each worker runs as one pod. `completions`, `parallelism` and the other limits work as in a Kubernetes Job.
"""

from pysedna.controller import Controller, Manager
from pysedna.sedna.api import ReidJobSpec
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs.children import names
from pysedna.sedna.jobs.children.environment import kafka
from pysedna.sedna.jobs.children.job import Job, completions
from pysedna.sedna.jobs.children.worker import Worker
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.lifecycle import RunsToCompletion

WORKER = "reid"
PORT = 5000  # the clients in Sedna's library expect the worker on this port


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of ReidJobs to a manager."""
    return add_job_controller(manager, REID, options=options, sink=sink)


def workers(job: Job[ReidJobSpec], options: JobOptions) -> list[Worker]:
    """Return one worker for each completion that the job requires."""
    return [
        Worker(
            WORKER,
            job.spec.template,
            environment={
                "NAMESPACE": job.namespace,
                "JOB_NAME": job.name,
                "WORKER_NAME": names.worker_name("reidworker", job.name, index),
                "LC_SERVER": options.local_controller_server,
                **kafka(job.spec.kafka_support),
            },
            inputs=[],
            index=index,
            port=PORT,
            replace_on={"kafkaSupport": bool(job.spec.kafka_support)},
        )
        for index in range(completions(job.spec))
    ]


REID = JobKind(name="ReidJob", spec=ReidJobSpec, lifecycle=RunsToCompletion(), workers=workers)
