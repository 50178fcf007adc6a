"""Which children are deleted, for the kinds and options that the other tests do not use."""

from typing import Any

import pytest

from informers import ApiError, Object, ObjectKey
from pysedna.controller import Owns
from pysedna.controller.children.model.desired import desired
from pysedna.controller.children.model.result import Outcome
from pysedna.controller.children.model.tracking import CONTROLLER, ChildId, Owner
from pysedna.controller.children.rules import ending, retention
from pysedna.controller.children.rules.pruning import plan_pruning
from pysedna.controller.children.rules.retention import KEEP, Retention, Stored
from tests.controller.builders import make_object

OWNER = Owner(make_object("app", kind="App"), "shop")
MAP, SECRET, NAMESPACE = ("v1", "ConfigMap"), ("v1", "Secret"), ("v1", "Namespace")
CRD, DEPLOYMENT = ("apiextensions.k8s.io/v1", "CustomResourceDefinition"), ("apps/v1", "Deployment")
HELM = "helm.sh/resource-policy"
PRUNE, WITH_OWNER, KEPT = Retention


def child(kind: tuple[str, str], key: str, *, keep: bool = False, referenced: bool = False, **options: Any) -> Stored:
    namespace, name = identity = ObjectKey.parse(key)
    tracking = OWNER.annotations(ChildId(kind[0].rpartition("/")[0], kind[1], identity))
    reference = {"apiVersion": "v1", "kind": "App", "name": "app", "uid": OWNER.obj.uid}
    metadata = {"annotations": tracking | ({KEEP: "true"} if keep else {}), "ownerReferences": [reference] * referenced}
    metadata["labels"] = {CONTROLLER: OWNER.reconciler}
    obj = make_object(name, namespace=namespace, apiVersion=kind[0], kind=kind[1], metadata=metadata)
    return Stored(obj, Owns(kind, **options))


def with_fields(stored: Stored, **fields: Any) -> Stored:
    return stored._replace(obj=Object.from_dict(stored.obj.to_dict() | fields))


@pytest.mark.parametrize(
    ("kind", "options", "annotations", "expected"),
    [
        (SECRET, {}, {}, PRUNE),
        (MAP, {"update": False}, {}, PRUNE),
        (MAP, {"prune": False}, {}, WITH_OWNER),
        (NAMESPACE, {}, {}, WITH_OWNER),
        (("v1", "PersistentVolume"), {}, {}, WITH_OWNER),
        (("example.com/v1", "Namespace"), {}, {}, PRUNE),
        (CRD, {}, {}, KEPT),
        (CRD, {"keep": False}, {}, WITH_OWNER),
        (CRD, {"prune": True}, {}, PRUNE),
        (CRD, {}, {KEEP: "false"}, WITH_OWNER),
        (MAP, {"keep": True}, {}, KEPT),
        (MAP, {"keep": True}, {KEEP: "false"}, PRUNE),
        (MAP, {"prune": True}, {KEEP: "yes"}, KEPT),
        (MAP, {"prune": True}, {HELM: " Keep"}, KEPT),
        (MAP, {}, {HELM: "delete"}, PRUNE),
        (MAP, {}, {HELM: "keep", KEEP: "false"}, PRUNE),
    ],
)
def test_annotations_come_before_owns_and_owns_before_the_kind(
    kind: tuple[str, str], options: dict[str, Any], annotations: dict[str, str], expected: Retention
) -> None:
    assert retention.retention(child(kind, "one").id, Owns(kind, **options), annotations) is expected


def test_a_namespace_is_not_pruned_while_a_child_in_it_stays() -> None:
    empty, with_named, with_kept = (child(NAMESPACE, name, prune=True) for name in ("empty", "named", "kept"))
    pruned, kept = child(MAP, "empty/a"), child(MAP, "kept/a", keep=True)
    result = retention.prunable(OWNER, [empty, with_named, with_kept, pruned, kept], [child(MAP, "named/a")])
    assert result == ([empty, pruned], [kept, with_named, with_kept])


