"""A job whose pods would take too much of the manager's memory is rejected before the pods are built."""

import json
from typing import Any

import pytest

from pysedna.sedna.jobs import JobOptions, federated_learning, video_analytics
from pysedna.sedna.jobs.children import labels
from pysedna.sedna.jobs.children.size import check_size
from pysedna.sedna.jobs.reconcile import observer
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world

KIND, LONG = (world.SEDNA, "VideoAnalyticsJob"), "x" * 100_000


def start(template: Any, url: str = "/models/m", endpoint: str = "store") -> tuple[world.Cluster, world.HandManager]:
    cluster = world.Cluster()
    manager = world.HandManager(cluster, [video_analytics.setup], recorder=FakeRecorder())
    cluster.create(make.secret("keys", **{"s3-endpoint": endpoint}))
    cluster.create(make.model("model", url, credentialName="keys"))
    spec = {"model": {"name": "model"}, "completions": 200, "template": template}
    cluster.create({"apiVersion": KIND[0], "kind": KIND[1], "metadata": {"name": "a", "namespace": "ns"}, "spec": spec})
    world.settle(cluster, manager)
    return cluster, manager


def assert_rejected(cluster: world.Cluster) -> None:
    (stalled,) = (each for each in cluster.all(KIND)[0]["status"]["conditions"] if each["type"] == "Stalled")
    assert stalled["reason"] == "JobTooLarge"
    assert "16 MiB" in stalled["message"]


CAUSES: dict[str, dict[str, Any]] = {
    "a long value": {"template": make.template(hostname=LONG)},
    "many short values": {"template": make.template(tolerations=[{}] * 3000)},
    "many containers": {"template": make.template(containers=[make.container(f"c{n}") for n in range(300)])},
    "the URL of a Model": {"template": make.template(), "url": f"https://store/{LONG}"},
    "the endpoint in a Secret": {"template": make.template(), "url": "s3://models/m", "endpoint": LONG},
}


@pytest.mark.parametrize("arguments", CAUSES.values(), ids=CAUSES)
def test_a_job_that_is_too_large_is_not_expanded(arguments: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(observer, "workloads_of", lambda *_: pytest.fail("the job was expanded"))
    cluster, _ = start(**arguments)
    assert_rejected(cluster)
    assert not cluster.all(world.POD)


def test_a_job_that_becomes_too_large_through_its_recorded_inputs_keeps_its_worker() -> None:
    cluster, manager = start(make.template())
    inputs = json.dumps({"Model model": {"url": f"/{LONG}", "format": "pb", "credential_name": None}})
    cluster.patch(
        world.POD, cluster.all(world.POD)[0]["metadata"]["name"], {"metadata": {"annotations": {labels.INPUTS: inputs}}}
    )
    before = cluster.all(world.POD)
    world.settle(cluster, manager)
    assert_rejected(cluster)
    assert cluster.all(world.POD) == before


def test_a_federation_of_1000_trainers_fits_even_if_it_is_as_large_as_the_server_allows() -> None:
    manifest, signed = make.federated_manifest(trainers=1000), "https://store/file?" + "s" * 600
    variables = [{"name": f"parameter_{number}", "value": "0.001"} for number in range(32)]
    for trainer in manifest["spec"]["trainingWorkers"]:
        trainer["template"]["spec"]["containers"] = [make.container(env=variables), make.container("sidecar")]
    assert len(json.dumps(manifest)) > 1_500_000
    found = make.found(make.model("model", signed), *(make.dataset(f"data-{n}", signed) for n in range(1000)))
    assert check_size(federated_learning.workers(make.federated_job(manifest), JobOptions()), found) is None
