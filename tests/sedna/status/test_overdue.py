"""What is reported because it takes too long, and what may take any time."""

import json
from collections.abc import Callable
from typing import Any

import pytest

from informers import Object
from pysedna.sedna.status.diagnose import diagnose
from pysedna.sedna.status.observe import datasets_of, job_of, node_of, stopping_pods, with_missing_samples
from pysedna.sedna.status.snapshot import Finding, Server, Snapshot
from tests.sedna.jobs import world
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.sedna.jobs.learning_scene import LearningScene
from tests.sedna.status.status_scenes import FL, IL, NOW, ago, condition, job, node, pod, running, waiting

HOUR, DAY = 3600, 86400  # NOW is 08:00 UTC
TRAINS = job("defects", condition("Training", age=DAY), phase="Running", observedGeneration=1)
NO_TRAINING = "The training of defects does not start"


def findings(*objects: Object, now: float = NOW) -> list[Finding]:
    def of(*kinds: str) -> list[Object]:
        return [obj for obj in objects if obj.kind in kinds]

    jobs = tuple(job_of(obj, of("Pod"), {}, now) for obj in of(*JOB_KINDS))
    snapshot = Snapshot(
        cluster="",
        api=Server(True, ago(DAY)),
        jobs=jobs,
        nodes=tuple(map(node_of, of("Node"))),
        datasets=datasets_of(of("Dataset"), jobs),
        stopping=stopping_pods(of("Pod"), JOB_KINDS, [(obj, of("Pod")) for obj in of(*JOB_KINDS)]),
    )
    return diagnose(snapshot, now)


def changed(obj: Object, spec: Any = None, **metadata: Any) -> Object:
    body = obj.to_dict()
    body |= {"metadata": body["metadata"] | metadata, "spec": body.get("spec", {}) | (spec or {})}
    return Object.from_dict(body, managed_fields=True)


def learns(
    state: str = "Train/Waiting",
    *,
    age: float = 3 * DAY,
    trigger: str = "> 50",
    timer: str = "",
    share: float = 0.8,
    reason: str = "",
    failures: object = 0,
    **status: Any,
) -> Object:
    """An incremental job whose earlier rounds have used 100 samples."""
    (stage, type), (operator, threshold) = state.split("/"), trigger.split()
    failed = {**condition("Failed", age=age + 10, message="no result"), "stage": "Eval"}
    base = {
        **condition("Waiting", age=age),
        "stage": "Train",
        "data": json.dumps({"samples": 100, "failures": failures}),
    }
    last = [] if state == "Train/Waiting" else [{**condition(type, age=age, reason=reason), "stage": stage}]
    when: dict[str, Any] = {
        "condition": {"metric": "num_of_samples", "operator": operator, "threshold": int(threshold)}
    }
    when |= {"timer": dict(zip(("start", "end"), timer.split("-"), strict=True))} if timer else {}
    spec = {"dataset": {"name": "data", "trainProb": share}, "trainSpec": {"trigger": when}}
    return changed(job("defects", failed, base, *last, kind=IL, age=9 * DAY, **status), spec)


def data(samples: int | None, age: float = DAY) -> Object:
    count = {} if samples is None else {"numberOfSamples": samples, "updateTime": ago(age)}
    return changed(job("data", condition("Ready", age=age), kind="Dataset", **count), {"nodeName": "edge-1"})


def ended(type: str, age: float, kind: str = FL) -> Object:
    ready = [condition("Ready", "False", age=age)]
    return pod(f"defects-{type}-0", worker=(type, "0"), kind=kind, phase="Succeeded", age=DAY, conditions=ready)


def edited(age: float) -> Object:
    fields = [{"time": ago(age), "fieldsV1": {"f:spec": {}}}, {"time": ago(0), "fieldsV1": {"f:status": {}}}]
    return changed(TRAINS, generation=2, managedFields=fields)


def creating(age: float, **status: Any) -> Object:
    made = pod("defects-train-0", waiting("ContainerCreating"), phase="Pending", age=age, startTime=ago(age), **status)
    return changed(made, {"volumes": [{"hostPath": {"path": "/data", "type": "Directory"}}]})


