"""What the status of a federated learning job says about the pods it has, as tables."""

from dataclasses import replace
from typing import Any

import pytest

from informers.kinds import POD
from pysedna.sedna.jobs import JobOptions
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.children.references import ResolvedReferences
from pysedna.sedna.jobs.children.workload import workloads_of
from pysedna.sedna.jobs.federated_learning import FEDERATED_LEARNING, workers
from pysedna.sedna.jobs.reconcile import conditions as c
from pysedna.sedna.jobs.reconcile.job_progress import Progress
from pysedna.sedna.jobs.reconcile.observed import JobSnapshot, Observed
from tests.sedna.jobs import make

NOW = "2026-01-02T03:04:05Z"
GONE = {"deletionTimestamp": "2026-01-01T00:00:00Z"}


def pods(*phases: str | None, **metadata: Any) -> list[Any]:
    """The pods of a job of two trainers in these phases; None for one that is missing."""
    found = make.found(make.model("model"), make.dataset("data-0"), make.dataset("data-1"))
    manifests = make.children(FEDERATED_LEARNING, make.federated_job(), found)[POD].values()
    return [
        make.live(manifest, status={"phase": phase}, **metadata)
        for manifest, phase in zip(manifests, phases, strict=True)
        if phase is not None
    ]


def status(job: Any, pods: list[Any], *, problem: Problem | None, now: str) -> Any:
    observed = Observed({POD: {pod.name: pod for pod in pods}})
    workloads = workloads_of(job, workers(job, JobOptions()), POD)
    return FEDERATED_LEARNING.lifecycle.status(
        JobSnapshot(job, workloads, ResolvedReferences(), observed, now), problem
    )


def finishes(job: Any, pods: list[Any]) -> bool:
    observed = Observed({POD: {pod.name: pod for pod in pods}})
    workloads = workloads_of(job, workers(job, JobOptions()), POD)
    progress = Progress(JobSnapshot(job, workloads, ResolvedReferences(), observed, NOW))
    return progress.complete or progress.failure is not None


def condition(change: Any, type: str) -> dict[str, Any]:
    return dict(c.find(change.conditions, type) or {})


@pytest.mark.parametrize(
    ("phases", "phase", "active", "succeeded"),
    [
        ((None, None, None), "Pending", 0, 0),
        (("Pending", "Pending", None), "Pending", 2, 0),
        (("Running", "Pending", "Pending"), "Pending", 3, 0),
        (("Running", "Running", "Running"), "Running", 3, 0),
        (("Running", "Succeeded", "Succeeded"), "Running", 1, 2),
        (("Succeeded", "Succeeded", "Running"), "Running", 1, 2),
        (("Succeeded", "Succeeded", None), "Pending", 0, 2),
    ],
)
def test_a_running_job_reports_its_counts_and_phase(phases: Any, phase: str, active: int, succeeded: int) -> None:
    change = status(make.federated_job(), pods(*phases), problem=None, now=NOW)
    assert {**change.fields, "reason": None, "message": None} == {
        "reason": None,
        "message": None,
        "active": active,
        "succeeded": succeeded,
        "failed": 0,
        "phase": phase,
        "startTime": NOW,
        "observedGeneration": 1,
        "inputs": None,
        "models": None,
    }
    assert not FEDERATED_LEARNING.lifecycle.types.is_finished(change.conditions)


def test_a_job_has_succeeded_when_every_worker_has() -> None:
    change = status(make.federated_job(), pods(*["Succeeded"] * 3), problem=None, now=NOW)
    assert (change.fields["phase"], change.fields["succeeded"], change.fields["completionTime"]) == (
        "Succeeded",
        3,
        NOW,
    )
    assert condition(change, "Complete")["status"] == "True"
    assert [(note.type, note.reason) for note in change.events] == [("Normal", "Completed")]


