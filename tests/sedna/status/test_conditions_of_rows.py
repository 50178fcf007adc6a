"""The state, the reason and the age of a job come from the conditions that its controller has written."""

from types import SimpleNamespace
from typing import Any

import pytest

from informers import Object
from informers.objects import rfc3339, unix_time
from pysedna.sedna.jobs import feature_extraction, federated_learning, joint_inference, reid
from pysedna.sedna.jobs.reconcile import conditions, controller
from pysedna.sedna.status.diagnose import diagnose, notes
from pysedna.sedna.status.observe import job_of
from pysedna.sedna.status.snapshot import Job, Server, Snapshot
from pysedna.sedna.status.text import describe
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.status.status_scenes import waiting

SERVICE, REID = (world.SEDNA, "FeatureExtractionService"), (world.SEDNA, "ReidJob")


class Scene:
    """A cluster and a manager with one clock, which only the test moves."""

    def __init__(self) -> None:
        self.cluster = world.Cluster()
        setups = [feature_extraction.setup, federated_learning.setup, joint_inference.setup, reid.setup]
        self.manager = world.HandManager(self.cluster, setups, recorder=FakeRecorder())

    def now(self) -> float:
        return 1e9 + self.manager.clock.now()

    def create(self, kind: tuple[str, str], name: str = "a", **spec: Any) -> None:
        metadata, spec = {"name": name, "namespace": "ns"}, {"template": make.template(), **spec}
        self.cluster.create({"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, "spec": spec})

    def wait(self, seconds: float) -> None:
        end = self.now() + seconds
        while self.now() < end:
            world.pass_time(self.cluster, self.manager, min(30, end - self.now()))
            self.cluster.time = self.now()

    def report(self, container: dict[str, Any], index: int = 0) -> None:
        pod = self.cluster.all(world.POD)[index]
        status = {"phase": "Running", "containerStatuses": [container]}
        self.cluster.patch(world.POD, pod["metadata"]["name"], {"status": status}, subresource="status")

    def running(self, *, restarts: int, age: float = 0, reason: str = "Error") -> dict[str, Any]:
        """Return the status of a container that was started `age` seconds ago, after a crash."""
        start = self.now() - age
        last = {"exitCode": 1, "reason": reason, "startedAt": rfc3339(start - 5), "finishedAt": rfc3339(start)}
        state = {"running": {"startedAt": rfc3339(start)}}
        return {"name": "a", "restartCount": restarts, "state": state, "lastState": {"terminated": last}}

    def snapshot(self) -> Snapshot:
        pods = [*map(Object.from_dict, self.cluster.all(world.POD))]
        objects = (
            Object.from_dict(each) for kind in (SERVICE, REID, world.FL, world.JI) for each in self.cluster.all(kind)
        )
        jobs = tuple(job_of(each, pods, {}, self.now()) for each in objects)
        return Snapshot("", Server(True, rfc3339(0)), jobs=jobs)

    def job(self, name: str = "a") -> Job:
        return next(job for job in self.snapshot().jobs if job.name == name)

    def row(self, name: str = "a") -> tuple[str, int]:
        """Return the reason, or else the state, and the age in whole minutes."""
        job = self.job(name)
        return job.reason or job.state, round((self.now() - unix_time(job.since, 0.0)) / 60)

    def titles(self) -> list[str]:
        return [finding.title for finding in diagnose(self.snapshot(), self.now())]

    def text(self) -> str:
        return describe(self.snapshot(), diagnose(self.snapshot(), self.now()), self.now(), 500)


@pytest.fixture
def scene(monkeypatch: pytest.MonkeyPatch) -> Scene:
    scene = Scene()
    for module in (controller, conditions):
        monkeypatch.setattr(module, "time", SimpleNamespace(time=scene.now))
    return scene


def test_jobs_that_wait_for_one_model_have_their_own_ages(scene: Scene) -> None:
    for name in "ab":
        scene.create(SERVICE, name, model={"name": "net"})
        scene.wait(120)
    assert [scene.row("a"), scene.row("b")] == [("ModelNotFound", 4), ("ModelNotFound", 2)]
    assert "ns/a (ModelNotFound for 4 min), FeatureExtractionService ns/b (ModelNotFound for 2 min)" in scene.text()


def test_an_edit_to_another_missing_model_is_a_new_problem(scene: Scene) -> None:
    scene.create(SERVICE, model={"name": "net"})
    scene.wait(300)
    scene.cluster.patch(SERVICE, "a", {"spec": {"model": {"name": "other"}}})
    scene.wait(60)
    assert scene.row() == ("ModelNotFound", 1)
    assert "Model other does not exist in ns (1 min)" in scene.text()


def test_the_time_to_start_begins_when_a_missing_model_is_created(scene: Scene) -> None:
    scene.create(SERVICE, model={"name": "net"}, template=make.template(node="slow"))
    scene.cluster.offline.add("slow")
    scene.wait(900)
    scene.cluster.create(make.model("net"))
    scene.wait(10)
    assert (scene.job().state, scene.row()[1]) == ("starting", 0)
    assert "a has not started yet" not in scene.titles()


def test_a_service_without_replicas_rests(scene: Scene) -> None:
    scene.cluster.create(make.model("net"))
    scene.create(SERVICE, model={"name": "net"}, replicas=0)
    scene.wait(3600)
    assert (scene.job().state, scene.row(), scene.titles()) == ("suspended", ("Suspended", 60), [])


def test_a_service_of_which_one_worker_is_scaled_to_0_still_runs(scene: Scene) -> None:
    for each in (make.model("little"), make.model("big"), make.inference_manifest("a")):
        scene.cluster.create(each | {"metadata": {"name": each["metadata"]["name"], "namespace": "ns"}})
    scene.wait(60)
    scene.cluster.patch(world.DEPLOYMENT, "a-deployment-cloud", {"spec": {"replicas": 0}})
    scene.wait(3600)
    assert (scene.job().state, scene.row(), scene.titles()) == ("running", ("WorkersScaledToZero", 60), [])


def test_an_image_that_the_kubelet_tries_again_keeps_its_age(scene: Scene) -> None:
    scene.create(REID)
    scene.wait(600)
    for reason in ("ErrImagePull", "ImagePullBackOff") * 2:
        scene.report(waiting(reason, f"the kubelet says {reason}"))
        scene.wait(60)
    assert scene.row() == ("ImagePullBackOff", 4)
    assert "Image fed:2 cannot be pulled (4 min)" in scene.text()


def test_a_crash_loop_lasts_through_its_runs_and_a_restart_and_ends_after_ten_quiet_minutes(scene: Scene) -> None:
    scene.create(REID, backoffLimit=100)
    scene.wait(600)
    for number in range(1, 5):
        scene.report(waiting("CrashLoopBackOff", exit_code=1, restarts=number))
        scene.wait(60)
        scene.report(scene.running(restarts=number + 1))
        scene.manager.restart()
        scene.wait(240)
        assert scene.row() == ("CrashLoopBackOff", 5 * number)
        assert scene.titles() == ["Re-identification worker 0 of a keeps crashing"]
    scene.wait(400)
    assert (scene.row()[0], scene.titles()) == ("running", [])


@pytest.mark.parametrize(
    ("container", "is_blamed"),
    [
        pytest.param({"restarts": 7, "age": 30}, True, id="between two crashes"),
        pytest.param({"restarts": 7, "age": 86400}, False, id="it has crashed long ago"),
        pytest.param({"restarts": 2, "reason": "Unknown"}, False, id="its node has rebooted twice"),
        pytest.param({"restarts": 1}, False, id="it has crashed once"),
    ],
)
@pytest.mark.parametrize("does_another_crash", [False, True])
def test_only_a_worker_with_recent_failures_of_its_own_keeps_crashing(
    scene: Scene, container: dict[str, Any], is_blamed: bool, does_another_crash: bool
) -> None:
    scene.create(REID, backoffLimit=100, completions=2, parallelism=2)
    scene.wait(60)
    scene.report(scene.running(**container))
    if does_another_crash:
        scene.report(waiting("CrashLoopBackOff", exit_code=1, restarts=3), 1)
    scene.wait(5)
    assert [worker.state == "trouble" for worker in scene.job().workers] == [is_blamed, does_another_crash]
    assert len(scene.titles()) == is_blamed + does_another_crash


def test_a_job_whose_pods_keep_failing_is_a_problem_until_it_succeeds(scene: Scene) -> None:
    def end(phase: str) -> None:
        [pod] = [each for each in scene.cluster.all(world.POD) if each["status"]["phase"] == "Running"]
        scene.cluster.set_phase(pod["metadata"]["name"], phase)
        scene.wait(2)

    scene.create(REID, backoffLimit=10, template=make.template(restartPolicy="Never"))
    scene.wait(60)
    for number in range(1, 7):
        end("Failed")
        during_backoff = scene.titles()
        scene.wait(400)
        assert during_backoff == scene.titles() == ([] if number == 1 else ["a keeps failing"])
    assert scene.row() == ("RetryingFailedWorker", 34)
    assert "the worker has failed 6 times" in scene.text()
    end("Succeeded")
    assert (scene.row(), scene.titles()) == (("succeeded", 0), [])


def test_a_field_without_effect_is_named_for_as_long_as_it_is_set(scene: Scene) -> None:
    scene.create(REID, completionMode="Indexed")
    scene.wait(60)
    scene.manager.restart()
    scene.wait(60)
    assert (scene.titles(), "no effect: spec.completionMode" in scene.text()) == ([], True)
    for paused in ("true", None):
        scene.cluster.patch(REID, "a", {"metadata": {"annotations": {"pysedna.io/paused": paused}}})
        scene.wait(60)
        assert "spec.completionMode" in scene.text()
    scene.cluster.patch(REID, "a", {"spec": {"completionMode": None}})
    scene.wait(60)
    assert notes(scene.snapshot()) == []


def test_an_aggregator_that_outlives_its_trainers_is_named_with_the_way_out_and_stays_ready(scene: Scene) -> None:
    manifest = make.federated_manifest("a") | {"metadata": {"name": "a", "namespace": "ns"}}
    for each in (make.model("model"), make.dataset("data-0"), make.dataset("data-1"), manifest):
        scene.cluster.create(each)
    for trainer in ("a-train-0", "a-train-1"):
        scene.wait(60)
        assert scene.job().message == ""
        scene.cluster.set_phase(trainer, "Succeeded")
    scene.wait(60)
    assert scene.row() == ("running", 3)
    assert "start the job again: kubectl delete pod a-aggregation-0 -n ns" in scene.text()
    assert scene.titles() == []

    scene.cluster.delete(world.POD, "a-aggregation-0")
    scene.wait(60)
    assert [worker.state for worker in scene.job().workers] == ["running"] * 3
