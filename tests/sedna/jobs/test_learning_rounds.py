"""The state machine of learning jobs: which step follows from which state, and which reports count."""

import json
from typing import Any

import pytest

from pysedna.sedna.edge.stages import put, put_report, state
from pysedna.sedna.jobs.children.pod_state import PodState
from pysedna.sedna.jobs.learning.rounds import RoundInputs, seconds_left, step

BEGAN, NOW, LATER = "2026-01-02T03:04:00Z", "2026-01-02T03:04:05Z", "2026-01-02T03:05:05Z"
BASE = {"dataset": "d", "basis": "b", "round": 1, "samples": 20, "start": 3, "failures": 0, "models": []}
FIRST, SECOND = {"outputDir": "/first"}, {"outputDir": "/output"}
BASE |= {"modelStore": FIRST, "store": SECOND}
FACTS: dict[str, Any] = {"dataset": "d", "basis": "b", "samples": 45, "store": SECOND}
OUTPUT = {"input": {"outputDir": "/output/train/2"}}


def conditions(stage: str, type: str, **base: Any) -> Any:
    """The conditions of a job in its second round."""
    found = put([], "Train", "Waiting", BEGAN, data={**BASE, **base})
    if (stage, type) != ("Train", "Waiting"):
        found = put(found, "Train", "Ready", BEGAN, data=OUTPUT)
    if (stage, type) not in (("Train", "Waiting"), ("Train", "Ready")):
        found = put(found, "Train", "Starting", BEGAN, data={"samples": 40})
    return found if state(found) == (stage, type) else put(found, stage, type, BEGAN)


@pytest.mark.parametrize(
    ("before", "facts", "after"),
    [
        ("Train/Waiting", {}, "Train/Waiting"),
        ("Train/Ready", {}, "Train/Starting"),
        ("Train/Ready", {"worker": PodState.STOPPING}, "Train/Ready"),
        ("Train/Ready", {"blocked": True}, "Train/Ready"),
        ("Train/Starting", {"worker": PodState.WAITING}, "Train/Starting"),
        ("Train/Starting", {"worker": PodState.RUNNING}, "Train/Running"),
        ("Train/Running", {}, "Train/Running"),
        ("Train/Running", {"worker": PodState.SUCCEEDED}, "Train/Running"),
        ("Train/Running", {"worker": PodState.FAILED, "failure": "exit 1"}, "Train/Failed"),
        ("Train/Completed", {}, "Eval/Waiting"),
        ("Train/Completed", {"unfit": "no model"}, "Train/Failed"),
        ("Eval/Ready", {}, "Eval/Starting"),
        ("Eval/Completed", {}, "Deploy/Waiting"),
        ("Deploy/Ready", {}, "Deploy/Completed"),
        ("Deploy/Ready", {"hot_update": True}, "Deploy/Running"),
        ("Deploy/Running", {"hot_update": True}, "Deploy/Running"),
        ("Deploy/Running", {}, "Deploy/Completed"),
        ("Deploy/Completed", {}, "Train/Waiting"),
        ("Eval/Failed", {}, "Eval/Failed"),
        ("Eval/Running", {"basis": "other"}, "Train/Waiting"),
    ],
)
def test_the_manager_advances_a_round_by_one_step(before: str, facts: dict[str, Any], after: str) -> None:
    stage, type = before.split("/")
    found = step(conditions(stage, type), RoundInputs(**{**FACTS, **facts}), NOW)
    assert "/".join(state(found)) == after


@pytest.mark.parametrize(("failures", "seconds"), [(0, 10), (2, 40), (50, 360)])
def test_the_pause_after_a_failure_doubles(failures: int, seconds: int) -> None:
    assert seconds_left(conditions("Train", "Failed", failures=failures), BEGAN) == seconds


@pytest.mark.parametrize(
    ("before", "facts", "base"),
    [
        (("Deploy", "Completed"), {}, {"round": 2, "samples": 40, "modelStore": SECOND}),
        (("Deploy", "Completed"), {"basis": "new", "store": {}}, {"round": 2, "samples": 40, "modelStore": SECOND}),
        (("Eval", "Failed"), {}, {"start": 4, "failures": 1}),
        (("Eval", "Running"), {"basis": "new"}, {"start": 4, "basis": "new"}),
        (("Eval", "Running"), {"dataset": "new"}, {"start": 4, "dataset": "new", "samples": 0}),
    ],
    ids=["next round", "next round despite an edit", "failure", "new spec", "new data"],
)
def test_a_round_starts_with_the_samples_that_were_not_used(before: Any, facts: Any, base: dict[str, Any]) -> None:
    found = step(conditions(*before), RoundInputs(**{**FACTS, **facts}), LATER)
    assert json.loads(str(found[-1]["data"])) == {**BASE, **base}


def test_a_round_starts_over_if_the_node_has_skipped_one() -> None:
    found = step(conditions("Train", "Ready", round=0), RoundInputs(**FACTS), NOW)
    assert json.loads(str(found[-1]["data"])) == {**BASE, "round": 0, "start": 4}


def test_samples_that_arrive_before_the_worker_starts_belong_to_the_next_round() -> None:
    ready = step(conditions("Train", "Ready"), RoundInputs(**FACTS, blocked=True), NOW)
    started = step(ready, RoundInputs(dataset="d", basis="b", samples=99), NOW)
    assert json.loads(str(started[-1]["data"])) == {"samples": 45}


@pytest.mark.parametrize(
    ("before", "report", "after"),
    [
        ("Train/Waiting", "Train/Ready", "Train/Ready"),
        ("Train/Waiting", "eval/ready", None),
        ("Train/Waiting", "train/completed", None),
        ("Train/Ready", "train/completed", None),
        ("Train/Starting", "train/completed", "Train/Completed"),
        ("Train/Running", "train/completed", "Train/Completed"),
        ("Train/Running", "train/running", None),
        ("Train/Running", "train/failed", "Train/Failed"),
        ("Train/Completed", "train/completed", None),
        ("Eval/Waiting", "Eval/Ready", "Eval/Ready"),
        ("Deploy/Waiting", "Deploy/Completed", "Deploy/Completed"),
        ("Deploy/Running", "deploy/completed", "Deploy/Completed"),
    ],
)
def test_a_report_counts_only_if_it_fits_the_state(before: str, report: str, after: str | None) -> None:
    stage, type = before.split("/")
    phase, status = report.split("/")
    found = put_report(conditions(stage, type), {"phase": phase, "status": status, **OUTPUT}, NOW)
    assert (None if found is None else "/".join(state(found))) == after


def test_a_stage_is_ready_only_with_its_input() -> None:
    report = {"phase": "train", "status": "ready", "output": {"models": None}}
    assert put_report(conditions("Train", "Waiting"), report, NOW) is None
