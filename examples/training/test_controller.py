"""Tests of the training operator that need no cluster. Run them with `pytest` in this folder."""

import os
from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from controller import CRD, POD, SERVICE, TrainingJob, setup

from pysedna import TerminalError
from pysedna.testing import FakeClient, assert_converges, reconcile_once

KIND, KEY = ("example.com/v1", "TrainingJob"), "default/mnist"
EXAMPLE_BUDGET, SCENARIO_BUDGET = (20_000, 20_000) if os.environ.get("ALL_FAULTS") else (1500, 400)
DAY = timedelta(days=1)
NEVER_READY = ["unreached"]  # a job that has not succeeded is not Ready, and that is no reason for a warning
LATE_PODS = ["late-write:*+", "old-leader"]  # a pod of the previous run appears, and is deleted at once
# These faults restart a training after a step has ended one of its pods, or before the operator has seen that end.
RESTARTS = ["delete-child", "lag:*+:*", "relist:*+:*"]
type Step = Callable[[FakeClient], object]


def job(**spec: object) -> dict[str, Any]:
    """Return a job whose pods run until a test ends them. Its template repeats a variable, which Kubernetes allows."""
    container = {"name": "trainer", "image": "trainer:1", "env": [{"name": "EPOCHS", "value": n} for n in "12"]}
    metadata, template = {"name": "mnist", "namespace": "default"}, {"spec": {"containers": [container]}}
    return {"apiVersion": KIND[0], "kind": KIND[1], "metadata": metadata, "spec": {"template": template, **spec}}


def create(**spec: object) -> Step:
    return lambda client: client.resource(KIND).create(job(**spec))


def edit(**spec: object) -> Step:
    return lambda client: client.resource(KIND).patch(KEY, {"spec": spec})


def end(pod: str, phase: str) -> Step:
    patch = {"status": {"phase": phase}}
    return lambda client: client.resource(POD).patch(f"{KEY}-{pod}", patch, subresource="status")


def evict(client: FakeClient) -> None:
    client.resource(POD).delete(f"{KEY}-worker-0")


def orphan(client: FakeClient) -> None:
    client.resource(KIND).delete(KEY, propagation="Orphan")


def has(phase: str, *, pods: int, retries: int = 0) -> Step:
    def check(client: FakeClient) -> None:
        status = client.resource(TrainingJob).get(KEY).status
        assert (status.phase, len(client.stored(*POD)), status.retries) == (phase, pods, retries)
        assert (status.is_true("Ready"), status.is_true("Stalled")) == (phase == "Succeeded", phase == "Failed")

    return check


def is_gone(client: FakeClient) -> None:
    assert client.stored(*KIND) == client.stored(*POD) == ()


def runs_never_mix(client: FakeClient) -> bool:
    return len({pod.labels["example.com/run"] for pod in client.stored(*POD)}) <= 1


SUCCEED, FAIL = end("master", "Succeeded"), end("worker-0", "Failed")
SCENARIOS: dict[str, list[Step | timedelta]] = {
    "the success of the master stops the workers": [create(), SUCCEED, has("Succeeded", pods=1)],
    "the success of a worker ends nothing": [create(), end("worker-0", "Succeeded"), has("Running", pods=2)],
    "a failed pod restarts all pods": [create(), FAIL, has("Running", pods=2, retries=1)],
    "the job fails after the last retry": [create(backoffLimit=1), FAIL, FAIL, has("Failed", pods=1, retries=1)],
    "an eviction is no retry": [create(), evict, has("Running", pods=2)],
    "a suspended job has no pods": [
        create(),
        edit(suspend=True),
        has("Suspended", pods=0),
        edit(suspend=False),
        has("Running", pods=2),
    ],
    "scaling restarts all pods": [create(), edit(workers=2), has("Running", pods=3)],
    "pods from a backup make way": [create(), orphan, create(workers=2), has("Running", pods=3)],
    "a finished job ignores edits": [create(), SUCCEED, edit(workers=2), has("Succeeded", pods=1)],
    "a finished job expires": [create(ttlSecondsAfterFinished=80_000), SUCCEED, has("Succeeded", pods=1), DAY, is_gone],
}


@pytest.mark.parametrize("steps", SCENARIOS.values(), ids=SCENARIOS)
def test_a_job_follows_its_rules_despite_faults(steps: list[Step | timedelta]) -> None:
    assert_converges(
        setup, steps, invariant=runs_never_mix, skip=NEVER_READY + LATE_PODS + RESTARTS, budget=SCENARIO_BUDGET
    )


def test_a_running_job_survives_edits_and_faults() -> None:
    skip = [*NEVER_READY, *LATE_PODS, "edit:spec.template*"]  # a new template does not reach running pods
    assert_converges(setup, job(), invariant=runs_never_mix, skip=skip, budget=EXAMPLE_BUDGET)


def play(*steps: Step) -> FakeClient:
    """Start a job, and run the steps without faults."""
    client = FakeClient(kinds=[CRD])
    for step in (create(backoffLimit=0), end("master", "Running"), end("worker-0", "Running"), *steps):
        step(client)
        for _ in range(3):
            reconcile_once(setup, client, KEY)
    return client


def test_the_master_keeps_running_if_a_worker_is_deleted_after_its_success() -> None:
    play(end("worker-0", "Succeeded"), evict, has("Running", pods=1), edit(workers=2), has("Pending", pods=3))


@pytest.mark.parametrize(("step", "phase"), [(SUCCEED, "Succeeded"), (FAIL, "Failed")])
def test_a_finished_job_does_not_run_again_after_a_restore(step: Step, phase: str) -> None:
    backup, restored = play(step), FakeClient(kinds=[CRD])
    for obj in (*backup.stored(*KIND), *backup.stored(*POD), *play().stored(*SERVICE)):
        saved = obj.to_dict()
        metadata = {name: saved["metadata"].get(name) for name in ("name", "namespace", "labels", "annotations")}
        restored.resource(obj.api_version, obj.kind).create({"metadata": metadata, "spec": saved["spec"]})
    for _ in range(2):
        reconcile_once(setup, restored, KEY)
    has(phase, pods=0)(restored)
    assert restored.stored(*SERVICE) == ()


def test_a_job_whose_pods_would_take_too_much_memory_is_rejected() -> None:
    client, container = FakeClient(kinds=[CRD]), {"name": "trainer", "image": "trainer:1", "args": ["x" * 100_000]}
    create(workers=1000, template={"spec": {"containers": [container]}})(client)
    with pytest.raises(TerminalError, match="the limit is 4000000"):
        reconcile_once(setup, client, KEY)