def test_the_namespace_of_a_kept_child_is_marked_to_be_kept() -> None:
    def named(kind: tuple[str, str], metadata: dict[str, Any]) -> Any:
        manifest = {"apiVersion": kind[0], "kind": kind[1], "metadata": metadata}
        return desired(manifest, OWNER, Owns(kind), namespaced=kind != NAMESPACE)

    namespaces = [named(NAMESPACE, {"name": name}) for name in ("a", "b")]
    contents = [named(MAP, {"namespace": "a", "annotations": {HELM: "keep"}}), named(MAP, {"namespace": "b"})]
    (first, second), _ = retention.keep_namespaces([namespaces, contents], list)
    assert (first.manifest["metadata"]["annotations"], second) == ({KEEP: "true"}, namespaces[1])
    assert first.digest != namespaces[0].digest


NEAR, WEB = child(MAP, "ns/a", referenced=True), child(DEPLOYMENT, "ns/a", referenced=True)
FAR = child(MAP, "far/a")


@pytest.mark.parametrize(
    ("children", "expected"),
    [
        pytest.param([NEAR, WEB], [], id="left to the garbage collector"),
        pytest.param([NEAR, WEB, FAR], [FAR, WEB], id="workloads end before what they use"),
        pytest.param([WEB, child(CRD, "a")], [WEB], id="a CRD is kept"),
        pytest.param([child(MAP, "ns/a", keep=True), FAR], [FAR], id="a kept child stays"),
        pytest.param([child(NAMESPACE, "far"), child(MAP, "far/a", keep=True)], [], id="namespace with a kept child"),
    ],
)
def test_the_finalizer_deletes_what_the_garbage_collector_cannot(
    children: list[Stored], expected: list[Stored]
) -> None:
    assert ending.to_finalize(OWNER, children) == expected


@pytest.mark.parametrize(
    ("other", "stored", "needed"),
    [
        pytest.param(child(MAP, "ns/b"), None, True, id="successor of the same kind"),
        pytest.param(child(SECRET, "ns/a"), None, True, id="successor of the same name"),
        pytest.param(child(SECRET, "ns/b"), None, False, id="unrelated"),
        pytest.param(WEB, make_object(spec={"volumes": [{"configMap": {"name": "a"}}]}), True, id="still mounted"),
        pytest.param(WEB, make_object(spec={"volumes": [{"configMap": {"name": "b"}}]}), False, id="not mounted"),
    ],
)
def test_a_child_stays_while_one_that_was_refused_needs_it(other: Stored, stored: Object | None, needed: bool) -> None:
    assert retention.deletable_now([NEAR], [Outcome(other.id, other.owns, stored)], only_obstacles=False) == (
        [] if needed else [NEAR]
    )


SERVICE, INGRESS, CLAIM = ("v1", "Service"), ("networking.k8s.io/v1", "Ingress"), ("v1", "PersistentVolumeClaim")
SERVICE_SPEC = {"clusterIP": "10.0.0.5", "ports": [{"port": 80, "nodePort": 30080}]}
INGRESS_SPEC = {"rules": [{"host": "shop.example.com", "http": {"paths": [{"path": "/"}]}}]}
PORT = "spec.ports[0].nodePort: Invalid value: {}: provided port is already allocated"
ADDRESS = "failed to allocate IP {}: provided IP is already allocated"
HOST = 'host "{}" and path "/" is already defined in ingress {}'
QUOTA = "exceeded quota: team, requested: {0}={1}, used: {0}=2, limited: {0}=2"


