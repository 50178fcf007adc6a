"""FederatedLearningJob: training workers that keep their data, and one aggregation worker that combines the results.

Each worker is a pod. The training workers reach the aggregation worker through its Service.

This module only lists the workers. All kinds share the function `reconcile` in `reconcile/controller.py`. That function
builds the workers' pods, passes the pods to `apply_children` and writes the status.
"""

from pysedna.controller import Controller, Manager
from pysedna.sedna.api import FederatedLearningJobSpec
from pysedna.sedna.edge import EdgeSink
from pysedna.sedna.jobs import Input, Job, JobKind, JobOptions, Problem, RunsToCompletion, Worker, add_job_controller
from pysedna.sedna.jobs.children import names, problems
from pysedna.sedna.jobs.children.environment import POD_IP
from pysedna.sedna.jobs.reconcile.conditions import COMPLETE, TRAINING
from pysedna.sedna.jobs.reconcile.job_status import ConditionTypes

AGGREGATION = "aggregation"
TRAIN = "train"
AGGREGATION_PORT = 7363
COMPLETION_POLICY = "sedna.io/completion-policy"
MUST_SUCCEED = {"AllWorkers": (AGGREGATION, TRAIN), "TrainingWorkers": (TRAIN,), "AggregationWorker": (AGGREGATION,)}
"""For each value of the annotation `COMPLETION_POLICY`, the worker types that must succeed for the job to be complete.

Workers of the remaining types are stopped when the job is complete.
"""


def check(job: Job[FederatedLearningJobSpec]) -> Problem | None:
    """Return what is wrong with the job, or None. The checks that all kinds share are done elsewhere."""
    if not job.spec.training_workers:
        return Problem(problems.NO_TRAINING_WORKERS, "spec.trainingWorkers is empty: add at least one training worker")
    if (policy := _completion_policy(job)) not in MUST_SUCCEED:
        return Problem(
            problems.INVALID_SPEC,
            f"annotation {COMPLETION_POLICY}: expected one of {', '.join(MUST_SUCCEED)}, got {policy!r}",
        )
    return None


def workers(job: Job[FederatedLearningJobSpec], options: JobOptions) -> list[Worker]:
    """Return the aggregation worker, followed by the training workers."""
    spec = job.spec
    inputs = _shared_inputs(spec)
    must_succeed = MUST_SUCCEED.get(_completion_policy(job), (AGGREGATION, TRAIN))
    common = {
        "NAMESPACE": job.namespace,
        "JOB_NAME": job.name,
        "PARTICIPANTS_COUNT": str(len(spec.training_workers)),
        "TRANSMITTER": "s3" if spec.transmitter is not None and spec.transmitter.s3 is not None else "ws",
    }
    aggregation = Worker(
        AGGREGATION,
        spec.aggregation_worker.template,
        environment={
            **common,
            "WORKER_NAME": names.worker_name("aggworker", job.name, 0),
            "AGG_BIND_IP": POD_IP,
            "AGG_BIND_PORT": str(AGGREGATION_PORT),
        },
        inputs=inputs,
        port=AGGREGATION_PORT,
        replace_on={},
        must_succeed=AGGREGATION in must_succeed,
        coordinates=True,
    )
    training = [
        Worker(
            TRAIN,
            worker.template,
            environment={
                **common,
                "WORKER_NAME": names.worker_name("trainworker", job.name, index),
                "AGG_IP": names.service_host(names.service_name(job.name, AGGREGATION), job.namespace),
                "AGG_PORT": str(AGGREGATION_PORT),
                "MODEL_NAME": spec.aggregation_worker.model.name,
                "DATASET_NAME": worker.dataset.name,
                "LC_SERVER": options.local_controller_server,
            },
            inputs=[*inputs, Input("TRAIN_DATASET_URL", dataset=worker.dataset.name)],
            index=index,
            at_edge=True,  # send the job to the local controller on this worker's node
            host_network=True,
            replace_on={},
            must_succeed=TRAIN in must_succeed,
        )
        for index, worker in enumerate(spec.training_workers)
    ]
    return [aggregation, *training]


def _completion_policy(job: Job[FederatedLearningJobSpec]) -> str:
    return job.annotations.get(COMPLETION_POLICY, "AllWorkers")


def _shared_inputs(spec: FederatedLearningJobSpec) -> list[Input]:
    """Return the inputs that every worker of the job reads or writes."""
    inputs = [Input("MODEL_URL", model=spec.aggregation_worker.model.name)]
    if spec.pretrained_model is not None:
        inputs.append(Input("PRETRAINED_MODEL_URL", model=spec.pretrained_model.name, download=True))
    if spec.transmitter is not None and spec.transmitter.s3 is not None:
        s3 = spec.transmitter.s3
        inputs.append(Input("AGG_DATA_PATH", url=s3.agg_data_path, secret=s3.credential_name))
    return inputs


FEDERATED_LEARNING = JobKind(
    name="FederatedLearningJob",
    spec=FederatedLearningJobSpec,
    # The condition Training means that the job is running, and Complete means that it has succeeded.
    lifecycle=RunsToCompletion(ConditionTypes(TRAINING, COMPLETE)),
    workers=workers,
    check=check,
)


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controller of FederatedLearningJobs to a manager. `sink` receives the messages for edge nodes."""
    return add_job_controller(manager, FEDERATED_LEARNING, options=options, sink=sink)
