"""Decides how a job's Models and Datasets, which we call its inputs, affect the job's workers. Does no I/O.

- A worker that serves a Model is replaced when the Model's location is edited. To achieve that, the location is
  included in the worker's spec hash (the hash that shows whether a worker is up to date).
- A *run* is the execution of one version of a job's spec. All workers of a run must use the same inputs, so a pod that
  is created later gets the inputs that the run started with. For a model on a hub, the pod also gets the same commit.
  The job records the inputs in `status.inputs`. The pods also record the inputs in an annotation, for two reasons:
  Sedna's own CustomResourceDefinitions drop that status field, and a status must not show the credentials in a URL.
- A worker that reads a Dataset from the disk of a node is pinned to that node, unless its template says where it runs.
"""

import json
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Any

import msgspec

from informers import Object
from informers.kinds import DEPLOYMENT, POD
from informers.redaction import REDACTED
from informers.support import redact_url
from pysedna.sedna.api import Dataset, Model
from pysedna.sedna.api.common import API_VERSION
from pysedna.sedna.api.workloads import DownloadedModel, RunInput, RunInputs
from pysedna.sedna.downloader import parse_hub_url
from pysedna.sedna.jobs.children import deployments, labels
from pysedna.sedna.jobs.children.downloads.results import downloaded_commits
from pysedna.sedna.jobs.children.inherited_models import changed_models
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.pinning import pinned_node, with_outage_tolerations
from pysedna.sedna.jobs.children.pod_state import node_name
from pysedna.sedna.jobs.children.problems import AWAY_FROM_DATASET, INPUTS_CHANGED, Problem, combine
from pysedna.sedna.jobs.children.references import ResolvedReferences, Version, read_dataset, read_model, references
from pysedna.sedna.jobs.children.size import check_size
from pysedna.sedna.jobs.children.worker import Input
from pysedna.sedna.jobs.children.workload import Workload
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot

_FIELDS = {"Model": ("url", "format", "credential_name"), "Dataset": ("url", "format", "credential_name", "node_name")}
_JSON_NAMES = {"url": "url", "format": "format", "credential_name": "credentialName", "node_name": "nodeName"}
type _Location = dict[str, str | None]  # the values of the `_FIELDS` in the spec of a Model or Dataset
type _Locations = dict[str, _Location]  # keyed by kind and name, such as "Model small"


def with_inputs(snapshot: JobSnapshot) -> JobSnapshot | Problem:
    """Return the snapshot with its workers adjusted to the job's Models and Datasets (see the module docstring).

    Users can edit the recorded inputs. If these inputs make the job too large, the result is that problem.
    """
    together = [workload for workload in snapshot.workloads if workload.kind == POD and not workload.worker.independent]
    kept = _keep_inputs(snapshot, together[0]) if together else snapshot
    if isinstance(kept, Problem):
        return kept
    return replace(kept, workloads=[_place(_follow_models(workload, kept), kept) for workload in kept.workloads])


def away_from_dataset(snapshot: JobSnapshot) -> Problem | None:
    """Return a warning about pods that read a Dataset from a node's disk, but run on a different node."""
    return combine(
        Problem(AWAY_FROM_DATASET, f"pod {pod.name} is on node {node}, but Dataset {name} is on node {home}")
        for workload in snapshot.workloads
        for name, home in _dataset_nodes(workload, snapshot.references).items()
        for pod in snapshot.observed.pods_of(workload, snapshot.job)
        if (node := node_name(pod)) not in ("", home)
    )


def with_version(workload: Workload, version: Version | None, snapshot: JobSnapshot) -> Workload:
    """Return a workload from `with_inputs` as it would be if the worker's first Model had another version."""
    found = snapshot.references.with_version(workload.worker.model, version)
    base = replace(workload, spec_hash=labels.template_part(workload.spec_hash), version=version)
    return _follow_models(base, replace(snapshot, references=found))


def downloaded_models(pods: Iterable[Object], kind: str) -> list[dict[str, Any]] | None:
    """Return the value of `status.models` for a job's pods, or None if no pod has downloaded a model from a hub."""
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


