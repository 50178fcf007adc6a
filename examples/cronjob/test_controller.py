"""Tests of the CronJob operator that need no cluster. Run them with `pytest` in this folder."""

from collections.abc import Callable
from datetime import timedelta

import pytest
from controller import CRD, setup
from lightkube.models.batch_v1 import Job

from pysedna.testing import FakeClient, assert_converges, assert_round_trips

KIND, KEY = ("example.com/v1", "CronJob"), "default/report"
POD = {"containers": [{"name": "main", "image": "busybox"}], "restartPolicy": "OnFailure"}
DAY = timedelta(days=1)
# After these, the history is meant to differ: a Job is not run again, and a run that was missed is not made up for.
CHANGES_HISTORY = ["delete-child", "recreate", "down:*+", "lag:*+:*"]
Step = Callable[[FakeClient], object]


def create(**spec: object) -> Step:
    spec |= {"schedule": "0 12 * * *", "job": {"template": {"spec": POD}}}
    return lambda client: client.resource(KIND).create(
        {"metadata": {"name": "report", "namespace": "default"}, "spec": spec}
    )


def suspend(value: bool) -> Step:
    return lambda client: client.resource(KIND).patch(KEY, {"spec": {"suspend": value}})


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


@pytest.mark.parametrize("name", SCENARIOS)
def test_it_converges(name: str) -> None:
    assert_converges(setup, SCENARIOS[name], kinds=[CRD], skip=CHANGES_HISTORY)


def test_no_field_is_lost_between_the_versions() -> None:
    assert_round_trips(setup)
