"""IncrementalLearningJob: retrains a model when there are new samples, and deploys the new model if it is better.

The inference worker always runs. The local controller on the node of the Dataset decides when training, evaluation and
deployment start.
"""

from collections.abc import Mapping
from typing import Any

from informers import Object
from pysedna.controller import Controller, Manager
from pysedna.sedna.api import IncrementalLearningJobSpec
from pysedna.sedna.edge import EdgeSink, stages
from pysedna.sedna.edge.learning import HOT_UPDATE_FILE, hot_update_directory
from pysedna.sedna.jobs.children.environment import hard_example_mining
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.worker import Input, Worker
from pysedna.sedna.jobs.learning.checks import check
from pysedna.sedna.jobs.learning.edge_controller import add_learning_controllers
from pysedna.sedna.jobs.learning.lifecycle import LearnsInRounds
from pysedna.sedna.jobs.learning.workers import (
    INFERENCE,
    data_inputs,
    deployment_of,
    input_at,
    learning_worker,
    stage_inputs,
)
from pysedna.sedna.jobs.reconcile.job_kind import JobKind, JobOptions

HOT_UPDATE_VOLUME = "sedna-model-hot-update-volume"
HOT_UPDATE_MOUNT = "/model-hot-update"
_NEVER_WRITTEN = "no_hot_updates.json"  # see `_was_deployed_cold`


def setup(manager: Manager, *, options: JobOptions | None = None, sink: EdgeSink | None = None) -> Controller:
    """Add the controllers of IncrementalLearningJobs to a manager. `sink` receives the messages for edge nodes."""
    return add_learning_controllers(manager, INCREMENTAL_LEARNING, options=options, sink=sink)


def workers(job: Job[IncrementalLearningJobSpec], options: JobOptions) -> list[Worker]:
    """Return the workers for training, evaluation and inference."""
    spec = job.spec
    for_training, for_eval = (stage_inputs(job, stage) for stage in (stages.TRAIN, stages.EVAL))
    base = next(iter(for_training.models), "")
    new, old = [*for_eval.models, "", ""][:2]
    compared = spec.eval_spec.initial_eval_model or spec.deploy_spec.model
    output = for_training.output or spec.output_dir
    return [
        learning_worker(
            job,
            "train",
            spec.train_spec.template,
            [
                input_at(job, "BASE_MODEL_URL", base, model=spec.initial_model.name, download=True),
                Input("MODEL_URL", url=output, secret=spec.credential_name),
                *data_inputs(job, "TRAIN_DATASET_URL", for_training),
            ],
            options,
        ),
        learning_worker(
            job,
            "eval",
            spec.eval_spec.template,
            [
                *([input_at(job, "MODEL_URLS", new, download=True)] if new else []),
                input_at(job, "MODEL_URLS", old, model=compared.name, download=True),
                *data_inputs(job, "TEST_DATASET_URL", for_eval),
            ],
            options,
        ),
        _inference(job, options),
    ]


def _inference(job: Job[IncrementalLearningJobSpec], options: JobOptions) -> Worker:
    deploy = job.spec.deploy_spec
    mining = hard_example_mining(deploy.hard_example_mining)
    template, hot = deploy.template, {}
    is_replaced = not deploy.model.hot_update_enabled or (job.spec.ignores_hot_update and _was_deployed_cold(job))
    if deploy.model.hot_update_enabled:
        template = _with_hot_updates(template, job.object)
        hot = {
            "MODEL_HOT_UPDATE": "true",
            "MODEL_POLL_PERIOD_SECONDS": str(deploy.model.poll_period_seconds),
            "MODEL_HOT_UPDATE_CONFIG": f"{HOT_UPDATE_MOUNT}/{_NEVER_WRITTEN if is_replaced else HOT_UPDATE_FILE}",
        }
    return learning_worker(
        job,
        INFERENCE,
        template,
        [Input("MODEL_URL", model=deploy.model.name, download=True)],
        options,
        environment={**mining, **hot},
        replace_on={**mining, **hot, **({"deployed": deployment_of(job)} if is_replaced else {})},
    )


def _was_deployed_cold(job: Job[IncrementalLearningJobSpec]) -> bool:
    """Return whether the job has deployed a model without a hot update since its last hot update.

    If the manager ignores `hotUpdateEnabled`, the worker still gets the variables for hot updates, because its program
    may require them. Until the first deployment without a hot update, the variables stay unchanged, so that an upgrade
    of the manager restarts no worker. Afterwards they name a file that never exists, so that a new worker does not load
    the model of an earlier hot update.
    """
    hot = stages.newest(job.conditions, stages.DEPLOY, stages.RUNNING) or {}
    return (deployment_of(job) or "") > str(hot.get("lastTransitionTime", ""))


def _with_hot_updates(template: Mapping[str, Any], job: Object) -> dict[str, Any]:
    """Return the template with a mount of the directory in which the local controller announces a new model."""
    spec = template["spec"]
    volume = {"name": HOT_UPDATE_VOLUME, "hostPath": {"path": hot_update_directory(job), "type": "DirectoryOrCreate"}}
    mount = {"name": HOT_UPDATE_VOLUME, "mountPath": HOT_UPDATE_MOUNT}
    containers = [
        {**container, "volumeMounts": [*(container.get("volumeMounts") or ()), mount]}
        for container in spec["containers"]
    ]
    return {**template, "spec": {**spec, "containers": containers, "volumes": [*(spec.get("volumes") or ()), volume]}}


INCREMENTAL_LEARNING = JobKind(
    name="IncrementalLearningJob",
    spec=IncrementalLearningJobSpec,
    lifecycle=LearnsInRounds(),
    workers=workers,
    check=check,
)
