"""An object cannot get an owner that its cluster does not have."""

import pytest

from informers import ForbiddenError
from pysedna.controller import create_or_update, owner_reference
from pysedna.testing import FakeClient, reconcile_once
from tests.controller.clusters.hubs import CONFIG_MAP, EDGE, OWNER, manifest, secret, with_function

NAMESPACE = ("v1", "Namespace")
COPY = {"metadata": {"namespace": "default", "name": "copy"}}
UNKNOWN = {"apiVersion": "example.com/v1", "kind": "Placement", "name": "a", "uid": "1"}


def owned_by(reference):
    return {"metadata": COPY["metadata"] | {"ownerReferences": [reference]}}


def own(child_cluster, owner_cluster):
    owner = owner_cluster.get(OWNER, "default/edge")
    create_or_update(child_cluster.client.resource(CONFIG_MAP), COPY, lambda draft: None, owner=owner)


def apply(cluster, reference):
    cluster.client.resource(CONFIG_MAP).apply(owned_by(reference), field_manager="hub")


def reconcile(function, hub, member):
    setup = with_function(lambda context: function(context, context.cluster(EDGE)))
    reconcile_once(setup, hub, "default/edge", clusters={EDGE: member}, rbac=False)


@pytest.fixture
def clusters():
    """A hub and a member, each with a ServiceAccount of the same name."""
    return FakeClient(secret(), manifest(OWNER, "default/edge")), FakeClient(manifest(OWNER, "default/edge"))


@pytest.mark.parametrize(
    "function",
    [
        lambda hub, member: own(member, hub),
        lambda hub, member: own(hub, member),
        lambda hub, member: apply(member, owner_reference(hub.get(OWNER, "default/edge"))),
        lambda hub, member: member.client.resource(CONFIG_MAP).create(owned_by(UNKNOWN)),
        lambda hub, member: apply(hub, owner_reference(member.client.resource(OWNER).patch("default/edge", {}))),
    ],
    ids=["owner in the hub", "owner in the member", "apply", "copied with its references", "owner from a write"],
)
def test_an_owner_from_another_cluster_is_an_error(clusters, function):
    with pytest.raises(ValueError, match="cannot own ConfigMap default/copy"):
        reconcile(function, *clusters)
    assert not any(each.stored(*CONFIG_MAP) for each in clusters)


@pytest.mark.parametrize("place", [0, 1], ids=["hub", "member"])
def test_an_owner_in_the_same_cluster_is_accepted(clusters, place):
    reconcile(lambda *contexts: own(contexts[place], contexts[place]), *clusters)
    assert clusters[place].stored(*CONFIG_MAP)[0].owner_references


def test_a_hub_can_be_its_own_member(clusters):
    reconcile(lambda hub, member: own(member, hub), clusters[0], clusters[0])
    assert clusters[0].stored(*CONFIG_MAP)[0].owner_references


def test_an_object_whose_owner_has_just_gone_can_still_be_edited(clusters):
    def edit(hub, member):
        draft = member.get(CONFIG_MAP, "default/copy").to_dict()
        member.client.resource(CONFIG_MAP).replace(draft | {"data": {"a": "b"}})

    clusters[1].resource(CONFIG_MAP).create(owned_by(UNKNOWN))
    reconcile(edit, *clusters)
    assert clusters[1].stored(*CONFIG_MAP)[0]["data"] == {"a": "b"}


def test_without_the_permission_to_get_an_owner_only_one_of_the_hub_is_an_error(clusters):
    local = owner_reference(clusters[1].resource(OWNER).get("default/edge"))
    clusters[0].resource(NAMESPACE).create({"metadata": {"name": "uncached"}})
    clusters[1].fail_next("get", "*", ForbiddenError("no"), times=99)
    for kind, key in [(OWNER, "default/edge"), (NAMESPACE, "uncached")]:
        with pytest.raises(ValueError, match="cannot own"):
            reconcile(lambda hub, member: apply(member, owner_reference(hub.get(kind, key))), *clusters)  # noqa: B023
    reconcile(lambda hub, member: apply(member, local), *clusters)
