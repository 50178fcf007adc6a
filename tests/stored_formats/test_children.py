"""Today's reconciler understands the owners and children that earlier releases have written on a real API server."""

import logging
from functools import partial
from pathlib import Path

import pytest
import yaml

from informers import ServiceUnavailableError
from pysedna import Object, TemporaryError
from pysedna.testing import FakeClient, reconcile_once
from tests.controller.children.apps import condition
from tests.stored_formats.stored_operator import APP, DEPLOYMENT, JOB, ROLE, SECRET, STATEFUL_SET, setup

POD, CLAIM, REVISION = ("v1", "Pod"), ("v1", "PersistentVolumeClaim"), ("apps/v1", "ControllerRevision")
NAME = "test.app.example.com"
COMPLETED, REPLACING = f"completed.pysedna.io/{NAME}", f"replacing.pysedna.io/{NAME}"
COMPLETE = {"status": {"conditions": [{"type": "Complete", "status": "True"}]}}


class Sample:
    """The objects of a sample in a fake cluster. The name of the file is their namespace."""

    def __init__(self, name, commit="8393b4c1"):
        text = (Path(__file__).parent / "samples" / commit / f"{name}.yaml").read_text(encoding="utf-8")
        objects = [Object.from_dict(each, managed_fields=True) for each in yaml.safe_load_all(text)]
        self.client, self.namespace = FakeClient(*objects), name

    def reconcile(self, **options):
        self.client.clear_actions()
        reconcile_once(partial(setup, add_on=False, **options), self.client, f"{self.namespace}/a")

    def only(self, kind):
        [obj] = self.client.stored(*kind)
        return obj

    def names(self, kind):
        return [obj.name for obj in self.client.stored(*kind)]

    def patch(self, kind, patch, **options):
        self.client.resource(kind).patch(self.only(kind).key, patch, **options)

    def annotate(self, name, value):
        self.patch(APP, {"metadata": {"annotations": {name: value}}})

    def delete(self, kind):
        self.client.resource(kind).delete(self.only(kind).key, propagation="Background")


# Tracking labels and annotations, digests, field managers and finalizers


def test_stored_children_need_no_write_and_their_owner_gets_a_deletion_marker():
    sample = Sample("children")
    sample.reconcile()
    assert [(write.verb, write.kind) for write in sample.client.writes] == [("create", REVISION[1]), ("patch", "App")]
    sample.reconcile()
    assert not sample.client.writes


def test_a_field_that_the_stored_field_manager_has_set_is_removed_with_the_manifest():
    sample = Sample("children")
    sample.patch(APP, {"spec": {"web": {"args": None}}})
    sample.reconcile()
    assert "args" not in sample.only(DEPLOYMENT)["spec"]["template"]["spec"]["containers"][0]


def test_stored_children_are_pruned():
    sample = Sample("children")
    sample.patch(APP, {"spec": {"web": None, "role": None}})
    sample.reconcile()
    assert (sample.names(DEPLOYMENT), sample.names(ROLE), sample.names(SECRET)) == ([], [], ["login"])


def test_the_stored_digests_of_parts_show_that_the_author_has_changed_an_immutable_field():
    sample = Sample("children")
    sample.patch(APP, {"spec": {"restore": "restore:2"}})
    with pytest.raises(TemporaryError, match="an immutable field of Job children/restore would change"):
        sample.reconcile()


def test_a_stored_child_whose_manifest_cannot_be_applied_needs_no_write():
    sample = Sample("unappliable", "d532132c")
    sample.reconcile(strict=False)
    assert DEPLOYMENT[1] not in [write.kind for write in sample.client.writes]


def test_a_stored_child_that_was_left_behind_loses_that_label_to_a_new_owner():
    sample = Sample("left-behind", "d532132c")
    metadata = {"name": "a", "namespace": "left-behind"}
    app = {"apiVersion": APP[0], "kind": APP[1], "metadata": metadata, "spec": {"role": "left-behind"}}
    sample.client = FakeClient(app, sample.only(ROLE))
    sample.reconcile()
    assert dict(sample.only(ROLE).labels) == {"pysedna.io/controller": NAME}


def test_the_stored_finalizer_is_removed():
    sample = Sample("children")
    sample.delete(APP)
    sample.reconcile()
    assert sample.names(APP) == []


@pytest.mark.parametrize("name", ["deletion", "opt-out"])
def test_a_stored_cleanup_waits_for_its_job_and_then_deletes_the_outside_child(name):
    sample = Sample(name)
    uid = sample.only(JOB).uid
    sample.reconcile()
    assert (sample.only(JOB).uid, sample.names(ROLE)) == (uid, [name])
    sample.patch(JOB, COMPLETE, subresource="status")
    sample.reconcile()
    assert sample.names(ROLE) == []
    assert not any(app.finalizers for app in sample.client.stored(*APP))


# The deletion marker


