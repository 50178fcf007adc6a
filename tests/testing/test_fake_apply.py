"""Server-side apply with `FakeClient`: users can test clients that apply configurations."""

from typing import Any

import pytest

from informers import ConflictError
from informers.errors import InternalError
from pysedna.testing import FakeClient

LABELS = {"app": "web"}


def deployment(**spec: Any) -> dict[str, Any]:
    return {"metadata": {"name": "web", "namespace": "ns"}, "spec": spec}


def template(*containers: dict[str, Any]) -> dict[str, Any]:
    return {"metadata": {"labels": LABELS}, "spec": {"containers": list(containers)}}


def managers(obj: Any) -> dict[str, Any]:
    return {entry["manager"]: entry["fieldsV1"] for entry in obj["metadata"].get("managedFields", ())}


def test_two_managers_share_a_deployment() -> None:
    deployments = FakeClient(managed_fields=True).resource("apps/v1", "Deployment")
    web = {"name": "web", "image": "web:1"}
    deployments.apply(
        deployment(replicas=2, selector={"matchLabels": LABELS}, template=template(web)), field_manager="a"
    )
    proxy = {"name": "proxy", "image": "proxy:1"}
    both = deployments.apply(deployment(template=template(proxy)), field_manager="b")
    assert [container["name"] for container in both["spec"]["template"]["spec"]["containers"]] == ["web", "proxy"]
    with pytest.raises(ConflictError, match=r'conflict with "a": .spec.replicas') as conflict:
        deployments.apply(deployment(template=template(proxy), replicas=3), field_manager="b")
    assert conflict.value.details["causes"][0]["field"] == ".spec.replicas"
    forced = deployments.apply(deployment(replicas=3), field_manager="b", force=True)
    assert [container["name"] for container in forced["spec"]["template"]["spec"]["containers"]] == ["web"]
    assert managers(forced)["b"] == {"f:spec": {"f:replicas": {}}}


def test_the_definition_decides_how_the_lists_of_its_kind_are_merged() -> None:
    port = {"type": "object", "properties": {"name": {"type": "string"}, "number": {"type": "integer"}}}
    ports = {"type": "array", "items": port, "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"]}
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": {"ports": ports}}}}
    definition = {
        "kind": "CustomResourceDefinition",
        "spec": {
            "group": "example.com",
            "names": {"plural": "gates", "kind": "Gate"},
            "versions": [{"name": "v1", "served": True, "schema": {"openAPIV3Schema": schema}}],
        },
    }
    gates = FakeClient(kinds=[definition]).resource("example.com/v1", "Gate")

    def gate(**port: Any) -> dict[str, Any]:
        return {"metadata": {"name": "g", "namespace": "ns"}, "spec": {"ports": [port]}}

    gates.apply(gate(name="a", number=1), field_manager="a")
    both = gates.apply(gate(name="b", number=2), field_manager="b")
    assert both["spec"]["ports"] == [{"name": "a", "number": 1}, {"name": "b", "number": 2}]
    with pytest.raises(InternalError, match="typo: field not declared in schema"):
        gates.apply(gate(name="a", typo=1), field_manager="a")


def test_applying_the_same_configuration_again_writes_nothing() -> None:
    maps = FakeClient(managed_fields=True).resource("v1", "ConfigMap")
    config = {"metadata": {"name": "a", "namespace": "ns"}, "data": {"x": "1"}}
    first = maps.apply(config, field_manager="me")
    assert maps.apply(config, field_manager="me").resource_version == first.resource_version


def test_the_status_has_its_own_managers() -> None:
    pods = FakeClient(managed_fields=True).resource("v1", "Pod")
    spec = {"containers": [{"name": "c", "image": "i"}]}
    pods.apply({"metadata": {"name": "p", "namespace": "ns"}, "spec": spec}, field_manager="me")
    ready = {"type": "Ready", "status": "True"}
    running = pods.apply(
        {"metadata": {"name": "p", "namespace": "ns"}, "status": {"phase": "Running", "conditions": [ready]}},
        field_manager="me",
        subresource="status",
    )
    assert running["status"]["conditions"][0]["status"] == "True"
    entries = {entry.get("subresource", ""): entry["fieldsV1"].keys() for entry in running["metadata"]["managedFields"]}
    assert entries == {"": {"f:spec"}, "status": {"f:status"}}
