"""What reports of local controllers change in the status of their objects."""

from typing import Any
from unittest.mock import Mock

import pytest

from informers import ObjectKey
from pysedna.controller import Manager
from pysedna.sedna.edge import Key
from pysedna.sedna.edge.frames import Report
from pysedna.sedna.edge.report_writer import ReportWriter
from pysedna.sedna.edge.reports import apply_report, status_change
from pysedna.sedna.edge.stages import put
from pysedna.testing import FakeClient
from tests.sedna.jobs.world import DEFINITIONS
from tests.support.managers import RunningManager

NOW = "2026-01-02T03:04:05Z"
RUNNING = {"type": "Training", "status": "True", "reason": "WorkersRunning"}


def round_(number: int) -> dict[str, Any]:
    message = f"Round {number} reached at {NOW}"
    return {"type": "Training", "status": "True", "reason": "DoTraining", "message": message, "lastHeartbeatTime": NOW}


def by_workers(**info: Any) -> dict[str, Any]:
    return {"phase": "train", "status": "running", "output": {"models": None, "ownerInfo": info}}


@pytest.mark.parametrize(
    ("kind", "status", "content", "change"),
    [
        ("Dataset", {}, {"numberOfSamples": 5}, {"numberOfSamples": 5, "updateTime": NOW}),
        ("Dataset", {"numberOfSamples": 5}, {"numberOfSamples": 5}, None),
        ("Dataset", {}, {"numberOfSamples": -1}, None),
        ("Dataset", {}, {"numberOfSamples": "5"}, None),
        (
            "JointInferenceService",
            {},
            by_workers(inferenceNumber=3, rate=0.5, name="a", startTime="t", updateTime="t"),
            {
                "metrics": [
                    {"key": "inferenceNumber", "value": "3"},
                    {"key": "name", "value": "a"},
                    {"key": "rate", "value": "0.5"},
                ]
            },
        ),
        ("JointInferenceService", {"metrics": [{"key": "n", "value": "3"}]}, by_workers(n=3), None),
        ("JointInferenceService", {}, {"output": None}, None),
        ("FederatedLearningJob", {}, by_workers(currentRound=1), {"conditions": [round_(1)]}),
        (
            "FederatedLearningJob",
            {"conditions": [round_(1), RUNNING]},
            by_workers(currentRound=2),
            {"conditions": [RUNNING, round_(2)]},
        ),
        ("FederatedLearningJob", {"conditions": [round_(2)]}, by_workers(currentRound=2), None),
        (
            "FederatedLearningJob",
            {"conditions": [{"type": "Complete", "status": "True"}]},
            by_workers(currentRound=2),
            None,
        ),
        ("FederatedLearningJob", {}, {"output": {"ownerInfo": []}}, None),
    ],
)
def test_a_report_changes_the_status_only_if_it_has_new_information(
    kind: str, status: Any, content: Any, change: Any
) -> None:
    assert status_change(kind, status, content, NOW) == change


@pytest.mark.parametrize(
    ("metrics", "shown"),
    [
        ({"loss": 0.5, "accuracy": 0.88}, ": accuracy 0.88, loss 0.5"),
        ({"history": [0.5] * 100, "two\nlines": 1}, ""),
        (dict.fromkeys("abcdefg", 1), ": a 1, b 1, c 1, d 1, e 1"),
    ],
)
def test_the_round_of_a_federated_job_shows_a_few_short_metrics(metrics: Any, shown: str) -> None:
    content = {"output": {"models": [{"metrics": metrics}], "ownerInfo": {"currentRound": 2}}}
    condition = {**round_(2), "message": f"Round 2 reached at {NOW}{shown}"}
    assert status_change("FederatedLearningJob", {}, content, NOW) == {"conditions": [condition]}


def lifelong_change(status: Any, content: Any) -> dict[str, Any]:
    job = {"kind": "LifelongLearningJob", "spec": {"outputDir": "/out"}, "status": status}
    return apply_report(job, Report(Key("lifelonglearningjob", "default", "a"), content), Mock(), NOW) or {}


