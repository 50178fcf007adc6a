"""The Sedna kinds on the embedded cluster and on a real control plane."""

import copy
import re
from collections.abc import Callable
from functools import cache
from pathlib import Path
from queue import Queue

import pytest

from informers import InvalidError, SharedInformerFactory, yaml
from informers.objects.views import Json
from pysedna.sedna.api import KINDS, crds
from pysedna.sedna.api.common import API_VERSION
from tests.support.cluster import Cluster

type Change = Callable[[Json], object]
HERE = Path(__file__).parent
TIMER = "start and end must differ; for the whole day, use 00:00 and 24:00"
OUTPUT = "spec: Invalid value: credentialName is required if outputDir is in an S3 store"
MISTAKES: list[tuple[str, Change, str]] = [
    (
        "IncrementalLearningJob",
        lambda spec: spec["trainSpec"]["trigger"].update(timer={"start": "02:00", "end": "02:00"}),
        f"spec.trainSpec.trigger.timer: Invalid value: {TIMER}",
    ),
    ("IncrementalLearningJob", lambda spec: spec.update(outputDir="s3://bucket/output"), OUTPUT),
    ("LifelongLearningJob", lambda spec: spec.update(outputDir="s3://bucket/output"), OUTPUT),
    (
        "JointInferenceService",
        lambda spec: spec["cloudWorker"].update(hpa={"minReplicas": 3, "maxReplicas": 2}),
        "spec.cloudWorker.hpa: Invalid value: minReplicas must be less than or equal to maxReplicas",
    ),
    (
        "Dataset",
        lambda spec: spec.update(url="s3://bucket/data.csv", format="csv"),
        "spec: Invalid value: credentialName is required to count the samples in an S3 store",
    ),
    (
        "Dataset",
        lambda spec: spec.update(url="s3://bucket/data.txt", format="TXT"),
        "spec: Invalid value: credentialName is required to count the samples in an S3 store",
    ),
]


@cache
def samples() -> dict[str, Json]:
    files = [HERE.parents[2] / "examples/sedna_kinds.yaml", *sorted(HERE.glob("samples/*.yaml"))]
    return {document["kind"]: document for path in files for document in yaml.load_all(path.read_text())}


def sample(kind: str, namespace: str) -> Json:
    return {**copy.deepcopy(samples()[kind]), "metadata": {"name": "sample", "namespace": namespace}}


@pytest.mark.needs_cel
def test_a_mistake_in_two_fields_is_rejected_with_its_reason(
    cluster: Cluster, namespace: str, server_version: tuple[int, int]
) -> None:
    cluster.install_crds(crds())
    for kind, mistake, message in MISTAKES:
        resource = cluster.client.resource(API_VERSION, kind)
        obj = sample(kind, namespace)
        resource.create(obj, dry_run=True)
        mistake(obj["spec"])
        with pytest.raises(InvalidError) as rejected:
            resource.create(obj, dry_run=True)
        actual = rejected.value.message
        if server_version < (1, 37):  # older servers name the type of the value
            actual = re.sub(r'"(object|array)": ', "", actual)
        assert actual.endswith(f'"sample" is invalid: {message}')


def test_changes_of_every_kind_arrive_without_another_list(cluster: Cluster, namespace: str) -> None:
    cluster.install_crds(crds())
    seen: Queue[tuple[str, str]] = Queue()
    with SharedInformerFactory(cluster.client, namespace=namespace) as factory:
        informers = [factory.informer(API_VERSION, kind) for kind in KINDS]
        for informer in informers:
            informer.add_event_handler(
                on_add=lambda obj, is_initial: seen.put(("added", obj.kind)),
                on_delete=lambda obj, final_state_unknown: seen.put(("deleted", obj.kind)),
            )
        factory.start()
        factory.wait_for_sync(timeout=60)
        lists = [informer.status().sources[0].lists for informer in informers]
        for kind in KINDS:
            resource = cluster.client.resource(API_VERSION, kind)
            key = resource.create(sample(kind, namespace)).key
            assert seen.get(timeout=60) == ("added", kind)
            resource.delete(key)
            assert seen.get(timeout=60) == ("deleted", kind)
        assert [informer.status().sources[0].lists for informer in informers] == lists


def test_a_list_is_rejected_as_a_time(cluster: Cluster, namespace: str) -> None:
    cluster.install_crds(crds())
    models = cluster.client.resource(API_VERSION, "Model")
    key = models.create(sample("Model", namespace)).key
    with pytest.raises(InvalidError, match="updateTime"):
        models.patch(key, {"status": {"updateTime": []}}, subresource="status")
