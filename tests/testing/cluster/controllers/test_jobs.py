"""Jobs, on the embedded cluster and on the real controller."""

from collections.abc import Callable
from typing import Any

import pytest

from informers import Object
from informers.errors import InvalidError
from informers.objects.views import Json
from tests.testing.cluster.controllers.kit import Kit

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


def test_a_job_fails_when_its_pods_fail_too_often(kit: Kit, job: Callable[..., Object]) -> None:
    job(FAILS, backoffLimit=0)
    status = ended(kit, "Failed")
    assert (status["reason"], status["failed"], "completionTime" in status) == ("BackoffLimitExceeded", 1, False)


def test_a_suspended_job_has_no_pods_until_it_is_resumed(kit: Kit, job: Callable[..., Object]) -> None:
    job(SUCCEEDS, suspend=True)
    assert "startTime" not in ended(kit, "Suspended")
    assert kit.list("Pod") == []
    kit.client.resource("batch/v1", "Job").patch(f"{kit.namespace}/j", {"spec": {"suspend": False}})
    assert ended(kit, "Complete")["succeeded"] == 1


def test_the_pods_of_a_deleted_job_are_deleted(kit: Kit, job: Callable[..., Object]) -> None:
    job({"simulate.pysedna.io/run-seconds": "forever"}, parallelism=2)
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
