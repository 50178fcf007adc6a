"""Jobs, children and references as plain data, made with few words."""

import copy
from collections.abc import Mapping
from typing import Any

import msgspec

from informers import Object
from informers.kinds import POD, SERVICE, GroupVersionKind
from pysedna.sedna.api import Dataset, FederatedLearningJobSpec, JointInferenceServiceSpec, Model
from pysedna.sedna.jobs import JobOptions
from pysedna.sedna.jobs.children.job import Job, read_job
from pysedna.sedna.jobs.children.problems import Problem, combine
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.workload import Children, Workload, check, manifests, workloads_of
from pysedna.sedna.jobs.reconcile.job_kind import JobKind
from pysedna.sedna.jobs.reconcile.observed import Observed

UID = "uid-1"


def container(name: str = "worker", **more: Any) -> dict[str, Any]:
    return {"name": name, "image": "worker:1", **more}


def template(*, node: str | None = None, **spec: Any) -> dict[str, Any]:
    made: dict[str, Any] = {"spec": {"containers": [container()], **spec}}
    if node is not None:
        made["spec"]["nodeName"] = node
    return made


def federated_manifest(
    name: str = "defects", *, trainers: int = 2, uid: str = UID, generation: int = 1
) -> dict[str, Any]:
    return {
        "apiVersion": "sedna.io/v1alpha1",
        "kind": "FederatedLearningJob",
        "metadata": {"name": name, "namespace": "ns", "uid": uid, "generation": generation, "resourceVersion": "7"},
        "spec": {
            "aggregationWorker": {"model": {"name": "model"}, "template": template(node="cloud")},
            "trainingWorkers": [
                {
                    "dataset": {"name": f"data-{index}"},
                    "template": template(
                        node=f"edge-{index}", containers=[container(env=[{"name": "batch_size", "value": "32"}])]
                    ),
                }
                for index in range(trainers)
            ],
        },
    }


def inference_manifest(name: str = "helmets", *, uid: str = UID, generation: int = 1) -> dict[str, Any]:
    return {
        "apiVersion": "sedna.io/v1alpha1",
        "kind": "JointInferenceService",
        "metadata": {"name": name, "namespace": "ns", "uid": uid, "generation": generation, "resourceVersion": "7"},
        "spec": {
            "edgeWorker": {
                "model": {"name": "little"},
                "hardExampleMining": {"name": "IBT", "parameters": [{"key": "threshold_img", "value": "0.9"}]},
                "template": template(node="edge-0"),
            },
            "cloudWorker": {"model": {"name": "big"}, "template": template(node="cloud")},
        },
    }


def trigger(metric: str, threshold: float) -> dict[str, Any]:
    return {"condition": {"metric": metric, "operator": ">", "threshold": threshold}}


def spec_of(kind: str, *, workers: int = 2, value: str = "32") -> dict[str, Any]:
    """The spec of a job of any kind. Another `value`, which is in the environment of its workers, is another spec."""

    def made(node: str = "cloud") -> dict[str, Any]:
        return template(node=node, containers=[container(env=[{"name": "value", "value": value}])])

    name = {"name": "model"}
    batch = {
        "completions": workers or 1,
        "parallelism": workers or 1,
        "template": template(containers=made()["spec"]["containers"]),
    }
    learning = {
        "dataset": {"name": "samples", "trainProb": 0.8},
        "trainSpec": {"template": made("edge-0"), "trigger": trigger("num_of_samples", 5)},
        "evalSpec": {"template": made("edge-0")},
        "outputDir": "/output",
    }
    tracking = [{"template": made(f"edge-{index}")} for index in range(workers)]
    specs: dict[str, dict[str, Any]] = {
        "FederatedLearningJob": {
            "aggregationWorker": {"model": name, "template": made()},
            "trainingWorkers": [
                {"dataset": {"name": f"data-{index}"}, "template": made(f"edge-{index}")} for index in range(workers)
            ],
        },
        "ReidJob": batch,
        "VideoAnalyticsJob": {"model": name, **batch},
        "JointInferenceService": {
            "edgeWorker": {
                "model": {"name": "little"},
                "hardExampleMining": {"name": "IBT"},
                "template": made("edge-0"),
            },
            "cloudWorker": {"model": name, "template": made()},
        },
        "IncrementalLearningJob": {
            "initialModel": {"name": "little"},
            "deploySpec": {
                "model": name,
                "trigger": trigger("precision_delta", 0.1),
                "hardExampleMining": {"name": "IBT"},
                "template": made("edge-0"),
            },
            **learning,
        },
        "LifelongLearningJob": {"deploySpec": {"template": made("edge-0")}, **learning},
        "FeatureExtractionService": {"model": name, "replicas": 1, "template": made()},
        "ObjectTrackingService": {"reidWorkers": {"replicas": 1, "template": made()}, "trackingWorkers": tracking},
        "ObjectSearchService": {
            "userWorker": {"template": made()},
            "reidWorkers": {"template": made()},
            "trackingWorkers": tracking,
        },
    }
    return specs[kind]


