"""Finds the fields that Sedna's CRDs accept, but that have no effect.

A job with such a field still runs, as it does under Sedna's own manager. Its status and `pysedna validate` name the
field.
"""

from collections.abc import Iterator, Mapping

from pysedna.sedna.api.common import Base
from pysedna.sedna.api.incremental_learning import IncrementalLearningJobSpec
from pysedna.sedna.api.learning import Trigger
from pysedna.sedna.api.workloads import DeploymentStrategy, DeploymentWorker, JobWorker
from pysedna.sedna.jobs.children.problems import NOT_IMPLEMENTED, Problem

# For each type, the ignored fields, each with a value that asks for nothing and is therefore not reported.
_IGNORED: Mapping[type[Base], Mapping[str, object]] = {
    JobWorker: {
        "backoffLimitPerIndex": None,
        "completionMode": "NonIndexed",
        "managedBy": None,
        "manualSelector": False,
        "maxFailedIndexes": None,
        "podFailurePolicy": None,
        "podReplacementPolicy": None,
        "selector": None,
        "successPolicy": None,
    },
    # `selector` is not listed: Sedna's own CRDs require it, and it only repeats labels of the template.
    DeploymentWorker: {
        "minReadySeconds": 0,
        "paused": False,
        "progressDeadlineSeconds": None,
        "revisionHistoryLimit": None,
        "strategy": DeploymentStrategy(),  # Go clients always send an empty strategy
    },
    # Sedna's local controller reads this field, whose default is 60, and then discards the value.
    Trigger: {"checkPeriodSeconds": 60},
}


def ignored_fields(value: object, path: str = "spec") -> Iterator[str]:
    """Yield the path of each ignored field that a decoded spec sets, such as "spec.reidWorkers.strategy"."""
    if isinstance(value, list):
        for index, item in enumerate(value):
            yield from ignored_fields(item, f"{path}[{index}]")
    elif isinstance(value, Base):
        ignored = next((fields for type_, fields in _IGNORED.items() if isinstance(value, type_)), {})
        for attribute, name in zip(value.__struct_fields__, value.__struct_encode_fields__, strict=True):
            field = getattr(value, attribute)
            if name not in ignored:
                yield from ignored_fields(field, f"{path}.{name}")
            elif field not in (None, ignored[name]):
                yield f"{path}.{name}"


def ignored_problem(spec: Base) -> Problem | None:
    """Return a warning that names the ignored fields of a spec, or None if the spec sets none."""
    paths = ", ".join(ignored_fields(spec))
    messages = [f"these fields are not implemented, and have no effect: {paths}"] if paths else []
    if isinstance(spec, IncrementalLearningJobSpec) and spec.ignores_hot_update:
        messages.append(
            "spec.deploySpec.model.hotUpdateEnabled has no effect, because outputDir is on the node: "
            "each deployment replaces the inference worker"
        )
    return Problem(NOT_IMPLEMENTED, "; ".join(messages)) if messages else None
