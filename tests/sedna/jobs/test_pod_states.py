"""What the status of a pod says about its worker."""

from typing import Any

import pytest

from informers import Object
from informers.objects.pod_problems import failure_message
from pysedna.sedna.jobs.children.pod_state import PodState, is_cut_off, pod_problem, pod_state
from pysedna.sedna.jobs.children.problems import Problem


def pod(**parts: Any) -> Object:
    metadata = {"name": "p", "namespace": "ns", **parts.pop("metadata", {})}
    return Object.from_dict({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, **parts})


@pytest.mark.parametrize(
    ("phase", "state"),
    [
        (None, PodState.WAITING),
        ("Pending", PodState.WAITING),
        ("Unknown", PodState.WAITING),
        ("Running", PodState.RUNNING),
        ("Succeeded", PodState.SUCCEEDED),
        ("Failed", PodState.FAILED),
    ],
)
def test_the_phase_of_a_pod_counts_until_it_is_being_deleted(phase: str | None, state: PodState) -> None:
    assert pod_state(pod(status={"phase": phase})) is state
    assert pod_state(pod(status={"phase": phase}, metadata={"deletionTimestamp": "t"})) is PodState.STOPPING


def test_an_unschedulable_pod_and_an_init_container_that_cannot_start_are_reported() -> None:
    unbound = {
        "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "full"}]
    }
    assert pod_problem(pod(status=unbound)) == Problem("Unschedulable", "pod p cannot be scheduled: full")
    waiting = {"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}}
    init = {"initContainerStatuses": [{"name": "storage-initializer", "state": waiting}]}
    assert pod_problem(pod(status=init)) == Problem(
        "ImagePullBackOff", "pod p: container storage-initializer is in ImagePullBackOff: no such image"
    )
    creating = {"containerStatuses": [{"name": "c", "state": {"waiting": {"reason": "ContainerCreating"}}}]}
    assert pod_problem(pod(status=creating)) is None
    assert pod_problem(pod()) is None


def test_a_failure_without_a_message_still_names_the_pod() -> None:
    assert failure_message(pod(status={"phase": "Failed"})) == "pod p failed"


@pytest.mark.parametrize(
    ("ready", "containers_ready", "gate", "cut_off"),
    [
        ({"status": "False"}, "True", "True", True),
        ({"status": "False"}, "True", "False", True),  # the gate's controller has noticed the outage too
        ({"status": "True"}, "True", "True", False),
        ({"status": "False", "reason": "ContainersNotReady"}, "False", "True", False),
        ({"status": "False", "reason": "ReadinessGatesNotReady"}, "True", "False", False),
        ({"status": "False", "reason": "ReadinessGatesNotReady"}, "True", "True", False),  # the gate has just opened
    ],
)
def test_a_pod_is_cut_off_if_its_kubelet_has_last_reported_it_as_ready(
    ready: dict[str, str], containers_ready: str, gate: str, cut_off: bool
) -> None:
    others = [{"type": "ContainersReady", "status": containers_ready}, {"type": "gate", "status": gate}]
    status = {"conditions": [{"type": "Ready", **ready}, *others]}
    assert is_cut_off(pod(spec={"readinessGates": [{"conditionType": "gate"}]}, status=status)) is cut_off
