"""The status of a simulated pod over time, and when to update it next."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import pytest

from informers.objects.views import Json
from pysedna.testing.cluster.nodes.pod_lifecycle import SyncResult, sync_pod
from pysedna.testing.node_options import PREFIX, NodeOptions

T0 = 1_800_000_000.0  # a whole second


def pod(**spec: Any) -> Json:
    annotations = spec.pop("annotations", {})
    return {
        "metadata": {"name": "p", "namespace": "ns", "uid": "u", "annotations": annotations},
        "spec": {"nodeName": "n1", "containers": [{"name": "main", "image": "img"}], **spec},
        "status": {"phase": "Pending"},
    }


@dataclass
class Life:
    """Looks at one pod again and again, and writes what each look says, as the node does."""

    pod: Json
    options: NodeOptions = field(default_factory=lambda: NodeOptions(start_seconds=1.0, stop_seconds=2.0))
    timestamps: Mapping[str, float] = field(default_factory=dict)
    last: SyncResult = field(default_factory=lambda: SyncResult({}))

    def at(self, seconds: float) -> Life:
        self.last = sync_pod(
            self.pod, T0 + seconds, self.options, timestamps=self.timestamps, pod_ip="10.244.0.2", host_ip="127.0.0.1"
        )
        self.timestamps = self.last.timestamps
        self.pod = {**self.pod, "status": self.last.status}
        return self

    def deleted(self, grace: int = 30) -> Life:
        times = {"deletionTimestamp": "2027-01-15T08:00:00Z", "deletionGracePeriodSeconds": grace}
        self.pod = {**self.pod, "metadata": {**self.pod["metadata"], **times}}
        return self

    @property
    def status(self) -> Json:
        return self.last.status

    @property
    def phase(self) -> str:
        return self.status["phase"]

    @property
    def wake(self) -> float | None:
        return None if self.last.wake is None else self.last.wake - T0

    def container(self, index: int = 0, name: str = "containerStatuses") -> Json:
        return self.status[name][index]

    @property
    def conditions(self) -> dict[str, str]:
        return {condition["type"]: condition["status"] for condition in self.status["conditions"]}


def test_a_new_pod_is_pending_with_an_ip_and_container_creating() -> None:
    life = Life(pod()).at(0)
    assert (life.phase, life.wake) == ("Pending", 1.0)
    assert life.container()["state"] == {"waiting": {"reason": "ContainerCreating"}}
    assert (life.status["podIP"], life.status["hostIP"]) == ("10.244.0.2", "127.0.0.1")
    assert life.status["startTime"] == "2027-01-15T08:00:00Z"
    assert life.conditions["Ready"] == "False"
    assert life.conditions["PodScheduled"] == life.conditions["Initialized"] == "True"


def test_a_started_pod_is_running_and_ready() -> None:
    life = Life(pod()).at(0).at(1)
    assert (life.phase, life.wake) == ("Running", None)
    assert life.container()["state"] == {"running": {"startedAt": "2027-01-15T08:00:01Z"}}
    assert life.container()["ready"]
    assert life.conditions["Ready"] == life.conditions["ContainersReady"] == "True"


@pytest.mark.parametrize(("gate", "ready"), [(None, "False"), ("False", "False"), ("True", "True")])
def test_a_pod_is_ready_only_if_the_condition_of_its_readiness_gate_is_true(gate: str | None, ready: str) -> None:
    gated = pod(readinessGates=[{"conditionType": "example.com/serves"}])
    gated["status"]["conditions"] = [{"type": "example.com/serves", "status": gate}] if gate else []
    life = Life(gated).at(0).at(1)
    assert (life.conditions["ContainersReady"], life.conditions["Ready"]) == ("True", ready)


def test_the_status_does_not_change_between_steps() -> None:
    life = Life(pod()).at(0)
    first = life.status
    assert life.at(0.4).status == first
    running = life.at(1).status
    assert life.at(500).status == running


def test_a_pod_on_the_network_of_its_host_has_the_address_of_its_host() -> None:
    assert Life(pod(hostNetwork=True)).at(0).status["podIP"] == "127.0.0.1"


def test_status_fields_of_other_writers_are_kept() -> None:
    before = pod()
    before["status"]["conditions"] = [{"type": "edge.example/Linked", "status": "True", "lastTransitionTime": "x"}]
    assert Life(before).at(0).conditions["edge.example/Linked"] == "True"


@pytest.mark.parametrize(
    ("policy", "code", "phase"),
    [("Never", 0, "Succeeded"), ("Never", 3, "Failed"), ("OnFailure", 0, "Succeeded")],
)
def test_a_pod_that_is_not_restarted_ends(policy: str, code: int, phase: str) -> None:
    options = NodeOptions(start_seconds=1, run_seconds=5, exit_code=code)
    life = Life(pod(restartPolicy=policy), options).at(0).at(1)
    assert life.wake == 6
    life.at(6)
    assert (life.phase, life.wake) == (phase, None)
    ended = life.container()["state"]["terminated"]
    assert (ended["exitCode"], ended["startedAt"], ended["finishedAt"]) == (
        code,
        "2027-01-15T08:00:01Z",
        "2027-01-15T08:00:06Z",
    )
    assert life.conditions["Ready"] == "False"
    assert life.at(100).phase == phase


@pytest.mark.parametrize(("policy", "code"), [("Always", 0), ("Always", 1), ("OnFailure", 1)])
def test_a_pod_that_is_restarted_stays_running_and_backs_off(policy: str, code: int) -> None:
    options = NodeOptions(start_seconds=0, run_seconds=5, exit_code=code, backoff_base=10)
    life = Life(pod(restartPolicy=policy), options).at(0).at(5)
    # The first restart does not wait.
    assert life.phase == "Running"
    assert life.container()["restartCount"] == 1
    assert life.container()["lastState"]["terminated"]["exitCode"] == code
    # The second one does, 10 s; the phase stays.
    life.at(10)
    assert life.phase == "Running"
    assert life.container()["state"]["terminated"]["exitCode"] == code
    assert life.at(15).container()["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    assert life.conditions["Ready"] == "False"
    assert life.wake == 20
    assert life.at(19.9).container()["restartCount"] == 1
    assert life.at(20).container()["restartCount"] == 2
    # The third one twice as long.
    assert life.at(25).at(35).wake == 45


def test_the_back_off_has_an_upper_limit() -> None:
    options = NodeOptions(start_seconds=0, run_seconds=0, exit_code=1, backoff_base=10, backoff_max=15)
    life = Life(pod(), options).at(0)
    now = 0.0
    waits = []
    for _ in range(4):
        life.at(life.wake or 0.0)  # from terminated to waiting
        assert life.wake is not None
        waits.append(life.wake - now)
        now = life.wake
        life.at(now)
    assert waits == [10, 15, 15, 15]


def test_a_container_that_exits_immediately_is_checked_again_soon() -> None:
    life = Life(pod(), NodeOptions(start_seconds=0, run_seconds=0, exit_code=1, backoff_base=0)).at(0)
    assert life.wake == pytest.approx(0.05)


def test_a_container_that_ran_long_restarts_without_backoff() -> None:
    options = NodeOptions(start_seconds=0, run_seconds=700, exit_code=1, backoff_base=10, backoff_max=300)
    life = Life(pod(), options).at(0)
    for restarts in range(1, 5):
        life.at(700 * restarts)
        assert life.container()["restartCount"] == restarts
        assert "running" in life.container()["state"]


def test_a_restarted_node_takes_the_start_time_from_the_pod_status() -> None:
    options = NodeOptions(start_seconds=0, run_seconds=5, exit_code=0)
    life = Life(pod(restartPolicy="Never"), options).at(0)
    life.timestamps = {}
    assert life.at(2).wake == 5


def test_steps_are_timed_with_subsecond_precision() -> None:
    options = NodeOptions(start_seconds=0.05, run_seconds=0.2)
    life = Life(pod(restartPolicy="Never"), options).at(0.9)
    assert life.wake == pytest.approx(0.95)
    assert life.at(0.96).phase == "Running"
    assert life.wake == pytest.approx(1.15)


def test_init_containers_run_first_one_after_the_other() -> None:
    options = NodeOptions(start_seconds=1, init_seconds=2)
    life = Life(pod(initContainers=[{"name": "a"}, {"name": "b"}]), options).at(0)
    first, second = life.status["initContainerStatuses"]
    assert first["state"] == second["state"] == {"waiting": {"reason": "PodInitializing"}}
    assert life.conditions["Initialized"] == "False"
    life.at(1)
    assert "running" in life.container(0, "initContainerStatuses")["state"]
    assert "waiting" in life.container(1, "initContainerStatuses")["state"]
    life.at(3)
    assert life.container(0, "initContainerStatuses")["state"]["terminated"]["exitCode"] == 0
    assert life.phase == "Pending"
    life.at(4).at(6)
    assert life.conditions["Initialized"] == "True"
    assert life.phase == "Pending"
    assert life.at(7).phase == "Running"


def test_an_init_container_that_fails_ends_a_pod_that_is_never_restarted() -> None:
    options = NodeOptions(start_seconds=0, init_exit_code=1)
    life = Life(pod(initContainers=[{"name": "a"}], restartPolicy="Never"), options).at(0)
    assert life.phase == "Failed"
    assert "waiting" in life.container()["state"]


@pytest.mark.parametrize("policy", ["Always", "OnFailure"])
def test_a_failed_init_container_is_restarted_if_the_policy_allows_it(policy: str) -> None:
    options = NodeOptions(start_seconds=0, init_seconds=1, init_exit_code=1)
    life = Life(pod(initContainers=[{"name": "a"}], restartPolicy=policy), options).at(0).at(1)
    assert life.phase == "Pending"
    assert life.container(0, "initContainerStatuses")["restartCount"] == 1


def test_a_sidecar_blocks_no_container_and_keeps_running() -> None:
    life = Life(pod(initContainers=[{"name": "side", "restartPolicy": "Always"}])).at(0).at(1).at(2)
    assert life.phase == "Running"
    assert "running" in life.container(0, "initContainerStatuses")["state"]
    assert life.conditions["Initialized"] == "True"


def test_a_deleted_pod_runs_until_it_has_stopped_then_ends_and_is_removed() -> None:
    life = Life(pod()).at(0).at(1).deleted()
    life.at(10)
    assert (life.phase, life.last.remove, life.wake) == ("Running", False, 12)
    life.at(12)
    assert life.last.remove
    assert life.phase == "Failed"
    assert life.container()["state"]["terminated"]["exitCode"] == 143


def test_a_shorter_grace_period_cuts_the_stop_short() -> None:
    life = Life(pod()).at(0).at(1).deleted(grace=1).at(10)
    assert life.wake == 11
    assert life.at(11).last.remove


def test_a_pod_that_has_ended_is_removed_at_once() -> None:
    options = NodeOptions(start_seconds=0, run_seconds=1, stop_seconds=60)
    assert Life(pod(restartPolicy="Never"), options).at(0).at(1).deleted().at(2).last.remove


def test_a_pod_held_only_by_finalizers_is_not_removed_again() -> None:
    held = pod()
    held["metadata"]["finalizers"] = ["example.com/keep"]
    life = Life(held).at(0).at(1).deleted(grace=0).at(2)
    assert life.phase == "Failed"
    assert not life.last.remove
    assert not life.at(3).last.remove


def test_a_pod_that_an_interrupted_deletion_has_left_is_removed() -> None:
    assert Life(pod()).at(0).at(1).deleted(grace=0).at(2).last.remove


def test_a_pod_that_another_writer_ended_is_left_unchanged() -> None:
    evicted = {**pod(), "status": {"phase": "Failed", "reason": "Evicted"}}
    life = Life(evicted).at(0)
    assert (life.status, life.wake) == ({"phase": "Failed", "reason": "Evicted"}, None)


def test_annotations_control_the_behavior_of_a_pod() -> None:
    annotations = {
        PREFIX + "start-seconds": "3",
        PREFIX + "run-seconds": "0.5",
        PREFIX + "exit-code": "7",
        PREFIX + "stop-seconds": "9",
    }
    options = NodeOptions().for_pod(annotations)
    assert (options.start_seconds, options.run_seconds, options.exit_code, options.stop_seconds) == (3, 0.5, 7, 9)
    life = Life(pod(restartPolicy="Never", annotations=annotations)).at(0)
    assert life.wake == 3
    assert life.at(3).at(3.5).container()["state"]["terminated"]["exitCode"] == 7


@pytest.mark.parametrize("text", ["soon", "-1", "nan", "inf", ""])
def test_an_invalid_annotation_is_ignored(text: str) -> None:
    assert NodeOptions().for_pod({PREFIX + "start-seconds": text, PREFIX + "exit-code": text}) == NodeOptions()


def test_several_containers_end_a_pod_together() -> None:
    both = [{"name": "a"}, {"name": "b"}]
    options = NodeOptions(start_seconds=0, run_seconds=1, exit_code=0)
    life = Life(pod(containers=both, restartPolicy="Never"), options).at(0).at(1)
    assert [container["name"] for container in life.status["containerStatuses"]] == ["a", "b"]
    assert life.phase == "Succeeded"


@pytest.mark.parametrize(
    ("owner", "annotation", "ends"),
    [
        ("batch/v1", None, 2),
        ("batch/v1", "5", 6),
        ("batch/v1", "forever", None),
        ("example.com/v1", None, None),
    ],
)
def test_the_pod_of_a_job_finishes_unless_it_is_annotated(owner: str, annotation: str | None, ends: int | None) -> None:
    worker = pod(restartPolicy="Never", annotations={PREFIX + "run-seconds": annotation} if annotation else {})
    worker["metadata"]["ownerReferences"] = [{"apiVersion": owner, "kind": "Job", "name": "j"}]
    life = Life(worker).at(0).at(1)
    assert life.wake == ends
    assert life.at(100).phase == ("Succeeded" if ends else "Running")


@pytest.mark.parametrize("policy", ["Always", "Never"])
@pytest.mark.parametrize(("edited", "restarts"), [(0.5, 0), (5, 1)], ids=["while it starts", "while it runs"])
def test_a_container_is_replaced_when_its_image_is_edited(policy: str, edited: float, restarts: int) -> None:
    life = Life(pod(restartPolicy=policy)).at(0).at(edited)
    life.pod["spec"]["containers"][0]["image"] = "new"
    assert (life.at(edited).conditions["Ready"], life.wake) == ("False", edited + 1)
    container = life.at(edited + 1).container()
    assert (container["imageID"], container["restartCount"], container["ready"]) == ("new", restarts, True)
    assert ("terminated" in container["lastState"]) == bool(restarts)


def test_a_new_image_does_not_repeat_an_init_container() -> None:
    life = Life(pod(initContainers=[{"name": "init", "image": "img"}])).at(0).at(1).at(2)
    before = life.status
    life.pod["spec"]["initContainers"][0]["image"] = "new"
    assert life.at(3).status == before
