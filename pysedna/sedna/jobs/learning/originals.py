"""Finds the model files that an incremental learning job has to repair after a deployment. Does no I/O.

A local controller deploys a model by copying the trained file, the *original*, to the path of a Model. If both files
are on the node, it does not truncate the target, so the copy of a smaller model ends with bytes of the old model. The
manager therefore records the original of each copy in the condition Deploy/Ready, and each new pod of the job cuts the
copy to the size of the original (see `children.repairs`).

A LifelongLearningJob needs none of this: it deploys a pickle file, and pickle ignores bytes after the end of its data.
"""

from typing import Any

from pysedna.sedna.api import IncrementalLearningJobSpec, Model
from pysedna.sedna.edge import stages
from pysedna.sedna.edge.stages import data_of, models_of, newest, state
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.labels import spec_hash
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.learning.checks import suits

ORIGINALS = "originals"
"""The key in the data of Deploy/Ready under which the result of `find_originals` is stored."""


def find_originals(job: Job[Any], found: ResolvedReferences) -> dict[str, str]:
    """Return the path of the original for each Model that the current round overwrites, by a hash of the Model."""
    trained = models_of(newest(job.conditions, stages.TRAIN, stages.COMPLETED), "output")
    copied = {
        _identity(model): next((str(each.get("url")) for each in trained if suits(each, model)), "")
        for model in _overwritten(job, found)
    }
    return {identity: path for identity, path in copied.items() if _is_file_of_node(path)}


def repairs(job: Job[Any], found: ResolvedReferences) -> list[tuple[str, str]]:
    """Return the original and the copy for each Model that the last deployment has overwritten."""
    originals = data_of(newest(job.conditions, stages.DEPLOY, stages.READY)).get(ORIGINALS)
    if not isinstance(originals, dict):  # a pod may be created before the record has been stored
        originals = find_originals(job, found) if _is_deploying(job) else {}
    models = [model for model in found.models.values() if isinstance(model, Model)]
    pairs = [(originals.get(_identity(model)), model.spec.url) for model in models]
    return [(original, copy) for original, copy in pairs if isinstance(original, str)]


def is_loaded_unrepaired(job: Job[Any]) -> bool:
    """Return whether a running worker is about to load a copy, which no new pod has repaired."""
    return _is_deploying(job) and _copies_on_node(job) and bool(job.spec.deploy_spec.model.hot_update_enabled)


def _is_deploying(job: Job[Any]) -> bool:
    return state(job.conditions) == (stages.DEPLOY, stages.READY)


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


def _identity(model: Model) -> str:
    """Return a hash that changes when the Model gets another URL, or is deleted and created again."""
    return spec_hash([model.metadata.uid, model.spec.url])
