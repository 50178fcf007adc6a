"""Namespaces get a default service account, and are emptied before they are removed."""

import pytest

from informers import Client
from informers.errors import ApiError
from tests.testing.cluster.controllers.kit import Kit


def test_a_deleted_namespace_is_emptied_and_removed(kit: Kit, client: Client) -> None:
    kit.create("ConfigMap", "a")
    kit.create("Secret", "b")
    kit.pod("p")
    client.resource("v1", "Namespace").delete(kit.namespace)
    client.resource("v1", "Namespace").wait_until(kit.namespace, lambda obj: obj is None, 60)
    assert kit.list("ConfigMap") == kit.list("Secret") == kit.list("Pod") == []


def test_namespace_deletion_waits_for_finalizers(kit: Kit, client: Client) -> None:
    kit.create("ConfigMap", "held", metadata={"finalizers": ["example.com/hold"]})
    namespaces = client.resource("v1", "Namespace")
    namespaces.delete(kit.namespace)
    kit.wait("ConfigMap", "held", lambda obj: obj.deletion_timestamp)
    assert namespaces.get(kit.namespace)["status"]["phase"] == "Terminating"
    with pytest.raises(ApiError):
        kit.create("ConfigMap", "late")
    client.resource("v1", "ConfigMap").patch(f"{kit.namespace}/held", {"metadata": {"finalizers": None}})
    namespaces.wait_until(kit.namespace, lambda obj: obj is None, 60)


def test_each_namespace_has_a_service_account_that_is_recreated(kit: Kit) -> None:
    first = kit.wait("ServiceAccount", "default", lambda obj: obj is not None)
    kit.delete("ServiceAccount", "default")
    kit.wait("ServiceAccount", "default", lambda obj: obj is not None and obj.uid != first.uid)
