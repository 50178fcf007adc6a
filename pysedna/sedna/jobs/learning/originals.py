"""Gives the workers of an incremental learning job an intact model after a deployment. Does no I/O.

A local controller deploys a model by copying the trained file, the *original*, to the path of a Model. If both files
are on the node, it does not truncate the target, so the copy of a smaller model ends with bytes of the old model. The
manager therefore records the original of each copy in the condition Deploy/Ready, and mounts the original over the copy
in the job's new pods. The path does not change for the worker, which still finds the files next to the model.

The mount is not part of a worker's spec hash. A deployment replaces the inference pod anyway, and a job that has lost
its status in a restore must keep that pod.

A LifelongLearningJob needs none of this: it deploys a pickle file, and pickle ignores bytes after the end of its data.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping, Sequence
from typing import Any

from pysedna.sedna.api import IncrementalLearningJobSpec, Model
from pysedna.sedna.edge import stages
from pysedna.sedna.edge.stages import Condition, data_of, models_of, newest
from pysedna.sedna.jobs.children.environment import variables
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.labels import spec_hash
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.storage import HOST_PREFIX, mount_path
from pysedna.sedna.jobs.learning.checks import suits
from pysedna.sedna.jobs.learning.workers import Store, stage_inputs

ORIGINALS = "originals"
"""The key in the data of Deploy/Ready under which the result of `find_originals` is stored."""


def find_originals(job: Job[Any], found: ResolvedReferences) -> dict[str, str]:
    """Return the path of the original for each Model that the current round overwrites, by a hash of the Model.

    A file outside the round's directory is left out, because the next training may overwrite that file with a model
    that is never deployed. A job with hot updates has no originals: its pod outlives a deployment, and it trains the
    same round again if the worker fails to load the model.
    """
    if _has_hot_updates(job):
        return {}
    trained = models_of(newest(job.conditions, stages.TRAIN, stages.COMPLETED), "output")
    directory = stage_inputs(job, stages.TRAIN).output
    copied = {
        _identity(model): next((str(each.get("url")) for each in trained if suits(each, model)), "")
        for model in _overwritten(job, found)
    }
    return {identity: path for identity, path in copied.items() if directory and Store(directory).contains(path)}


def unprotected_files(job: Job[Any], found: ResolvedReferences) -> list[str]:
    """Return the files that the current round overwrites without truncating, and that workers read nevertheless."""
    originals = find_originals(job, found)
    files = [model.spec.url for model in _overwritten(job, found) if _identity(model) not in originals]
    return [*files, "the file for hot updates"] if _copies_on_node(job) and _has_hot_updates(job) else files


def with_originals(
    pod: Mapping[str, Any], job: Job[Any], conditions: Sequence[Condition], found: ResolvedReferences
) -> Mapping[str, Any]:
    """Return the manifest of a pod with the original mounted over each deployed model that the pod reads.

    :param conditions: the job's conditions, including what this reconcile is going to record.
    """
    originals = data_of(newest(conditions, stages.DEPLOY, stages.READY)).get(ORIGINALS)
    if not isinstance(originals, dict) or _has_hot_updates(job):
        return pod
    for model in found.models.values():
        if isinstance(model, Model):
            original = originals.get(_identity(model))
            if isinstance(original, str) and found.host_paths.check(original) is None:
                pod = _with_file(pod, original, model)
    return pod


def _with_file(pod: Mapping[str, Any], original: str, model: Model) -> Mapping[str, Any]:
    """Mount a file of the node at the Model's path, in the containers that have this path in a variable."""
    target, name = posixpath.normpath(HOST_PREFIX + model.spec.url), f"sedna-original-{_identity(model)}"
    escaped = variables({"PATH": target})[0]["value"]

    def with_mount(container: Mapping[str, Any]) -> Mapping[str, Any]:
        if not any(escaped in str(variable.get("value")).split(";") for variable in container.get("env") or ()):
            return container
        others = [mount for mount in container.get("volumeMounts") or () if mount_path(mount) != target]
        return {**container, "volumeMounts": [*others, {"name": name, "mountPath": target, "readOnly": True}]}

    spec = pod["spec"]
    containers = [with_mount(container) for container in spec["containers"]]
    if containers == spec["containers"]:
        return pod
    volume = {"name": name, "hostPath": {"path": original, "type": "File"}}
    return {**pod, "spec": {**spec, "containers": containers, "volumes": [*(spec.get("volumes") or ()), volume]}}


def _overwritten(job: Job[Any], found: ResolvedReferences) -> list[Model]:
    """Return the Models to which the local controller deploys by a copy between two files of its node."""
    if not _copies_on_node(job):
        return []
    references = (job.spec.deploy_spec.model, job.spec.eval_spec.initial_eval_model)
    models = [found.models.get(reference.name) for reference in references if reference]
    return [model for model in models if isinstance(model, Model) and _is_file_of_node(model.spec.url)]


def _is_file_of_node(url: str) -> bool:
    return url.startswith("/") and not url.endswith("/")


def _copies_on_node(job: Job[Any]) -> bool:
    return isinstance(job.spec, IncrementalLearningJobSpec) and job.spec.output_dir.startswith("/")


def _has_hot_updates(job: Job[Any]) -> bool:
    return isinstance(job.spec, IncrementalLearningJobSpec) and bool(job.spec.deploy_spec.model.hot_update_enabled)


def _identity(model: Model) -> str:
    """Return a hash that changes when the Model gets another URL, or is deleted and created again."""
    return spec_hash([model.metadata.uid, model.spec.url])
