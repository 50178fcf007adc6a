"""What `Cluster` promises, on the embedded one and on the real one."""

import json
import secrets
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

import pytest

from informers import Client, KindNotFoundError, ObjectKey, SharedInformer
from informers.errors import ConnectionReset, ExpiredError, InvalidError
from tests.support.cluster import Cluster

WAIT = 60.0


@pytest.fixture
def definition() -> dict[str, Any]:
    group = f"{secrets.token_hex(4)}.example.com"
    schema = {"type": "object", "properties": {"spec": {"type": "object", "properties": {"size": {"type": "integer"}}}}}
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": schema}}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": f"parts.{group}"},
        "spec": {
            "group": group,
            "scope": "Namespaced",
            "names": {"plural": "parts", "singular": "part", "kind": "Part", "listKind": "PartList"},
            "versions": [version],
        },
    }


@pytest.fixture
def installed(cluster: Cluster, definition: dict[str, Any]) -> Iterator[dict[str, Any]]:
    cluster.install_crds([definition])
    yield definition
    cluster.client.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").delete(
        definition["metadata"]["name"]
    )


def test_the_kubeconfig_leads_to_the_address(cluster: Cluster) -> None:
    with Client.from_kubeconfig(cluster.kubeconfig) as client:
        assert client.server == cluster.address == cluster.client.server
        assert json.loads(client.raw("GET", "/version"))["major"] == "1"


def test_an_installed_kind_can_be_used_at_once_and_installed_again(
    cluster: Cluster, installed: dict[str, Any], namespace: str
) -> None:
    parts = cluster.client.resource(f"{installed['spec']['group']}/v1", "Part")
    made = parts.create({"metadata": {"name": "a", "namespace": namespace}, "spec": {"size": 1}})
    cluster.install_crds([installed])
    assert parts.get(made.key)["spec"]["size"] == 1


@pytest.mark.needs_cel
def test_rules_refuse_with_the_same_messages(
    cluster: Cluster, definition: dict[str, Any], namespace: str, server_version: tuple[int, int]
) -> None:
    (version,) = definition["spec"]["versions"]
    root = version["schema"]["openAPIV3Schema"]
    size = root["properties"]["spec"]["properties"]["size"]
    root["x-kubernetes-validations"] = [{"rule": "self.metadata.name != 'root'", "message": "a bad name"}]
    root["properties"]["spec"]["x-kubernetes-validations"] = [{"rule": "!has(self.size) || self.size != 3"}]
    size["x-kubernetes-validations"] = [
        {"rule": "self < 10", "messageExpression": "self > 100 ? 'far too much' : 'too much'"},
        {"rule": "self >= oldSelf", "message": "must not shrink"},
    ]
    cluster.install_crds([definition])
    parts = cluster.client.resource(f"{definition['spec']['group']}/v1", "Part")

    def current_wording(message: str, size: object) -> str:
        if server_version >= (1, 37):
            return message
        # Older servers show the type instead of the value.
        return message.replace('"object": ', "").replace('"integer": ', f"{size}: ")

    def refused(name: str, size: object) -> list[tuple[str, str]]:
        with pytest.raises(InvalidError) as error:
            parts.create({"metadata": {"name": name, "namespace": namespace}, "spec": {"size": size}})
        causes = sorted((cause["field"], cause["message"]) for cause in error.value.details["causes"])
        return [(field, current_wording(message, size)) for field, message in causes]

    assert refused("root", 1) == [("<nil>", "Invalid value: a bad name")]
    assert refused("a", 3) == [("spec", "Invalid value: failed rule: !has(self.size) || self.size != 3")]
    assert refused("a", 11) == [("spec.size", "Invalid value: 11: too much")]
    assert "some validation rules were not checked" in refused("a", "x")[0][1]
    made = parts.create({"metadata": {"name": "a", "namespace": namespace}, "spec": {"size": 5}})
    parts.patch(made.key, {"spec": {"size": 6}})
    with pytest.raises(InvalidError) as error:
        parts.patch(made.key, {"spec": {"size": 4}})
    assert "spec.size: Invalid value: 4: must not shrink" in current_wording(error.value.message, 4)


