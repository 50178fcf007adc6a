"""Replacing a StatefulSet, beside its real controller and the garbage collector. The test plays the kubelet.

Each reconcile is that of a newly started operator, so it is also killed after the deletion and after the creation.
"""

import re
import runpy
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from informers import ApiError, NotFoundError, Resource
from pysedna.controller import Cancelled, Context, Owns, TemporaryError
from pysedna.controller.children.kinds.stateful_set.claims import CLAIM
from pysedna.controller.children.kinds.stateful_set.replacing import REVISION
from pysedna.controller.children.model.tracking import HELD_FOR, PAUSED
from pysedna.controller.children.requests.client import ChildClient
from pysedna.testing import ControlPlane, reconcile_once
from tests.controller.children.apps import APP, MAP, POD, STATEFUL_SET, App, Json, child, condition, definition, naming
from tests.controller.children.kinds.test_replacement import claim, database
from tests.controller.children.markers import remove_marker
from tests.support.cluster import kubernetes_version
from tests.support.waiting import eventually

pytestmark = pytest.mark.kube

CONTROLLERS = ("statefulset", "garbage-collector", "serviceaccount", "persistentvolumeclaim-protection")
DELETE = {"whenDeleted": "Delete", "whenScaled": "Delete"}
OTHER_SELECTOR: Json = {"selector": {"matchLabels": {"app": "b"}}, "labels": {"app": "b"}}
RUNNING = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}


@pytest.fixture(scope="module")
def plane() -> Iterator[ControlPlane]:
    with ControlPlane(controllers=[f"{name}-controller" for name in CONTROLLERS]) as plane:
        plane.install_crds([definition()])
        yield plane


def manifest(*claims: Json, replicas: int | None = 2, **spec: Any) -> Json:
    return database(*claims, replicas=replicas, persistentVolumeClaimRetentionPolicy=DELETE, **spec)


class Database(App):
    """An owner in a namespace of its own, with two running pods whose claims belong to their StatefulSet."""

    def __init__(self, plane: ControlPlane, kind: tuple[str, str] = APP) -> None:
        namespace = plane.client.resource("v1", "Namespace").create({"metadata": {"generateName": "test-"}})
        super().__init__(plane.client, namespace.name, kind)
        self.roll_out(manifest())
        self.pods, self.claims = self.uids(POD), self.uids(CLAIM)

    def all(self, kind: tuple[str, str]) -> list[Any]:
        return [*self.client.resource(kind).list(namespace=self.namespace)]

    def uids(self, kind: tuple[str, str]) -> set[str]:
        return {each.uid for each in self.all(kind) if not each.deletion_timestamp}

    def step(self, new: Json) -> Any:
        self.apply([new], replace=True)
        return condition(self.get())

    def roll_out(self, new: Json) -> None:
        def is_done() -> bool:
            for pod in self.all(POD):
                with suppress(NotFoundError):
                    self.client.resource(POD).patch(pod.key, {"status": RUNNING}, subresource="status")
            ready, stored = self.step(new), self.get(STATEFUL_SET)
            owned = [each for each in self.all(CLAIM) if stored and stored.uid in str(each.owner_references)]
            return len(owned) >= 2 and (ready is None or ready["status"] == "True")

        eventually(is_done, "the StatefulSet is ready and owns its claims", interval=0.1)

    def stop_in_the_gap(self, new: Json) -> None:
        self.begin_replacement(new)
        eventually(lambda: self.get(STATEFUL_SET) is None, "the StatefulSet is gone")

    def begin_replacement(self, new: Json) -> None:
        def is_deleted() -> bool:
            self.step(new)
            return (stored := self.get(STATEFUL_SET)) is None or stored.deletion_timestamp is not None

        eventually(is_deleted, "the StatefulSet is at rest, and has been deleted", interval=0.1)