def model(name: str, url: str = "/models/m.pb", **spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": "sedna.io/v1alpha1",
        "kind": "Model",
        "metadata": {"name": name, "namespace": "ns"},
        "spec": {"url": url, "format": "pb", **spec},
    }


def dataset(name: str, url: str = "/data/d.csv", node: str = "", **spec: Any) -> dict[str, Any]:
    node = node or (name.replace("data", "edge") if name.startswith("data-") else "edge-0")  # that of its trainer
    return {
        "apiVersion": "sedna.io/v1alpha1",
        "kind": "Dataset",
        "metadata": {"name": name, "namespace": "ns"},
        "spec": {"url": url, "format": "csv", "nodeName": node, **spec},
    }


def secret(name: str, **annotations: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": "ns", "annotations": annotations},
    }


def found(*manifests: Mapping[str, Any]) -> ResolvedReferences:
    models = {m["metadata"]["name"]: msgspec.convert(m, Model) for m in manifests if m["kind"] == "Model"}
    datasets = {d["metadata"]["name"]: msgspec.convert(d, Dataset) for d in manifests if d["kind"] == "Dataset"}
    secrets = {s["metadata"]["name"]: s["metadata"]["annotations"] for s in manifests if s["kind"] == "Secret"}
    return ResolvedReferences(models, datasets, secrets)


def federated_job(manifest: Mapping[str, Any] | None = None, **more: Any) -> Job[FederatedLearningJobSpec]:
    job = read_job(
        Object.from_dict(manifest if manifest is not None else federated_manifest(**more)), FederatedLearningJobSpec
    )
    assert not isinstance(job, Problem), job
    return job


def inference_service(manifest: Mapping[str, Any] | None = None, **more: Any) -> Job[JointInferenceServiceSpec]:
    job = read_job(
        Object.from_dict(manifest if manifest is not None else inference_manifest(**more)), JointInferenceServiceSpec
    )
    assert not isinstance(job, Problem), job
    return job


def live(
    manifest: Mapping[str, Any], *, version: int = 1, uid: str = "", status: Any = None, **metadata: Any
) -> Object:
    """A manifest as the server stores it."""
    obj = copy.deepcopy(dict(manifest))
    obj["metadata"].update({"uid": uid or f"uid-of-{obj['metadata']['name']}", "resourceVersion": str(version)})
    obj["metadata"].update(metadata)
    if status is not None:
        obj["status"] = status
    return Object.from_dict(obj)


def observed(*children: Object, taken: Mapping[tuple[GroupVersionKind, str], Object] | None = None) -> Observed:
    owned: dict[GroupVersionKind, dict[str, Object]] = {POD: {}, SERVICE: {}}
    for child in children:
        owned.setdefault((child.api_version, child.kind), {})[child.name] = child
    return Observed(owned, taken or {})


def workloads(kind: JobKind[Any], job: Job[Any], options: JobOptions | None = None) -> list[Workload]:
    """What runs the workers of a job."""
    return workloads_of(job, kind.workers(job, options or JobOptions()), kind.lifecycle.workload_kind)


def children(
    kind: JobKind[Any], job: Job[Any], found: ResolvedReferences, options: JobOptions | None = None
) -> Children:
    """The manifests of the children that can be created."""
    return manifests(job, workloads(kind, job, options), found)[0]


def problem(kind: JobKind[Any], job: Job[Any], found: ResolvedReferences) -> Problem | None:
    """Why some workers of a job cannot be created."""
    planned = workloads(kind, job)
    invalid = kind.check(job) or check(job, planned, kind.lifecycle.stages)
    return invalid or combine(list(manifests(job, planned, found)[1].values()))
