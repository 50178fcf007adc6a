"""What a federated learning job does about the pods it sees, as tables."""

from __future__ import annotations

from typing import Any

import pytest

from informers.kinds import POD, SERVICE
from pysedna.sedna.api import FederatedLearningJobSpec
from pysedna.sedna.jobs.children.job import Job
from pysedna.sedna.jobs.children.workload import Children
from pysedna.sedna.jobs.federated_learning import FEDERATED_LEARNING
from pysedna.sedna.jobs.reconcile.diff import Create, Delete, Patch, diff, leftovers, names_taken
from tests.sedna.jobs import make

GENERATION = "sedna.io/job-generation"


@pytest.fixture
def job() -> Job[FederatedLearningJobSpec]:
    return make.federated_job()


@pytest.fixture
def children(job: Job[FederatedLearningJobSpec]) -> Children:
    return wanted(job)


def wanted(job: Job[FederatedLearningJobSpec]) -> Any:
    found = make.found(make.model("model"), *(make.dataset(f"data-{index}") for index in range(3)))
    return make.children(FEDERATED_LEARNING, job, found)


def everything(children: Children, **pod: Any) -> list[Any]:
    manifests = [*children[POD].values(), *children[SERVICE].values()]
    return [make.live(manifest, **(pod if manifest["kind"] == "Pod" else {})) for manifest in manifests]


def told(actions: list[Any]) -> list[tuple[str, str]]:
    return [
        (type(action).__name__, action.manifest["metadata"]["name"] if isinstance(action, Create) else action.key.name)
        for action in actions
    ]


def test_everything_is_created_when_nothing_is_there(job: Job[FederatedLearningJobSpec], children: Children) -> None:
    assert told(diff(children, make.observed(), job)) == [
        ("Create", "defects-aggregation"),
        ("Create", "defects-aggregation-0"),
        ("Create", "defects-train-0"),
        ("Create", "defects-train-1"),
    ]


def test_nothing_is_done_when_everything_is_there(job: Job[FederatedLearningJobSpec], children: Children) -> None:
    assert diff(children, make.observed(*everything(children)), job) == []


def test_whatever_is_missing_comes_back_under_its_own_name_how_ever_often(
    job: Job[FederatedLearningJobSpec], children: Children
) -> None:
    for missing in [*children[POD], *children[SERVICE]]:
        left = [child for child in everything(children) if child.name != missing]
        assert told(diff(children, make.observed(*left), job)) == [("Create", missing)]


def test_each_missing_child_is_created_by_itself_whatever_else_exists(
    job: Job[FederatedLearningJobSpec], children: Children
) -> None:
    only = [child for child in everything(children) if child.name == "defects-aggregation-0"]
    assert told(diff(children, make.observed(*only), job)) == [
        ("Create", "defects-aggregation"),
        ("Create", "defects-train-0"),
        ("Create", "defects-train-1"),
    ]


def test_a_pod_that_is_on_its_way_out_is_waited_for(job: Job[FederatedLearningJobSpec], children: Children) -> None:
    leaving = everything(children, deletionTimestamp="2026-01-01T00:00:00Z")
    assert diff(children, make.observed(*leaving), job) == []


def test_an_edit_deletes_all_pods_of_the_old_spec_and_creates_none_beside_them(children: Children) -> None:
    manifest = make.federated_manifest(generation=2)
    manifest["spec"]["trainingWorkers"][0]["template"]["spec"]["containers"][0]["env"][0]["value"] = "16"
    job = make.federated_job(manifest)
    old = everything(children)
    actions = diff(wanted(job), make.observed(*old), job)
    assert actions == [
        Delete(POD, pod.key, pod.uid, "the spec of the job has changed") for pod in old if pod.kind == "Pod"
    ]
    last = [make.live(children[POD]["defects-train-1"], deletionTimestamp="2026-01-01T00:00:00Z")]
    service = [child for child in old if child.kind == "Service"]
    assert diff(wanted(job), make.observed(*last, *service), job) == [], "the last old pod is waited for"
    assert len(diff(wanted(job), make.observed(*service), job)) == 3