@pytest.mark.parametrize(
    ("new", "keeps_pods"),
    [
        pytest.param(manifest(podManagementPolicy="Parallel"), True, id="podManagementPolicy"),
        pytest.param(manifest(podManagementPolicy="Parallel", replicas=None), True, id="replicas left to a scaler"),
        pytest.param(manifest(selector={"matchLabels": {"tier": "db"}}), True, id="selector that still matches"),
        pytest.param(manifest(**OTHER_SELECTOR), False, id="selector"),
        pytest.param(manifest(serviceName="db"), False, id="serviceName"),
        pytest.param(manifest(claim(), claim("logs")), False, id="further volume"),
    ],
)
def test_claims_survive_and_so_do_the_pods_that_fit(plane: ControlPlane, new: Json, keeps_pods: bool) -> None:
    db = Database(plane)
    db.stop_in_the_gap(new)
    db.roll_out(new)
    assert db.uids(CLAIM) >= db.claims
    assert db.uids(POD) & db.pods == (db.pods if keeps_pods else set())
    assert [(len(pod.owner_references), HELD_FOR in pod.labels) for pod in db.all(POD)] == [(1, False)] * 2


def test_ready_says_what_each_step_waits_for(plane: ControlPlane) -> None:
    def set_finalizers(kind: tuple[str, str], name: str, *finalizers: str) -> None:
        db.client.resource(kind).patch(f"{db.namespace}/{name}", {"metadata": {"finalizers": finalizers}})

    db, new = Database(plane), manifest(**OTHER_SELECTOR)
    set_finalizers(STATEFUL_SET, "a", "example.com/slow")
    set_finalizers(POD, "a-0", "example.com/slow")
    db.begin_replacement(new)
    eventually(lambda: "orphan" not in db.get(STATEFUL_SET).finalizers, "its dependents are orphaned")
    assert "it is being deleted" in db.step(new)["message"]
    set_finalizers(STATEFUL_SET, "a")
    for _ in range(2):
        assert "the pod a-0 of its predecessor is terminating" in db.step(new)["message"]
    set_finalizers(POD, "a-0")
    db.roll_out(new)
    assert db.uids(CLAIM) == db.claims


def test_a_change_that_is_undone_in_the_gap_restarts_nothing(plane: ControlPlane) -> None:
    db = Database(plane)
    db.stop_in_the_gap(manifest(**OTHER_SELECTOR))
    db.roll_out(manifest())
    assert (db.uids(POD), db.uids(CLAIM)) == (db.pods, db.claims)


def test_an_owner_that_is_deleted_in_the_gap_takes_the_pods_with_it(plane: ControlPlane) -> None:
    db = Database(plane, MAP)  # the garbage collector needs up to 30 s to discover a custom kind
    db.stop_in_the_gap(manifest(podManagementPolicy="Parallel"))
    db.client.resource(MAP).delete(db.key)
    eventually(lambda: not db.all(POD), "the pods are gone")
    assert db.uids(CLAIM) == db.claims


def test_a_pod_that_was_orphaned_by_hand_is_named_but_not_deleted(plane: ControlPlane) -> None:
    db = Database(plane)
    db.client.resource(STATEFUL_SET).delete(db.key, propagation="Orphan")
    eventually(lambda: db.get(STATEFUL_SET) is None, "the StatefulSet is gone")
    assert "cannot adopt the pod a-0, because the selector" in db.step(manifest(**OTHER_SELECTOR))["message"]
    assert db.uids(POD) == db.pods


@pytest.mark.parametrize("replicas", [0, 2])
def test_the_size_from_an_autoscaler_is_kept_although_no_pod_is_left(plane: ControlPlane, replicas: int) -> None:
    db, new = Database(plane), manifest(podManagementPolicy="Parallel", replicas=None)
    db.step(manifest(replicas=None))
    db.client.resource(STATEFUL_SET).patch(db.key, {"spec": {"replicas": replicas}})
    eventually(lambda: len(db.all(POD)) == replicas)
    db.stop_in_the_gap(new)
    db.client.resource(POD).delete_collection(namespace=db.namespace)
    db.step(new)
    assert db.get(STATEFUL_SET)["spec"]["replicas"] == replicas
    assert not [each for each in db.all(REVISION) if each.name.endswith("predecessor")]


def test_pods_that_were_orphaned_by_hand_are_not_scaled_away_with_their_claims(plane: ControlPlane) -> None:
    db = Database(plane)
    db.client.resource(STATEFUL_SET).delete(db.key, propagation="Orphan")
    eventually(lambda: db.get(STATEFUL_SET) is None, "the StatefulSet is gone")
    db.client.resource(POD).delete(f"{db.key}-0")
    db.step(manifest(replicas=None))
    assert db.get(STATEFUL_SET)["spec"]["replicas"] == 2


