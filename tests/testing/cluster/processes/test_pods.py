"""What a node does for a pod, given what it knows about its containers."""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

import pytest

from pysedna.testing.cluster.processes.options import ProcessOptions
from pysedna.testing.cluster.processes.pods import PodStep, sync_pod
from pysedna.testing.cluster.processes.runs import REJECTED, ContainerRun, run_from_status, with_probes

T0 = 1_800_000_000.0
RUNNING = ContainerRun(started=T0)
SUCCEEDED, FAILED = (replace(RUNNING, ended=T0, exit_code=code) for code in (0, 3))
SIDECAR = {"name": "sidecar", "restartPolicy": "Always"}


def pod(*, deleted: bool = False, **spec: Any) -> dict[str, Any]:
    metadata: dict[str, Any] = {"name": "p", "namespace": "ns", "uid": "u"}
    if deleted:
        metadata |= {"deletionTimestamp": "2027-01-15T08:00:00Z", "deletionGracePeriodSeconds": 30}
    return {"metadata": metadata, "spec": {"containers": [{"name": "main", "image": "i"}], **spec}}


def step(pod: Mapping[str, Any], after: float = 0.0, **runs: ContainerRun) -> PodStep:
    return sync_pod(pod, runs, T0 + after, ProcessOptions(), pod_ip="127.244.0.2", host_ip="127.243.0.1")


def main(found: PodStep) -> dict[str, Any]:
    status: dict[str, Any] = found.status["containerStatuses"][0]
    return status


def test_a_new_pod_starts_its_containers() -> None:
    found = step(pod(containers=[{"name": "a"}, {"name": "b"}]))
    assert found.start == {"a": ContainerRun(), "b": ContainerRun()}
    assert found.status["phase"] == "Pending"


@pytest.mark.parametrize(
    ("runs", "starts"),
    [
        ({}, ["one"]),
        ({"one": ContainerRun()}, []),
        ({"one": RUNNING}, []),
        ({"one": FAILED}, ["one"]),
        ({"one": SUCCEEDED}, ["sidecar"]),
        ({"one": SUCCEEDED, "sidecar": replace(RUNNING, has_started=False)}, []),
        ({"one": SUCCEEDED, "sidecar": RUNNING}, ["main"]),
    ],
)
def test_init_containers_run_one_after_the_other(runs: dict[str, ContainerRun], starts: list[str]) -> None:
    assert [*step(pod(initContainers=[{"name": "one"}, SIDECAR]), **runs).start] == starts


@pytest.mark.parametrize(
    ("policy", "run", "phase", "restarts"),
    [
        ("Always", SUCCEEDED, "Running", True),
        ("OnFailure", SUCCEEDED, "Succeeded", False),
        ("OnFailure", FAILED, "Running", True),
        ("Never", SUCCEEDED, "Succeeded", False),
        ("Never", FAILED, "Failed", False),
    ],
)
def test_the_restart_policy_decides_what_follows_an_exit(
    policy: str, run: ContainerRun, phase: str, restarts: bool
) -> None:
    found = step(pod(restartPolicy=policy), main=run)
    assert (found.status["phase"], bool(found.start)) == (phase, restarts)


def test_a_restarted_container_remembers_its_last_exit() -> None:
    [run] = step(pod(), main=FAILED).start.values()
    assert (run.restarts, run.crashes) == (1, 1)
    status = main(step(pod(), main=replace(run, started=T0)))
    assert (status["restartCount"], status["lastState"]["terminated"]["exitCode"]) == (1, 3)


@pytest.mark.parametrize(("crashes", "delay"), [(0, 0), (1, 10), (2, 20), (5, 160), (6, 300), (99, 300)])
def test_the_delay_of_a_restart_doubles_with_each_crash(crashes: int, delay: int) -> None:
    run = replace(FAILED, crashes=crashes)
    assert step(pod(), delay, main=run).start
    if delay:
        found = step(pod(), delay - 1, main=run)
        assert (found.start, found.wake) == ({}, T0 + delay)
        assert main(found)["state"]["waiting"]["reason"] == "CrashLoopBackOff"


def test_a_long_run_resets_the_delay() -> None:
    assert step(pod(), main=replace(FAILED, started=T0 - 600, crashes=5)).start["main"].crashes == 1


