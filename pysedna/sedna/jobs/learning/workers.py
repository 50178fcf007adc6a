"""Helpers that build the workers of both incremental and lifelong learning jobs."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from pysedna.sedna.edge import stages
from pysedna.sedna.edge.stages import data_of, models_of, newest, state
from pysedna.sedna.jobs.children import names
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.labels import spec_hash
from pysedna.sedna.jobs.children.worker import Input, Worker
from pysedna.sedna.jobs.reconcile.job_kind import JobOptions

INFERENCE = "inference"


@dataclass(frozen=True, slots=True)
class StageInputs:
    """The inputs that the local controller has prepared for a stage. Until they are prepared, all fields are empty.

    - `models`: the URLs of the models to start from, or to compare.
    - `data`: the URL of a file with the samples.
    - `index`: the URL of a file that lists the samples, if the samples are in remote storage.
    - `output`: the directory for the results.
    """

    models: Sequence[str] = ()
    data: str = ""
    index: str = ""
    output: str = ""


class Store(msgspec.Struct, frozen=True, rename="camel"):
    """The directory to which a round writes its results, and the Secret with the credentials for that directory."""

    output_dir: str
    credential_name: str | None = None

    def contains(self, url: str) -> bool:
        """Return whether a URL is below `output_dir`."""
        return url.startswith(self.output_dir.rstrip("/") + "/")


def current_store(job: Job[Any]) -> Store:
    """Return the output directory and the Secret in the job's current spec."""
    return Store(job.spec.output_dir, job.spec.credential_name)


def deployed_store(job: Job[Any]) -> Store:
    """Return the output directory and the Secret that were used when a model was last deployed."""
    return _recorded_store(job, newest(job.conditions, stages.DEPLOY, stages.READY), "store")


def _recorded_store(job: Job[Any], condition: stages.Condition | None, field: str) -> Store:
    """Return the output directory and the Secret that are recorded under `field` in a condition's data.

    The job's current Secret gives access to everything below the job's current `outputDir`. So if the recorded
    directory is inside `outputDir`, the directory is returned with the current Secret.
    """
    current = current_store(job)
    try:
        recorded = msgspec.convert(data_of(condition).get(field), Store)
    except msgspec.ValidationError:  # no Store has been recorded yet
        return current
    is_inside = current.contains(recorded.output_dir + "/")
    return Store(recorded.output_dir, current.credential_name) if is_inside else recorded


def stage_inputs(job: Job[Any], stage: str) -> StageInputs:
    """Return the inputs in a stage's Ready condition. `pysedna.sedna.edge.screening` has already checked the URLs."""
    ready = newest(job.conditions, stage, stages.READY)
    given = data_of(ready).get("input")
    given = given if isinstance(given, dict) else {}
    models = [str(model.get("url") or "") for model in models_of(ready, "input")]
    return StageInputs(models, *(str(given.get(name) or "") for name in ("dataURL", "dataIndexURL", "outputDir")))


def input_at(job: Job[Any], variable: str, url: str, **more: Any) -> Input:
    """Return an Input for a URL that the local controller has reported.

    If the URL is in the job's current or previous output directory, the Input gets the Secret for that directory.
    """
    earlier = _recorded_store(job, newest(job.conditions, stages.TRAIN, stages.WAITING), "modelStore")
    secret = next((store.credential_name for store in (current_store(job), earlier) if store.contains(url)), None)
    return Input(variable, url=url or None, secret=secret, **more)


def data_inputs(job: Job[Any], variable: str, given: StageInputs) -> list[Input]:
    """Return the inputs for the samples of a stage, and for the Dataset that the samples come from."""
    dataset, index = job.spec.dataset.name, given.index
    return [
        input_at(job, variable, given.data, dataset=dataset, download=True),
        Input("ORIGINAL_DATASET_URL", dataset=dataset, url=index or None, download="index" if index else True),
    ]


def learning_worker(
    job: Job[Any],
    type: str,
    template: Mapping[str, Any],
    inputs: Sequence[Input],
    options: JobOptions,
    *,
    environment: Mapping[str, str] | None = None,
    replace_on: Mapping[str, Any] | None = None,
) -> Worker:
    """Return a worker of the type "train", "eval" or "inference". The inference worker never exits."""
    ends = type != INFERENCE
    if not ends:
        template = {**template, "spec": {"restartPolicy": "Always", **template["spec"]}}
    # A pod that Sedna's Global Manager has created is normally adopted, so that the pod keeps running. The inference
    # pod of a job in the state Deploy/Ready is an exception. In that state, the Global Manager was about to restart the
    # pod to make it load a new model. The pod is serving the old model, so it must be replaced.
    awaits_restart = "deployed" in (replace_on or ()) and state(job.conditions) == (stages.DEPLOY, stages.READY)
    return Worker(
        type,
        template,
        environment={
            "NAMESPACE": job.namespace,
            "JOB_NAME": job.name,
            "WORKER_NAME": names.worker_name(f"{type}-worker" if ends else "inferworker", job.name),
            "LC_SERVER": options.local_controller_server,
            **(environment or {}),
        },
        inputs=inputs,
        host_network=True,
        independent=True,
        must_succeed=ends,
        adoptable=not awaits_restart,
        replace_on=replace_on or {},
        edition=spec_hash([job.uid, _attempt_of(job) if ends else deployment_of(job)]),
        deployed=None if ends else deployment_of(job),
    )


def _attempt_of(job: Job[Any]) -> list[Any]:
    """Return a value that changes whenever a round starts or is repeated, which writes the round's files anew."""
    base = data_of(newest(job.conditions, stages.TRAIN, stages.WAITING))
    return [base.get("round"), base.get("start")]


def deployment_of(job: Job[Any]) -> str | None:
    """Return a value that identifies the last deployment of a model, or None if no model has been deployed yet."""
    return stages.deployed_at(job.conditions) or job.deployed
