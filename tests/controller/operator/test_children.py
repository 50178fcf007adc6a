"""What `ChildSet` does when its cache is behind the server."""

from typing import Any

import pytest

from informers import LabelSelector, Object, SharedInformerFactory
from informers.objects.models import kind_of
from pysedna.controller import CacheOptions, Cancelled, OwnershipConflict
from pysedna.controller.operator.children import BY_OWNER, ChildSet, OwnedKind
from pysedna.controller.operator.manifests import owner_uids
from pysedna.controller.operator.strays import Strays
from pysedna.controller.reconcile.caches import Cache
from pysedna.controller.reconcile.seen_secrets import SeenSecrets
from pysedna.controller.reconcile.shard import Shard
from pysedna.testing import FakeClient
from tests.support.waiting import TIMEOUT

MAP = kind_of(("v1", "ConfigMap"))
CHILD: dict[str, Any] = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "child", "namespace": "default"}}
CHANGED = {**CHILD, "data": {"a": "b"}}


def snapshot(client: FakeClient, owner: Object, shard: Shard | None = None) -> ChildSet:
    """Return the children of `owner` with a cache that is no longer updated."""
    with SharedInformerFactory(client) as factory:
        informer = factory.informer(MAP, managed_fields=True, indexers={BY_OWNER: owner_uids})
        factory.wait_for_sync(timeout=TIMEOUT)
    kind = OwnedKind(Cache(MAP, CacheOptions(), informer), update=True)
    return ChildSet(owner, "test", {MAP: kind}, client, SeenSecrets(), Strays("test"), shard)


@pytest.fixture
def client() -> FakeClient:
    return FakeClient()


@pytest.fixture
def children(client: FakeClient) -> ChildSet:
    owner = client.resource(MAP).create({"metadata": {"name": "owner", "namespace": "default"}})
    snapshot(client, owner).apply([CHILD])
    return snapshot(client, owner)


@pytest.mark.parametrize("orphaned", [False, True], ids=["replaced", "orphaned"])
@pytest.mark.parametrize("named", [False, True])
def test_what_is_no_longer_ours_is_not_touched(
    client: FakeClient, children: ChildSet, orphaned: bool, named: bool
) -> None:
    maps = client.resource(MAP)
    if orphaned:
        maps.delete("default/owner", propagation="Orphan")
        stored = maps.patch("default/child", {"metadata": {"ownerReferences": None}})
    else:
        maps.delete("default/child")
        stored = maps.create(CHILD)
    if named:
        with pytest.raises(OwnershipConflict):
            children.apply([CHANGED])
    else:
        children.apply([])
    children.prune()
    assert maps.get("default/child") == stored


def test_a_child_that_is_gone_is_created_again(client: FakeClient, children: ChildSet) -> None:
    client.resource(MAP).delete("default/child")
    assert children.apply([CHANGED])[MAP]["data"] == {"a": "b"}


def test_a_child_that_is_built_from_its_stored_state_is_up_to_date(client: FakeClient, children: ChildSet) -> None:
    writes = len(client.writes)
    children.apply([client.resource(MAP).get("default/child")])
    assert len(client.writes) == writes


@pytest.mark.parametrize(
    ("given", "message"),
    [
        (CHILD, "expected a list or a generator"),
        ([{"data": {}}], "with apiVersion and kind"),
        ([CHANGED, CHILD], "default/child is named twice"),
        ([CHANGED, {**CHILD, "kind": "Secret"}], "does not own v1 Secret: add it to owns"),
        ([{**CHILD, "metadata": {"generateName": "a-"}}], "needs a metadata.name"),
    ],
)
def test_a_mistake_is_explained(client: FakeClient, children: ChildSet, given: Any, message: str) -> None:
    writes = len(client.writes)
    with pytest.raises((TypeError, ValueError), match=message):
        children.apply(given)
    assert len(client.writes) == writes


@pytest.mark.parametrize("named", [False, True])
def test_a_child_that_another_shard_has_taken_is_not_touched(
    client: FakeClient, children: ChildSet, named: bool
) -> None:
    stale = snapshot(client, children.owner, Shard(LabelSelector.parse("!shard")))
    for name in ("owner", "child"):
        client.resource(MAP).patch(f"default/{name}", {"metadata": {"labels": {"shard": "b"}}})
    before = client.stored(*MAP)
    stale.apply([])
    with pytest.raises(Cancelled, match="has left the shard"):
        stale.apply([CHANGED]) if named else stale.prune()
    assert client.stored(*MAP) == before
