"""Which objects an owner claims, adopts and releases."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from informers import LabelSelector, Object
from informers.errors import ConflictError
from informers.objects.views import Json
from pysedna.controller import owner_reference
from pysedna.localcluster.controllers.adoption import Claim, ControllerRefManager, decide_claim
from pysedna.testing import FakeClient
from tests.controller.builders import make_object

SELECTOR, DELETED = {"matchLabels": {"app": "web"}}, {"deletionTimestamp": "2027-01-15T08:00:00Z"}
MATCH, OTHER = {"labels": {"app": "web"}}, {"labels": {"app": "db"}}
MINE = {"ownerReferences": [{"apiVersion": "v1", "kind": "ConfigMap", "name": "o", "uid": "me", "controller": True}]}
HIS = {"ownerReferences": [{**MINE["ownerReferences"][0], "uid": "him"}]}
GUEST = {"ownerReferences": [{**MINE["ownerReferences"][0], "controller": False}]}


@pytest.mark.parametrize(
    ("owner", "obj", "claim"),
    [
        ({}, MATCH | MINE, Claim.KEEP),
        (DELETED, MATCH | MINE, Claim.KEEP),
        ({}, MATCH | MINE | DELETED, Claim.KEEP),
        ({}, OTHER | MINE, Claim.RELEASE),
        (DELETED, OTHER | MINE, Claim.IGNORE),
        ({}, MATCH | HIS, Claim.IGNORE),
        ({}, OTHER | HIS, Claim.IGNORE),
        ({}, MATCH, Claim.ADOPT),
        ({}, MATCH | GUEST, Claim.ADOPT),
        (DELETED, MATCH, Claim.IGNORE),
        ({}, MATCH | DELETED, Claim.IGNORE),
        ({}, OTHER, Claim.IGNORE),
        ({}, MATCH | {"namespace": "elsewhere"}, Claim.IGNORE),
    ],
    ids=[
        "mine",
        "mine, and I am being deleted",
        "mine, and it is being deleted",
        "mine, but does not match",
        "mine, does not match, and I am being deleted",
        "another's, matches",
        "another's",
        "no controller, matches",
        "mine, but I do not control it",
        "no controller, and I am being deleted",
        "no controller, and it is being deleted",
        "no controller, does not match",
        "in another namespace",
    ],
)
def test_the_selector_and_the_owner_references_decide(owner: Json, obj: Json, claim: Claim) -> None:
    me = make_object("o", uid="me", metadata=owner)
    found = make_object("x", namespace=obj.get("namespace", "ns"), metadata=obj)
    assert decide_claim(me, LabelSelector.from_dict(SELECTOR), found) is claim


class World:
    def __init__(self) -> None:
        self.client = FakeClient()
        self.owner = self._create("ConfigMap", "owner")

    def _create(self, kind: str, name: str, **metadata: Any) -> Object:
        return self.client.resource("v1", kind).create({"metadata": {"name": name, "namespace": "ns", **metadata}})

    def secret(self, name: str = "a", **metadata: Any) -> Object:
        return self._create("Secret", name, **metadata)

    def claim(self, *objects: Object) -> list[Object]:
        return ControllerRefManager(self.client, self.owner, SELECTOR, ("v1", "Secret")).claim(objects)

    def controller(self, name: str = "a") -> str:
        (stored,) = self.client.stored("v1", "Secret", f"ns/{name}")
        return stored.controller.name if stored.controller else ""


@pytest.fixture
def world() -> World:
    return World()


def test_adopted_objects_are_returned_as_they_are_now(world: World) -> None:
    before = [world.secret(name, **MATCH) for name in "ab"]
    world.client.clear_actions()
    claimed = world.claim(*before)
    assert [found.controller.name for found in claimed if found.controller] == ["owner", "owner"]
    assert world.claim(*claimed) == claimed
    reads = [action for action in world.client.actions if action.verb == "get" and action.kind == "ConfigMap"]
    assert len(reads) == 1


def test_a_released_object_keeps_its_other_owners(world: World) -> None:
    guest = {**owner_reference(world.owner, controller=False), "uid": "guest"}
    found = world.secret(**OTHER, ownerReferences=[owner_reference(world.owner), guest])
    assert world.claim(found) == []
    (stored,) = world.client.stored("v1", "Secret")
    assert [owner.uid for owner in stored.owner_references] == ["guest"]


def gone(world: World) -> None:
    world.client.resource("v1", "ConfigMap").delete("ns/owner")


def replaced(world: World) -> None:
    gone(world)
    world.client.resource("v1", "ConfigMap").create({"metadata": {"name": "owner", "namespace": "ns"}})


def being_deleted(world: World) -> None:
    world.client.resource("v1", "ConfigMap").patch("ns/owner", {"metadata": {"finalizers": ["example.com/wait"]}})
    gone(world)


@pytest.mark.parametrize("happened", [gone, replaced, being_deleted])
def test_an_owner_that_only_the_cache_has_adopts_nothing(happened: Callable[[World], None], world: World) -> None:
    found = world.secret(**MATCH)
    happened(world)
    assert world.claim(found) == []
    assert world.controller() == ""


def test_an_object_that_changed_meanwhile_is_judged_again(world: World) -> None:
    found, lost = world.secret("a", **MATCH), world.secret("b", **MATCH)
    secrets = world.client.resource("v1", "Secret")
    secrets.patch(found.key, {"data": {"a": "Yg=="}})
    secrets.patch(lost.key, {"metadata": OTHER})
    world.client.fail_next("patch", "Secret", ConflictError("changed meanwhile"))
    assert [obj.name for obj in world.claim(found, lost)] == ["a"]
    assert (world.controller("a"), world.controller("b")) == ("owner", "")


def test_an_object_that_is_gone_is_not_claimed(world: World) -> None:
    found = world.secret(**MATCH)
    world.client.resource("v1", "Secret").delete(found.key)
    assert world.claim(found) == []
