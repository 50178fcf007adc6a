"""Which jobs are described again when a page asks for them."""

from informers import Object
from pysedna.sedna.status.observe import JobRows
from tests.sedna.status.status_scenes import NOW, condition, job, pod, running


def at_version(obj: Object, version: str) -> Object:
    body = obj.to_dict()
    return Object.from_dict({**body, "metadata": {**body["metadata"], "resourceVersion": version}})


def test_a_job_is_described_again_only_if_it_or_a_pod_has_changed() -> None:
    rows, trains = JobRows(), job("defects", condition("Training"), phase="Running")
    (first,) = rows.update([(trains, [pod("defects-train-0", running())])], {}, NOW)
    (same,) = rows.update([(trains, [pod("defects-train-0", running())])], {}, NOW + 5)
    assert same is first
    (changed,) = rows.update([(trains, [at_version(pod("defects-train-0", phase="Succeeded"), "2")])], {}, NOW)
    assert changed.workers[0].state == "succeeded"
    done = job("defects", condition("Complete"), phase="Succeeded")
    assert rows.update([(at_version(done, "2"), [])], {}, NOW)[0].state == "succeeded"
    assert rows.update([], {}, NOW) == ()


def test_a_warning_reaches_a_worker_that_was_described_before() -> None:
    rows, pair = JobRows(), (job(), [pod(phase="Pending")])
    rows.update([pair], {}, NOW)
    warned = rows.update([pair], {("ns", "uid-defects-train-0"): ("FailedMount", "no such volume")}, NOW)
    assert warned[0].workers[0].reason == "FailedMount"