def test_a_stored_marker_and_its_confirmation_need_no_write():
    sample = Sample("marker", "labelled-marker")
    sample.reconcile()
    assert not sample.client.writes


@pytest.mark.parametrize("failing", [None, "delete", "create"])
def test_a_marker_without_labels_is_replaced_and_is_never_confirmed_while_it_is_missing(failing):
    sample = Sample("marker", "deletion-marker")
    if failing:
        sample.client.fail_next(failing, REVISION[1], ServiceUnavailableError("try again"), applied=failing == "delete")
        with pytest.raises(ServiceUnavailableError):
            sample.reconcile()
        assert f"marker.pysedna.io/{NAME}" not in sample.only(APP).annotations
    sample.reconcile()
    assert sample.only(REVISION).labels
    assert sample.only(REVISION).controller.uid == sample.only(APP).uid
    sample.reconcile()
    assert not sample.client.writes


@pytest.mark.parametrize("version", ["deletion-marker", "labelled-marker"])
@pytest.mark.parametrize(("is_orphaned", "roles", "markers"), [(False, 0, 1), (True, 1, 0)])
def test_a_stored_marker_shows_how_its_owner_was_deleted(version, is_orphaned, roles, markers, caplog):
    """We delete only an orphaned marker, and leave any other to the garbage collector."""
    sample = Sample("marker", version)
    sample.delete(APP)
    if is_orphaned:
        sample.patch(REVISION, {"metadata": {"ownerReferences": None}})
    sample.reconcile()
    assert (sample.names(APP), len(sample.names(ROLE)), len(sample.names(REVISION))) == ([], roles, markers)
    assert "ChildrenKept" not in caplog.text


# Secrets that stay for claims


