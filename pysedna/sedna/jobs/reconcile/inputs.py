"""What the Models and Datasets of a job mean for its workers. Pure.

- A worker that serves follows its Model: the Model's location is part of its spec hash, so an edit replaces it.
- The workers of one run must agree on their inputs, so a pod that is created later gets what the run has started with.
  For a model on a hub, that includes the commit. The job records the inputs in `status.inputs`. Its pods also record
  them in an annotation, because Sedna's own CustomResourceDefinitions drop that field, and because a status must not
  show the credentials in a URL.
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

from informers import Object
from informers.kinds import DEPLOYMENT, POD
from informers.support import redact_url
from pysedna.sedna import hub
from pysedna.sedna.api import Dataset, Model
from pysedna.sedna.api.workloads import DownloadedModel, RunInput, RunInputs
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.hub_downloads import downloaded_commits
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pod_state import node_name
from pysedna.sedna.jobs.children.problems import AWAY_FROM_DATASET, INPUTS_CHANGED, Problem, combine
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.storage import is_on_hub
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot

_LOCATION = ("url", "format", "credential_name", "node_name")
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


def models_hash(spec_hash: str) -> str:
    """Return the part of a spec hash that stands for the Models; empty unless the worker serves Models."""
    return spec_hash.partition("-")[2]


def downloaded_models(pods: Iterable[Object], kind: str) -> list[dict[str, Any]] | None:
    """Return the value of `status.models` for these pods of a job of this kind; None if they have no hub's model."""
    found = {
        (labels.worker_of(pod.labels, kind)[0] or "", url, report.commit, report.is_offline)
        for pod in pods
        for url, report in downloaded_commits(pod).items()
    }
    models = [
        DownloadedModel(worker=worker, url=url, commit=commit, hub_unreachable=is_offline or None)
        for worker, url, commit, is_offline in sorted(found)
    ]
    return msgspec.to_builtins(models) or None


def _keep_inputs(snapshot: JobSnapshot, first: Workload) -> JobSnapshot:
    """Replace the locations of Models and Datasets by those with which the run has started."""
    found, every = snapshot.references, [input_ for workload in snapshot.workloads for input_ in workload.worker.inputs]
    current, in_job = _locations(every, found), _recorded_in_job(snapshot.job, first.spec_hash)
    commits = {key: entry.commit for key, entry in in_job.items() if entry.commit}
    # If only the credentials in a URL differ from the job's record, which lacks them, the current ones are used.
    recorded = {
        key: location
        for key, now in current.items()
        if key in in_job and (location := {field: getattr(in_job[key], field) for field in now}) != _redacted(now)
    }
    reported: dict[str | None, str] = {}
    for pod in snapshot.observed.of(POD).values():
        if labels.spec_hash_of(pod, snapshot.job.kind) == first.spec_hash and pod.deletion_timestamp is None:
            reported = {url: report.commit for url, report in downloaded_commits(pod).items()} | reported
            with suppress(msgspec.DecodeError):  # an adopted pod has no record
                recorded |= msgspec.json.decode(pod.annotations.get(labels.INPUTS, ""), type=_Locations)
    changed = {key: old for key, now in current.items() if (old := {**now, **recorded.get(key, {})}) != now}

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
    started = _locations(every, found)
    commits = {
        key: reported[location["url"]] for key, location in started.items() if location["url"] in reported
    } | commits
    in_job |= {key: _entry(key, location, commits.get(key)) for key, location in started.items()}
    record = (
        msgspec.to_builtins(RunInputs(spec_hash=first.spec_hash, objects=list(in_job.values()))) if in_job else None
    )
    found = replace(
        found, models={name: _pinned(model, commits.get(f"Model {name}")) for name, model in found.models.items()}
    )
    return replace(snapshot, workloads=workloads, references=found, outdated=outdated, run_inputs=record)


def _recorded_in_job(job: Job[Any], spec_hash: str) -> dict[str, RunInput]:
    """Return the inputs in the status by their keys, unless they belong to the run of another spec."""
    try:
        record = msgspec.convert(job.status.get("inputs"), RunInputs)
    except msgspec.ValidationError:
        return {}
    return {f"{entry.kind} {entry.name}": entry for entry in record.objects} if record.spec_hash == spec_hash else {}


def _entry(key: str, location: Mapping[str, str | None], commit: str | None) -> RunInput:
    kind, name = key.split(" ")
    return RunInput(kind=kind, name=name, commit=commit, **_redacted(location))


def _redacted(location: Mapping[str, str | None]) -> dict[str, Any]:
    url = str(location["url"])
    return {**location, "url": url if url.startswith("/") else redact_url(url)}


def _pinned(model: Model | Problem, commit: str | None) -> Model | Problem:
    """Return a Model on a hub with a commit instead of its revision, so that a branch cannot move during the run."""
    if commit is None or isinstance(model, Problem) or (url := hub.parse(model.spec.url)) is None:
        return model
    return structs.replace(model, spec=structs.replace(model.spec, url=str(replace(url, revision=commit))))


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
    locations = [
        (model.spec.url, model.spec.credential_name, *([model.spec.format] if is_on_hub(model.spec.url) else []))
        for model in models
        if isinstance(model, Model)
    ]
    if len(locations) == len(models):
        return replace(workload, spec_hash=f"{workload.spec_hash}-{labels.spec_hash(locations)}")
    # A Model was deleted. The worker that has loaded it stays up to date for as long as its own spec is the same.
    live = [deployments.template_hash(found, kind) for found in observed.of(DEPLOYMENT).values()]
    live += [labels.spec_hash_of(pod, kind) for pod in observed.of(POD).values()]
    return next((replace(workload, spec_hash=old) for old in live if old.startswith(workload.spec_hash)), workload)
