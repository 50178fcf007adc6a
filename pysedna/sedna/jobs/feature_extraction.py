"""FeatureExtractionService: workers that turn pictures of objects into features, which a ReidJob compares.

The workers are the pods of one Deployment, and other services reach them through its Service.
"""

from pysedna.controller import Controller, Manager
from pysedna.sedna.api import FeatureExtractionServiceSpec
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs.children import names
from pysedna.sedna.jobs.children.environment import kafka
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.worker import Input, Worker
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions
from pysedna.sedna.jobs.reconcile.lifecycle import KeepsRunning

WORKER = "fe"
PORT = 6000


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of FeatureExtractionServices to a manager."""
    return add_job_controller(manager, FEATURE_EXTRACTION, options=options, sink=sink)


def workers(job: Job[FeatureExtractionServiceSpec], options: JobOptions) -> list[Worker]:
    """Return the single worker of the service."""
    return [
        Worker(
            WORKER,
            job.spec.template,
            environment={
                "NAMESPACE": job.namespace,
                "SERVICE_NAME": job.name,
                "WORKER_NAME": names.worker_name("feworker", job.name),
                "LC_SERVER": options.local_controller_server,
                **kafka(job.spec.kafka_support),
            },
            inputs=[Input("MODEL_URL", model=job.spec.model.name, download=True)],
            replicas=job.spec.replicas,
            port=PORT,
            replace_on={"kafkaSupport": bool(job.spec.kafka_support)},
        )
    ]


FEATURE_EXTRACTION = JobKind(
    name="FeatureExtractionService",
    spec=FeatureExtractionServiceSpec,
    lifecycle=KeepsRunning(),
    workers=workers,
)
