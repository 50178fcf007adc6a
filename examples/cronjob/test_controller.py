"""Tests of the CronJob operator that need no cluster. Run them with `pytest` in this folder."""

import os
from collections.abc import Callable
from datetime import datetime, timedelta

import pytest
from controller import CronJob, last_and_next, setup
from lightkube.models.batch_v1 import Job

from pysedna import TerminalError
from pysedna.testing import FakeClient, assert_converges, assert_round_trips

KIND, KEY = ("example.com/v1", "CronJob"), "default/report"
POD = {"containers": [{"name": "main", "image": "busybox"}], "restartPolicy": "OnFailure"}
DAY = timedelta(days=1)
# After these, the history is meant to differ: a Job is not run again, and a run that was missed is not made up for.
CHANGES_HISTORY = ["delete-child", "recreate", "down:*+", "lag:*+:*"]
EXAMPLE_BUDGET, SCENARIO_BUDGET = (20_000, 20_000) if os.environ.get("ALL_FAULTS") else (1500, 500)
type Step = Callable[[FakeClient], object]


def create(**spec: object) -> Step:
    spec = {"schedule": "0 12 * * *", "job": {"template": {"spec": POD}}} | spec
    return lambda client: client.resource(KIND).create(
        {"metadata": {"name": "report", "namespace": "default"}, "spec": spec}
    )


def suspend(value: bool) -> Step:
    return lambda client: client.resource(KIND).patch(KEY, {"spec": {"suspend": value}})


def reschedule(schedule: str) -> Step:
    return lambda client: client.resource(KIND).patch(KEY, {"spec": {"schedule": schedule}})


def finish(condition: str) -> Step:
    def step(client: FakeClient) -> None:
        status = {"conditions": [{"type": condition, "status": "True"}]}
        for name in client.resource(KIND).get(KEY)["status"]["active"]:
            client.resource(Job).patch(f"default/{name}", {"status": status}, subresource="status")

    return step


def has_jobs_of(*days: int) -> Step:
    """Check that the Jobs are those of these days in January 2026."""

    def step(client: FakeClient) -> None:
        names = [job.name for job in client.resource("batch/v1", "Job").list().items]
        assert names == [f"report-{29_454_480 + 1440 * (day - 1)}" for day in days]

    return step


SCENARIOS: dict[str, list[Step | timedelta]] = {
    "Allow runs Jobs side by side": [create(), DAY, DAY, has_jobs_of(1, 2)],
    "Forbid waits for the running Job": [
        create(concurrencyPolicy="Forbid"),
        DAY,
        DAY,
        has_jobs_of(1),
        finish("Complete"),
        has_jobs_of(1, 2),
    ],
    "Replace deletes the running Job": [create(concurrencyPolicy="Replace"), DAY, DAY, has_jobs_of(2)],
    "only the last run is made up for after a suspension": [
        create(suspend=True),
        3 * DAY,
        has_jobs_of(),
        suspend(False),
        has_jobs_of(3),
    ],
    "each outcome has its own history limit": [
        create(successfulJobsHistoryLimit=1),
        *(DAY, finish("Complete"), DAY, finish("Failed"), DAY, finish("Complete"), DAY, finish("Failed")),
        has_jobs_of(3, 4),
    ],
}


def test_the_cronjob_controller_survives_edits_and_faults() -> None:
    spec = {"schedule": "0 12 * * *", "job": {"template": {"spec": POD}}}
    example = {"apiVersion": "example.com/v1", "kind": "CronJob", "metadata": {"name": "report"}, "spec": spec}
    assert_converges(setup, example, skip=["unreached"], budget=EXAMPLE_BUDGET)  # a Job is due only in SCENARIOS


@pytest.mark.parametrize("name", SCENARIOS)
def test_the_cronjob_controller_converges(name: str) -> None:
    assert_converges(setup, SCENARIOS[name], workloads=False, skip=CHANGES_HISTORY, budget=SCENARIO_BUDGET)


def test_a_changed_schedule_does_not_move_the_last_run_back() -> None:
    def last_run_is_on_day_2(client: FakeClient) -> None:
        assert client.resource(KIND).get(KEY)["status"]["lastScheduleTime"] == "2026-01-02T12:00:00Z"

    steps: list[Step | timedelta] = [create(), DAY, DAY, reschedule("0 12 1 * *"), last_run_is_on_day_2]
    assert_converges(setup, steps, workloads=False, skip=["*"])


def test_a_cronjob_is_ready_while_a_job_runs_and_after_one_has_failed() -> None:
    def is_ready(client: FakeClient) -> None:
        assert client.resource(CronJob).get(KEY).status.is_true("Ready")

    assert_converges(setup, [create(), DAY, is_ready, finish("Failed"), is_ready], workloads=False, skip=["*"])


@pytest.mark.parametrize("outcome", ["Complete", "Failed"])
def test_a_job_that_its_ttl_has_removed_does_not_run_again(outcome: str) -> None:
    def expire(client: FakeClient) -> None:
        [job] = client.resource("batch/v1", "Job").list().items
        assert job["spec"]["ttlSecondsAfterFinished"] == 60
        client.resource(Job).delete(job.key)

    job = {"template": {"spec": POD}, "ttlSecondsAfterFinished": 60}
    steps: list[Step | timedelta] = [create(job=job), DAY, finish(outcome), expire, has_jobs_of(), DAY, has_jobs_of(2)]
    assert_converges(setup, steps, workloads=False, skip=["*"])


@pytest.mark.parametrize(("now", "hours"), [("11:59:59.5", [11, 12]), ("12:00:00", [12, 13]), ("12:00:00.5", [12, 13])])
def test_a_run_is_due_from_its_exact_time(now: str, hours: list[int]) -> None:
    assert [run.hour for run in last_and_next("0 * * * *", datetime.fromisoformat(f"2026-01-01T{now}Z"))] == hours


@pytest.mark.parametrize(("schedule", "problem"), [("61 * * * *", "Bad minute"), ("0 0 */31 * 1#2", "no date matches")])
def test_an_invalid_schedule_is_not_retried(schedule: str, problem: str) -> None:
    with pytest.raises(TerminalError, match=problem):
        last_and_next(schedule, datetime.fromisoformat("2026-01-01T00:00Z"))


def test_no_field_is_lost_between_the_versions() -> None:
    assert_round_trips(setup)
