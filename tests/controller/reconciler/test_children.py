"""What `ChildSet` does when its cache is behind the server."""

from contextlib import suppress
from typing import Any

import pytest

from informers import Object, SharedInformerFactory
from informers.objects.models import kind_of
from pysedna.controller import Cancelled, Manager, OwnershipConflict, Owns, Watch
from pysedna.controller.children.child_set import ChildSet
from pysedna.controller.children.model.desired import desired
from pysedna.controller.children.requests.owner import OwnerHandle
from pysedna.controller.children.rules.ending import NOT_ENDING, to_finalize
from pysedna.controller.children.rules.plan import body_of
from pysedna.controller.children.rules.retention import Stored, deletion_order
from pysedna.controller.children.state.engine import Engine
from pysedna.controller.children.state.memory import Memory
from pysedna.controller.children.state.owned import OwnedKinds
from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.watching.caches import Cache
from pysedna.controller.loop.watching.own_versions import OwnVersions
from pysedna.controller.loop.watching.watches import own_key
from pysedna.testing import FakeClient, reconcile_once
from tests.support.waiting import TIMEOUT
from tests.support.widgets import widget, widget_definition
from workqueue.testing import FakeClock

MAP = kind_of(("v1", "ConfigMap"))
CHILD: dict[str, Any] = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "child", "namespace": "default"}}
CHANGED = {**CHILD, "data": {"a": "b"}}


def snapshot(client: FakeClient, owner: Object) -> ChildSet:
    """Return the children of `owner` with a cache that is no longer updated."""
    with SharedInformerFactory(client) as factory:

        def cache_of(watch: Watch) -> Cache:
            return Cache(MAP, watch, factory.informer(MAP, label_selector=watch.label_selector, managed_fields=True))

        kinds = OwnedKinds(
            "test", [Owns(MAP)], cache_of(Watch(MAP, own_key)), adopt=False, enqueue=lambda key: None, cache_of=cache_of
        )
        factory.wait_for_sync(timeout=TIMEOUT)
    engine = Engine("test", False, False, kinds, OwnVersions(lambda key: None), has_opted_out=lambda obj: False)
    return ChildSet(OwnerHandle(owner, engine, Attempt(client)), Memory(owner.uid, FakeClock()))


@pytest.fixture
def client() -> FakeClient:
    return FakeClient()


@pytest.fixture
def children(client: FakeClient) -> ChildSet:
    owner = client.resource(MAP).create({"metadata": {"name": "owner", "namespace": "default"}})
    snapshot(client, owner).apply([[CHILD]], prune=True, check=False)
    return snapshot(client, owner)


@pytest.mark.parametrize("change", ["replaced", "orphaned"])
@pytest.mark.parametrize("given", [[], [CHANGED]])
def test_a_child_that_is_no_longer_ours_is_not_touched(
    client: FakeClient, children: ChildSet, change: str, given: list[Any]
) -> None:
    maps = client.resource(MAP)
    if change == "orphaned":
        maps.delete("default/owner", propagation="Orphan")
        stored = maps.patch("default/child", {"metadata": {"ownerReferences": None}})
    else:
        maps.delete("default/child")
        stored = maps.create(CHILD)
    with suppress(OwnershipConflict, Cancelled):
        children.apply([given], prune=True, check=False)
        children.prune(NOT_ENDING)
    assert maps.get("default/child") == stored


def test_a_child_that_was_marked_to_be_kept_meanwhile_is_not_pruned(client: FakeClient, children: ChildSet) -> None:
    client.resource(MAP).patch("default/child", {"metadata": {"annotations": {"pysedna.io/keep": "true"}}})
    children.apply([[]], prune=True, check=False)
    children.prune(NOT_ENDING)
    assert client.stored(*MAP, "default/child")


def test_a_child_that_is_gone_is_created_again(client: FakeClient, children: ChildSet) -> None:
    client.resource(MAP).delete("default/child")
    assert children.apply([[CHANGED]], prune=True, check=False)[MAP]["data"] == {"a": "b"}


def test_a_child_that_is_built_from_its_stored_state_is_up_to_date(client: FakeClient, children: ChildSet) -> None:
    writes = len(client.writes)
    children.apply([[client.resource(MAP).get("default/child")]], prune=True, check=False)
    assert len(client.writes) == writes


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ([{"data": {}}], "with apiVersion and kind"),
        ([CHANGED, CHILD], "default/child is listed twice"),
        ([CHANGED, {**CHILD, "kind": "Secret"}], "does not own v1 Secret: add it to owns"),
        ([{**CHILD, "metadata": {"generateName": "a-"}}], "needs a metadata.name"),
        ([CHANGED, {**CHILD, "metadata": {"lables": {}}}], "unknown field metadata.lables; expected name, "),
    ],
)
def test_a_mistake_is_explained_before_anything_is_written(
    client: FakeClient, children: ChildSet, given: Any, message: str
) -> None:
    writes = len(client.writes)
    with pytest.raises((TypeError, ValueError), match=message):
        children.apply([given], prune=True, check=False)
    children.prune(NOT_ENDING)
    assert len(client.writes) == writes


