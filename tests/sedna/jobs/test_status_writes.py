"""Patches of the status of a job, also when others write it."""

from __future__ import annotations

from typing import Any

import pytest

from informers import ObjectKey
from informers.errors import ConflictError
from pysedna.sedna.api import crds
from pysedna.sedna.jobs.reconcile import conditions as c
from pysedna.sedna.jobs.reconcile.status import StatusChange, patch_of, write_status
from pysedna.testing import FakeClient, FakeRecorder
from tests.sedna.jobs import make

KEY = ObjectKey("ns", "defects")


def test_a_patch_holds_owned_fields_that_differ_and_the_version_of_what_was_read() -> None:
    change = StatusChange({"active": 2, "failed": 0}, [{"type": "A", "status": "True"}])
    status = {"active": 1, "failed": 0, "metrics": [1], "conditions": [{"type": "A", "status": "True"}]}
    assert patch_of(change, status, "7") == {"metadata": {"resourceVersion": "7"}, "status": {"active": 2}}
    assert patch_of(change, {**status, "active": 2}, "7") is None


@pytest.fixture
def client() -> FakeClient:
    manifest = make.federated_manifest()
    manifest["metadata"] = {"name": "defects", "namespace": "ns"}
    return FakeClient(manifest, kinds=crds())


def jobs(client: FakeClient) -> Any:
    return client.resource("sedna.io/v1alpha1", "FederatedLearningJob")


def active(number: int) -> Any:
    return lambda status: StatusChange({"active": number}, status.get("conditions") or [])


def test_a_status_is_computed_anew_on_top_of_what_others_wrote(client: FakeClient) -> None:
    seen = jobs(client).get(KEY)
    theirs = [{"type": "Custom", "status": "True"}]
    jobs(client).patch(KEY, {"status": {"conditions": theirs}}, subresource="status")

    def compute(status: Any) -> StatusChange:
        return StatusChange(
            {}, c.set_condition(status.get("conditions") or [], "Ours", True, now="2026-01-01T00:00:00Z")
        )

    write_status(jobs(client), seen, compute, FakeRecorder())
    (stored,) = client.stored("sedna.io/v1alpha1", "FederatedLearningJob", KEY)
    assert [condition["type"] for condition in stored["status"]["conditions"]] == ["Custom", "Ours"]


@pytest.mark.parametrize("how", ["edited", "gone", "another", "leaving"])
def test_a_status_that_is_about_an_older_job_is_dropped(client: FakeClient, how: str) -> None:
    seen = jobs(client).get(KEY)
    if how == "edited":
        jobs(client).patch(KEY, {"spec": {"aggregationWorker": {"model": {"name": "other"}}}})
    elif how == "leaving":
        jobs(client).delete(KEY, propagation="Foreground")
    else:
        jobs(client).delete(KEY)
    if how == "another":
        jobs(client).create({**seen.to_dict(), "metadata": {"name": "defects", "namespace": "ns"}})
    write_status(jobs(client), seen, active(9), FakeRecorder())
    assert all("status" not in obj for obj in client.stored("sedna.io/v1alpha1", "FederatedLearningJob"))


def test_a_status_that_always_meets_a_faster_writer_is_given_back_to_be_tried_later(client: FakeClient) -> None:
    client.fail_next("patch", "FederatedLearningJob", ConflictError("busy"), times=9)
    with pytest.raises(ConflictError):
        write_status(jobs(client), jobs(client).get(KEY), active(9), FakeRecorder())


def test_an_event_is_recorded_only_when_the_status_was_written(client: FakeClient) -> None:
    recorder = FakeRecorder()

    def compute(status: Any) -> StatusChange:
        return StatusChange({"active": 1}, [], [c.StatusEvent("Warning", "R", "m")])

    for _ in range(2):
        write_status(jobs(client), jobs(client).get(KEY), compute, recorder)
    assert [str(event) for event in recorder.events] == ["Warning R m"]
