"""LifelongLearningJob: learns new tasks without forgetting earlier tasks.

The inference worker starts after the first round of training, evaluation and deployment. The job keeps what it has
learned in an index file in its output directory.
"""

from collections.abc import Mapping
from typing import Any

from pysedna.controller import Controller, Manager
from pysedna.sedna.api import LifelongLearningJobSpec
from pysedna.sedna.edge import EdgeSink, stages
from pysedna.sedna.edge.stages import base_models
from pysedna.sedna.jobs.children.checks import PortUser, check_ports
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pods import with_defaults
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.worker import Input, Worker
from pysedna.sedna.jobs.learning.checks import KB_SERVER, check
from pysedna.sedna.jobs.learning.edge_controller import add_learning_controllers
from pysedna.sedna.jobs.learning.lifecycle import LearnsInRounds
from pysedna.sedna.jobs.learning.workers import (
    INFERENCE,
    StageInputs,
    data_inputs,
    deployed_store,
    deployment_of,
    input_at,
    learning_worker,
    stage_inputs,
)
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions

INDEX = "index.pkl"


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controllers of LifelongLearningJobs to a manager. `sink` receives the messages for edge nodes."""
    return add_learning_controllers(manager, LIFELONG_LEARNING, options=options, sink=sink)


def workers(job: Job[LifelongLearningJobSpec], options: JobOptions) -> list[Worker]:
    """Return the training and evaluation workers and, once a model has been deployed, the inference worker."""
    spec = job.spec
    for_training, for_eval = (stage_inputs(job, stage) for stage in (stages.TRAIN, stages.EVAL))
    knowledge = {KB_SERVER: options.knowledge_base_server}
    known = [str(model.get("url", "")) for model in base_models(job.conditions)][:1]
    made = [
        learning_worker(
            job,
            "train",
            spec.train_spec.template,
            [
                _output(job, for_training),
                *(input_at(job, "CLOUD_KB_INDEX", url) for url in known if url),
                *data_inputs(job, "TRAIN_DATASET_URL", for_training),
            ],
            options,
            environment={**knowledge, "HAS_COMPLETED_INITIAL_TRAINING": "true" if known else "false"},
        ),
        learning_worker(
            job,
            "eval",
            spec.eval_spec.template,
            [
                *(input_at(job, "MODEL_URLS", url, download=True) for url in for_eval.models),
                _output(job, for_eval),
                *data_inputs(job, "TEST_DATASET_URL", for_eval),
            ],
            options,
            environment=knowledge,
        ),
    ]
    deployed = deployment_of(job)
    if deployed is not None:
        # The deployed model is an index file that refers to other files. Those files are in the directory that was the
        # job's output directory when the model was deployed. So the inference worker keeps using that directory and the
        # directory's Secret until the next model is deployed, even if the spec changes.
        store = deployed_store(job)
        directory, secret = store.output_dir.rstrip("/"), store.credential_name
        inputs = [
            Input("MODEL_URLS", url=f"{directory}/deploy/{INDEX}", secret=secret),
            Input("OUTPUT_URL", url=f"{directory}/", secret=secret),
        ]
        template = spec.deploy_spec.template
        made.append(learning_worker(job, INFERENCE, template, inputs, options, replace_on={"deployed": deployed}))
    return made


def _output(job: Job[LifelongLearningJobSpec], given: StageInputs) -> Input:
    """Return the Input for the round's output directory. Until the round has a directory, use the job's `outputDir`."""
    url = given.output or job.spec.output_dir.rstrip("/") + "/"
    return Input("OUTPUT_URL", url=url, secret=job.spec.credential_name)


def _check(job: Job[LifelongLearningJobSpec]) -> Problem | None:
    """Find mistakes in the spec.

    The function `workers` omits the inference worker until the first deployment, so check that worker's ports here.
    """

    def user(type: str, template: Mapping[str, Any]) -> PortUser:
        return PortUser(f"the {type} worker", with_defaults(template, host_network=True)["spec"])

    inference = user(INFERENCE, job.spec.deploy_spec.template)
    training, evaluation = user("train", job.spec.train_spec.template), user("eval", job.spec.eval_spec.template)
    return check(job) or check_ports([training, inference]) or check_ports([evaluation, inference])


LIFELONG_LEARNING = JobKind(
    name="LifelongLearningJob",
    spec=LifelongLearningJobSpec,
    lifecycle=LearnsInRounds(),
    workers=workers,
    check=_check,
)
