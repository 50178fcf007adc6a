"""Since when a worker or a rollout has been in its state."""

from __future__ import annotations

from typing import Any

import pytest

from informers import Object
from pysedna.sedna.status.observe import JobRows, job_of
from pysedna.sedna.status.sites import rollouts_of
from tests.sedna.status.fleets import Fleet
from tests.sedna.status.status_scenes import NOW, ago, condition, job, pod, running

DAY = 86400
DELAYS = (0, 10, 20, 40, 80, 160, *[300] * 20)


def crash_loop(first: float, runs: list[int], *, earlier_restarts: int = 0) -> list[Object]:
    """Return each state of a month-old pod whose container crashes `first` seconds ago, and after each of `runs`."""
    states: list[Object] = []
    crash = {"exitCode": 1, "startedAt": ago(first + DAY), "finishedAt": ago(first)}

    def report(state: dict[str, Any], restarts: int, age: float) -> None:
        container = {"name": "train", "restartCount": restarts, "state": state, "lastState": {"terminated": crash}}
        ready = condition("Ready", str("running" in state), age=age)
        states.append(pod("defects-train-0", container, age=30 * DAY, conditions=[ready]))

    age = first
    for restarts, (delay, run) in enumerate(zip(DELAYS, runs, strict=False), earlier_restarts):
        message = f"back-off {f'{delay // 60}m' if delay >= 60 else ''}{delay % 60}s restarting failed container"
        report({"waiting": {"reason": "CrashLoopBackOff", "message": message}}, restarts, age)
        age -= delay
        report({"running": {"startedAt": ago(age)}}, restarts + 1, age)
        ended = {"exitCode": 1, "startedAt": ago(age), "finishedAt": ago(age - run)}
        age -= run
        report({"terminated": ended}, restarts + 1, age)
        crash = ended
    return states


@pytest.mark.parametrize(("crashes", "earlier_restarts"), [(20, 0), (6, 50)])
def test_a_crash_loop_dates_from_its_first_crash(crashes: int, earlier_restarts: int) -> None:
    states = crash_loop(9000, [5] * crashes, earlier_restarts=earlier_restarts)
    workers = [job_of(job(), [state], {}, NOW - 9000).workers[0] for state in states]
    assert {worker.since for worker in workers if worker.state == "trouble"} == {ago(9000)}


def test_the_page_keeps_the_start_of_a_crash_loop_however_long_each_run_takes() -> None:
    rows, states = JobRows(), crash_loop(9000, [5, 90, 1, 400, 30, 2, 200, 7], earlier_restarts=3)
    assert {rows.update([(job(), [state])], {}, NOW - 9000)[0].workers[0].since for state in states} == {ago(9000)}


def test_a_crash_loop_is_not_older_than_its_pod() -> None:
    young = crash_loop(9000, [5] * 20)[-1].to_dict()
    young["metadata"]["creationTimestamp"] = ago(6000)
    assert job_of(job(), [Object.from_dict(young)], {}, NOW).workers[0].since == ago(6000)


def test_a_terminating_pod_dates_from_its_deletion() -> None:
    old = pod("defects-train-0", running(), age=DAY, conditions=[condition("Ready", age=DAY)]).to_dict()
    old["metadata"] |= {"deletionTimestamp": ago(-20), "deletionGracePeriodSeconds": 30}
    (worker,) = job_of(job(), [Object.from_dict(old)], {}, NOW).workers
    assert (worker.reason, worker.since) == ("Terminating", ago(10))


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