def test_a_paused_pod_is_not_deleted(plane: ControlPlane) -> None:
    db, new = Database(plane), manifest(**OTHER_SELECTOR)
    db.client.resource(POD).patch(f"{db.key}-0", {"metadata": {"annotations": {PAUSED: "true"}}})
    db.stop_in_the_gap(new)
    assert "the pod a-0 of its predecessor is paused" in db.step(new)["message"]
    assert len(db.uids(POD) & db.pods) == 1


def test_a_size_that_no_claim_has_got_can_be_taken_back(plane: ControlPlane) -> None:
    db, larger = Database(plane), manifest(claim(size="2Gi"), podManagementPolicy="Parallel")
    db.stop_in_the_gap(larger)  # the claims are not bound yet, so nothing refuses
    db.step(larger)
    db.client.resource(CLAIM).patch(f"{db.namespace}/data-a-0", {"status": {"phase": "Bound"}}, subresource="status")
    with pytest.raises(TemporaryError, match="cannot grow to 2Gi"):
        db.step(larger)
    db.stop_in_the_gap(smaller := manifest(podManagementPolicy="Parallel"))
    db.roll_out(smaller)
    assert (db.uids(POD), db.uids(CLAIM)) == (db.pods, db.claims)


def test_a_paused_claim_or_an_invalid_size_deletes_nothing(plane: ControlPlane) -> None:
    db = Database(plane)
    db.client.resource(CLAIM).patch(f"{db.namespace}/data-a-1", {"metadata": {"annotations": {PAUSED: "true"}}})
    for size, message in (
        ("2Gi", "is paused"),
        ("lots", "needs a size"),
        ("", "needs a size"),
        ("-1Gi", "needs a size"),
    ):
        with pytest.raises((TemporaryError, ApiError), match=message):
            db.step(manifest(claim(size=size)))
        assert db.get(STATEFUL_SET).deletion_timestamp is None


def test_a_shop_grows_if_its_storage_class_allows_that_and_never_shrinks(plane: ControlPlane) -> None:
    def resize(size: str) -> None:
        shops.patch(key, {"spec": {"size": size}})
        reconcile_once(example["setup"], client, key)

    def state() -> tuple[str, str, str]:
        stored = claims.get(claim_key)
        return (
            stored.uid,
            client.resource(POD).get(f"{key}-db-0").uid,
            stored["spec"]["resources"]["requests"]["storage"],
        )

    example, client = runpy.run_path(str(Path(__file__).parents[2] / "examples/shop.py")), plane.client
    plane.install_crds([example["CRD"]])
    key, claim_key = "default/books", "default/data-books-db-0"
    shops, claims, sets = (
        client.resource("example.com/v1", "Shop"),
        client.resource(CLAIM),
        client.resource(STATEFUL_SET),
    )
    classes = client.resource(kind := ("storage.k8s.io/v1", "StorageClass"))
    classes.create(child(kind, "disks", provisioner="example.com/disks"))
    shops.create({"metadata": {"name": "books", "namespace": "default"}, "spec": {"image": "shop:1"}})
    resize("10Gi")
    eventually(lambda: client.resource(POD).get(f"{key}-db-0"), retry_on=(NotFoundError,))
    claims.patch(claim_key, {"spec": {"storageClassName": "disks"}})
    claims.patch(claim_key, {"status": {"phase": "Bound"}}, subresource="status")
    before, old = state(), sets.get(f"{key}-db").uid

    for size, message in (("5Gi", "cannot shrink from 10Gi to 5Gi"), ("20Gi", "cannot grow to 20Gi: .*support resize")):
        with pytest.raises(TemporaryError, match=message):
            resize(size)
        assert "redacted" not in condition(shops.get(key))["message"]
        assert re.search(message, condition(shops.get(key))["message"])
        assert (state(), sets.get(f"{key}-db").uid, sets.get(f"{key}-db").deletion_timestamp) == (before, old, None)

    classes.patch("disks", {"allowVolumeExpansion": True})
    eventually(lambda: resize("20Gi") or True, retry_on=(TemporaryError,))
    assert (state(), sets.get(f"{key}-db").uid) == ((*before[:2], "20Gi"), old)


