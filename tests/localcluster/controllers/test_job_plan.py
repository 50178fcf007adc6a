"""The rules of the Job controller, without a cluster."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from informers.objects.views import Json
from pysedna.controller import rfc3339
from pysedna.localcluster.controllers.completion_indexes import INDEX, parse_indexes, render_indexes
from pysedna.localcluster.controllers.job_plan import TRACKING, JobPlan, plan

NOW = 1_000_000.0


def made(pods: list[Json], status: Json | None = None, **spec: Any) -> JobPlan:
    """The plan for a Job that was started a minute ago."""
    spec = {
        "parallelism": 1,
        "completions": 1,
        "backoffLimit": 6,
        "template": {"spec": {"restartPolicy": "Never"}},
        **spec,
    }
    status = {"startTime": rfc3339(NOW - 60), **(status or {})}
    return plan({"metadata": {"name": "j"}, "spec": spec, "status": status}, pods, NOW, backoff=10)


def pod(
    name: str, phase: str, *, tracked: bool = True, index: int | None = None, ended: float = 60, **more: Any
) -> Json:
    metadata = {"name": name, "uid": name, "creationTimestamp": rfc3339(NOW - ended), **more}
    metadata |= {"finalizers": [TRACKING]} if tracked else {}
    metadata |= {"annotations": {INDEX: str(index)}} if index is not None else {}
    return {"metadata": metadata, "spec": {}, "status": {"phase": phase}}


@pytest.mark.parametrize(
    ("pods", "spec", "create", "delete"),
    [
        pytest.param([], {"parallelism": 3, "completions": 2}, 2, [], id="no more pods than completions"),
        pytest.param([], {"parallelism": 2, "completions": 5}, 2, [], id="no more pods than the parallelism"),
        pytest.param([pod("a", "Succeeded")], {"parallelism": 3, "completions": 2}, 1, [], id="one is done"),
        pytest.param([pod("a", "Running"), pod("b", "Pending")], {}, 0, ["b"], id="pending surplus goes first"),
        pytest.param([pod("a", "Running")], {"suspend": True}, 0, ["a"], id="suspended"),
        pytest.param([pod("a", "Running", deletionTimestamp="x")], {}, 1, [], id="a deleted pod is replaced at once"),
        pytest.param(
            [pod("a", "Running", deletionTimestamp="x")],
            {"podReplacementPolicy": "Failed"},
            0,
            [],
            id="with the policy Failed only once it has stopped",
        ),
        pytest.param(
            [pod("a", "Succeeded"), pod("b", "Running")],
            {"completions": None, "parallelism": 3},
            0,
            [],
            id="work queue",
        ),
        pytest.param([pod("a", "Failed", ended=5)], {}, 0, [], id="not before the back-off has passed"),
        pytest.param([pod("a", "Failed", ended=15)], {}, 1, [], id="after the back-off"),
        pytest.param(
            [pod("a", "Failed", ended=30), pod("b", "Failed", ended=15)], {}, 0, [], id="the back-off doubles"
        ),
    ],
)
def test_the_plan_creates_and_deletes_pods_to_match_parallelism_and_completions(
    pods: list[Json], spec: Json, create: int, delete: list[str]
) -> None:
    found = made(pods, **spec)
    assert (len(found.create), [pod["metadata"]["name"] for pod in found.delete]) == (create, delete)


def test_the_lowest_free_indexes_are_created() -> None:
    pods = [pod("a", "Running", index=1), pod("b", "Succeeded", index=2)]
    found = made(pods, {"completedIndexes": "0"}, completionMode="Indexed", completions=9, parallelism=3)
    assert (found.create, found.status["completedIndexes"], found.status["succeeded"]) == ((3, 4), "0,2", 2)


def test_a_finished_pod_is_listed_then_released_then_counted() -> None:
    listed = made([pod("a", "Succeeded")], completions=2)
    assert (listed.status["uncountedTerminatedPods"], listed.status["succeeded"], listed.release) == (
        {"succeeded": ["a"]},
        0,
        (),
    )
    released = made([pod("a", "Succeeded")], listed.status, completions=2)
    assert [pod["metadata"]["name"] for pod in released.release] == ["a"]
    for remaining in ([pod("a", "Succeeded", tracked=False)], []):
        counted = made(remaining, released.status, completions=2)
        assert (counted.status["uncountedTerminatedPods"], counted.status["succeeded"]) == ({}, 1)


def test_a_job_is_complete_only_when_all_pods_are_counted() -> None:
    announced = made([pod("a", "Succeeded")]).status
    assert [condition["type"] for condition in announced["conditions"]] == ["SuccessCriteriaMet"]
    done = made([], announced).status
    assert [condition["type"] for condition in done["conditions"]] == ["SuccessCriteriaMet", "Complete"]


def test_restarts_of_containers_count_against_the_limit() -> None:
    running = pod("a", "Running")
    running["status"]["containerStatuses"] = [{"restartCount": 2}]
    spec = {"template": {"spec": {"restartPolicy": "OnFailure"}}}
    assert made([running], backoffLimit=3, **spec).stop == ()
    assert made([running], backoffLimit=2, **spec).stop == (running,)


def test_the_plan_says_when_time_changes_it() -> None:
    assert made([pod("a", "Running")], activeDeadlineSeconds=100).wake == NOW + 40
    assert made([pod("a", "Failed", ended=4)]).wake == NOW + 6
    complete = [{"type": "Complete", "status": "True", "lastTransitionTime": rfc3339(NOW - 5)}]
    assert made([], {"conditions": complete}, ttlSecondsAfterFinished=20).wake == NOW + 15
    assert made([], {"conditions": complete}, ttlSecondsAfterFinished=5).expired


@given(st.sets(st.integers(0, 50)))
def test_the_indexes_of_a_status_are_read_as_they_were_written(indexes: set[int]) -> None:
    assert parse_indexes(render_indexes(indexes)) == indexes


def test_runs_of_three_indexes_are_shortened() -> None:
    assert render_indexes({0, 1, 3, 5, 6, 7}) == "0,1,3,5-7"