def _keep_inputs(snapshot: JobSnapshot, first: Workload) -> JobSnapshot | Problem:
    """Return the snapshot with each Model and Dataset reset to the location that the job's workers started with."""
    job, found = snapshot.job, snapshot.references
    every = [input_ for workload in snapshot.workloads for input_ in workload.worker.inputs]
    pods = [
        pod
        for pod in snapshot.observed.of(POD).values()
        if labels.spec_hash_of(pod, job.kind) == first.spec_hash and pod.deletion_timestamp is None
    ]
    current, in_job, in_pods = _locations(every, found), _recorded_in_job(job, first.spec_hash), _recorded_in_pods(pods)
    known = {**current, **_inherited_locations(snapshot, first.spec_hash, current)}
    started = {**known, **{key: _restored(entry, known.get(key)) for key, entry in in_job.items()}, **in_pods}
    changed = [key for key, location in started.items() if location != current.get(key)]
    reported = {url: report.commit for pod in reversed(pods) for url, report in downloaded_commits(pod).items()}
    for key, location in started.items():
        if location is not None:
            commit = (in_job[key].commit if key in in_job else None) or reported.get(str(location.get("url")))
            in_job[key] = _entry(key, location, commit)
    for key, location in started.items():
        if key in changed or in_job[key].commit:
            found = _with_object(found, key, location, in_job[key].commit)
    if changed and (problem := check_size([workload.worker for workload in snapshot.workloads], found)):
        return problem
    usable = _locations(every, found) if changed else current
    known = {key: location for key, location in started.items() if location is not None and key in usable}
    # Each pod has an annotation with the locations of the Models and Datasets that the pod uses. That annotation is
    # lost when the pod is deleted. As a backup, the pod of the job's first worker lists the Models and Datasets of all
    # workers. Only one pod gets the full list, because with a full list on every pod, the total size of the annotations
    # would grow quadratically with the number of workers.
    workloads = [
        _record(
            workload,
            known if workload is first else {key: known[key] for key in _keys(workload.worker.inputs) if key in known},
        )
        for workload in snapshot.workloads
    ]
    message = f"changed since the run started: {', '.join(changed)}; to use the change, create the job again"
    record = RunInputs(spec_hash=first.spec_hash, objects=list(in_job.values()))
    return replace(
        snapshot,
        workloads=workloads,
        references=found,
        outdated=Problem(INPUTS_CHANGED, message) if changed else None,
        run_inputs=msgspec.to_builtins(record) if in_job else None,
    )


def _with_object(
    found: ResolvedReferences, key: str, location: _Location | None, commit: str | None
) -> ResolvedReferences:
    """Return `found` with the Model or Dataset `key` reset to `location`, which the job's workers started with.

    `commit` is the commit that the workers downloaded from a model hub, if any. It replaces the branch or tag in the
    URL, because that branch or tag may point to a different commit by now.
    """
    kind, name = key.split(" ", 1)
    obj: Any = Problem(
        INPUTS_CHANGED,
        f"{key} has changed, and the job's record lacks the credentials or the query of the earlier URL: "
        "restore that URL, or create the job again",
    )
    if location is not None:
        spec = dict(location)
        if commit is not None and (url := parse_hub_url(str(spec["url"]))) is not None:
            spec["url"] = str(replace(url, revision=commit))
        manifest = {"metadata": {"name": name}, "spec": {_JSON_NAMES[field]: value for field, value in spec.items()}}
        obj = (read_model if kind == "Model" else read_dataset)(
            Object.from_dict({**manifest, "apiVersion": API_VERSION, "kind": kind})
        )
    if kind == "Model":
        return replace(found, models={**found.models, name: obj})
    return replace(found, datasets={**found.datasets, name: obj})


def _recorded_in_pods(pods: Iterable[Object]) -> _Locations:
    recorded: _Locations = {}
    for pod in pods:
        with suppress(msgspec.DecodeError):  # a pod that was adopted from Sedna's Global Manager lacks the annotation
            recorded |= msgspec.json.decode(pod.annotations.get(labels.INPUTS, ""), type=_Locations)
    # Validate the recorded locations, because anyone who is allowed to edit a pod can change the annotation.
    return {key: location for key, location in recorded.items() if _is_valid(key, location)}


def _inherited_locations(snapshot: JobSnapshot, spec_hash: str, current: _Locations) -> _Locations:
    """Return the locations of the Models that were edited after Sedna's Global Manager had started the job's pods."""
    job = snapshot.job
    result: _Locations = {}
    # The pods of a job that was never edited are always adopted, so they count before they have a spec hash.
    hashes = (spec_hash, "") if job.generation == 1 else (spec_hash,)
    workers = {workload.worker.type: workload.worker for workload in snapshot.workloads}
    for pod in snapshot.observed.of(POD).values():
        if labels.INPUTS not in pod.annotations and labels.spec_hash_of(pod, job.kind) in hashes:
            worker = workers.get(labels.slot_of(pod.labels, job.kind)[0])
            urls = changed_models(worker, pod["spec"], snapshot.references) if worker is not None else {}
            result |= {f"Model {name}": {**current[f"Model {name}"], "url": url} for name, url in urls.items()}
    return result


def _is_valid(key: str, location: _Location) -> bool:
    return " " in key and tuple(location) == _FIELDS.get(key.split(" ")[0]) and bool(location["url"])