def test_workers_beyond_the_wanted_number_are_deleted(job: Job[FederatedLearningJobSpec]) -> None:
    three = wanted(make.federated_job(make.federated_manifest(trainers=3)))
    actions = diff(wanted(job), make.observed(*everything(three)), job)
    assert sorted(told(actions)) == sorted(("Delete", name) for name in three[POD]), "the whole job rolls"


def test_a_child_made_for_a_later_generation_is_left_alone(
    job: Job[FederatedLearningJobSpec], children: Children
) -> None:
    manifest = make.federated_manifest(generation=2, trainers=1)
    newer = wanted(make.federated_job(manifest))
    assert diff(children, make.observed(*everything(newer)), job) == []


def test_a_job_that_is_being_deleted_creates_and_deletes_nothing(children: Children) -> None:
    manifest = make.federated_manifest()
    manifest["metadata"].update(deletionTimestamp="2026-01-01T00:00:00Z", finalizers=["foregroundDeletion"])
    job = make.federated_job(manifest)
    assert diff(children, make.observed(), job) == []
    assert leftovers(everything(children), job) == []


def test_a_name_that_somebody_else_has_is_told_and_left_alone(
    job: Job[FederatedLearningJobSpec], children: Children
) -> None:
    foreign = make.live(children[POD]["defects-train-0"], ownerReferences=[])
    seen = make.observed(
        *(child for child in everything(children) if child.name != foreign.name),
        taken={(POD, foreign.name): foreign},
    )
    assert diff(children, seen, job) == []
    (problem,) = names_taken(children, seen, job)
    assert problem.reason == "NameTaken"
    assert "Pod defects-train-0 already exists" in problem.message


def test_a_service_that_leads_astray_is_set_right(job: Job[FederatedLearningJobSpec], children: Children) -> None:
    manifest = children[SERVICE]["defects-aggregation"]
    astray = make.live({**manifest, "spec": {**manifest["spec"], "selector": {"app": "other"}}}, version=5)
    actions = diff(children, make.observed(astray, *everything(children)[:3]), job)
    wanted_selector = manifest["spec"]["selector"]
    assert actions == [
        Patch(
            SERVICE,
            astray.key,
            {"metadata": {"resourceVersion": "5"}, "spec": {"selector": {"app": None, **wanted_selector}}},
            "it did not select the workers of the job",
        )
    ]


def test_what_the_server_adds_to_a_service_is_no_difference(
    job: Job[FederatedLearningJobSpec], children: Children
) -> None:
    manifest = children[SERVICE]["defects-aggregation"]
    spec = {**manifest["spec"], "clusterIP": "10.0.0.9", "sessionAffinity": "None"}
    spec["ports"] = [{**spec["ports"][0], "nodePort": 0}]
    stored = make.live({**manifest, "spec": spec})
    assert diff(children, make.observed(stored, *everything(children)[:3]), job) == []


def test_a_finished_job_stops_what_still_runs_and_keeps_what_has_ended(
    job: Job[FederatedLearningJobSpec], children: Children
) -> None:
    aggregator, first, second = (
        make.live(manifest, status={"phase": phase})
        for manifest, phase in zip(children[POD].values(), ("Running", "Succeeded", "Failed"), strict=True)
    )
    assert told(leftovers([aggregator, first, second], job)) == [("Delete", "defects-aggregation-0")]


def test_a_stamp_that_is_no_number_is_no_stamp(job: Job[FederatedLearningJobSpec], children: Children) -> None:
    odd = [make.live(manifest, annotations={GENERATION: "soon"}) for manifest in children[POD].values()]
    service = make.live(children[SERVICE]["defects-aggregation"])
    assert diff(children, make.observed(*odd, service), job) == []