# The limit in seconds, the objects after a wait of some length, the title, and what else the finding says.
WAITS: dict[str, tuple[float, Callable[[float], list[Object]], str, str]] = {
    "a trigger is met": (120, lambda age: [learns(), data(200, age)], NO_TRAINING, "100 new samples, 80 of them"),
    "a trigger is met since the round began": (120, lambda age: [learns(age=age), data(200)], NO_TRAINING, "edge-1"),
    "a trigger is met and samples keep arriving": (
        120,
        lambda age: [learns(enoughSamplesTime=ago(age)), data(200, 1)],
        NO_TRAINING,
        "num_of_samples > 50 is met",
    ),
    "a trigger is barely met": (600, lambda age: [learns(), data(165, age)], NO_TRAINING, "rounds down"),
    "a trigger was passed": (120, lambda age: [learns(age=age, trigger="== 50"), data(200)], NO_TRAINING, "cannot be"),
    "no sample is for training": (120, lambda age: [learns(age=age, share=0), data(200)], NO_TRAINING, "cannot be"),
    "the samples are not counted": (120, lambda age: [learns(age=age), data(None)], NO_TRAINING, "--edge"),
    "a Dataset has shrunk": (0, lambda age: [learns(), data(40, age)], NO_TRAINING, "40 samples, but earlier"),
    "an evaluation is not started": (
        120,
        lambda age: [learns("Eval/Waiting", age=age), data(200)],
        "The evaluation of defects does not start",
        "local controller on node edge-1",
    ),
    **{
        f"nothing follows {state}": (
            120,
            lambda age, state=state: [learns(state, age=age)],  # type: ignore[misc]
            "The training of defects does not go on",
            state,
        )
        for state in ("Train/Ready", "Train/Starting", "Train/Running", "Train/Completed")
    },
    "a worker has ended without a result": (
        120,
        lambda age: [learns("Train/Running", reason="WaitingForResult"), ended("train", age, IL)],
        "The training of defects does not go on",
        "no result has been reported",
    ),
    "a hot update is not loaded": (
        720,
        lambda age: [learns("Deploy/Running", age=age)],
        "The deployment of defects does not go on",
        "inference worker",
    ),
    "all workers have ended": (120, lambda age: [TRAINS, ended("train", age)], "defects does not end", "manager"),
    "trainers outlive their aggregator": (
        600,
        lambda age: [TRAINS, ended("aggregation", age), pod("defects-train-0", running())],
        "defects does not end",
        "Still running: trainer 0.",
    ),
    "a pod does not start": (
        120,
        lambda age: [TRAINS, creating(age), node()],
        "Trainer 0 of defects does not start",
        "it needs /data on the node",
    ),
    "a download takes long": (
        600,
        lambda age: [TRAINS, creating(age, initContainerStatuses=[{**running(), "name": "fetch"}])],
        "Trainer 0 of defects does not start",
        "kubectl logs defects-train-0 -n ns -c fetch",
    ),
    "a pod does not stop": (
        30,
        lambda age: [learns("Train/Ready"), changed(pod(kind=IL), deletionTimestamp=ago(age))],
        "Deleted pods do not stop on node edge-1",
        f"{IL}/ns/defects",
    ),
    "a pod of a deleted job does not stop": (
        30,
        lambda age: [changed(pod(), deletionTimestamp=ago(age))],
        "Deleted pods do not stop on node edge-1",
        "whose job has been deleted",
    ),
    "a finalizer holds a pod": (
        30,
        lambda age: [changed(pod(), deletionTimestamp=ago(age), finalizers=["example.com/keep"])],
        "Pod defects-train-0 in ns is not removed",
        "example.com/keep",
    ),
    "a finalizer holds a job": (
        120,
        lambda age: [changed(TRAINS, deletionTimestamp=ago(age), finalizers=["example.com/keep"])],
        "defects was deleted, but still exists",
        "example.com/keep",
    ),
    "an edit is not taken up": (
        60,
        lambda age: [edited(age)],
        "An edit of defects has not been applied",
        "--namespace",
    ),
}


@pytest.mark.parametrize(("limit", "scene", "title", "detail"), WAITS.values(), ids=WAITS.keys())
def test_a_wait_is_reported_from_its_limit_on(
    limit: float, scene: Callable[[float], list[Object]], title: str, detail: str
) -> None:
    assert findings(*scene(limit - 1)) == []
    (found,) = findings(*scene(limit))
    assert (found.title, found.since) == (title, ago(limit))
    assert detail in " ".join([found.message, found.advice, *found.command, *found.jobs])


HEALTHY = {
    "no new samples": [learns(), data(100)],
    "enough samples, but too few for training": [learns(), data(160)],
    "exactly the threshold": [learns(trigger="> 80"), data(200)],
    "a barely met trigger while samples arrive": [learns(enoughSamplesTime=ago(DAY)), data(165, 30)],
    "a Dataset that cannot be read": [learns()],
    "a long training": [learns("Train/Running"), data(900), pod("defects-train-0", running(), kind=IL, age=DAY)],
    "one trainer of two has ended": [TRAINS, ended("train", DAY), pod("b", running(), worker=("train", "1"))],
    "the second attempt of a round": [learns(failures=1), data(100)],
}


@pytest.mark.parametrize("scene", HEALTHY.values(), ids=HEALTHY.keys())
def test_a_job_may_work_or_wait_for_samples_for_any_time(scene: list[Object]) -> None:
    assert findings(*scene) == []