@pytest.mark.parametrize(
    ("policy", "phases", "phase"),
    [
        ("AllWorkers", ("Running", "Succeeded", "Succeeded"), "Running"),
        ("AllWorkers", ("Succeeded", "Running", "Running"), "Running"),
        ("TrainingWorkers", ("Running", "Succeeded", "Succeeded"), "Succeeded"),
        ("TrainingWorkers", ("Succeeded", "Succeeded", "Running"), "Running"),
        ("AggregationWorker", ("Succeeded", "Running", "Running"), "Succeeded"),
        ("AggregationWorker", ("Succeeded", "Failed", None), "Succeeded"),
        ("AggregationWorker", ("Running", "Succeeded", "Succeeded"), "Running"),
        ("AggregationWorker", ("Running", "Failed", "Running"), "Failed"),
        ("AggregationWorker", ("Failed", "Running", "Running"), "Failed"),
    ],
)
def test_the_completion_policy_decides_which_workers_must_succeed(policy: str, phases: Any, phase: str) -> None:
    manifest = make.federated_manifest()
    manifest["metadata"]["annotations"] = {"sedna.io/completion-policy": policy}
    assert status(make.federated_job(manifest), pods(*phases), problem=None, now=NOW).fields["phase"] == phase


def test_a_failed_worker_fails_the_job_with_its_name_and_reason() -> None:
    there = pods("Running", "Running", None)
    ended = {"name": "worker", "state": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}}
    lost = pods(None, None, "Failed")[0].to_dict()
    lost["status"].update(reason="DeadlineExceeded", message="too slow", containerStatuses=[ended])
    change = status(make.federated_job(), [*there, make.live(lost)], problem=None, now=NOW)
    assert (change.fields["phase"], change.fields["failed"], change.fields["active"]) == ("Failed", 1, 2)
    failed = condition(change, "Failed")
    assert failed["reason"] == "workerFailed"
    assert failed["message"] == (
        "pod defects-train-1 failed: DeadlineExceeded, too slow, container worker exited with code 137 (OOMKilled)"
    )
    assert [(note.type, note.reason) for note in change.events] == [("Warning", "workerFailed")]
    assert "completionTime" not in change.fields


@pytest.mark.parametrize("phase", ["Failed", "Succeeded"])
def test_terminating_pods_do_not_finish_a_job_regardless_of_their_phase(phase: str) -> None:
    assert not finishes(make.federated_job(), pods(phase, phase, phase, **GONE))


def test_pods_of_an_older_spec_do_not_finish_a_job() -> None:
    manifest = make.federated_manifest(generation=2)
    manifest["spec"]["trainingWorkers"][0]["dataset"]["name"] = "data-1"
    assert not finishes(make.federated_job(manifest), pods("Failed", "Succeeded", "Succeeded"))


def finished(*, generation: int = 1) -> Any:
    manifest = make.federated_manifest()
    change = status(make.federated_job(), pods(*["Succeeded"] * 3), problem=None, now=NOW)
    manifest["status"] = {**change.fields, "conditions": list(change.conditions)}
    manifest["metadata"]["generation"] = generation
    return make.federated_job(manifest)


def test_a_finished_job_keeps_its_status_when_its_pods_are_deleted() -> None:
    job = finished()
    change = status(job, [], problem=None, now="later")
    assert change.fields == {"active": 0, "observedGeneration": 1}
    assert list(change.conditions) == list(job.conditions)
    assert not change.events


def test_an_edit_of_a_finished_job_is_answered_by_a_condition_and_once_by_an_event() -> None:
    job = finished(generation=2)
    change = status(job, [], problem=None, now=NOW)
    said = condition(change, "SpecChanged")
    assert (said["status"], said["reason"]) == ("True", "JobFinished")
    assert "create a new job" in said["message"]
    assert condition(change, "Complete")["status"] == "True"
    assert [note.reason for note in change.events] == ["JobFinished"]
    again = status(replace(job, status={**job.status, "conditions": change.conditions}), [], problem=None, now="later")
    assert (list(again.conditions), again.events) == (list(change.conditions), [])


