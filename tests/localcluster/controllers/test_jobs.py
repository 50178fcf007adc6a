"""Jobs, on the embedded cluster and on the real controller."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from informers import Object
from informers.errors import InvalidError
from informers.objects.views import Json
from tests.localcluster.controllers.kit import Kit
from tests.support.waiting import eventually

API = {"api_version": "batch/v1"}
SUCCEEDS = {"simulate.pysedna.io/run-seconds": "0"}
FAILS = {**SUCCEEDS, "simulate.pysedna.io/exit-code": "1"}


@pytest.fixture
def job(kit: Kit) -> Callable[..., Object]:
    """job(annotations of the pods, policy=..., **spec): creates the Job `j`."""

    def create(annotations: dict[str, str], *, policy: str = "Never", **spec: Any) -> Object:
        pod = {"restartPolicy": policy, "containers": [{"name": "main", "image": "img"}]}
        template = {"metadata": {"annotations": annotations}, "spec": pod}
        return kit.create("Job", "j", **API, spec={"template": template, **spec})

    return create


def ended(kit: Kit, type: str) -> Json:
    """Wait until the Job has this condition, and return its status, with the reason of the condition."""

    def reason(found: Object | None) -> str | None:
        conditions = (found.to_dict().get("status") or {}).get("conditions") or () if found else ()
        return next(
            (
                condition["reason"]
                for condition in conditions
                if condition["type"] == type and condition["status"] == "True"
            ),
            None,
        )

    found = kit.wait("Job", "j", reason, **API)
    assert found is not None
    return {**found["status"], "reason": reason(found)}


def test_a_job_completes_when_enough_pods_have_succeeded(kit: Kit, job: Callable[..., Object]) -> None:
    job(SUCCEEDS, completions=5, parallelism=2)
    status = ended(kit, "Complete")
    assert (status["succeeded"], status.get("failed", 0), status.get("active", 0)) == (5, 0, 0)
    assert {"startTime", "completionTime"} <= status.keys()
    pods = kit.list("Pod")
    assert len(pods) == 5
    assert all(pod["metadata"].get("finalizers") is None for pod in pods)


def test_an_indexed_job_gives_each_pod_another_index(kit: Kit, job: Callable[..., Object]) -> None:
    job(SUCCEEDS, completions=4, parallelism=3, completionMode="Indexed")
    assert ended(kit, "Complete")["completedIndexes"] == "0-3"
    pods = sorted(kit.list("Pod"), key=lambda pod: pod.name)
    assert [pod["spec"]["hostname"] for pod in pods] == ["j-0", "j-1", "j-2", "j-3"]
    assert pods[0]["spec"]["containers"][0]["env"][0]["name"] == "JOB_COMPLETION_INDEX"


def test_a_job_fails_when_its_pods_fail_too_often(kit: Kit, job: Callable[..., Object]) -> None:
    job(FAILS, backoffLimit=0)
    status = ended(kit, "Failed")
    assert (status["reason"], status["failed"], "completionTime" in status) == ("BackoffLimitExceeded", 1, False)


def test_a_deleted_pod_is_replaced_and_counts_as_failed(kit: Kit, job: Callable[..., Object]) -> None:
    job({}, backoffLimit=3)
    kit.wait("Job", "j", lambda found: (found["status"] or {}).get("ready") == 1, **API)
    (first,) = kit.list("Pod")
    kit.delete("Pod", first.name)
    kit.wait("Job", "j", lambda found: found["status"].get("failed") == 1 and found["status"].get("ready") == 1, **API)
    kit.gone("Pod", first.name)


def test_a_job_fails_at_its_deadline_and_its_pods_stop(kit: Kit, job: Callable[..., Object]) -> None:
    job({}, activeDeadlineSeconds=1)
    status = ended(kit, "Failed")
    assert (status["reason"], status.get("active", 0)) == ("DeadlineExceeded", 0)
    eventually(lambda: kit.list("Pod") == [])


def test_a_suspended_job_has_no_pods_until_it_is_resumed(kit: Kit, job: Callable[..., Object]) -> None:
    job(SUCCEEDS, suspend=True)
    assert "startTime" not in ended(kit, "Suspended")
    assert kit.list("Pod") == []
    kit.client.resource("batch/v1", "Job").patch(f"{kit.namespace}/j", {"spec": {"suspend": False}})
    assert ended(kit, "Complete")["succeeded"] == 1


def test_a_finished_job_is_deleted_with_its_pods_after_its_time_to_live(kit: Kit, job: Callable[..., Object]) -> None:
    job(SUCCEEDS, ttlSecondsAfterFinished=0)
    kit.gone("Job", "j", **API)
    eventually(lambda: kit.list("Pod") == [])


def test_the_pods_of_a_deleted_job_are_deleted(kit: Kit, job: Callable[..., Object]) -> None:
    job({}, parallelism=2)
    kit.wait("Job", "j", lambda found: (found["status"] or {}).get("ready") == 2, **API)
    names = [pod.name for pod in kit.list("Pod")]
    kit.delete("Job", "j", **API, propagation="Background")
    for name in names:
        kit.gone("Pod", name)


def test_the_template_of_a_job_can_change_only_where_it_is_suspended_and_only_in_part(
    kit: Kit, job: Callable[..., Object]
) -> None:
    job({}, suspend=True)
    jobs = kit.client.resource("batch/v1", "Job")

    def change(**spec: Any) -> None:
        jobs.patch(f"{kit.namespace}/j", {"spec": {"template": {"spec": spec}}})

    ended(kit, "Suspended")
    change(nodeSelector={"a": "b"})
    with pytest.raises(InvalidError, match="field is immutable"):
        change(terminationGracePeriodSeconds=1)
    jobs.patch(f"{kit.namespace}/j", {"spec": {"suspend": False}})
    with pytest.raises(InvalidError, match="field is immutable"):
        change(nodeSelector=None)


def test_an_invalid_job_is_refused(job: Callable[..., Object]) -> None:
    with pytest.raises(InvalidError, match=r"spec\.template\.spec\.restartPolicy"):
        job({}, policy="Always")
    with pytest.raises(InvalidError, match=r"spec\.parallelism: Invalid value: -1"):
        job({}, parallelism=-1)
