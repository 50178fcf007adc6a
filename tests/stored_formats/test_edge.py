"""A new leader serves the edge nodes that trust an earlier version. The private key in the sample protects nothing."""

from pathlib import Path

import pytest
import yaml

from informers import ObjectKey
from pysedna.controller import Manager
from pysedna.sedna.edge.certificate import SharedCertificate
from pysedna.sedna.edge.layer import point_service
from pysedna.testing import FakeClient

SAMPLE = Path(__file__).parent / "samples/d532132c/edge.yaml"


@pytest.fixture
def client() -> FakeClient:
    return FakeClient(*yaml.safe_load_all(SAMPLE.read_text("utf-8")))


@pytest.mark.parametrize("is_published", [True, False])
def test_the_nodes_get_the_stored_certificate(client: FakeClient, is_published: bool) -> None:
    (before,) = client.stored("v1", "ConfigMap")
    if not is_published:
        client.resource("v1", "ConfigMap").delete(before.key)
    SharedCertificate(Manager(client, name="m", http=None), before.key).load()
    assert [each["data"] for each in client.stored("v1", "ConfigMap")] == [before["data"]]
    assert "Secret" not in [write.kind for write in client.writes]


def test_the_label_of_the_former_leader_moves_to_the_new_leader(client: FakeClient) -> None:
    pods = client.resource("v1", "Pod")
    old = pods.get("edge/old")
    pods.create({"metadata": {"name": "new", "namespace": "edge"}, "spec": old.to_dict()["spec"]})
    point_service(client, ObjectKey("edge", "new"))
    assert (pods.get("edge/old").labels, pods.get("edge/new").labels) == ({}, old.labels)