def test_a_problem_sets_a_condition_sends_one_event_and_is_cleared_when_solved() -> None:
    problem = Problem("ModelNotFound", "Model model does not exist")
    job = make.federated_job()
    first = status(job, [], problem=problem, now=NOW)
    assert condition(first, "Pending") == {
        "type": "Pending",
        "status": "True",
        "reason": "ModelNotFound",
        "message": "Model model does not exist",
        "lastHeartbeatTime": NOW,
        "lastTransitionTime": NOW,
    }
    assert "startTime" not in first.fields
    assert [(note.type, note.reason) for note in first.events] == [("Warning", "ModelNotFound")]
    job = replace(job, status={**first.fields, "conditions": first.conditions})
    again = status(job, [], problem=problem, now="later")
    assert (list(again.conditions), again.events) == (list(first.conditions), [])
    solved = status(job, pods(*["Running"] * 3), problem=None, now="later")
    assert condition(solved, "Pending")["status"] == "False"


def test_the_training_condition_reports_waits_and_problems() -> None:
    job = make.federated_job()
    starting = status(job, pods("Running", "Pending", None), problem=None, now=NOW)
    assert condition(starting, "Training")["status"] == "False"
    assert condition(starting, "Training")["message"].startswith(
        "waiting for defects-train-0, defects-train-1; node edge-0 has not accepted pod defects-train-0"
    )
    crashing = pods("Running", "Running", "Running")
    obj = crashing[2].to_dict()
    obj["status"]["containerStatuses"] = [
        {
            "name": "worker",
            "state": {"waiting": {"reason": "CrashLoopBackOff"}},
            "lastState": {"terminated": {"exitCode": 3, "reason": "Error"}},
        }
    ]
    crashed = status(job, [*crashing[:2], make.live(obj)], problem=None, now=NOW)
    assert condition(crashed, "Training")["reason"] == "CrashLoopBackOff"
    assert condition(crashed, "Training")["message"] == (
        "pod defects-train-1: container worker is in CrashLoopBackOff: exited with code 3"
    )
    well = status(job, crashing, problem=None, now=NOW)
    assert condition(well, "Training")["status"] == "True"


def test_a_round_that_the_edge_has_reported_is_not_overwritten() -> None:
    reported = [
        {"type": "Training", "status": "True", "reason": "DoTraining", "message": "Round 1"},
        {"type": "Training", "status": "True", "reason": "DoTraining", "message": "Round 2"},
        {"type": "Custom", "status": "True"},
    ]
    job = replace(make.federated_job(), status={"conditions": reported})
    change = status(job, pods(*["Running"] * 3), problem=None, now=NOW)
    assert list(change.conditions) == reported


def test_reported_rounds_outlive_a_worker_that_starts_again_and_the_end() -> None:
    rounds = [
        {"type": "Training", "status": "True", "reason": "DoTraining", "message": f"Round {number}"}
        for number in (1, 2)
    ]
    job = replace(make.federated_job(), status={"conditions": rounds})
    waiting = status(job, pods("Running", "Running", "Pending"), problem=None, now=NOW)
    assert list(waiting.conditions)[:2] == rounds
    assert condition(waiting, "Training")["reason"] == "WorkersStarting"
    job = replace(job, status={"conditions": waiting.conditions})
    assert status(job, pods("Running", "Running", "Pending"), problem=None, now="later").conditions == (
        waiting.conditions
    )
    again = status(job, pods(*["Running"] * 3), problem=None, now=NOW)
    assert [condition["reason"] for condition in again.conditions] == ["DoTraining", "DoTraining", "WorkersRunning"]
    job = replace(job, status={"conditions": again.conditions})
    ended = status(job, pods(*["Succeeded"] * 3), problem=None, now=NOW)
    assert list(ended.conditions)[:2] == rounds
    assert condition(ended, "Training")["status"] == "False"
    assert condition(ended, "Complete")["status"] == "True"