def _recorded_in_job(job: Job[Any], spec_hash: str) -> dict[str, RunInput]:
    """Return the entries of the job's `status.inputs`, keyed by kind and name, such as "Model small".

    The result is empty if the entries were recorded for a spec hash other than `spec_hash`.
    """
    try:
        record = msgspec.convert(job.status.get("inputs"), RunInputs)
    except msgspec.ValidationError:
        return {}
    return {f"{entry.kind} {entry.name}": entry for entry in record.objects} if record.spec_hash == spec_hash else {}


def _entry(key: str, location: _Location, commit: str | None) -> RunInput:
    """Return the entry of `status.inputs` for a location.

    The query string of the URL may contain a signature, so it is redacted. But a later change of the query string must
    be detected, because the query string can determine which file is downloaded. For that purpose, the entry stores a
    hash of the query string.
    """
    kind, name = key.split(" ", 1)
    fields: dict[str, Any] = dict(location)
    if not fields["url"].startswith("/"):
        query = fields["url"].partition("?")[2]
        fields |= {"url": redact_url(fields["url"]), "query_hash": labels.spec_hash(query) if query else None}
    fields |= {"kind": kind, "name": name, "commit": commit}
    return RunInput(**fields)


def _restored(entry: RunInput, now: _Location | None) -> _Location | None:
    """Return the location that an entry of `status.inputs` records.

    If the recorded URL is redacted, the full URL is taken from `now`, the current location of the Model or Dataset.
    Return None if the full URL cannot be recovered, because the object is gone or now has a different URL.
    """
    location = {field: getattr(entry, field) for field in _FIELDS[entry.kind]}
    if REDACTED not in entry.url:
        return location
    current = _entry(f"{entry.kind} {entry.name}", now, None) if now is not None else None
    if now is None or current is None or (current.url, current.query_hash) != (entry.url, entry.query_hash):
        return None
    return {**location, "url": now["url"]}  # use the current URL, because the password in it may have been changed


def _keys(inputs: Iterable[Input]) -> list[str]:
    return [f"{kind.kind} {name}" for kind, name in references(inputs) if kind.kind in _FIELDS]


def _locations(inputs: Iterable[Input], found: ResolvedReferences) -> _Locations:
    return {
        f"{type(obj).__name__} {obj.metadata.name}": {
            field: getattr(obj.spec, field) for field in _FIELDS[type(obj).__name__]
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
    """Return the workload with its only node and the tolerations of a pinned worker, if the worker is pinned."""
    template, spec = workload.template, workload.template["spec"]
    node, homes = pinned_node(spec), [*_dataset_nodes(workload, snapshot.references).values()]
    if homes and not any(spec.get(field) for field in ("nodeName", "nodeSelector", "affinity")):
        node = homes[0]
        # A pod that stays may be on another node. An adopted pod has no spec hash yet.
        pods = [pod for pod in snapshot.observed.pods_of(workload, snapshot.job) if pod.deletion_timestamp is None]
        if {labels.spec_hash_of(pod, snapshot.job.kind) for pod in pods}.isdisjoint({workload.spec_hash, ""}):
            template = {**template, "spec": {**spec, "nodeName": node}}
    return replace(workload, template=with_outage_tolerations(template), node=node) if node else workload


def _dataset_nodes(workload: Workload, found: ResolvedReferences) -> dict[str, str]:
    """Return the node of each of the worker's Datasets, by Dataset name.

    Datasets in remote storage are left out, because any node can read them.
    """
    return {
        dataset.metadata.name: dataset.spec.node_name
        for input_ in workload.worker.inputs
        if isinstance(dataset := found.datasets.get(input_.dataset or ""), Dataset) and dataset.spec.url.startswith("/")
    }


def _follow_models(workload: Workload, snapshot: JobSnapshot) -> Workload:
    worker, kind, observed = workload.worker, snapshot.job.kind, snapshot.observed
    serves = workload.kind == DEPLOYMENT or worker.serves
    models = [snapshot.references.models.get(input_.model) for input_ in worker.inputs if input_.model]
    if not serves or not models:
        return workload
    locations = [Version.of(model).location for model in models if isinstance(model, Model)]
    if len(locations) == len(models):
        return replace(workload, spec_hash=f"{workload.spec_hash}-{labels.spec_hash(locations)}")
    # The spec hash of this worker normally includes the locations of its Models, but one of the Models was deleted. The
    # running worker has already loaded that Model and can keep serving it. A different spec hash would cause the worker
    # to be replaced. So reuse the running worker's spec hash, unless the worker's part of the job's spec has changed.
    live = [deployments.template_hash(found, kind) for found in observed.of(DEPLOYMENT).values()]
    live += [labels.spec_hash_of(pod, kind) for pod in observed.of(POD).values()]
    return next((replace(workload, spec_hash=old) for old in live if old.startswith(workload.spec_hash)), workload)
