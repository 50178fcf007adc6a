"""Lets a manager do what only the smaller kinds need, so that tests can compare its requests with its rights."""

from collections.abc import Callable
from typing import Any

from informers import Client, Object, ObjectKey
from pysedna.controller import owner_reference
from pysedna.sedna.edge.stages import put
from pysedna.sedna.jobs.learning.lifecycle import WAITING_FOR_SAMPLES

SEDNA = "sedna.io/v1alpha1"
SOON_OVER = {
    "metadata": {"annotations": {"simulate.pysedna.io/run-seconds": "0"}},
    "spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]},
}
ENDLESS = {"template": {"spec": {"containers": [{"name": "c", "image": "i"}]}}}
MODEL = {"name": "small"}
SERVICES: dict[str, dict[str, Any]] = {
    "FeatureExtractionService": {**ENDLESS, "model": MODEL},
    "ObjectTrackingService": {"reidWorkers": ENDLESS, "trackingWorkers": [ENDLESS]},
    "ObjectSearchService": {"reidWorkers": ENDLESS, "trackingWorkers": [ENDLESS, ENDLESS], "userWorker": ENDLESS},
}
JOBS: dict[str, dict[str, Any]] = {
    "ReidJob": {"template": SOON_OVER, "ttlSecondsAfterFinished": 0},
    "VideoAnalyticsJob": {"template": SOON_OVER, "ttlSecondsAfterFinished": 0, "model": MODEL},
}
LEARNING = {
    "dataset": {"name": "samples", "trainProb": 0.8},
    "trainSpec": {**ENDLESS, "trigger": {"condition": {"metric": "num_of_samples", "operator": ">", "threshold": 5}}},
    "evalSpec": ENDLESS,
    "deploySpec": ENDLESS,
    "outputDir": "/output",
}
PREPARED = {"input": {"dataURL": "/output/data/train/1/data.txt", "outputDir": "/output/train/1"}}


def play(client: Client, namespace: str, wait: float) -> None:
    """Create a Dataset, and jobs that run and are deleted after their end. Remove a camera from a service."""

    def create(kind: str, name: str, spec: dict[str, Any]) -> ObjectKey:
        metadata = {"name": name, "namespace": namespace}
        return client.resource(SEDNA, kind).create({"metadata": metadata, "spec": spec}).key

    def runs(service: Object | None) -> bool:
        return service is not None and "active" in service.get("status", {})

    create("Model", "small", {"url": "/models/m.pb", "format": "pb"})
    create("Dataset", "small", {"url": "/data/d.csv", "format": "csv", "nodeName": "edge-0"})
    jobs = [(kind, create(kind, kind.lower(), spec)) for kind, spec in JOBS.items()]
    for kind, spec in SERVICES.items():
        client.resource(SEDNA, kind).wait_until(create(kind, kind.lower(), spec), runs, wait)
    learn(client, create)
    adopt(client, create, wait)
    for kind, key in jobs:
        client.resource(SEDNA, kind).wait_until(key, lambda job: job is None, wait)
    search = ObjectKey(namespace, "objectsearchservice")
    client.resource(SEDNA, "ObjectSearchService").patch(search, {"spec": {"trackingWorkers": [ENDLESS]}})
    removed = ObjectKey(namespace, "objectsearchservice-trackingworker-1")
    client.resource("apps/v1", "Deployment").wait_until(removed, lambda worker: worker is None, wait)
    for kind in SERVICES:
        client.resource(SEDNA, kind).delete(ObjectKey(namespace, kind.lower()))
    for kind in ("Model", "Dataset"):
        client.resource(SEDNA, kind).delete(ObjectKey(namespace, "small"))


def adopt(client: Client, create: Callable[[str, str, dict[str, Any]], ObjectKey], wait: float) -> None:
    """Give a job that waits for its Model a pod like those of Sedna's Global Manager."""
    jobs, pods = client.resource(SEDNA, "VideoAnalyticsJob"), client.resource("v1", "Pod")
    job = jobs.get(create("VideoAnalyticsJob", "old", {**ENDLESS, "model": {"name": "missing"}}))
    labels = {"name": job.name, "uid": job.uid, "worker-type": "videoanalytics"}
    metadata = {
        "generateName": "old-videoanalytics-",
        "namespace": job.namespace,
        "labels": {f"videoanalyticsjob.sedna.io/{name}": value for name, value in labels.items()},
        "ownerReferences": [owner_reference(job)],
    }
    key = pods.create({"metadata": metadata, **ENDLESS["template"]}).key
    pods.wait_until(key, lambda pod: pod is not None and "sedna.io/adopted-spec-hash" in pod.annotations, wait)
    jobs.delete(job.key)


def learn(client: Client, create: Callable[[str, str, dict[str, Any]], ObjectKey]) -> None:
    """Let a job of each learning kind create a worker. The local controller has prepared the training of the second."""
    create("Dataset", "samples", {"url": "/data/d.txt", "format": "txt", "nodeName": "edge-0"})
    trigger = {"condition": {"metric": "precision", "operator": ">", "threshold": 0.1}}
    deploy = {**ENDLESS, "model": MODEL, "trigger": trigger, "hardExampleMining": {"name": "IBT"}}
    first = create("IncrementalLearningJob", "il", {**LEARNING, "initialModel": MODEL, "deploySpec": deploy})
    second = create("LifelongLearningJob", "ll", LEARNING)
    jobs = client.resource(SEDNA, "LifelongLearningJob")
    waiting = jobs.wait_until(second, _waits_for_samples, 30)
    assert waiting is not None
    ready = put(waiting.to_dict()["status"]["conditions"], "Train", "Ready", "2026-01-02T03:04:05Z", data=PREPARED)
    jobs.patch(second, {"status": {"conditions": ready}}, subresource="status")
    pods = client.resource("v1", "Pod")
    for key, worker in ((first, "inference"), (second, "train")):
        pods.wait_until(ObjectKey(key.namespace, f"{key.name}-{worker}-0"), lambda pod: pod is not None, 30)
    client.resource(SEDNA, "IncrementalLearningJob").delete(first)
    jobs.delete(second)
    client.resource(SEDNA, "Dataset").delete(ObjectKey(first.namespace, "samples"))


def _waits_for_samples(job: Object | None) -> bool:
    """Whether the job has found everything that it refers to."""
    conditions = (job.to_dict().get("status") or {}).get("conditions") if job is not None else None
    return bool(conditions) and conditions[-1].get("reason") == WAITING_FOR_SAMPLES