@pytest.mark.parametrize(
    ("kind", "spec", "message", "is_deleted"),
    [
        pytest.param(SERVICE, SERVICE_SPEC, PORT.format(30080), True, id="its node port"),
        pytest.param(SERVICE, SERVICE_SPEC, PORT.format(30081), False, id="another node port"),
        pytest.param(SERVICE, SERVICE_SPEC, ADDRESS.format("10.0.0.5"), True, id="its address"),
        pytest.param(SERVICE, SERVICE_SPEC, ADDRESS.format("10.0.0.50"), False, id="another address"),
        pytest.param(SERVICE, SERVICE_SPEC, "nodePort: Invalid value: 30080: out of range", False, id="not occupied"),
        pytest.param(INGRESS, INGRESS_SPEC, HOST.format("shop.example.com", "?"), True, id="its host"),
        pytest.param(INGRESS, INGRESS_SPEC, HOST.format("example.com", "ns/older"), False, id="another host"),
        pytest.param(MAP, {}, "the alias is in use by ns/old.", True, id="named by a webhook"),
        pytest.param(MAP, {}, 'metadata.name: Invalid value: "already_migrated"', False, id="word in a name"),
        pytest.param(MAP, {}, QUOTA.format("configmaps", 1), True, id="quota"),
        pytest.param(MAP, {}, QUOTA.format("configmaps", 3), False, id="more than the whole quota"),
        pytest.param(CLAIM, {}, QUOTA.format("requests.storage", 1), False, id="holds data"),
    ],
)
def test_an_old_child_goes_before_its_rejected_successor_only_if_it_is_in_the_way(
    kind: tuple[str, str], spec: dict[str, Any], message: str, is_deleted: bool
) -> None:
    old, new = child(kind, "ns/old", prune=True), child(kind, "ns/new")
    old = with_fields(old, spec=spec)
    rejected = Outcome(new.id, new.owns, error=ApiError(message, status=403))
    assert retention.deletable_now([old], [rejected], only_obstacles=False) == ([old] if is_deleted else [])


@pytest.mark.parametrize("exists", [False, True], ids=["missing", "about to be replaced"])
def test_a_child_with_data_stays_until_every_desired_child_has_been_written(exists: bool) -> None:
    claim, other = child(CLAIM, "ns/data", prune=True), child(DEPLOYMENT, "ns/web")
    unwritten = Outcome(other.id, other.owns, other.obj if exists else None, waiting="it has to wait")
    assert retention.deletable_now([claim, NEAR], [unwritten], only_obstacles=False) == [NEAR]


@pytest.mark.parametrize(
    ("missing", "existing", "is_deleted"),
    [
        pytest.param("taken/login", ["other/login"], True, id="one of several copies"),
        pytest.param("taken/login", [], False, id="the only child moves"),
        pytest.param("taken/login", ["other/token"], False, id="another Secret is no copy"),
        pytest.param("taken/token", [], True, id="an unrelated Secret"),
        pytest.param("old/renamed", ["other/login"], False, id="a copy gets a new name"),
    ],
)
def test_a_missing_child_keeps_a_copy_only_in_its_own_namespace(
    missing: str, existing: list[str], is_deleted: bool
) -> None:
    old, new = child(SECRET, "old/login"), child(SECRET, missing)
    others = [child(SECRET, key).id for key in existing]
    deleted = retention.deletable_now([old], [Outcome(new.id, new.owns)], only_obstacles=False, existing=others)
    assert deleted == [old] * is_deleted


def test_a_child_that_cannot_be_created_in_its_new_namespace_is_no_copy_of_the_old_child() -> None:
    old, new = child(MAP, "old/settings"), child(MAP, "new/settings")

    def deleted(outcome: Outcome) -> list[Stored]:
        desired = {new.id: outcome}
        return [*plan_pruning(OWNER, {old.id: old}, desired, {}, ending.NOT_ENDING, only_obstacles=False).delete]

    assert deleted(Outcome(new.id, new.owns, error=ApiError("forbidden", status=403))) == []
    assert deleted(Outcome(new.id, new.owns)) == [old]


@pytest.mark.parametrize(("error", "is_deleted"), [(ApiError("taken", status=409), True), (None, False)])
def test_a_copy_waits_for_a_rollout_but_not_for_a_stage_with_an_error_elsewhere(error, is_deleted):
    old, new, other = (child(SECRET, f"{namespace}/login-{namespace}") for namespace in ("old", "taken", "other"))
    unwritten = [Outcome(new.id, new.owns, error=error)]
    assert retention.deletable_now([old], unwritten, only_obstacles=True, existing=[other.id]) == [old] * is_deleted


def test_an_old_child_that_stays_keeps_what_it_refers_to_directly_or_not() -> None:
    web = with_fields(child(DEPLOYMENT, "old/web"), spec={"serviceAccountName": "runner"})
    account = with_fields(child(("v1", "ServiceAccount"), "old/runner"), imagePullSecrets=[{"name": "pull"}])
    pull, unused, new = child(SECRET, "old/pull"), child(SECRET, "old/unused"), child(DEPLOYMENT, "new/web")
    old = [pull, unused, account, web]
    assert retention.deletable_now(old, [Outcome(new.id, new.owns)], only_obstacles=False) == [unused]
