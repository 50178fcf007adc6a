"""VideoAnalyticsJob: detects objects in a video with a model.

Each worker runs as one pod. `completions`, `parallelism` and the other limits work as in a Kubernetes Job.
"""

from pysedna.controller import Controller, Manager
from pysedna.sedna.api import VideoAnalyticsJobSpec
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs.children import names
from pysedna.sedna.jobs.children.environment import kafka
from pysedna.sedna.jobs.children.job import Job, completions
from pysedna.sedna.jobs.children.worker import Input, Worker
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.lifecycle import RunsToCompletion

WORKER = "videoanalytics"
PORT = 4000


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of VideoAnalyticsJobs to a manager."""
    return add_job_controller(manager, VIDEO_ANALYTICS, options=options, sink=sink)


def workers(job: Job[VideoAnalyticsJobSpec], options: JobOptions) -> list[Worker]:
    """Return one worker for each completion that the job requires."""
    return [
        Worker(
            WORKER,
            job.spec.template,
            environment={
                "NAMESPACE": job.namespace,
                "JOB_NAME": job.name,
                "WORKER_NAME": names.worker_name("videoanalyticsworker", job.name, index),
                "MODEL_NAME": job.spec.model.name,
                "LC_SERVER": options.local_controller_server,
                **kafka(job.spec.kafka_support),
            },
            inputs=[Input("MODEL_URL", model=job.spec.model.name, download=True)],
            index=index,
            port=PORT,
            replace_on={"kafkaSupport": bool(job.spec.kafka_support)},
        )
        for index in range(completions(job.spec))
    ]


VIDEO_ANALYTICS = JobKind(
    name="VideoAnalyticsJob", spec=VideoAnalyticsJobSpec, lifecycle=RunsToCompletion(), workers=workers
)