@pytest.mark.parametrize(
    ("timer", "counted", "due"),
    [
        ("09:00-10:00", 20 * HOUR, None),
        ("07:59-10:00", 20 * HOUR, None),  # it has only just opened
        ("07:00-10:00", 20 * HOUR, HOUR),
        ("07:00-10:00", 300, 300),
        ("02:00-04:00", 20 * HOUR, 6 * HOUR),  # it has closed again
        ("02:00-04:00", 4 * HOUR - 20, 4 * HOUR - 20),  # the last minute is part of it
        ("02:00-04:00", 4 * HOUR - 50, None),  # too late to be noticed
        ("23:00-01:00", 20 * HOUR, 9 * HOUR),
        ("23:00-01:00", 6 * HOUR, None),
        ("00:00-24:00", 8 * HOUR + 5, 8 * HOUR + 5),
    ],
)
def test_a_training_is_due_in_the_first_window_with_enough_samples(timer: str, counted: int, due: int | None) -> None:
    found = findings(learns(timer=timer), data(200, counted))
    assert [finding.since for finding in found] == ([] if due is None else [ago(due)])


@pytest.mark.parametrize(("name", "unit"), [("edge-1", "edgecore"), ("cloud", "kubelet")])
def test_the_log_of_the_node_is_named_for_a_pod_that_does_not_start(name: str, unit: str) -> None:
    (found,) = findings(TRAINS, changed(creating(200), {"nodeName": name}), node(name))
    assert found.advice.endswith(f"on {name}: journalctl -u {unit} -g defects-train-0")


def test_a_pod_of_a_deleted_job_is_no_problem_of_the_next_job_of_that_name() -> None:
    successor = changed(learns(), uid="uid-2", creationTimestamp=ago(100))
    (found,) = findings(successor, data(100), changed(pod(kind=IL), deletionTimestamp=ago(90)))
    assert (found.jobs, "belongs to an earlier job" in found.message) == ((), True)


@pytest.mark.parametrize(
    ("learner", "counted", "samples"),
    [
        (learns(), 112, (12, 64)),
        (learns(trigger=">= 50", share=1.0), 100, (0, 50)),
        (learns(trigger="= 40"), 149, (49, 50)),
        (learns(), 164, None),
        (learns(share=0), 112, None),
        (learns(trigger="< 5"), 150, None),
        (learns(), 50, None),
        (learns("Train/Running"), 112, None),
    ],
)
def test_a_job_that_waits_for_samples_knows_how_many_it_has_and_needs(
    learner: Object, counted: int, samples: Any
) -> None:
    jobs = [job_of(learner, [], {}, NOW)]
    (row,) = with_missing_samples(jobs, datasets_of([data(counted)], jobs))
    assert row.round.samples == samples


def test_an_unfamiliar_reason_of_a_waiting_container_is_passed_on() -> None:
    stuck = pod("defects-train-0", waiting("ImageInspectError", "the layer is damaged"), phase="Pending")
    (found,) = findings(TRAINS, stuck)
    assert (found.message, found.command[1]) == ("the layer is damaged", "describe")


def test_a_known_cause_is_reported_instead_of_the_wait() -> None:
    away = [{"name": "edge-1", "since": ago(HOUR)}]
    for state in ("Train/Waiting", "Eval/Waiting"):
        (found,) = findings(learns(state, disconnectedNodes=away), data(200))
        assert found.title == "The local controller of edge-1 is not connected"


def test_a_round_that_keeps_failing_is_reported_during_its_next_attempt() -> None:
    (found,) = findings(learns(failures=2), data(100))
    assert (found.title, found.message) == ("The current round of defects has failed 2 times", "no result")


def test_the_managers_status_distinguishes_a_hanging_job_from_a_healthy_one(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    scene = LearningScene(monkeypatch.setattr)

    def titles() -> list[str]:
        objects = [Object.from_dict(obj) for kind in (scene.kind, world.DATASET) for obj in scene.cluster.all(kind)]
        return [finding.title for finding in findings(*objects, now=1e9 + scene.now)]

    scene.references()
    scene.create()
    scene.samples(100)
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(130)
    assert titles() == []
    status = scene.cluster.all(scene.kind)[0]["status"]
    assert (status["observedGeneration"], "enoughSamplesTime" in status) == (1, False)
    deliver = scene._deliver
    monkeypatch.setattr(scene, "_deliver", lambda node, report: report.key.kind == "dataset" and deliver(node, report))
    for _ in range(3):
        scene.samples(100)
        scene.pass_time(60)
    assert titles() == ["The training of a does not start"]


@pytest.mark.parametrize("spec", [{"dataset": "images"}, {"trainingWorkers": 3}, {"trainingWorkers": ["a"]}])
def test_a_custom_kind_may_use_the_names_of_sednas_fields_for_other_types(spec: dict[str, Any]) -> None:
    custom = Object.from_dict({**job(kind="BatchInferenceJob").to_dict(), "spec": spec})
    assert job_of(custom, [], {}, NOW).datasets == ()


@pytest.mark.parametrize("failures", ["\ud83d", [2], 1e999])
def test_condition_data_of_a_wrong_type_breaks_no_diagnosis(failures: object) -> None:
    assert not findings(learns(failures=failures), data(100))
