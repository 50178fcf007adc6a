"""The garbage collector deletes dependents of all kinds, on the embedded and the real cluster."""

import threading
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from informers import Client, NotFoundError, Object
from pysedna.controller import owner_reference
from pysedna.testing.cluster import LocalCluster
from tests.support.cluster import Cluster
from tests.testing.cluster.controllers.kit import Kit

MAP = "ConfigMap"


def owned_by(owner: Object, *, block: bool = True) -> dict[str, Any]:
    return owner_reference(owner, controller=False, block_owner_deletion=block)


def test_a_dependent_is_deleted_after_its_owner(kit: Kit) -> None:
    owner = kit.create(MAP, "owner")
    kit.create("Secret", "child", owners=[owned_by(owner)])
    kit.delete(MAP, "owner")
    kit.gone("Secret", "child")


def test_a_chain_of_owners_is_collected_link_by_link(kit: Kit) -> None:
    first = kit.create(MAP, "a")
    second = kit.create("Secret", "b", owners=[owned_by(first)])
    kit.create(MAP, "c", owners=[owned_by(second)])
    kit.delete(MAP, "a")
    kit.gone(MAP, "c")


def test_an_object_created_for_a_deleted_owner_is_collected(kit: Kit) -> None:
    owner = kit.create(MAP, "owner")
    kit.delete(MAP, "owner")
    kit.create(MAP, "late", owners=[owned_by(owner)])
    kit.gone(MAP, "late")


def test_another_object_under_the_owners_name_is_not_the_owner(kit: Kit) -> None:
    owner = kit.create(MAP, "owner")
    kit.delete(MAP, "owner")
    kit.create(MAP, "owner")
    kit.create(MAP, "late", owners=[owned_by(owner)])
    kit.gone(MAP, "late")
    assert kit.get(MAP, "owner") is not None


def test_a_dependent_with_two_owners_survives_the_deletion_of_one_and_loses_that_reference(kit: Kit) -> None:
    first, second = kit.create(MAP, "first"), kit.create(MAP, "second")
    kit.create("Secret", "child", owners=[owned_by(first), owned_by(second)])
    kit.delete(MAP, "first")
    child = kit.wait("Secret", "child", lambda obj: obj is not None and len(obj.owner_references) == 1)
    assert child.owner_references[0].uid == second.uid
    kit.delete(MAP, "second")
    kit.gone("Secret", "child")


def test_foreground_deletion_waits_for_the_dependents_that_block(kit: Kit) -> None:
    owner = kit.create(MAP, "owner")
    kit.create(MAP, "held", owners=[owned_by(owner)], metadata={"finalizers": ["example.com/hold"]})
    kit.create(MAP, "free", owners=[owned_by(owner, block=False)], metadata={"finalizers": ["example.com/hold"]})
    kit.delete(MAP, "owner", propagation="Foreground")
    kit.wait(MAP, "held", lambda obj: obj.deletion_timestamp)
    kit.wait(MAP, "free", lambda obj: obj.deletion_timestamp)
    assert "foregroundDeletion" in kit.get(MAP, "owner").finalizers
    kit.client.resource("v1", MAP).patch(f"{kit.namespace}/held", {"metadata": {"finalizers": None}})
    kit.gone(MAP, "owner")
    assert kit.get(MAP, "free") is not None


def test_orphaned_dependents_stay_without_their_owner(kit: Kit) -> None:
    owner = kit.create(MAP, "owner")
    kit.create("Secret", "child", owners=[owned_by(owner)])
    # Kubernetes' collector orphans only the dependents that it has seen. It sees the objects of one kind in order.
    kit.create("Secret", "later", owners=[{**owned_by(owner), "name": "absent", "uid": "absent"}])
    kit.gone("Secret", "later")
    kit.delete(MAP, "owner", propagation="Orphan")
    kit.gone(MAP, "owner")
    child = kit.get("Secret", "child")
    assert child is not None
    assert child.owner_references == ()
    assert child.deletion_timestamp is None


def test_a_cycle_of_owners_does_not_wait_for_ever(kit: Kit) -> None:
    first = kit.create(MAP, "a")
    second = kit.create(MAP, "b", owners=[owned_by(first)])
    references = {"metadata": {"ownerReferences": [owned_by(second)]}}
    kit.client.resource("v1", MAP).patch(first.key, references)
    kit.delete(MAP, "a", propagation="Foreground")
    kit.gone(MAP, "a")
    kit.gone(MAP, "b")


