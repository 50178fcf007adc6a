"""Since when a worker or a rollout has been in its state."""

from typing import Any

import pytest

from informers import Object
from pysedna.sedna.status.observe import job_of
from pysedna.sedna.status.sites import rollouts_of
from tests.sedna.status.fleets import Fleet
from tests.sedna.status.status_scenes import NOW, ago, condition, job, pod, running

DAY = 86400


def test_a_terminating_pod_dates_from_its_deletion() -> None:
    old = pod("defects-train-0", running(), age=DAY, conditions=[condition("Ready", age=DAY)]).to_dict()
    old["metadata"] |= {"deletionTimestamp": ago(-20), "deletionGracePeriodSeconds": 30}
    (worker,) = job_of(job(), [Object.from_dict(old)], {}, NOW).workers
    assert (worker.reason, worker.since) == ("Terminating", ago(10))


def test_a_job_that_was_paused_and_resumed_has_run_as_long_as_its_workers() -> None:
    resumed = job("defects", condition("Running", age=240), condition("Ready", age=5))
    worker = pod("defects-train-0", running(age=240), age=240, conditions=[condition("Ready", age=240)])
    assert job_of(resumed, [worker], {}, NOW).since == ago(240)


@pytest.mark.parametrize(
    ("updated", "rolled_out", "age"),
    [
        pytest.param(1, condition("RolledOut", "False", age=20), 20, id="the services were edited"),
        pytest.param(1, condition("RolledOut", "False", age=DAY), 3600, id="the Model was edited during a rollout"),
        pytest.param(2, condition("RolledOut", "True", age=20), 20, id="complete"),
        pytest.param(2, condition("RolledOut", "False", age=20), 3600, id="the condition lags behind"),
    ],
)
def test_a_rollout_dates_from_the_latest_edit(updated: int, rolled_out: dict[str, Any], age: int) -> None:
    fleet = Fleet(2)
    fleet.update(*fleet.names[:updated])
    model = Object.from_dict({**fleet.model().to_dict(), "status": {"conditions": [rolled_out]}})
    assert rollouts_of(fleet.revisions(), [model])[0].since == ago(age)