def test_a_new_webhook_waits_for_the_objects_whose_definition_is_being_established() -> None:
    """Its server does not run yet, so it would refuse them."""
    hook = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration"}
    given = [hook, widget(), widget_definition()]
    kinds = [(each["apiVersion"], each["kind"]) for each in given]
    client = FakeClient({**CHILD, "metadata": {"name": "owner", "namespace": "default"}})
    established = False

    class Installing:
        def __init__(self, backend: Any) -> None:
            self.backend = backend

        def __getattr__(self, name: str) -> Any:
            return getattr(self.backend, name)

        def call(self, request: Any, timeout: float | None) -> Any:
            answer = self.backend.call(request, timeout)
            return answer if established else answer.replace(b"Established", b"Installing")

    def setup(manager: Manager) -> None:
        manager.reconciler(MAP, lambda _, context: context.apply_children(given) and None, owns=kinds)

    reconcile_once(setup, client.wrap(Installing), "default/owner", rbac=False)
    assert [len(client.stored(*kind)) for kind in kinds] == [0, 0, 1]
    established = True
    reconcile_once(setup, client, "default/owner", rbac=False)
    assert [len(client.stored(*kind)) for kind in kinds] == [1, 1, 1]


RBAC, ADMISSION = "rbac.authorization.k8s.io/v1", "admissionregistration.k8s.io/v1"
AGGREGATED = {"apiVersion": RBAC, "kind": "ClusterRole", "aggregationRule": {"clusterRoleSelectors": [{}]}}
SERVICE = {"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService"}


def webhooks(bundle: str) -> dict[str, Any]:
    hook = {"name": "a.example.com", "clientConfig": {"url": "https://example.com", "caBundle": bundle}}
    return {"apiVersion": ADMISSION, "kind": "MutatingWebhookConfiguration", "webhooks": [hook]}


def conversion(bundle: str) -> dict[str, Any]:
    spec = {"conversion": {"strategy": "Webhook", "webhook": {"clientConfig": {"caBundle": bundle}}}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "spec": spec}


@pytest.mark.parametrize(
    ("manifest", "field", "is_applied"),
    [
        (AGGREGATED | {"rules": []}, "rules", False),
        ({"apiVersion": RBAC, "kind": "ClusterRole", "rules": []}, "rules", True),
        (webhooks(""), "caBundle", False),
        (webhooks("Cg=="), "caBundle", False),
        (webhooks("Y2VydA=="), "caBundle", True),
        (conversion("Cg=="), "caBundle", False),
        (SERVICE | {"spec": {"caBundle": ""}}, "caBundle", False),
        (CHILD | {"data": {"caBundle": ""}}, "caBundle", True),
    ],
)
def test_a_placeholder_is_left_to_the_controller_that_fills_it_in(
    children: ChildSet, manifest: dict[str, Any], field: str, is_applied: bool
) -> None:
    child = desired(manifest, children.owner.latest, Owns(MAP), namespaced=False)
    assert (repr(field) in repr(child.manifest)) is is_applied


def test_custom_objects_of_a_reserved_group_are_deleted_before_their_controller(children: ChildSet) -> None:
    def stored(api_version: str, kind: str, **content: Any) -> Stored:
        manifest = desired({"apiVersion": api_version, "kind": kind, **content}, owner, Owns(MAP), namespaced=True)
        body = body_of(owner, manifest, None)
        return Stored(Object.from_dict(body | {"metadata": body["metadata"] | {"uid": kind}}), Owns(MAP))

    owner, group = children.owner.latest, "gateway.networking.k8s.io"
    spec = {"group": group, "names": {"kind": "Gateway"}}
    release = [
        stored("apiextensions.k8s.io/v1", "CustomResourceDefinition", spec=spec),
        stored("v1", "Service"),
        stored("apps/v1", "Deployment"),
        stored(f"{group}/v1", "Gateway"),
        stored(ADMISSION, "MutatingWebhookConfiguration"),
    ]
    order = deletion_order(to_finalize(owner, release) or (), {(group, "Gateway")})
    kinds = [[child.id.kind for child in wave] for wave in order]
    assert kinds == [["MutatingWebhookConfiguration"], ["Gateway"], ["Deployment"]]
