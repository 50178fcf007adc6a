"""The functions that write children never take an object that is not theirs."""

from typing import Any

import pytest

from informers import AlreadyExistsError, NotFoundError, Object, Resource
from pysedna.controller import (
    OwnershipConflict,
    create_or_update,
    owner_reference,
    set_controller_reference,
)
from pysedna.testing import FakeClient
from tests.support.cluster import Cluster


def named(name: str = "child", namespace: str = "ns", **metadata: Any) -> dict[str, Any]:
    return {"metadata": {"name": name, "namespace": namespace, **metadata}}


PAGE = Object.from_dict({"apiVersion": "example.com/v1", "kind": "Page", **named("page", uid="u1")})
OURS = owner_reference(PAGE)
OTHER = {**OURS, "name": "other", "uid": "u2"}
SHARED = {**OTHER, "controller": False}


def by_update(maps: Resource, child: dict[str, Any], owner: Object, adopt: bool = False) -> Object:
    return create_or_update(maps, child, lambda draft: draft.update(data={"a": "b"}), owner=owner, adopt=adopt)[0]


def by_mutate(maps: Resource, child: dict[str, Any], owner: Object, adopt: bool = False) -> Object:
    def mutate(draft: dict[str, Any]) -> None:
        draft["metadata"]["ownerReferences"] = [owner_reference(owner)]

    return create_or_update(maps, child, mutate, adopt=adopt)[0]


def by_replace(maps: Resource, child: dict[str, Any], owner: Object, adopt: bool = False) -> Object:
    draft = maps.get(Object.from_dict(child).key).to_dict()
    set_controller_reference(draft, owner, adopt=adopt)
    return maps.replace(draft)


@pytest.fixture
def maps() -> Resource:
    return FakeClient().resource("v1", "ConfigMap")


@pytest.mark.parametrize("write", [by_update, by_mutate, by_replace])
@pytest.mark.parametrize(
    ("references", "adopt", "message"),
    [
        ([], False, "ConfigMap ns/child already exists and does not belong to Page page"),
        ([SHARED], False, "pass adopt=True"),
        ([OTHER], False, "already controlled by Page other"),
        ([OTHER], True, "already controlled by Page other"),
        ([{**OURS, "kind": "Book", "uid": "u2"}], True, "already controlled by Book page"),
        ([{**OURS, "apiVersion": "example.org/v1", "uid": "u2"}], True, "example.org"),
    ],
)
def test_a_foreign_object_is_left_alone(maps: Resource, write: Any, references: Any, adopt: bool, message: str) -> None:
    before = maps.create(named(ownerReferences=references))
    with pytest.raises(OwnershipConflict, match=message):
        write(maps, named(), PAGE, adopt)
    assert maps.get(before.key).resource_version == before.resource_version


@pytest.mark.parametrize("write", [by_update, by_replace])
@pytest.mark.parametrize(
    ("before", "adopt", "after"),
    [([], True, [OURS]), ([SHARED], True, [SHARED, OURS]), ([{**OURS, "apiVersion": "example.com/v2"}], False, [OURS])],
)
def test_the_controller_is_set_and_other_owners_stay(
    maps: Resource, write: Any, before: Any, adopt: bool, after: Any
) -> None:
    maps.create(named(ownerReferences=before))
    assert write(maps, named(), PAGE, adopt).to_dict()["metadata"]["ownerReferences"] == after


def test_an_owner_that_was_created_again_keeps_the_child(maps: Resource) -> None:
    by_update(maps, named(), PAGE)
    again = Object.from_dict({**PAGE.to_dict(), **named("page", uid="u3")})
    assert [reference.uid for reference in by_update(maps, named(), again).owner_references] == ["u3"]


@pytest.mark.parametrize(("kind", "namespace"), [("ConfigMap", "elsewhere"), ("Node", "")])
def test_an_owner_in_a_namespace_owns_nothing_outside_it(kind: str, namespace: str) -> None:
    with pytest.raises(ValueError, match="Page ns/page cannot own"):
        by_update(FakeClient().resource("v1", kind), named(namespace=namespace), PAGE)


def test_a_cluster_scoped_owner_owns_objects_in_any_namespace() -> None:
    node, child = Object.from_dict({"apiVersion": "v1", "kind": "Node", **named("n", "", uid="u")}), named()
    set_controller_reference(child, node)
    assert child == named(ownerReferences=[owner_reference(node)])


def test_writing_a_child_again_changes_nothing(cluster: Cluster, namespace: str) -> None:
    maps = cluster.client.resource("v1", "ConfigMap")
    owner = maps.create(named("owner", namespace))
    first, second = (by_update(maps, named("child", namespace), owner) for _ in range(2))
    assert first.controller.uid == owner.uid
    assert first.resource_version == second.resource_version


def test_an_object_that_appears_after_the_read_is_not_taken(
    cluster: Cluster, namespace: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    maps = cluster.client.resource("v1", "ConfigMap")
    owner, foreign = (maps.create(named(name, namespace)) for name in ("owner", "child"))

    def miss_once(key: object) -> None:
        monkeypatch.undo()
        raise NotFoundError("not yet")

    monkeypatch.setattr(maps, "get", miss_once)
    with pytest.raises(AlreadyExistsError):
        by_update(maps, named("child", namespace), owner)
    assert maps.get(foreign.key).resource_version == foreign.resource_version
