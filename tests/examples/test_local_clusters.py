"""On both local clusters, workloads run and the example operators become ready without any help."""

import logging
import re
import runpy
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from informers import Object, yaml
from pysedna.testing import BinariesMissingError, LocalCluster, running_manager
from tests.support.waiting import TIMEOUT, eventually

EXAMPLES = Path(__file__).parents[2] / "examples"
OPERATORS = {
    name: runpy.run_path(str(EXAMPLES / f"{name}.py")) for name in ("pages", "application", "shared_secrets", "shop")
}
SHOP = yaml.load((EXAMPLES / "shop.yaml").read_bytes())


@pytest.fixture(
    scope="module",
    params=[pytest.param("embedded", marks=pytest.mark.slow), pytest.param("real", marks=pytest.mark.kube)],
)
def local(request: pytest.FixtureRequest) -> Iterator[LocalCluster]:
    """A cluster with two nodes, the examples' CRDs, and a Secret to share."""
    with ExitStack() as stack:
        try:
            cluster = stack.enter_context(LocalCluster(control_plane=request.param, nodes=["a", "b"]))
        except BinariesMissingError as error:
            pytest.skip(str(error))
        cluster.install_crds([operator["CRD"] for operator in OPERATORS.values()])
        cluster.client.resource("v1", "Namespace").create({"metadata": {"name": "shared-secrets"}})
        cluster.client.resource("v1", "Secret").create({"metadata": {"name": "token", "namespace": "shared-secrets"}})
        yield cluster


def is_ready(obj: Object | None) -> bool:
    conditions = obj.get("status", {}).get("conditions", ()) if obj else ()
    return any((each["type"], each["status"]) == ("Ready", "True") for each in conditions)


@pytest.mark.parametrize(
    ("example", "spec", "stages"),
    [
        ("pages", {"title": "Hello"}, []),
        ("shared_secrets", {"secretName": "token", "namespaceSelector": "kubernetes.io/metadata.name=default"}, []),
        ("application", {"image": "app:1", "replicas": 2}, ["StatefulSet"]),
        ("shop", SHOP["spec"], ["StatefulSet", "Job", "Deployment"]),
    ],
)
def test_an_example_becomes_ready_and_logs_its_stages(
    local: LocalCluster, caplog: pytest.LogCaptureFixture, example: str, spec: dict[str, Any], stages: list[str]
) -> None:
    caplog.set_level(logging.INFO)
    definition = OPERATORS[example]["CRD"]["spec"]
    objects = local.client.resource("example.com/v1", definition["names"]["kind"])
    namespace = {"namespace": "default"} if definition["scope"] == "Namespaced" else {}
    with running_manager(OPERATORS[example]["setup"], local.client):
        created = objects.create({"metadata": {"name": example.replace("_", "-"), **namespace}, "spec": spec})
        objects.wait_until(created.key, is_ready, TIMEOUT)
    waited_for = re.findall(r"Ready=False \((\w+) default/", caplog.text)
    assert [*dict.fromkeys(waited_for)] == stages
    assert f"{created.kind} {created.key}: Ready=True" in caplog.text


def test_a_daemon_set_runs_on_each_node(local: LocalCluster, deployment: dict[str, Any]) -> None:
    del deployment["spec"]["replicas"]
    daemon_sets = local.client.resource("apps/v1", "DaemonSet")
    key = daemon_sets.create({"metadata": {"name": "d", "namespace": "default"}, "spec": deployment["spec"]}).key
    eventually(lambda: daemon_sets.get(key).get("status", {}).get("numberReady") == 2)
    pods = local.client.resource("v1", "Pod").list(label_selector="app=d")
    assert sorted(pod["spec"]["nodeName"] for pod in pods) == ["a", "b"]


@pytest.mark.parametrize("storage_class", [None, "", "unknown"])
def test_a_claim_of_any_class_is_bound(local: LocalCluster, storage_class: str | None) -> None:
    claims, volumes = (local.client.resource("v1", kind) for kind in ("PersistentVolumeClaim", "PersistentVolume"))
    size = {"requests": {"storage": "1Gi"}}
    spec = {"accessModes": ["ReadWriteOnce"], "resources": size, "storageClassName": storage_class}
    claim = claims.create({"metadata": {"generateName": "data-", "namespace": "default"}, "spec": spec})
    eventually(lambda: claims.get(claim.key).get("status", {}).get("phase") == "Bound")
    if storage_class is None:  # only the default class allows it
        claims.patch(claim.key, {"spec": {"resources": {"requests": {"storage": "2Gi"}}}})
        eventually(lambda: claims.get(claim.key)["status"]["capacity"] == {"storage": "2Gi"})
    claims.delete(claim.key)
    volumes.wait_until(f"pvc-{claim.uid}", lambda volume: volume is None, TIMEOUT)
