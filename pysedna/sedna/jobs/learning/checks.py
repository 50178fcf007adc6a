"""Finds mistakes in learning jobs that would make a local controller crash or wait forever. Does no I/O."""

import re
from collections.abc import Mapping, Sequence
from pathlib import PurePosixPath
from typing import Any

from informers.support import redact_url
from pysedna.sedna.api import Dataset, IncrementalLearningJobSpec, LifelongLearningJobSpec, Model
from pysedna.sedna.edge import stages
from pysedna.sedna.edge.locations import check_location
from pysedna.sedna.edge.model_metrics import score
from pysedna.sedna.edge.stages import model_reference, models_of, newest, state
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.problems import DATASET_INVALID, HOST_PATH_FORBIDDEN, INVALID_SPEC, Problem
from pysedna.sedna.jobs.children.references import ResolvedReferences, check_exist, storage_of
from pysedna.sedna.jobs.children.worker import Input, Worker, inputs_of

type LearningSpec = IncrementalLearningJobSpec | LifelongLearningJobSpec
KB_SERVER = "KB_SERVER"  # the variable with the address of the knowledge base
_NO_KNOWLEDGE_BASE = Problem(
    "NoKnowledgeBase",
    "lifelong learning needs Sedna's knowledge base: add the component deploy/knowledge-base to the kustomization "
    "that installs the manager, or set the manager's --knowledge-base-server",
)


def check(job: Job[Any]) -> Problem | None:
    """Find mistakes in a spec that was decoded successfully."""
    spec: LearningSpec = job.spec
    output = spec.output_dir
    if not re.match(r"/+[^/]|s3://[^/]", output):
        expected = "a directory of the node, such as /output, or an s3 URL"
        return _invalid("outputDir", f"must be {expected}, got {redact_url(output)!r}")
    if obstacle := check_location(output, spec.credential_name):
        return _invalid("outputDir", obstacle)
    return None


def check_references(job: Job[Any], workers: Sequence[Worker], found: ResolvedReferences) -> Problem | None:
    """Find mistakes in the objects that a job refers to, and notice a missing knowledge base."""
    spec: LearningSpec = job.spec
    if any(worker.environment.get(KB_SERVER) == "" for worker in workers):
        return _NO_KNOWLEDGE_BASE
    if problem := check_exist(inputs_of(workers), found):
        return problem
    # The local controller reads and writes the host paths of Models and Datasets itself, and it has access to all files
    # on its node. A job could misuse the local controller to reach any of these files. To prevent that, check the host
    # path of every Model and Dataset, even if no worker mounts the path.
    for kind, objects in (("Dataset", found.datasets), ("Model", found.models)):
        for name, obj in objects.items():
            if not isinstance(obj, Problem) and (rejection := found.host_paths.check_url(obj.spec.url)):
                return Problem(HOST_PATH_FORBIDDEN, f"{kind} {name}: {rejection}")
    dataset = found.datasets[spec.dataset.name]
    if isinstance(dataset, Problem):
        return dataset
    formats = ("txt",) if isinstance(spec, IncrementalLearningJobSpec) else ("txt", "csv")
    if dataset.spec.format.lower() not in formats:
        detail = f"format must be {' or '.join(formats)} for this kind of job, got {dataset.spec.format!r}"
        return Problem(DATASET_INVALID, f"Dataset {spec.dataset.name}: {detail}")
    output = Input("spec.outputDir", url=spec.output_dir.rstrip("/") + "/", secret=spec.credential_name)
    storage = storage_of([output], found)
    return storage if isinstance(storage, Problem) else _check_locations(spec, dataset, found)


def _check_locations(spec: LearningSpec, dataset: Dataset, found: ResolvedReferences) -> Problem | None:
    """Check that the local controller can read the Dataset, and can write to `outputDir` and to the Models' URLs.

    The local controller reads with the Dataset's credentials. It always writes with the job's credentials, even when
    it writes to a Model.
    """
    if obstacle := check_location(dataset.spec.url, dataset.spec.credential_name):
        return Problem(DATASET_INVALID, f"Dataset {spec.dataset.name}: {obstacle}")
    targets = {"outputDir": spec.output_dir}
    if isinstance(spec, IncrementalLearningJobSpec):
        for field, reference in (
            ("deploySpec.model", spec.deploy_spec.model),
            ("evalSpec.initialEvalModel", spec.eval_spec.initial_eval_model),
        ):
            if reference is not None and isinstance(model := found.models.get(reference.name), Model):
                targets[field] = model.spec.url
    for field, url in targets.items():
        if url.lower().startswith(("http://", "https://")):
            continue  # workers can read a Model over HTTP, so allow the URL; only deploying a new model to it fails
        if obstacle := check_location(url, spec.credential_name):
            return _invalid(field, obstacle)
        if url.startswith("/") and PurePosixPath(url).is_relative_to(dataset.spec.url):
            return _invalid(field, f"{url} must not be at or below {dataset.spec.url}, the file of the Dataset")
    return None