PARALLEL: Json = {"podManagementPolicy": "Parallel"}
RESTARTED = {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "2026-01-01T00:00:00Z"}}}


def with_image(new: Json, image: str) -> Json:
    new["spec"]["template"]["spec"]["containers"][0]["image"] = image
    return new


def partition(number: int) -> Json:
    return {"updateStrategy": {"rollingUpdate": {"partition": number}}}


@pytest.mark.parametrize("has_managers", [True, False], ids=["as written", "restored without managedFields"])
def test_the_successor_keeps_what_others_have_set_and_restarts_no_pod(plane: ControlPlane, has_managers: bool) -> None:
    db, new = Database(plane), manifest(**PARALLEL)
    containers = [{"name": "main", "env": [{"name": "DEBUG", "value": "1"}]}, {"name": "proxy", "image": "proxy:1"}]
    spec = {"minReadySeconds": 0, "template": RESTARTED | {"spec": {"containers": containers}}}
    if kubernetes_version(plane.client) >= (1, 34):  # on older servers, this field is immutable
        spec["revisionHistoryLimit"] = 3
    db.edit(STATEFUL_SET, {"metadata": {"labels": {"team": "data"}}, "spec": spec}, type="strategic")
    if not has_managers:
        db.edit(STATEFUL_SET, {"metadata": {"managedFields": [{}]}})
    eventually(lambda: db.roll_out(manifest()) or db.uids(POD).isdisjoint(db.pods), "the edit is rolled out")
    pods, before = db.uids(POD), db.get(STATEFUL_SET).to_dict()
    db.stop_in_the_gap(new)
    db.roll_out(new)
    db.roll_out(new := manifest(**PARALLEL, minReadySeconds=0))  # a later apply must not remove them either
    after = db.get(STATEFUL_SET).to_dict()
    assert (after["spec"], after["metadata"]["labels"]) == (before["spec"] | PARALLEL, before["metadata"]["labels"])
    assert db.uids(POD) == pods


def test_the_successor_lacks_what_the_manifest_has_dropped(plane: ControlPlane) -> None:
    db, new = Database(plane), manifest(**PARALLEL, updateStrategy={"type": "OnDelete"})
    db.roll_out(manifest(revisionHistoryLimit=3))
    db.stop_in_the_gap(new)
    db.roll_out(new)
    assert db.get(STATEFUL_SET)["spec"]["revisionHistoryLimit"] == 10


def test_a_replacement_waits_until_a_partition_no_longer_holds_a_rollout(plane: ControlPlane) -> None:
    db = Database(plane)
    db.roll_out(with_image(manifest(**partition(1)), "web:2"))
    uid, held = db.get(STATEFUL_SET).uid, with_image(manifest(**partition(1), **PARALLEL), "web:2")
    eventually(lambda: "the partition 1 holds a rollout" in db.step(held)["message"])
    assert (db.get(STATEFUL_SET).uid, db.get(POD, "a-0").uid in db.pods) == (uid, True)
    db.stop_in_the_gap(released := with_image(manifest(**partition(0), **PARALLEL), "web:2"))
    db.roll_out(released)
    assert db.uids(CLAIM) == db.claims


def test_a_partition_holds_a_replacement_even_if_the_stateful_set_has_forgotten_its_old_revision(
    plane: ControlPlane,
) -> None:
    db = Database(plane)
    db.roll_out(partly_updated := with_image(manifest(**partition(1)), "web:2"))
    plane.client.resource(STATEFUL_SET).delete(db.get(STATEFUL_SET).key, propagation="Orphan")
    eventually(lambda: db.get(STATEFUL_SET) is None)
    db.roll_out(partly_updated)
    held = with_image(manifest(**partition(1), serviceName="other"), "web:2")
    eventually(lambda: "the partition 1 holds a rollout" in db.step(held)["message"])
    assert db.get(POD, "a-0").uid in db.pods


