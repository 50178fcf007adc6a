"""How API objects become the rows of the status page."""

from typing import Any

import pytest

from informers import Object
from pysedna.sedna.status.observe import LIMIT, clean, job_of, warnings_of
from tests.sedna.status.status_scenes import IL, JI, NOW, ago, condition, job, pod, running, waiting


def test_workers_are_named_by_role_and_the_cloud_worker_comes_first() -> None:
    trainers = [pod(f"defects-train-{index}", running(), worker=("train", str(index))) for index in (10, 2)]
    aggregator = pod("defects-aggregation-0", running(), worker=("aggregation", "0"))
    found = job_of(job(), [*trainers, aggregator], {}, NOW)
    assert [worker.role for worker in found.workers] == ["aggregator", "trainer 2", "trainer 10"]


def test_replicas_of_a_worker_are_numbered() -> None:
    pods = [pod(f"s-{name}", running(), worker=("edge", ""), kind=JI) for name in "ba"]
    found = job_of(job(kind=JI), pods, {}, NOW)
    assert [(worker.role, worker.pod) for worker in found.workers] == [
        ("edge worker 1", "s-a"),
        ("edge worker 2", "s-b"),
    ]


def test_a_failed_pod_is_left_out_once_it_has_a_successor() -> None:
    old, new = pod("defects-train-0", phase="Failed", age=90), pod("defects-train-0-1", running(), age=60)
    assert [worker.pod for worker in job_of(job(), [old, new], {}, NOW).workers] == ["defects-train-0-1"]
    assert [worker.state for worker in job_of(job(), [old], {}, NOW).workers] == ["failed"]


@pytest.mark.parametrize(("phase", "count"), [("Pending", 1), ("Running", 0)])
def test_a_terminating_pod_is_no_worker_of_a_job_that_has_gone_on(phase: str, count: int) -> None:
    lost = pod("defects-train-2", running()).to_dict()
    lost["metadata"]["deletionTimestamp"] = ago(60)
    assert len(job_of(job(phase=phase), [Object.from_dict(lost)], {}, NOW).workers) == count


def test_pods_of_an_earlier_job_with_the_same_name_are_left_out() -> None:
    earlier = pod().to_dict()
    earlier["metadata"]["labels"]["federatedlearningjob.sedna.io/uid"] = "uid-0"
    assert job_of(job(), [Object.from_dict(earlier)], {}, NOW).workers == ()


@pytest.mark.parametrize("lag", [0, 86400, -86400])
def test_the_age_of_a_worker_does_not_depend_on_the_clock_of_its_node(lag: int) -> None:
    ready = condition("Ready", age=30 + lag)
    found = pod("defects-train-0", running(), age=5000, startTime=ago(5000 + lag), conditions=[ready])
    assert job_of(job(), [found], {}, NOW).workers[0].since == ago(30)


@pytest.mark.parametrize(
    ("obj", "state", "since"),
    [
        (job("new"), "starting", ago(300)),
        (job("waits", condition("Training", "False", age=70)), "starting", ago(70)),
        (job("runs", condition("Training", age=60), phase="Running"), "running", ago(60)),
        (job("done", condition("Complete", age=50), phase="Succeeded"), "succeeded", ago(50)),
        (job("failed", condition("Failed", age=40), phase="Failed"), "failed", ago(40)),
        (job("service", condition("Running"), condition("Failed", "True"), kind=JI), "running", ago(120)),
    ],
)
def test_the_state_of_a_job_follows_from_its_status(obj: Object, state: str, since: str) -> None:
    found = job_of(obj, [], {}, NOW)
    assert (found.state, found.since) == (state, since)


def stage(type: str, **more: Any) -> dict[str, Any]:
    return {**condition(type, **more), "stage": "Train"}


@pytest.mark.parametrize(
    ("last", "state", "shown"),
    [
        (stage("Waiting"), "running", "Waiting"),  # for samples
        (stage("Waiting", reason="ModelNotFound"), "starting", "Pending"),
        (stage("Ready"), "starting", "Ready"),
        (stage("Starting", reason="WorkersStarting"), "starting", "Starting"),
        (stage("Starting", reason="ImagePullBackOff"), "starting", "Starting"),  # the worker has this problem
        (stage("Running"), "running", "Running"),
        (stage("Failed", reason="WorkerFailed"), "running", "Failed"),
    ],
)
def test_only_the_last_condition_of_a_job_that_learns_in_rounds_counts(
    last: dict[str, Any], state: str, shown: str
) -> None:
    learns = job("defects", stage("Failed", age=900), stage("Running", age=800), last, kind=IL)
    trainer = pod("defects-train", waiting("ImagePullBackOff"), worker=("train", ""), kind=IL, phase="Pending")
    found = job_of(learns, [trainer], {}, NOW)
    assert (found.state, found.since, [condition.type for condition in found.conditions]) == (state, ago(120), [shown])


@pytest.mark.parametrize(
    ("message", "shown"),
    [
        ("cannot load s3://key:secret@store/a.csv now", "cannot load s3://[redacted]@store/a.csv now"),
        ("is it there? a=b", "is it there? a=b"),
        (None, ""),
    ],
)
def test_credentials_in_urls_are_not_shown(message: str | None, shown: str) -> None:
    assert clean(message) == shown


def test_long_messages_are_shortened() -> None:
    assert len(clean("x" * 5 * LIMIT)) == LIMIT


def test_the_latest_warning_in_the_namespace_of_a_pod_counts() -> None:
    def event(at: str, reason: str, namespace: str = "ns") -> Object:
        metadata = {"name": reason, "namespace": namespace}
        body = {"metadata": metadata, "involvedObject": {"uid": "u"}, "lastTimestamp": at, "reason": reason}
        return Object.from_dict({"apiVersion": "v1", "kind": "Event", **body, "message": f"it {reason}"})

    events = [event(ago(30), "old"), event(ago(10), "new"), event(ago(20), "older")]
    assert warnings_of([*events, event(ago(1), "forged", "other")])["ns", "u"] == ("new", "it new")