def test_a_refused_container_says_why_and_is_tried_again() -> None:
    refused = ContainerRun(ended=T0, reason=REJECTED, message="no command")
    found = step(pod(restartPolicy="Never"), 1, main=refused)
    assert main(found)["state"] == {"waiting": {"reason": "CreateContainerConfigError", "message": "no command"}}
    assert (found.status["phase"], found.start, found.wake) == ("Pending", {}, T0 + 2)
    assert step(pod(restartPolicy="Never"), 2, main=refused).start == {"main": ContainerRun()}


def test_a_container_is_ready_when_its_probes_have_succeeded() -> None:
    run = with_probes(RUNNING, {"startupProbe": {}, "readinessProbe": {}})
    states = [run, replace(run, has_started=True), replace(run, has_started=True, ready=True)]
    found = [main(step(pod(), main=state)) for state in states]
    assert [(container["started"], container["ready"]) for container in found] == [
        (False, False),
        (True, False),
        (True, True),
    ]


def test_a_deleted_pod_is_removed_when_its_containers_have_ended() -> None:
    stopping = step(pod(deleted=True), main=RUNNING)
    assert (stopping.stop, stopping.remove, stopping.start) == ({"main"}, False, {})
    ended = step(pod(deleted=True), main=replace(RUNNING, ended=T0, exit_code=143))
    assert (ended.remove, ended.status["phase"], main(ended)["state"]["terminated"]["exitCode"]) == (
        True,
        "Failed",
        143,
    )


def test_sidecars_of_a_deleted_pod_end_after_its_other_containers() -> None:
    spec = pod(deleted=True, initContainers=[SIDECAR])
    assert step(spec, sidecar=RUNNING, main=RUNNING).stop == {"main"}
    assert step(spec, sidecar=RUNNING, main=SUCCEEDED).stop == {"sidecar"}


def test_a_pod_that_is_deleted_before_it_ran_starts_nothing() -> None:
    found = step(pod(deleted=True))
    assert (found.start, found.remove) == ({}, True)


def test_a_failed_init_container_ends_a_pod_that_never_restarts() -> None:
    spec = pod(initContainers=[SIDECAR, {"name": "one"}], restartPolicy="Never")
    assert step(spec, sidecar=RUNNING, one=FAILED).stop
    found = step(spec, sidecar=replace(RUNNING, ended=T0, exit_code=143), one=FAILED)
    assert (found.status["phase"], found.start) == ("Failed", {})


def test_sidecars_end_after_the_other_containers() -> None:
    spec = pod(initContainers=[SIDECAR], restartPolicy="Never")
    found = step(spec, main=SUCCEEDED, sidecar=RUNNING)
    assert (found.stop, found.status["phase"]) == ({"sidecar"}, "Pending")
    found = step(spec, main=SUCCEEDED, sidecar=replace(RUNNING, ended=T0, exit_code=143))
    assert found.status["phase"] == "Succeeded"


@pytest.mark.parametrize("run", [SUCCEEDED, FAILED, None], ids=["succeeded", "failed", "never ran"])
def test_a_restarted_node_learns_from_the_status_which_containers_have_ended(run: ContainerRun | None) -> None:
    status = main(step(pod(restartPolicy="Never"), **({"main": run} if run else {})))
    found = run_from_status(status, T0)
    assert (found.exit_code, found.ended) == (run.exit_code, run.ended) if found and run else found is run


def test_a_container_whose_node_was_killed_is_restarted() -> None:
    run = run_from_status(main(step(pod(), main=RUNNING)), T0 + 5)
    assert run is not None
    assert run.exit_code == 137
    assert step(pod(), 5, main=run).start["main"].restarts == 1


@pytest.mark.parametrize("policy", ["Always", "Never"])
def test_a_container_is_replaced_at_once_when_its_image_is_edited(policy: str) -> None:
    edited, old = pod(restartPolicy=policy), replace(RUNNING, image="old", crashes=5)
    assert [*step(edited, main=old).stop] == ["main"]
    [new] = step(edited, main=replace(old, ended=T0)).start.values()
    found = step(edited, main=replace(new, started=T0, image="i"))
    assert (main(found)["imageID"], main(found)["restartCount"], [*found.stop]) == ("i", 1, [])


def test_a_new_image_does_not_repeat_an_init_container() -> None:
    runs = {"init": replace(SUCCEEDED, image="old"), "main": RUNNING}
    before = step(pod(initContainers=[{"name": "init", "image": "old"}]), **runs).status
    found = step({**pod(initContainers=[{"name": "init", "image": "new"}]), "status": before}, **runs)
    assert (found.start, found.status) == ({}, before)
