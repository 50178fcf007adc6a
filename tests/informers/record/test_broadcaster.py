"""Recording events with only a client: for every type of object, and so that kubectl finds the events."""

import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import msgspec
import pytest
from kubernetes.client import V1Deployment
from lightkube.models.apps_v1 import Deployment as DeploymentModel
from lightkube.resources.apps_v1 import Deployment as DeploymentResource

from informers import Object
from informers.record import EventBroadcaster
from pysedna.testing import FakeClient
from tests.support.cluster import Cluster
from tests.support.kubectl import Kubectl

METADATA = {"namespace": "shop", "name": "web", "uid": "1234"}
SPEC = {
    "selector": {"matchLabels": {"app": "web"}},
    "template": {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "web", "image": "web"}]}},
}
WEB = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": METADATA, "spec": SPEC}


class Deployment(msgspec.Struct):
    api_version = "apps/v1"
    metadata: dict[str, object]


def without_type(obj: Object) -> Object:
    """Return the object as an item of a list, in which the API server omits apiVersion and kind."""
    return Object.from_dict({"metadata": obj.to_dict()["metadata"], "spec": SPEC})


FORMS: dict[str, Callable[[Object], object]] = {
    "Dict": Object.to_dict,
    "Object": lambda obj: obj,
    "Official": lambda obj: obj.decode(V1Deployment),
    "OfficialFromList": lambda obj: without_type(obj).decode(V1Deployment),
    "LightkubeModel": lambda obj: obj.decode(DeploymentModel),
    "LightkubeFromList": lambda obj: DeploymentResource.from_dict(without_type(obj).to_dict()),
    "Msgspec": lambda obj: obj.decode(Deployment),
}


@pytest.mark.parametrize("form", FORMS)
def test_an_event_refers_to_its_object_and_is_written_when_the_block_ends(form: str) -> None:
    client = FakeClient()
    with EventBroadcaster(client) as events:
        events.recorder("tester").event(FORMS[form](Object.from_dict(WEB)), "Normal", "Seen", "a message")
    [event] = client.stored("v1", "Event")
    assert event["involvedObject"] == {"apiVersion": "apps/v1", "kind": "Deployment", **METADATA}
    assert event["source"] == {"component": "tester"}


@pytest.mark.slow
def test_kubectl_shows_the_events_of_every_type_of_object(cluster: Cluster, namespace: str, tmp_path: Path) -> None:
    kubectl = Kubectl(cluster.kubeconfig, tmp_path, namespace)
    manifest = {"metadata": {"namespace": namespace, "name": "web"}, "spec": {**SPEC, "replicas": 0}}
    web = cluster.client.resource("apps/v1", "Deployment").create(manifest)
    with EventBroadcaster(cluster.client) as events:
        for form, convert in FORMS.items():
            events.recorder("tester").event(convert(web), "Normal", form, "a message")
    for output in kubectl("describe", "deployment/web"), kubectl("events", "--for=deployment/web"):
        assert FORMS.keys() <= set(output.split())


def test_a_queue_without_room_is_rejected() -> None:
    with pytest.raises(ValueError, match="size: expected at least 1, got 0"):
        EventBroadcaster(FakeClient(), size=0)


def test_recording_events_imports_neither_the_manager_nor_prometheus() -> None:
    code = "import sys, informers.record; print(*{'pysedna', 'prometheus_client'} & sys.modules.keys())"
    assert subprocess.check_output([sys.executable, "-c", code], text=True).split() == []
