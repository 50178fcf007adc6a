"""Which pods a federated learning job names, given those that it sees."""

from typing import Any

import pytest

from informers import Object
from informers.kinds import POD
from pysedna.sedna.jobs.federated_learning import FEDERATED_LEARNING
from pysedna.sedna.jobs.reconcile import desired_children
from tests.sedna.jobs import make
from tests.sedna.jobs.federated_scene import NAMES

JOB = make.federated_job()
LEAVING = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def wanted(job: Any = JOB) -> Any:
    found = make.found(make.model("model"), *(make.dataset(f"data-{index}") for index in range(3)))
    return make.children(FEDERATED_LEARNING, job, found)


def stored(job: Any = JOB, **metadata: Any) -> list[Object]:
    return [make.live(manifest, **metadata) for manifest in wanted(job)[POD].values()]


def named(*pods: Object, job: Any = JOB) -> dict[str, str]:
    observed = make.observed(*pods)
    workloads = make.workloads(FEDERATED_LEARNING, job)
    result = desired_children.pods(workloads, wanted(job)[POD], observed.of(POD), observed, job)
    return {name: "kept" if pod in pods else "new" for name, pod in result.items()}


def test_all_pods_are_new_at_first_and_kept_afterwards() -> None:
    assert named() == dict.fromkeys(NAMES, "new")
    assert named(*stored()) == dict.fromkeys(NAMES, "kept")


@pytest.mark.parametrize("missing", NAMES)
def test_only_the_missing_pod_is_recreated(missing: str) -> None:
    assert named(*(pod for pod in stored() if pod.name != missing)) == dict.fromkeys(NAMES, "kept") | {missing: "new"}


def test_a_terminating_pod_is_waited_for() -> None:
    assert named(*stored(**LEAVING)) == dict.fromkeys(NAMES, "kept")


def test_an_edit_creates_no_new_pod_until_all_old_pods_are_gone() -> None:
    manifest = make.federated_manifest(generation=2)
    manifest["spec"]["trainingWorkers"][0]["template"]["spec"]["containers"][0]["env"][0]["value"] = "16"
    job = make.federated_job(manifest)
    assert named(*stored(), job=job) == {}
    assert named(stored(**LEAVING)[-1], job=job) == {}, "the last old pod is waited for"
    assert named(job=job) == dict.fromkeys(NAMES, "new")


def test_fewer_workers_replace_the_whole_job() -> None:
    assert named(*stored(make.federated_job(make.federated_manifest(trainers=3)))) == {}


def test_a_name_that_another_object_has_is_reported_and_gets_no_child() -> None:
    foreign = stored()[1]
    observed = make.observed(taken={(POD, foreign.name): foreign})
    assert foreign.name not in desired_children.children(wanted(), observed, JOB)[POD]
    (problem,) = desired_children.names_taken(wanted(), observed, JOB)
    assert problem.reason == "NameTaken"
    assert "Pod defects-train-0 already exists" in problem.message


def test_a_non_numeric_generation_replaces_no_pod() -> None:
    assert named(*stored(annotations={"sedna.io/job-generation": "soon"})) == dict.fromkeys(NAMES, "kept")
