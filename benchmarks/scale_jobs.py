"""The jobs of `bench_scale.py`: creates, edits and deletes them, and checks their children."""

from __future__ import annotations

import random
import time
from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from informers import Client, Event, EventType, NotFoundError, Object, ObjectKey, SharedInformerFactory
from informers.kinds import DEPLOYMENT, POD, SERVICE
from pysedna.sedna.jobs.children import labels

SEDNA, NAMESPACE, NODE = "sedna.io/v1alpha1", "bench-scale", "node-1"
KINDS = ("FederatedLearningJob", "ReidJob", "VideoAnalyticsJob", "FeatureExtractionService", "ObjectSearchService")
PODS = 5
"""How many pods each job has."""

PATIENCE = 1_800.0
"""Seconds that the jobs may take to converge."""


def spec(kind: str, image: str) -> dict[str, Any]:
    """The spec of a job whose pods run this image."""
    template = {"spec": {"nodeName": NODE, "containers": [{"name": "worker", "image": image}]}}
    model, batch = {"name": "model"}, {"completions": PODS, "parallelism": PODS, "template": template}
    specs: dict[str, dict[str, Any]] = {
        "FederatedLearningJob": {
            "aggregationWorker": {"model": model, "template": template},
            "trainingWorkers": [{"dataset": {"name": "data"}, "template": template}] * (PODS - 1),
        },
        "ReidJob": batch,
        "VideoAnalyticsJob": {"model": model, **batch},
        "FeatureExtractionService": {"model": model, "replicas": PODS, "template": template},
        "ObjectSearchService": {
            "userWorker": {"template": template},
            "reidWorkers": {"template": template},
            "trackingWorkers": [{"template": template}] * (PODS - 2),
        },
    }
    return specs[kind]


class Jobs:
    """Jobs of all `KINDS` in turn. A context manager, which watches them and their children."""

    def __init__(self, client: Client, count: int) -> None:
        self._client = client
        self._names = [(KINDS[number % len(KINDS)], f"job-{number:04}") for number in range(count)]
        self._running: dict[tuple[str, str], tuple[str, str]] = {}  # the uid and image of each job
        self._random = random.Random(count)
        self._factory = SharedInformerFactory(client, namespace=NAMESPACE)
        self._children = {kind: self._factory.informer(kind) for kind in (POD, SERVICE, DEPLOYMENT)}
        self._jobs = [self._factory.informer(SEDNA, kind) for kind in KINDS]
        self._deleted: set[str] = set()
        self._by_worker: dict[tuple[Any, ...], set[str]] = {}
        self.duplicates: list[str] = []
        """Children that existed beside another one of the same kind for the same worker."""

    def __enter__(self) -> Jobs:
        for informer in self._children.values():
            informer.add_event_handler(on_event=self._observe)
        self._factory.start()
        self._factory.wait_for_sync(PATIENCE)
        return self

    def __exit__(self, *_: object) -> None:
        self._factory.stop()

    @property
    def children(self) -> int:
        """How many children the Sedna controllers keep; the pods of Deployments are not among them."""
        return len(self._by_worker)

    def _observe(self, event: Event) -> None:
        child = event.object
        owner = child.controller
        if owner is None or owner.kind not in KINDS:
            return
        worker = labels.worker_of(child.labels, owner.kind)
        same = self._by_worker.setdefault((child.kind, owner.kind, owner.name, *worker), set())
        if event.type is EventType.DELETE or child.get("status", {}).get("phase") in ("Succeeded", "Failed"):
            same.discard(child.uid)
        else:
            same.add(child.uid)
            if len(same) > 1:
                self.duplicates.append(f"{child.kind} {child.name}")

    def create(self) -> None:
        """Create all jobs."""
        for kind, name in self._names:
            self._create(kind, name, "worker:0")

    def _create(self, kind: str, name: str, image: str) -> None:
        job = {"metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec(kind, image)}
        self._running[kind, name] = (self._client.resource(SEDNA, kind).create(job).uid, image)

    def change(self, number: int) -> None:
        """Give a random job another image, replace it by a new one of its name, or delete a random child."""
        kind, name = self._random.choice(self._names)
        jobs, key, image = self._client.resource(SEDNA, kind), ObjectKey(NAMESPACE, name), f"worker:{number}"
        match self._random.randrange(4):
            case 0:
                self._running[kind, name] = (jobs.patch(key, {"spec": spec(kind, image)}).uid, image)
            case 1:
                jobs.delete(key)
                self._create(kind, name, image)
            case _:
                child = self._random.choice(self._children[self._random.choice([*self._children])].lister.list())
                with suppress(NotFoundError):
                    self._client.resource(child.api_version, child.kind).delete(child.key, uid=child.uid)
                self._deleted.add(child.uid)

    def settle(self) -> None:
        """Wait until every job has its children and no others, and its status says so. Raises AssertionError."""
        deadline = time.monotonic() + PATIENCE
        while problem := self._problem():
            assert time.monotonic() < deadline, f"not converged after {PATIENCE:g} s: {problem}"
            time.sleep(0.25)

    def _problem(self) -> str:
        pods = Counter(map(_job_and_image, self._children[POD].lister.list()))
        for (kind, name), wanted in self._running.items():
            if pods.pop(wanted, 0) != PODS:
                return f"{kind} {name} does not run {PODS} pods with the image {wanted[1]}"
        if pods:
            return f"there are other pods: {pods}"
        for worker, children in [*self._by_worker.items()]:
            if len(children) != 1 or children & self._deleted:
                return f"{worker} has {len(children)} children, some of which may be deleted"
        jobs = [job for informer in self._jobs for job in informer.lister.list()]
        return next((f"{job.kind} {job.name} has an old status" for job in jobs if not _is_up_to_date(job)), "")


def _job_and_image(pod: Object) -> tuple[str, str]:
    """The uid of the job that a pod belongs to, and the image that it runs, if it does."""
    uids = [pod.labels[label] for label in map(labels.uid_label, KINDS) if label in pod.labels]
    runs = pod.deletion_timestamp is None and pod.get("status", {}).get("phase") == "Running"
    return "".join(uids), pod["spec"]["containers"][0]["image"] if runs else ""


def _is_up_to_date(job: Object) -> bool:
    status: Mapping[str, Any] = job.get("status", {})
    workers = 1 if job.kind == "FeatureExtractionService" else PODS  # its pods are replicas of one worker
    return (status.get("observedGeneration"), status.get("active")) == (job.generation, workers)