def test_versions_from_before_a_compaction_are_expired(cluster: Cluster, namespace: str) -> None:
    maps = cluster.client.resource("v1", "ConfigMap")
    old = maps.create({"metadata": {"name": "a", "namespace": namespace}}).resource_version
    maps.create({"metadata": {"name": "b", "namespace": namespace}})
    cluster.compact()
    with (
        pytest.raises(ExpiredError),
        maps.watch(namespace=namespace, resource_version=old, timeout_seconds=10) as watch,
    ):
        next(iter(watch))
    assert {item.name for item in maps.list(namespace=namespace).items} >= {"a", "b"}


def test_dropped_watches_end(cluster: Cluster, namespace: str) -> None:
    maps = cluster.client.resource("v1", "ConfigMap")
    version = maps.list(namespace=namespace).resource_version
    with maps.watch(namespace=namespace, resource_version=version, timeout_seconds=600) as watch:
        cluster.drop_watches()
        with suppress(ConnectionReset):  # or it ends as if its time were over
            for _ in watch:
                pass


def test_deleting_a_deployment_deletes_its_dependents(cluster: Cluster, namespace: str) -> None:
    deployments, pods = (cluster.client.resource(kind) for kind in (("apps/v1", "Deployment"), ("v1", "Pod")))
    labels = {"app": "a"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "main", "image": "any"}]}}
    spec = {"replicas": 1, "selector": {"matchLabels": labels}, "template": template}
    key = ObjectKey(namespace, "a")
    deployments.create({"metadata": {"name": "a", "namespace": namespace}, "spec": spec})
    deployments.wait_until(
        key, lambda one: one is not None and one.get("status", {}).get("replicas") == 1, timeout=WAIT
    )
    (pod,) = pods.list(namespace=namespace).items
    deployments.delete(key, propagation="Background")
    pods.wait_until(pod.key, lambda one: one is None, timeout=WAIT)


def test_pods_run_on_simulated_nodes(cluster: Cluster, namespace: str, nodes: tuple[str, ...]) -> None:
    pods = cluster.client.resource("v1", "Pod")
    body = {"metadata": {"name": "a", "namespace": namespace}, "spec": {"containers": [{"name": "m", "image": "any"}]}}
    key = pods.create(body).key
    pod = pods.wait_until(key, lambda one: one is not None and one["status"]["phase"] == "Running", timeout=WAIT)
    assert pod is not None
    assert pod["spec"]["nodeName"] in nodes


def test_a_subresource_that_a_definition_lacks_is_not_a_missing_object(
    cluster: Cluster, namespace: str, installed: dict[str, Any]
) -> None:
    parts = cluster.client.resource(f"{installed['spec']['group']}/v1", "Part")
    part = parts.create({"metadata": {"name": "a", "namespace": namespace}})
    with pytest.raises(KindNotFoundError, match="does not serve parts/status"):
        parts.patch(part.key, {"status": {}}, subresource="status")


def test_a_cache_sees_objects_deleted_along_with_their_definition(
    cluster: Cluster, namespace: str, definition: dict[str, Any]
) -> None:
    cluster.install_crds([definition])
    parts = cluster.client.resource(f"{definition['spec']['group']}/v1", "Part")
    informer = SharedInformer(parts.list_watch())
    informer.start()
    try:
        informer.wait_for_sync(WAIT)
        part = parts.create({"metadata": {"name": "a", "namespace": namespace}})
        informer.wait_for(part, WAIT)
        cluster.client.resource(definition["apiVersion"], definition["kind"]).delete(definition["metadata"]["name"])
        informer.wait_for_deletion(part.key, part.uid, WAIT)
    finally:
        informer.stop()