def test_a_cluster_scoped_owner_counts_too(kit: Kit) -> None:
    node = kit.client.resource("v1", "Node").create({"metadata": {"name": f"x-{kit.namespace}"}, "spec": {}})
    kit.create(MAP, "child", owners=[owned_by(node)])
    kit.client.resource("v1", "Node").delete(node.key)
    kit.gone(MAP, "child")


def test_an_owner_in_another_namespace_does_not_count(kit: Kit, client: Client) -> None:
    other = client.resource("v1", MAP).create({"metadata": {"name": "far", "namespace": "default"}})
    kit.create(MAP, "child", owners=[owned_by(other)])
    kit.gone(MAP, "child")
    client.resource("v1", MAP).delete(other.key)


@pytest.fixture
def widgets(cluster: Cluster, client: Client, request: pytest.FixtureRequest) -> Any:
    crd = {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com",
            "scope": "Namespaced",
            "names": {"plural": "widgets", "singular": "widget", "kind": "Widget", "listKind": "WidgetList"},
            "versions": [
                {
                    "name": "v1",
                    "served": True,
                    "storage": True,
                    "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}},
                }
            ],
        },
    }
    cluster.install_crds([crd])
    yield "example.com/v1"
    definitions = client.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition")
    with suppress(NotFoundError):  # the test may have deleted the definition
        definitions.delete("widgets.example.com")
    definitions.wait_until("widgets.example.com", lambda obj: obj is None, 60)


def test_kinds_installed_later_can_be_owners_and_dependents(kit: Kit, widgets: str) -> None:
    owner = kit.create("Widget", "owner", api_version=widgets)
    middle = kit.create(MAP, "middle", owners=[owned_by(owner)])
    kit.create("Widget", "leaf", api_version=widgets, owners=[owned_by(middle)])
    kit.delete("Widget", "owner", api_version=widgets)
    kit.gone(MAP, "middle")
    kit.gone("Widget", "leaf", api_version=widgets)


def test_dependents_are_deleted_with_the_kind_of_their_owner(kit: Kit, widgets: str, client: Client) -> None:
    # Kubernetes' collector discovers kinds every 30 s, and cannot resolve an owner whose kind is gone by then.
    # So wait until it watches this kind.
    gone = kit.create(MAP, "gone")
    kit.delete(MAP, "gone")
    kit.create("Widget", "orphan", api_version=widgets, owners=[owned_by(gone)])
    kit.gone("Widget", "orphan", api_version=widgets)

    owner = kit.create("Widget", "owner", api_version=widgets)
    kit.create(MAP, "child", owners=[owned_by(owner)])
    client.resource("apiextensions.k8s.io/v1", "CustomResourceDefinition").delete("widgets.example.com")
    kit.gone(MAP, "child")


def test_kinds_without_a_controller_own_and_are_owned(kit: Kit) -> None:
    rbac = "rbac.authorization.k8s.io/v1"
    owner = kit.create("PodDisruptionBudget", "owner", api_version="policy/v1")
    kit.create("Role", "child", api_version=rbac, owners=[owned_by(owner)])
    kit.delete("PodDisruptionBudget", "owner", api_version="policy/v1")
    kit.gone("Role", "child", api_version=rbac)


def test_garbage_from_before_a_restart_is_collected(tmp_path: Path) -> None:
    with LocalCluster(state=tmp_path / "state", controllers=False) as cluster:
        maps = cluster.client.resource("v1", MAP)
        owner = maps.create({"metadata": {"name": "owner", "namespace": "default"}})
        maps.create({"metadata": {"name": "child", "namespace": "default", "ownerReferences": [owned_by(owner)]}})
        maps.delete(owner.key)
    with LocalCluster(state=tmp_path / "state") as cluster:
        cluster.client.resource("v1", MAP).wait_until("default/child", lambda obj: obj is None, 60)


@pytest.mark.parametrize("cluster", ["embedded"], indirect=True)
def test_a_kind_costs_no_thread(kit: Kit, widgets: str) -> None:
    owner = kit.create(MAP, "owner")
    kit.create("Widget", "child", api_version=widgets, owners=[owned_by(owner)])
    kit.delete(MAP, "owner")
    kit.gone("Widget", "child", api_version=widgets)
    assert [thread.name for thread in threading.enumerate() if "widget" in thread.name.lower()] == []