def test_a_replacement_does_not_start_a_partitioned_rollout(plane: ControlPlane) -> None:
    db, new = Database(plane), with_image(manifest(**partition(1), **PARALLEL), "web:2")
    eventually(lambda: "would hold the new pod template" in db.step(new)["message"])
    assert db.get(STATEFUL_SET).deletion_timestamp is None


def test_no_claim_refers_to_the_stateful_set_when_that_is_deleted(plane: ControlPlane) -> None:
    db = Database(plane)
    db.edit(STATEFUL_SET, {"metadata": {"finalizers": ["example.com/slow"]}})
    assert "its controller has not seen its latest spec" in db.step(manifest(**PARALLEL))["message"]
    assert db.get(STATEFUL_SET)["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] == "Retain"
    db.begin_replacement(manifest(**PARALLEL))
    assert [each.owner_references for each in db.all(CLAIM)] == [(), ()]


@pytest.mark.parametrize("is_undone", [True, False], ids=["undone", "replaced"])
@pytest.mark.parametrize("policy", [DELETE, None], ids=["in the manifest", "set by others"])
def test_the_retention_policy_comes_back(plane: ControlPlane, policy: Json | None, is_undone: bool) -> None:
    def version(**spec: Any) -> Json:
        return database(replicas=2, persistentVolumeClaimRetentionPolicy=policy, **spec)

    def when_deleted() -> str:
        return str(db.get(STATEFUL_SET)["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"])

    db = Database(plane)
    db.step(version())
    db.edit(STATEFUL_SET, {"spec": {"persistentVolumeClaimRetentionPolicy": DELETE}})
    eventually(lambda: db.step(version(**PARALLEL)) and when_deleted() == "Retain")
    if not is_undone:
        db.stop_in_the_gap(version(**PARALLEL))
    db.roll_out(version() if is_undone else version(**PARALLEL))
    assert (when_deleted(), db.uids(CLAIM)) == ("Delete", db.claims)


@pytest.mark.parametrize("replace", [True, False])
@pytest.mark.parametrize("guess", [None, 1], ids=["no replicas", "copied from the child"])
def test_a_stateful_set_starts_as_large_as_its_pods(plane: ControlPlane, guess: int | None, replace: bool) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        existing = context.children(STATEFUL_SET)
        context.apply_children([manifest(replicas=existing[0]["spec"]["replicas"] if existing and guess else guess)])

    db = Database(plane)
    db.client.resource(STATEFUL_SET).delete(db.key, propagation="Orphan")
    eventually(lambda: db.get(STATEFUL_SET) is None, "the StatefulSet is gone")
    for _ in range(3):
        db.reconcile(reconcile, Owns(STATEFUL_SET, replace=replace))
        assert db.get(STATEFUL_SET)["spec"]["replicas"] == 2


def test_fewer_replicas_than_pods_are_applied_once_the_function_has_seen_the_stateful_set(plane: ControlPlane) -> None:
    db = Database(plane)
    db.client.resource(STATEFUL_SET).delete(db.key, propagation="Orphan")
    eventually(lambda: db.get(STATEFUL_SET) is None, "the StatefulSet is gone")
    for expected in (2, 1):
        db.step(manifest(replicas=1))
        assert db.get(STATEFUL_SET)["spec"]["replicas"] == expected


def test_a_status_that_the_controller_has_carried_over_from_the_predecessor_is_corrected(plane: ControlPlane) -> None:
    db, new = Database(plane), manifest(**PARALLEL)
    db.stop_in_the_gap(new)
    db.roll_out(new)
    db.edit(STATEFUL_SET, {"status": {"observedGeneration": 7}}, subresource="status")
    db.stop_in_the_gap(manifest())
    db.roll_out(manifest())
    db.edit(STATEFUL_SET, {"status": {"observedGeneration": 7}}, subresource="status")
    db.roll_out(manifest())
    assert db.uids(CLAIM) == db.claims


def test_such_a_status_is_also_corrected_without_replace(
    plane: ControlPlane,
) -> None:
    def is_observed() -> bool:
        db.apply([manifest()])
        return bool(db.get(STATEFUL_SET)["status"].get("observedGeneration") == 1)

    db = Database(plane)
    db.edit(STATEFUL_SET, {"status": {"observedGeneration": 7}}, subresource="status")
    eventually(is_observed, "the controller has written the status again", interval=0.1)


def test_a_pod_that_was_orphaned_by_hand_is_not_adopted_under_its_old_dns_name(plane: ControlPlane) -> None:
    db = Database(plane)
    db.client.resource(STATEFUL_SET).delete(db.key, propagation="Orphan")
    eventually(lambda: db.get(STATEFUL_SET) is None, "the StatefulSet is gone")
    db.roll_out(manifest(serviceName="db"))
    assert ({pod["spec"].get("subdomain") for pod in db.all(POD)}, db.uids(CLAIM)) == ({"db"}, db.claims)


def test_the_successor_has_the_fields_that_the_function_copies_from_the_existing_child(plane: ControlPlane) -> None:
    def reconcile(obj: Json, context: Context) -> None:
        existing = [
            each["spec"]["template"]["spec"]["containers"][0]["image"] for each in context.children(STATEFUL_SET)
        ]
        context.apply_children([with_image(manifest(**PARALLEL), existing[0] if existing else "guess:1")])

    def is_replaced() -> bool:
        db.reconcile(reconcile, Owns(STATEFUL_SET, replace=True))
        return (stored := db.get(STATEFUL_SET)) is not None and stored.uid != old

    old = (db := Database(plane)).get(STATEFUL_SET).uid
    eventually(is_replaced, interval=0.1)
    assert db.get(STATEFUL_SET)["spec"]["template"]["spec"]["containers"][0]["image"] == "web:1"


@pytest.mark.parametrize(("replicas", "expected"), [(1, 1), (None, 2)])
def test_a_replacement_that_moves_the_ordinals_adds_no_other_replica(
    plane: ControlPlane, replicas: int | None, expected: int
) -> None:
    db = Database(plane)
    db.step(manifest(replicas=None))
    db.stop_in_the_gap(new := manifest(**PARALLEL, replicas=replicas, ordinals={"start": 1}))
    db.step(new)
    assert db.get(STATEFUL_SET)["spec"]["replicas"] == expected


def test_a_template_that_is_edited_in_the_gap_is_held_by_the_partition(plane: ControlPlane) -> None:
    db = Database(plane)
    db.stop_in_the_gap(manifest(**PARALLEL, **partition(1)))
    db.step(new := with_image(manifest(**PARALLEL, **partition(1)), "web:2"))
    eventually(lambda: db.get(STATEFUL_SET)["status"].get("currentRevision"))
    db.roll_out(new)
    assert db.get(STATEFUL_SET)["status"]["currentRevision"] == db.get(POD, "a-0").labels["controller-revision-hash"]


def test_pods_are_released_while_a_second_replacement_waits(plane: ControlPlane) -> None:
    db, first = Database(plane), manifest(**PARALLEL, **partition(1))
    db.stop_in_the_gap(first)
    db.step(second := with_image(manifest(**partition(1)), "web:2"))
    for pod in db.all(POD):  # as if the operator had died before it released them
        db.client.resource(POD).patch(pod.key, {"metadata": {"labels": {HELD_FOR: "a"}}})
    eventually(
        lambda: "partition" in db.step(second)["message"] and all(HELD_FOR not in pod.labels for pod in db.all(POD))
    )


def test_orphaned_pods_count_for_the_size_although_the_selector_has_changed(plane: ControlPlane) -> None:
    db = Database(plane)
    db.client.resource(STATEFUL_SET).delete(db.key, propagation="Orphan")
    eventually(lambda: db.get(STATEFUL_SET) is None, "the StatefulSet is gone")
    db.step(manifest(replicas=None, **OTHER_SELECTOR))
    assert db.get(STATEFUL_SET)["spec"]["replicas"] == 2


REPLACED = manifest(podManagementPolicy="Parallel")


def saved_revision(db: Database) -> Any:
    return next((each for each in db.all(REVISION) if each.name == "a.predecessor"), None)


def test_the_saved_revision_does_not_keep_its_owner_from_being_orphaned(plane: ControlPlane) -> None:
    db = Database(plane, MAP)
    db.stop_in_the_gap(REPLACED)
    db.client.resource(MAP).delete(db.key, propagation="Orphan")
    eventually(lambda: not any(each.name == "a" for each in db.all(MAP)), "the owner is gone")
    assert (db.uids(POD), db.uids(CLAIM)) == (db.pods, db.claims)


def test_a_revision_counts_only_if_its_owner_has_recorded_it(plane: ControlPlane) -> None:
    db = Database(plane)
    db.stop_in_the_gap(REPLACED)
    db.client.resource(POD).delete_collection(namespace=db.namespace)
    db.edit(APP, {"metadata": {"annotations": None}})
    db.step(manifest(replicas=1))
    assert (db.get(STATEFUL_SET)["spec"]["replicas"], db.get(STATEFUL_SET).generation) == (1, 1)
    assert saved_revision(db) is None


@pytest.mark.parametrize("is_in_gap", [True, False], ids=["after the deletion", "before the deletion"])
@pytest.mark.parametrize("prune", [True, False])
def test_held_pods_are_pruned_like_their_stateful_set(plane: ControlPlane, is_in_gap: bool, prune: bool) -> None:
    def reject_deletion(*arguments: Any) -> None:
        raise TemporaryError("rejected")

    db = Database(plane)
    if is_in_gap:
        db.stop_in_the_gap(REPLACED)
    else:
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(ChildClient, "_delete", reject_deletion)
            with pytest.raises(TemporaryError, match="rejected"):
                db.begin_replacement(REPLACED)
    db.reconcile(naming([]), Owns(STATEFUL_SET, replace=True, prune=prune))
    assert (db.uids(POD), db.uids(CLAIM)) == (set() if prune else db.pods, db.claims)
    assert (saved_revision(db) is None, not db.get().annotations) == (prune, prune)


def test_an_opt_out_in_the_gap_leaves_no_pod_of_an_add_on_behind(plane: ControlPlane) -> None:
    db = Database(plane)
    db.stop_in_the_gap(REPLACED)
    assert not db.get().finalizers
    db.reconcile(naming([REPLACED]), Owns(STATEFUL_SET, replace=True), add_on=True, manages=lambda obj: False)
    assert (db.uids(POD), db.uids(CLAIM)) == (set(), db.claims)
    assert (saved_revision(db), db.get().annotations) == (None, {})


@pytest.mark.parametrize("cascade", [True, False], ids=["a cascade", "doubt"])
def test_held_pods_in_another_namespace_go_with_their_owner_only_after_a_cascade(
    plane: ControlPlane, caplog: pytest.LogCaptureFixture, cascade: bool
) -> None:
    def step(new: Json) -> Any:
        outside = new | {"metadata": {"name": "b", "namespace": db.namespace}}
        owner.reconcile(
            naming([outside]),
            Owns(STATEFUL_SET, replace=True, namespaces=[db.namespace], trusted_namespaces=[db.namespace]),
        )
        return next((each for each in db.all(STATEFUL_SET) if each.name == "b"), None)

    def pods() -> set[str]:
        return db.uids(POD) - db.pods

    db = Database(plane)
    owner = App(
        plane.client, plane.client.resource("v1", "Namespace").create({"metadata": {"generateName": "a-"}}).name
    )
    # With the same selector, the two StatefulSets would take each other's revisions, and replace each other's pods.
    apart: dict[str, Any] = {"replicas": 1, "labels": {"app": "b"}, "selector": {"matchLabels": {"app": "b"}}}
    eventually(lambda: step(manifest(**apart)) and pods(), "the pod exists", interval=0.1)
    replaced = manifest(**apart, podManagementPolicy="Parallel")
    eventually(lambda: (stored := step(replaced)) is None or stored.deletion_timestamp, "it is deleted", interval=0.1)
    eventually(lambda: len(db.all(STATEFUL_SET)) == 1, "the StatefulSet is gone")
    if not cascade:
        remove_marker(owner)
    owner.client.resource(APP).delete(owner.key)
    step(replaced)
    assert (owner.get(), len(pods()), "ChildrenKept" in caplog.text) == (None, 0 if cascade else 1, not cascade)


def test_an_edit_that_is_reverted_in_the_gap_is_not_carried_out(plane: ControlPlane) -> None:
    db = Database(plane)
    db.stop_in_the_gap(manifest(podManagementPolicy="Parallel", ordinals={"start": 1}))
    db.edit(APP, {"spec": {"reverted": True}})
    db.roll_out(manifest())
    assert (db.uids(POD), db.uids(CLAIM)) == (db.pods, db.claims)


def test_after_an_edit_in_the_gap_the_fields_that_the_manifest_has_dropped_are_still_removed(
    plane: ControlPlane,
) -> None:
    db = Database(plane)
    db.roll_out(manifest(revisionHistoryLimit=3))
    db.stop_in_the_gap(manifest(podManagementPolicy="Parallel", revisionHistoryLimit=4))
    db.edit(APP, {"spec": {"edited": True}})
    db.roll_out(REPLACED)
    spec = db.get(STATEFUL_SET)["spec"]
    assert (spec["podManagementPolicy"], spec["revisionHistoryLimit"], db.uids(POD)) == ("Parallel", 10, db.pods)


@pytest.mark.parametrize("is_replaced", [True, False], ids=["a successor", "for orphaned pods"])
def test_an_owner_that_is_orphaned_just_before_the_creation_loses_no_claim(
    plane: ControlPlane, monkeypatch: pytest.MonkeyPatch, is_replaced: bool
) -> None:
    def orphan_and_apply(resource: Any, *arguments: Any, **options: Any) -> Any:
        db.client.resource(MAP).delete(db.key, propagation="Orphan")
        eventually(lambda: not any(each.name == "a" for each in db.all(MAP)), "the owner is gone")
        created.append(apply(resource, *arguments, **options))
        return created[-1]

    db, apply, created = Database(plane, MAP), Resource.apply, list[Any]()
    if is_replaced:
        db.stop_in_the_gap(REPLACED)
    else:
        db.client.resource(STATEFUL_SET).delete(db.key, propagation="Orphan")
        eventually(lambda: db.get(STATEFUL_SET) is None, "the StatefulSet is gone")
    monkeypatch.setattr(Resource, "apply", orphan_and_apply)
    with pytest.raises(Cancelled):
        db.step(REPLACED)
    assert [each["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] for each in created] == ["Retain"]
    eventually(lambda: db.get(STATEFUL_SET) is None, "the garbage collector has deleted the StatefulSet")
    assert db.uids(CLAIM) == db.claims


def test_a_claim_that_no_replica_uses_is_not_enlarged(plane: ControlPlane) -> None:
    db, claims = Database(plane), plane.client.resource(CLAIM)
    metadata = {"name": "data-a-2", "namespace": db.namespace, "annotations": {PAUSED: "true"}}
    claims.create(claim() | {"metadata": metadata})  # a resize of a paused claim would raise
    assert "has to be bound" in db.step(manifest(claim(size="2Gi")))["message"]


@pytest.mark.parametrize("situation", ["scaled down", "gap in the ordinals", "replacement", "first pod is not ready"])
def test_a_change_to_retain_also_saves_the_claims_that_the_controller_skips(
    plane: ControlPlane, situation: str
) -> None:
    def apply(when_deleted: str, **spec: Any) -> None:
        policy = {"whenDeleted": when_deleted, "whenScaled": "Retain"}
        db.step(database(replicas=replicas, persistentVolumeClaimRetentionPolicy=policy, **spec))
        eventually(lambda: (stored := db.get(STATEFUL_SET))["status"].get("observedGeneration") == stored.generation)

    db, replicas = Database(plane), 2
    apply("Delete")
    if situation == "first pod is not ready":
        unready = {"conditions": [{"type": "Ready", "status": "False"}]}
        db.client.resource(POD).patch(f"{db.namespace}/a-0", {"status": unready}, subresource="status")
        eventually(lambda: db.get(STATEFUL_SET)["status"].get("readyReplicas") == 1)
    else:
        replicas = 0
        apply("Delete")
        eventually(lambda: not db.all(POD))
    if situation == "gap in the ordinals":
        db.client.resource(CLAIM).delete(f"{db.namespace}/data-a-0")
        eventually(lambda: db.get(CLAIM, "data-a-0") is None)
    apply("Retain", **{"serviceName": "other"} if situation == "replacement" else {})
    assert {each.owner_references for each in db.all(CLAIM)} == {()}
