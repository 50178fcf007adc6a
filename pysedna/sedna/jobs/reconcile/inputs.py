"""What the Models and Datasets of a job mean for its workers. Pure.

- A worker that serves follows its Model: the Model's location is part of its spec hash, so an edit replaces it.
- The workers of one run must agree on their inputs. Their pods record them in an annotation, and a pod that is created
  later gets what the others have. When no pod is left, the next ones are a new run.
- A worker that reads a Dataset from the disk of a node is placed there, unless its template says where it runs.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

import msgspec
from msgspec import structs

from informers.kinds import DEPLOYMENT, POD
from pysedna.sedna.api import Dataset, Model
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.pod_state import node_name
from pysedna.sedna.jobs.children.problems import AWAY_FROM_DATASET, INPUTS_CHANGED, Problem, combine
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot

_LOCATION = ("url", "credential_name", "node_name")
_Locations = dict[str, dict[str, str | None]]  # those fields of each spec, by a key such as "Model small"


def with_inputs(snapshot: JobSnapshot) -> JobSnapshot:
    """Return the snapshot with workloads and references that follow the rules above."""
    together = [workload for workload in snapshot.workloads if workload.kind == POD and not workload.worker.independent]
    if together:
        snapshot = _keep_inputs(snapshot, together[0])
    workloads = [_place(_follow_models(workload, snapshot), snapshot) for workload in snapshot.workloads]
    return replace(snapshot, workloads=workloads)


def away_from_dataset(snapshot: JobSnapshot) -> Problem | None:
    """Return a warning about the pods that look for a Dataset on another node than its own."""
    return combine(
        Problem(AWAY_FROM_DATASET, f"pod {pod.name} is on node {node}, but Dataset {name} is on node {home}")
        for workload in snapshot.workloads
        for name, home in _dataset_nodes(workload, snapshot.references).items()
        for pod in snapshot.observed.pods_of(workload, snapshot.job)
        if (node := node_name(pod)) not in ("", home)
    )


def _keep_inputs(snapshot: JobSnapshot, first: Workload) -> JobSnapshot:
    """Replace the locations of Models and Datasets by those with which the run has started."""
    found, every = snapshot.references, [input_ for workload in snapshot.workloads for input_ in workload.worker.inputs]
    current, recorded = _locations(every, found), _Locations()
    for pod in snapshot.observed.of(POD).values():
        if labels.spec_hash_of(pod, snapshot.job.kind) == first.spec_hash and pod.deletion_timestamp is None:
            with suppress(msgspec.DecodeError):  # an adopted pod has no record
                recorded |= msgspec.json.decode(pod.annotations.get(labels.INPUTS, ""), type=_Locations)
    changed = {key: recorded[key] for key, now in current.items() if recorded.get(key, now) != now}

    def as_started(kind: str, objects: Mapping[str, Any]) -> dict[str, Any]:
        kept = dict(objects)
        for name, obj in objects.items():
            if old := changed.get(f"{kind} {name}"):
                fields = {field: old.get(field) for field in current[f"{kind} {name}"]}
                kept[name] = structs.replace(obj, spec=structs.replace(obj.spec, **fields))
        return kept

    found = replace(found, models=as_started("Model", found.models), datasets=as_started("Dataset", found.datasets))
    # The Dataset of a trainer must outlast its pod. Only the first pod records all, or the size would be quadratic.
    workloads = [
        _record(workload, _locations(every if workload is first else workload.worker.inputs, found))
        for workload in snapshot.workloads
    ]
    message = f"changed since the run started: {', '.join(changed)}; to use the change, create the job again"
    outdated = Problem(INPUTS_CHANGED, message) if changed else None
    return replace(snapshot, workloads=workloads, references=found, outdated=outdated)


def _locations(inputs: Iterable[Input], found: ResolvedReferences) -> _Locations:
    return {
        f"{type(obj).__name__} {obj.metadata.name}": {
            field: getattr(obj.spec, field) for field in _LOCATION if hasattr(obj.spec, field)
        }
        for input_ in inputs
        for obj in (found.models.get(input_.model or ""), found.datasets.get(input_.dataset or ""))
        if isinstance(obj, Model | Dataset)
    }


def _record(workload: Workload, locations: _Locations) -> Workload:
    metadata = workload.template.get("metadata") or {}
    annotations = {**(metadata.get("annotations") or {}), labels.INPUTS: json.dumps(locations)}
    return replace(workload, template={**workload.template, "metadata": {**metadata, "annotations": annotations}})


def _place(workload: Workload, snapshot: JobSnapshot) -> Workload:
    spec, nodes = workload.template["spec"], [*_dataset_nodes(workload, snapshot.references).values()]
    is_placed = any(spec.get(field) for field in ("nodeName", "nodeSelector", "affinity"))
    if not nodes or is_placed or snapshot.observed.pods_of(workload, snapshot.job):
        return workload
    return replace(workload, template={**workload.template, "spec": {**spec, "nodeName": nodes[0]}})


def _dataset_nodes(workload: Workload, found: ResolvedReferences) -> dict[str, str]:
    """The nodes of the worker's Datasets by name, without those in a store, which any node can read."""
    return {
        dataset.metadata.name: dataset.spec.node_name
        for input_ in workload.worker.inputs
        if isinstance(dataset := found.datasets.get(input_.dataset or ""), Dataset) and dataset.spec.url.startswith("/")
    }


def _follow_models(workload: Workload, snapshot: JobSnapshot) -> Workload:
    worker, kind, observed = workload.worker, snapshot.job.kind, snapshot.observed
    serves = workload.kind == DEPLOYMENT or (worker.independent and not worker.must_succeed)
    models = [snapshot.references.models.get(input_.model) for input_ in worker.inputs if input_.model]
    if not serves or not models:
        return workload
    locations = [(model.spec.url, model.spec.credential_name) for model in models if isinstance(model, Model)]
    if len(locations) == len(models):
        return replace(workload, spec_hash=f"{workload.spec_hash}-{labels.spec_hash(locations)}")
    # A Model was deleted. The worker that has loaded it stays up to date for as long as its own spec is the same.
    live = [deployments.template_hash(found, kind) for found in observed.of(DEPLOYMENT).values()]
    live += [labels.spec_hash_of(pod, kind) for pod in observed.of(POD).values()]
    return next((replace(workload, spec_hash=old) for old in live if old.startswith(workload.spec_hash)), workload)