def check_upload(job: Job[Any], found: ResolvedReferences) -> Problem | None:
    """Return a problem if the job will never start training because of a bug in Sedna's local controller.

    The bug occurs if a txt Dataset is on the node's disk and the job's `outputDir` is in S3. The local controller
    normalizes the upload URL of the samples as if it were a path, which turns `s3://bucket` into `s3:/bucket`. The
    upload then fails, and the local controller does not report the failure. The job is still sent to the node, because
    a local controller in which the bug is fixed can run the job.
    """
    spec: LearningSpec = job.spec
    dataset = found.datasets.get(spec.dataset.name)
    if not isinstance(dataset, Dataset) or state(job.conditions) != (stages.TRAIN, stages.WAITING):
        return None
    is_local_text = dataset.spec.url.startswith("/") and dataset.spec.format.lower() == "txt"
    if not is_local_text or not spec.output_dir.startswith("s3://"):
        return None
    return _invalid(
        "outputDir",
        f"Sedna's local controller cannot upload the samples of Dataset {spec.dataset.name}, a txt file of its node, "
        f"to {redact_url(spec.output_dir)}; use a directory of the node, or move the Dataset to the S3 store",
    )


def check_results(job: Job[Any], found: ResolvedReferences) -> str:
    """Return why the training or evaluation result of the current round is unusable, or "" if all results are usable.

    The results of all finished stages are checked, not only the newest result. For example, the training result is
    checked in the stage Eval too. The reason is that a previous manager may have accepted an unusable training result
    and moved the job to Eval.
    """
    stage, type = state(job.conditions)
    if type == stages.FAILED or (stage, type) == (stages.DEPLOY, stages.COMPLETED):
        return ""
    done = {stages.EVAL: [stages.TRAIN], stages.DEPLOY: [stages.TRAIN, stages.EVAL]}.get(stage, [])
    if type == stages.COMPLETED:
        done.append(stage)
    return next(filter(None, (_unfit_result(job, name, found) for name in done)), "")


def _unfit_result(job: Job[Any], stage: str, found: ResolvedReferences) -> str:
    models = models_of(newest(job.conditions, stage, stages.COMPLETED), "output")
    if not models:
        return f"the {stage.lower()} worker reported no model"
    if stage == stages.TRAIN and not all(model_reference(model).get("url") for model in models):
        return "the train worker reported a model without a URL"
    spec: LearningSpec = job.spec
    if not isinstance(spec, IncrementalLearningJobSpec):
        return ""
    if stage == stages.EVAL:
        return _unfit_metrics(models, spec.deploy_spec.trigger.condition.metric)
    formats = [model.get("format") for model in models]
    for name, model in sorted(found.models.items()):
        if isinstance(model, Problem):
            continue
        if model.spec.format not in formats:
            expected = f"{model.spec.format}, the format of Model {name}"
            return f"the train worker reported models of the formats {formats}, but none in {expected}"
        if not any(suits(trained, model) for trained in models):
            devices = " or ".join(model.spec.device_soc_versions or ())
            return f"the train worker reported no model for {devices}, the devices of Model {name}"
    return ""


def suits(trained: Mapping[str, Any], model: Model) -> bool:
    """Return whether a local controller may deploy a trained model as this Model. It deploys the first that suits."""
    devices = model.spec.device_soc_versions
    return trained.get("format") == model.spec.format and (not devices or _runs_on(trained, devices))


def _runs_on(model: Mapping[str, Any], devices: Sequence[str]) -> bool:
    """Return whether a trained model suits one of the devices.

    Like the local controller, we compare devices only if the trained model lists exactly one device.
    """
    named = model_reference(model).get(stages.DEVICES, ())
    return len(named) != 1 or named[0] in devices


def _unfit_metrics(models: Sequence[Mapping[str, Any]], trigger: str) -> str:
    """Return why the local controller could not compare the scores of the new and the deployed model, or ""."""
    if len(models) != 2:
        return f"the eval worker must report the new and the deployed model, but reported {len(models)} models"
    for role, model in zip(("new", "deployed"), models, strict=True):
        if score(model, trigger) is None:
            return (
                f"deploySpec.trigger.condition.metric is {trigger}, which needs a number or a list of numbers, "
                f"but the eval worker reported for the {role} model: {model.get('metrics')!r:.300}"
            )
    return ""


def _invalid(field: str, detail: str) -> Problem:
    return Problem(INVALID_SPEC, f"spec.{field}: {detail}")