@pytest.mark.parametrize("version", ["d532132c", "kept-for"])
@pytest.mark.parametrize(
    ("databases", "stays"),
    [([{}], True), ([None], True), ([{}, {"persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}}], False)],
    ids=["unchanged", "the StatefulSet is pruned", "its claims no longer stay"],
)
def test_a_stored_secret_stays_as_long_as_the_claims_do(version, databases, stays):
    sample = Sample("secret", version)
    for database in databases:
        sample.patch(APP, {"spec": {"database": database}})
        sample.reconcile()
    sample.reconcile()
    assert bool(sample.only(SECRET).owner_references) != stays


# The record of Secrets


def test_the_stored_record_of_secrets_shows_that_a_password_was_lost(caplog):
    sample = Sample("children")
    sample.delete(SECRET)
    with caplog.at_level(logging.WARNING):
        sample.reconcile()
    assert "SecretRecreated" in caplog.text


# The record of Jobs


def test_a_stored_job_gets_the_ttl_that_was_withheld():
    sample = Sample("children")
    sample.patch(JOB, COMPLETE, subresource="status")
    sample.reconcile()
    assert sample.only(JOB)["spec"]["ttlSecondsAfterFinished"] == 3600


RECORDS = [("completed-job", "3b1e2a30"), ("completed-job-without-updates", "3b1e2a30"), ("completed-job", "8393b4c1")]


@pytest.mark.parametrize("update_jobs", [True, False])
@pytest.mark.parametrize(("name", "commit"), RECORDS)
def test_a_recorded_job_does_not_run_again(name, commit, update_jobs):
    sample = Sample(name, commit)
    for _ in range(2):  # the first reconcile converts an older record
        sample.reconcile(update_jobs=update_jobs)
        assert (sample.names(JOB), condition(sample.only(APP))["status"]) == ([], "True")
    assert not sample.client.writes


@pytest.mark.parametrize(("name", "commit"), RECORDS)
def test_without_updates_a_recorded_job_does_not_run_again_with_another_image(name, commit):
    sample = Sample(name, commit)
    sample.patch(APP, {"spec": {"restore": "restore:2"}})
    sample.reconcile(update_jobs=False)
    assert sample.names(JOB) == []


UNREADABLE = [
    '{"completed-job/restore": ',
    '["a later format"]',
    '{"completed-job/restore": ["0123456789abcdef", "uid", "", "a fourth field"]}',
    '{"completed-job/restore": ["v3:0123456789abcdef", "uid", ""]}',
]


@pytest.mark.parametrize("text", UNREADABLE)
def test_an_unreadable_record_of_jobs_stays_and_starts_no_job_until_it_is_discarded(text):
    sample = Sample("completed-job")
    sample.annotate(COMPLETED, text)
    sample.patch(APP, {"spec": {"web": {"image": "web:1"}}})
    with pytest.raises(TemporaryError, match="cannot read the list of completed Jobs"):
        sample.reconcile()
    command = f"kubectl annotate App.example.com a --namespace completed-job --overwrite '{COMPLETED}={{}}'"
    assert condition(sample.only(APP))["message"].endswith(command)
    assert (sample.names(JOB), sample.names(DEPLOYMENT)) == ([], ["web"])
    assert sample.only(APP).annotations[COMPLETED] == text
    sample.annotate(COMPLETED, "{}")
    sample.reconcile()
    assert sample.names(JOB) == ["restore"]


def test_a_job_that_cannot_be_recorded_gets_no_ttl(caplog):
    sample = Sample("children")
    sample.annotate(COMPLETED, UNREADABLE[1])
    sample.patch(JOB, COMPLETE, subresource="status")
    sample.reconcile()
    assert "ttlSecondsAfterFinished" not in sample.only(JOB)["spec"]
    assert sample.only(APP).annotations[COMPLETED] == UNREADABLE[1]
    assert "RecordUnreadable: cannot read the list of completed Jobs" in caplog.text


def test_an_unreadable_record_of_jobs_blocks_no_deletion():
    sample = Sample("completed-job")
    sample.annotate(COMPLETED, UNREADABLE[0])
    sample.delete(APP)
    sample.reconcile()
    assert sample.names(APP) == []


# Claims


def test_a_stored_claim_that_was_enlarged_cannot_shrink():
    sample = Sample("requested-size", "d532132c")
    sample.patch(CLAIM, {"status": {"capacity": {"storage": "3Gi"}}}, subresource="status")
    sample.patch(APP, {"spec": {"size": "2Gi"}})
    with pytest.raises(TemporaryError, match="data-db-0 cannot shrink from 3Gi to 2Gi"):
        sample.reconcile()


@pytest.mark.parametrize("policy", ["Parallel", None], ids=["the replacement goes on", "the edit is undone"])
def test_a_stored_stateful_set_gets_back_the_policy_that_was_suspended_for_its_replacement(policy):
    sample = Sample("when-deleted", "d532132c")
    sample.patch(APP, {"spec": {"database": {"podManagementPolicy": policy}}})
    for _ in range(3):  # each time as the StatefulSet controller, and then as the garbage collector
        status = {"observedGeneration": sample.only(STATEFUL_SET).generation}
        sample.patch(STATEFUL_SET, {"status": status}, subresource="status")
        sample.patch(STATEFUL_SET, {"metadata": {"finalizers": None}})
        sample.reconcile()
    spec = sample.only(STATEFUL_SET)["spec"]
    assert spec["podManagementPolicy"] == (policy or "OrderedReady")
    assert spec["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] == "Delete"
    assert "pysedna.io/when-deleted" not in sample.only(STATEFUL_SET).annotations


# The saved StatefulSet


def test_an_interrupted_replacement_creates_the_saved_stateful_set():
    sample = Sample("replacement")
    sample.reconcile()
    spec = sample.only(STATEFUL_SET)["spec"]
    assert (spec["podManagementPolicy"], spec["replicas"]) == ("Parallel", 2)
    assert "kubectl.kubernetes.io/restartedAt" in spec["template"]["metadata"]["annotations"]


def test_the_held_pods_of_a_stateful_set_that_is_no_longer_desired_are_deleted():
    sample = Sample("replacement")
    sample.patch(APP, {"spec": {"database": None}})
    sample.reconcile()
    assert (sample.names(POD), sample.names(REVISION)) == ([], [])


def with_unreadable_revision():
    sample = Sample("replacement")
    key = sample.only(REVISION).key
    sample.delete(REVISION)
    metadata = {"name": key.name, "namespace": key.namespace}
    sample.client.resource(REVISION).create({"metadata": metadata, "revision": 1, "data": {"saved-v2": "e30="}})
    return sample


def test_an_unreadable_saved_stateful_set_is_not_guessed_until_it_is_discarded():
    sample = with_unreadable_revision()
    with pytest.raises(
        TemporaryError, match=r"kubectl delete controllerrevision db.predecessor --namespace replacement$"
    ) as raised:
        sample.reconcile()
    assert raised.value.delay == 10  # no event shows that the user has run the command
    assert (sample.names(STATEFUL_SET), sample.names(POD)) == ([], ["db-0"])
    sample.delete(REVISION)
    sample.reconcile()
    assert sample.names(STATEFUL_SET) == ["db"]


def test_an_unreadable_saved_stateful_set_keeps_its_pods_and_blocks_no_deletion(caplog):
    sample = with_unreadable_revision()
    sample.patch(APP, {"spec": {"database": None}})
    sample.reconcile()
    assert sample.names(POD) == ["db-0"]
    assert "RecordUnreadable: kept the pods of StatefulSet replacement/db" in caplog.text
    sample.delete(APP)
    sample.reconcile()
    assert sample.names(APP) == []


def test_an_unreadable_list_of_replacements_does_not_count_as_empty():
    sample = Sample("replacement")
    sample.annotate(REPLACING, '["replacement/db"]')
    with pytest.raises(TemporaryError, match=f"--overwrite {REPLACING}-$"):
        sample.reconcile()
    assert (sample.names(STATEFUL_SET), sample.names(REVISION)) == ([], ["db.predecessor"])
