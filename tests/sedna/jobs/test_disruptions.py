"""A worker that was stopped has not succeeded, and one that has crashed does not run."""

from typing import Any

import pytest

from informers import Object
from pysedna.sedna.jobs.children.pod_state import pod_problem
from tests.sedna.jobs import world
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene


@pytest.fixture
def running(federated_scene: FederatedScene) -> Any:
    federated_scene.references()
    federated_scene.job()
    federated_scene.settle()
    return federated_scene


def disruption(reason: str, status: str = "True") -> dict[str, Any]:
    return {"conditions": [{"type": "DisruptionTarget", "status": status, "reason": reason}]}


def report(running: Any, **status: Any) -> None:
    running.cluster.patch(world.POD, NAMES[0], {"status": status}, subresource="status")
    running.settle()


@pytest.mark.parametrize(
    ("marks", "phase"),
    [
        (disruption("TerminationByKubelet"), "Running"),
        ({"reason": "Evicted"}, "Running"),
        ({"reason": "Terminated"}, "Running"),  # node shutdown
        ({"reason": "DeadlineExceeded"}, "Failed"),
        (disruption("EvictionByEvictionAPI"), "Running"),
        (disruption("PreemptionByScheduler"), "Running"),
        (disruption("DeletionByTaintManager"), "Running"),
        (disruption("PreemptionByScheduler", "False"), "Succeeded"),
    ],
)
def test_a_disrupted_worker_that_exits_with_0_fails_or_is_replaced(running: Any, marks: Any, phase: str) -> None:
    for name in NAMES[1:]:
        running.cluster.set_phase(name, "Succeeded")
    report(running, phase="Succeeded", **marks)
    assert running.status()["phase"] == phase


def ended(*reasons: str) -> dict[str, Any]:
    states = [{"terminated": {"exitCode": 137, "reason": reason}} for reason in reasons]
    return {"containerStatuses": [{"name": f"c{index}", "state": state} for index, state in enumerate(states)]}


@pytest.mark.parametrize(
    ("marks", "phase"),
    [
        ({"reason": "NodeShutdown"}, "Running"),  # the kubelet rejects new pods during a shutdown
        ({"reason": "UnexpectedAdmissionError"}, "Running"),  # after a reboot, the GPU is not registered yet
        (ended("Unknown"), "Running"),  # a power cut, with the restart policy Never
        (ended("ContainerStatusUnknown"), "Running"),
        (ended("Unknown", "Error"), "Failed"),
        (ended("OOMKilled"), "Failed"),
    ],
)
def test_a_failed_pod_is_replaced_if_its_node_has_stopped_it(running: Any, marks: Any, phase: str) -> None:
    others = [running.pods()[name] for name in NAMES[1:]]
    report(running, phase="Failed", **marks)
    assert running.status()["phase"] == phase
    assert phase == "Failed" or [running.pods()[name] for name in NAMES[1:]] == others


def evict(scene: FederatedScene) -> int:
    """Evict the first worker, and return the seconds until its pod is replaced."""
    uid, start = scene.pods()[NAMES[0]]["metadata"]["uid"], scene.manager.clock.now()
    status = {"phase": "Failed", "reason": "Evicted", "message": "The node was low on disk space. "}
    scene.cluster.patch(world.POD, NAMES[0], {"status": status}, subresource="status")
    scene.pass_time(0)
    while scene.pods()[NAMES[0]]["metadata"]["uid"] == uid:
        assert scene.status()["reason"] == "WorkerEvicted"
        assert f"node cloud has stopped pod {NAMES[0]}: Evicted, The node was low" in scene.status()["message"]
        scene.pass_time(10)
    return round(scene.manager.clock.now() - start)


def test_repeated_evictions_back_off_until_the_worker_has_run_for_a_while(running: FederatedScene) -> None:
    assert [evict(running) for _ in range(8)] == [0, 10, 20, 40, 80, 160, 320, 360]
    running.pass_time(601)
    assert (running.status().get("reason"), evict(running)) == (None, 0)
    assert [event.reason for event in running.recorder.events].count("WorkerEvicted") == 9


def test_an_edit_does_not_wait_for_the_delay_of_evictions(running: FederatedScene) -> None:
    evict(running)
    running.cluster.patch(
        world.POD, NAMES[0], {"status": {"phase": "Failed", "reason": "Evicted"}}, subresource="status"
    )
    running.pass_time(1)
    running.edit("16")
    running.pass_time(2)
    assert (running.status()["phase"], running.status()["active"]) == ("Running", 3)
    running.edit("32")
    running.pass_time(2)
    assert evict(running) == 0, "an undone edit does not bring back the count"


def test_the_status_is_the_same_in_both_states_of_a_crash_loop(running: Any) -> None:
    exited = {"terminated": {"exitCode": 1, "reason": "Error"}}
    container = {"name": "worker", "restartCount": 2, "lastState": exited}
    report(running, containerStatuses=[{**container, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}])
    before = running.status()
    report(running, containerStatuses=[{**container, "state": exited}])
    assert running.status() == before


@pytest.mark.parametrize(
    ("policy", "name", "code", "has_problem"),
    [
        ("Always", "main", 0, True),
        ("Always", "init", 0, False),
        ("OnFailure", "init", 1, True),
        ("OnFailure", "main", 0, False),
        ("Never", "main", 1, True),
    ],
)
def test_an_exit_is_a_problem_unless_the_container_has_completed(
    policy: str, name: str, code: int, has_problem: bool
) -> None:
    field = "initContainerStatuses" if name == "init" else "containerStatuses"
    status = {"phase": "Running", field: [{"name": name, "state": {"terminated": {"exitCode": code}}}]}
    spec = {"restartPolicy": policy, "initContainers": [{"name": "init"}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": spec, "status": status}
    assert (pod_problem(Object.from_dict(pod)) is not None) is has_problem
