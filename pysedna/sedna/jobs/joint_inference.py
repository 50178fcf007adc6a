"""JointInferenceService: a small model at the edge, and a big model in the cloud that answers the hard examples.

A hard example is an input that the small model cannot answer with confidence. Each worker is a Deployment. The edge
worker reaches the cloud worker through the cloud worker's Service.

This module only lists the workers. All kinds share the function `reconcile` in `reconcile/controller.py`. That function
builds the workers' Deployments, passes the Deployments to `apply_children` and writes the status.
"""

from pysedna.controller import Controller, Manager
from pysedna.sedna.api import JointInferenceServiceSpec
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs import Input, Job, JobKind, JobOptions, KeepsRunning, Worker, add_job_controller
from pysedna.sedna.jobs.children import names
from pysedna.sedna.jobs.children.environment import POD_IP, hard_example_mining

CLOUD = "cloud"
EDGE = "edge"
BIG_MODEL_PORT = 5000


def workers(job: Job[JointInferenceServiceSpec], options: JobOptions) -> list[Worker]:
    """Return the cloud worker and the edge worker."""
    cloud, edge = job.spec.cloud_worker, job.spec.edge_worker
    mining = edge.hard_example_mining
    parameters = [{"key": pair.key, "value": pair.value} for pair in mining.parameters or ()]
    common = {"NAMESPACE": job.namespace, "JOB_NAME": job.name, "SERVICE_NAME": job.name}
    return [
        Worker(
            CLOUD,
            cloud.template,
            environment={
                **common,
                "WORKER_NAME": names.worker_name("cloudworker", job.name),
                "BIG_MODEL_BIND_IP": POD_IP,
                "BIG_MODEL_BIND_PORT": str(BIG_MODEL_PORT),
            },
            inputs=[Input("MODEL_URL", model=cloud.model.name, download=True)],
            port=BIG_MODEL_PORT,
            replace_on={},
            autoscaling=cloud.hpa,
        ),
        Worker(
            EDGE,
            edge.template,
            environment={
                **common,
                "WORKER_NAME": names.worker_name("edgeworker", job.name),
                "BIG_MODEL_IP": names.service_host(names.service_name(job.name, CLOUD), job.namespace),
                "BIG_MODEL_PORT": str(BIG_MODEL_PORT),
                **hard_example_mining(mining),
                "LC_SERVER": options.local_controller_server,
            },
            inputs=[Input("MODEL_URL", model=edge.model.name, download=True)],
            at_edge=True,  # send the job to the local controller on this worker's node
            # LC_SERVER comes from an option of the manager, so a change of that variable must not replace the worker.
            replace_on={"hardExampleMining": {"name": mining.name, "parameters": parameters}},
            autoscaling=edge.hpa,
        ),
    ]


JOINT_INFERENCE = JobKind(
    name="JointInferenceService",
    spec=JointInferenceServiceSpec,
    lifecycle=KeepsRunning(),  # one Deployment per worker
    workers=workers,
)


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of JointInferenceServices to a manager. `sink` receives the messages for edge nodes."""
    return add_job_controller(manager, JOINT_INFERENCE, options=options, sink=sink)