def test_a_lifelong_learning_job_shows_the_metrics_of_its_knowledge_base() -> None:
    running = {"conditions": put([], "Train", "Running", NOW)}
    model: dict[str, Any] = {
        "current_metric": {"day": {"recall": 0.5, "accuracy": 0.9}, "night": {}},
        "classes": ["car", "bus"],
    }
    numbers = {"number_of_labeled_unseen_sample": 7, "number_of_unseen_sample": 2}
    report = {
        "phase": "train",
        "status": "completed",
        "output": {"models": [{**model, **numbers, "url": "/out/index.pkl"}]},
    }
    change = lifelong_change(running, report)
    known = {"modelID": "day", "averagePrecision": 0.9, "numberOfTrainSamples": 7}
    assert change["knowledgeBase"] == {
        "AIModels": {"numberOfAIModels": 1, "listOfAIModels": [known]},
        "AIClasses": {"numberOfAIClasses": 2, "listOfAIClasses": ["car", "bus"]},
        "samples": {"numberOfLabeledUnseenSample": 7, "numberOfUnseenSample": 2},
    }


def test_numbered_classes_and_a_metric_that_is_no_number_do_not_hide_the_knowledge_base() -> None:
    metrics = {"day": {"ap": [0.1, 0.2], "loss": None, "recall": 0.5}}
    models = [{"url": "/out/index.pkl", "current_metric": metrics, "classes": [0, 1]}]
    report = {"phase": "train", "status": "completed", "output": {"models": models}}
    known = lifelong_change({"conditions": put([], "Train", "Running", NOW)}, report)["knowledgeBase"]
    assert [model["averagePrecision"] for model in known["AIModels"]["listOfAIModels"]] == [0.5]
    assert known["AIClasses"]["listOfAIClasses"] == ["0", "1"]


@pytest.mark.parametrize(
    "metric",
    [
        None,
        0.9,
        {},
        {"day": "good"},
        {"day": {"recall": "good"}},
        {"day": {"recall": float("nan")}},
        {"x" * 99_999: {"recall": 1}},
    ],
)
def test_a_result_counts_even_without_usable_metrics(metric: Any) -> None:
    running = {"conditions": put([], "Train", "Running", NOW)}
    models = [{"url": "/out/index.pkl", "current_metric": metric}]
    report = {"phase": "train", "status": "completed", "output": {"models": models}}
    assert (lifelong_change(running, report)).keys() == {"conditions"}


def test_reports_are_rejected_when_too_many_objects_have_pending_ones() -> None:
    reports = ReportWriter(Manager(FakeClient(kinds=DEFINITIONS), name="m", http=None), limit=1)
    first, second = (Report(Key("dataset", "default", name), {"numberOfSamples": 1}) for name in ("a", "b"))
    assert [reports.accept(report) for report in (first, first, second)] == [True, True, False]
    assert reports.accept(Report(Key("model", "default", "m"), {})), "nothing is written into a Model"


def test_a_result_is_written_although_other_reports_about_the_job_follow() -> None:
    client = FakeClient(kinds=DEFINITIONS)
    manager = Manager(client, name="m", http=None)
    reports = ReportWriter(manager)
    jobs, name = client.resource("sedna.io/v1alpha1", "LifelongLearningJob"), ObjectKey("default", "a")
    jobs.create({"metadata": {"name": "a", "namespace": "default"}, "spec": {"outputDir": "/out"}})
    jobs.patch(name, {"status": {"conditions": put([], "Train", "Running", NOW)}}, subresource="status")
    for phase, status in (("train", "completed"), ("inference", "running")):
        reports.accept(Report(Key("lifelonglearningjob", *name), {"phase": phase, "status": status}))
    with RunningManager(manager):
        jobs.wait_until(name, lambda job: job is not None and "Completed" in str(job.to_dict()), timeout=60)
    assert len(reports) == 0


def test_reports_are_rejected_when_pending_ones_use_too_much_memory() -> None:
    reports = ReportWriter(Manager(FakeClient(kinds=DEFINITIONS), name="m", http=None))
    accepted = [reports.accept(Report(Key("dataset", "default", name), {}, 15 << 20)) for name in "aaabc"]
    assert accepted == [True, True, True, True, False]
