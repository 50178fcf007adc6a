"""Garbage collection: which dependents are deleted, kept or waited for."""

from collections.abc import Callable
from typing import Any

import pytest

from informers.objects.views import Json
from tests.conformance.writing.raw_client import RawClient
from tests.support.waiting import eventually

pytestmark = pytest.mark.needs_cluster

type Family = Callable[..., Json]

FINALIZER = "example.com/hold"


def _reference(owner: Json, **more: Any) -> Json:
    metadata = owner["metadata"]
    return {
        "apiVersion": owner["apiVersion"],
        "kind": owner["kind"],
        "name": metadata["name"],
        "uid": metadata["uid"],
        **more,
    }


@pytest.fixture
def add(api: RawClient, maps: str) -> Family:
    """add(name, owner, ..., finalizers=[...]) makes a ConfigMap; owners are objects or references."""

    def make(name: str, *owners: Json, **metadata: Any) -> Json:
        references = [owner if "uid" in owner else _reference(owner) for owner in owners]
        made: Json = api.create(maps, {"metadata": {"name": name, "ownerReferences": references, **metadata}})
        assert made["kind"] == "ConfigMap", made
        return made

    return make


@pytest.fixture
def gone(api: RawClient, maps: str) -> Callable[[str], bool]:
    return lambda name: api.get(f"{maps}/{name}").get("code") == 404


@pytest.fixture
def release(api: RawClient, maps: str) -> Callable[[str], None]:
    """Takes the finalizers of these cases off an object, and leaves those of the garbage collector."""

    def take(name: str) -> None:
        kept = [
            finalizer for finalizer in api.get(f"{maps}/{name}")["metadata"]["finalizers"] if finalizer != FINALIZER
        ]
        api.merge(f"{maps}/{name}", {"metadata": {"finalizers": kept}})

    return take


def test_dependents_are_collected_transitively_after_their_owner(
    api: RawClient, maps: str, add: Family, gone: Callable[[str], bool]
) -> None:
    owner = add("owner")
    child = add("child", owner)
    add("grandchild", child)
    add("other")
    assert api.delete(f"{maps}/owner")["status"] == "Success"
    assert gone("owner")
    eventually(lambda: gone("child") and gone("grandchild"))
    assert not gone("other")


def test_an_object_created_with_absent_owners_is_collected(add: Family, gone: Callable[[str], bool]) -> None:
    add("child", {"apiVersion": "v1", "kind": "ConfigMap", "name": "never", "uid": "no-such-uid"})
    eventually(lambda: gone("child"))


def test_an_owner_is_known_by_its_uid_and_not_by_its_name(add: Family, gone: Callable[[str], bool]) -> None:
    owner = add("owner")
    add("child", {**_reference(owner), "uid": "that-of-a-predecessor"})
    eventually(lambda: gone("child"))
    assert not gone("owner")


def test_a_child_with_two_owners_survives_the_deletion_of_one_and_loses_that_reference(
    api: RawClient, maps: str, add: Family, gone: Callable[[str], bool]
) -> None:
    first, second = add("first"), add("second")
    add("child", first, second)
    api.delete(f"{maps}/first")
    eventually(lambda: api.get(f"{maps}/child")["metadata"]["ownerReferences"] == [_reference(second)])
    api.delete(f"{maps}/second")
    eventually(lambda: gone("child"))


def test_orphaned_children_stay_and_lose_their_reference(
    api: RawClient, maps: str, add: Family, gone: Callable[[str], bool]
) -> None:
    owner = add("owner")
    add("child", owner)
    marked = api.delete(f"{maps}/owner", {"propagationPolicy": "Orphan"})
    assert marked["metadata"]["finalizers"] == ["orphan"]
    eventually(lambda: gone("owner"))
    assert "ownerReferences" not in api.get(f"{maps}/child")["metadata"]


def test_in_the_foreground_an_owner_waits_for_those_that_block_it(
    api: RawClient, maps: str, add: Family, gone: Callable, release: Callable
) -> None:
    owner = add("owner")
    add("blocking", _reference(owner, blockOwnerDeletion=True), finalizers=[FINALIZER])
    add("other", owner, finalizers=[FINALIZER])
    marked = api.delete(f"{maps}/owner", {"propagationPolicy": "Foreground"})
    assert marked["metadata"]["finalizers"] == ["foregroundDeletion"]
    eventually(lambda: "deletionTimestamp" in api.get(f"{maps}/blocking")["metadata"])
    eventually(lambda: "deletionTimestamp" in api.get(f"{maps}/other")["metadata"])
    assert not gone("owner")
    release("blocking")
    eventually(lambda: gone("owner"))
    assert not gone("other")
    release("other")


def test_background_deletion_does_not_wait_for_dependents(
    api: RawClient, maps: str, add: Family, gone: Callable, release: Callable
) -> None:
    owner = add("owner")
    add("blocking", _reference(owner, blockOwnerDeletion=True), finalizers=[FINALIZER])
    api.delete(f"{maps}/owner")
    assert gone("owner")
    eventually(lambda: "deletionTimestamp" in api.get(f"{maps}/blocking")["metadata"])
    release("blocking")


def test_dependents_of_another_kind_or_namespace_are_resolved_correctly(
    api: RawClient, core: str, maps: str, add: Family, gone: Callable[[str], bool]
) -> None:
    owner = add("owner")
    api.create(f"{core}/secrets", {"metadata": {"name": "child", "ownerReferences": [_reference(owner)]}})
    # An owner in another namespace cannot be: whoever names one is treated as if it had none.
    foreign = api.get("/api/v1/namespaces/kube-system/serviceaccounts/default")
    if foreign.get("kind") == "ServiceAccount":
        add("foreign", foreign)
        eventually(lambda: gone("foreign"))
    api.delete(f"{maps}/owner")
    eventually(lambda: api.get(f"{core}/secrets/child").get("code") == 404)
