"""A worker stops only for a successor that its node is prepared for, and a failed successor gives way again."""

import itertools
import json
from typing import Any

import pytest

from informers.errors import ForbiddenError
from pysedna.sedna.jobs.children.downloads.containers import uses_node_cache
from pysedna.sedna.jobs.rollouts.site import DEADLINE, MIN_READY
from tests.sedna.jobs import make, world
from tests.sedna.jobs.rollouts.fleet import REVISION, STORE, Fleet, crash, report, set_ready, waiting

EDGE = "site-0-deployment-edge"
LEARNING = (world.SEDNA, "IncrementalLearningJob")
KEY = {"name": "KEY", "valueFrom": {"secretKeyRef": {"name": "keys", "key": "a"}}}
CRASH = {"args": ["crash"]}


@pytest.fixture
def fleet() -> Fleet:
    return Fleet(1)


def uid(fleet: Fleet) -> str:
    return str(fleet.workers()["edge-0"]["metadata"]["uid"])


def download_pods(fleet: Fleet) -> list[dict[str, Any]]:
    return [pod for pod in fleet.cluster.all(world.POD) if "-download-" in pod["metadata"]["name"]]


def test_a_missing_image_stops_nothing(fleet: Fleet) -> None:
    before = uid(fleet)
    fleet.edit_site(0, image="worker:missing")
    fleet.pass_time(700)
    assert (uid(fleet), fleet.site(0)["reason"]) == (before, "ImagePullBackOff")
    assert fleet.rollout() == "0/1 Running"


def test_another_template_stops_nothing_if_the_url_of_the_same_model_has_expired(fleet: Fleet) -> None:
    before = uid(fleet)
    fleet.gone.add("v1")
    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(700)
    assert (uid(fleet), fleet.site(0)["reason"]) == (before, "DownloadFailed")


def test_a_download_pod_is_like_its_worker_in_what_decides_whether_it_can_start(fleet: Fleet) -> None:
    fleet.cluster.offline.add("edge-0")
    volumes = [{"name": "config", "configMap": {"name": "a"}}, {"name": "unused", "hostPath": {"path": "/data"}}]
    spec = {
        "priorityClassName": "system-node-critical",
        "initContainers": [make.container("setup", image="setup:1", restartPolicy="Always")],
        "containers": [
            make.container(
                volumeMounts=[{"name": "config", "mountPath": "/etc/a"}],
                args=["serve"],
                env=[KEY, {"name": "A", "value": "b"}],
            )
        ],
        "volumes": volumes,
    }
    template = {"metadata": {"annotations": {"networks": "plant", "pysedna.io/keep": "true"}}, "spec": spec}
    fleet.cluster.patch(world.JI, "site-0", {"spec": {"edgeWorker": {"template": template}}})
    fleet.pass_time(1)
    (pod,) = download_pods(fleet)
    assert pod["metadata"]["annotations"]["networks"] == "plant"
    assert "pysedna.io/keep" not in pod["metadata"]["annotations"]
    assert pod["spec"]["priorityClassName"] == "system-node-critical"
    runs = [(each["image"], each["command"], each.get("args")) for each in pod["spec"]["containers"]]
    assert runs == [("worker:1", ["true"], None), ("setup:1", ["true"], None)]
    assert pod["spec"]["containers"][0]["env"] == [KEY]
    assert {"config", "unused"} & {volume["name"] for volume in pod["spec"]["volumes"]} == {"config"}


@pytest.mark.parametrize(
    ("other", "is_replaced"), [("RunContainerError", True), ("ContainerCreating", False), ("ErrImagePull", False)]
)
def test_an_image_without_the_command_true_counts_as_pulled(fleet: Fleet, other: str, is_replaced: bool) -> None:
    fleet.cluster.offline.add("edge-0")
    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(1)
    status = {"startTime": "2001-09-09T01:46:40Z", "containerStatuses": [waiting("CrashLoopBackOff"), waiting(other)]}
    fleet.cluster.patch(
        world.POD, download_pods(fleet)[0]["metadata"]["name"], {"status": status}, subresource="status"
    )
    fleet.pass_time(2)
    assert ("worker:2" in json.dumps(fleet.cluster.find(world.DEPLOYMENT, EDGE))) == is_replaced
    assert "CrashLoopBackOff" not in fleet.site(0)["message"]


@pytest.mark.parametrize("restarts", [False, True])
def test_a_crashing_template_goes_back_and_stays_back_until_the_next_edit(fleet: Fleet, restarts: bool) -> None:
    fleet.edit_site(0, **CRASH)
    fleet.until(lambda: fleet.site(0).get("failed"))
    if restarts:
        fleet.manager.restart()
    fleet.pass_time(30)
    status, back = fleet.site(0), uid(fleet)
    assert (fleet.serving(), status["reason"], status["active"]) == ({0: "v1"}, "RolledBack", 1)
    assert "CrashLoopBackOff" in status["message"]
    assert (fleet.cluster.find(world.JI, "site-0") or {})["metadata"]["generation"] == 2, "the spec is the user's"
    fleet.pass_time(3600)
    assert (uid(fleet), fleet.rollout()) == (back, "0/1 Halted")
    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(30)
    assert (fleet.workers()["edge-0"]["spec"]["containers"][0]["image"], fleet.site(0).get("reason")) == (
        "worker:2",
        None,
    )


def test_the_node_keeps_the_old_model_for_the_way_back(fleet: Fleet) -> None:
    def option(name: str) -> list[str]:
        args = fleet.workers()["edge-0"]["spec"]["initContainers"][0]["args"]
        return [arg.partition("=")[2] for arg in args if arg.startswith(f"--{name}=")]

    old = option("revision")
    fleet.gone.add("v1")
    fleet.ship("crash")
    fleet.until(lambda: fleet.site(0).get("failed"))
    assert option("keep") == old != []
    fleet.pass_time(30)
    assert (fleet.serving(), option("revision")) == ({0: "v1"}, old)


def test_a_failed_rollback_is_reported_and_the_next_model_repairs_the_site(fleet: Fleet) -> None:
    fleet.gone, fleet.has_cache = {"v1"}, False
    fleet.ship("crash")
    fleet.pass_time(60)
    assert fleet.site(0)["reason"] == "RollbackFailed"
    assert all(text in fleet.site(0)["message"] for text in ("CrashLoopBackOff", f"cannot download {STORE}v1"))
    fleet.ship("v2")
    fleet.pass_time(60)
    assert (fleet.serving(), fleet.rollout(), fleet.site(0).get("reason")) == ({0: "v2"}, "1/1 Complete", None)


@pytest.mark.parametrize(
    ("on_model", "on_service", "deadline"), [(None, None, 600), ("2000", None, 2000), ("2000", "50", 50)]
)
def test_a_worker_that_is_not_ready_by_the_deadline_goes_back(
    fleet: Fleet, on_model: str | None, on_service: str | None, deadline: int
) -> None:
    fleet.annotate(world.MODEL, "little", DEADLINE, on_model)
    fleet.annotate(world.JI, "site-0", DEADLINE, on_service)
    fleet.ship("hang")
    fleet.pass_time(deadline - 5)
    assert fleet.serving() == {}
    assert (fleet.cluster.find(world.DEPLOYMENT, EDGE) or {})["spec"]["progressDeadlineSeconds"] == deadline
    fleet.pass_time(15)
    assert fleet.serving() == {0: "v1"}
    assert f"not ready after {deadline} s" in fleet.site(0)["message"]


def test_an_invalid_deadline_is_reported_and_stops_nothing(fleet: Fleet) -> None:
    fleet.annotate(world.JI, "site-0", DEADLINE, "10m")
    fleet.ship("v2")
    fleet.pass_time(60)
    assert (fleet.serving(), fleet.site(0)["reason"]) == ({0: "v1"}, "InvalidAnnotation")
    assert "expected a whole number of seconds from 1 to 9999999, got '10m'" in fleet.site(0)["message"]


FAULTS = {
    "crash": lambda fleet: crash(fleet, 0),
    "unready": lambda fleet: set_ready(fleet, 0, pod=False, containers=False),
    "restart": lambda fleet: report(fleet, 0, containerStatuses=[{"name": "worker", "ready": True, "restartCount": 1}]),
    "deletion": lambda fleet: fleet.cluster.delete(world.POD, fleet.workers()["edge-0"]["metadata"]["name"]),
}


@pytest.mark.parametrize(
    ("fault", "seconds", "image"),
    [
        ("crash", 58, "worker:1"),
        ("unready", 58, "worker:1"),
        ("restart", 20, "worker:1"),
        ("deletion", 20, "worker:2"),
        ("crash", 63, "worker:2"),
    ],
)
def test_by_default_a_worker_goes_back_if_it_fails_within_a_minute(
    fleet: Fleet, fault: str, seconds: int, image: str
) -> None:
    before = uid(fleet)
    fleet.annotate(world.MODEL, "little", MIN_READY, None)
    fleet.edit_site(0, image="worker:2")
    fleet.until(lambda: fleet.serving() and uid(fleet) != before)
    fleet.pass_time(seconds)
    FAULTS[fault](fleet)
    fleet.pass_time(700)
    assert fleet.workers()["edge-0"]["spec"]["containers"][0]["image"] == image
    assert ("Halted" in fleet.rollout()) == (image == "worker:1")


def test_a_failed_rolling_update_goes_back_without_restarting_the_old_pod(fleet: Fleet) -> None:
    def cloud() -> list[str]:
        return [pod["metadata"]["uid"] for pod in fleet.cluster.all(world.POD) if pod["spec"]["nodeName"] == "cloud"]

    fleet.cluster.patch(world.MODEL, "model", {"spec": {"url": f"{STORE}big"}})
    fleet.pass_time(30)
    before = cloud()
    fleet.cluster.patch(world.MODEL, "model", {"spec": {"url": f"{STORE}crash"}})
    fleet.pass_time(30)
    assert (cloud(), fleet.site(0)["reason"]) == (before, "RolledBack")


@pytest.mark.parametrize(
    ("status", "seconds"),
    [
        ({"containerStatuses": [waiting("ImagePullBackOff")]}, 600),
        ({"containerStatuses": [waiting("CreateContainerConfigError")]}, 600),
        ({"phase": "Running", "containerStatuses": [waiting("CrashLoopBackOff")]}, 10),
        ({"initContainerStatuses": [waiting("CrashLoopBackOff")]}, 10),
    ],
    ids=["a failed pull", "a missing Secret", "a crash", "a crash of an init container"],
)
def test_beside_a_serving_worker_only_a_crash_ends_the_trial_before_the_deadline(
    fleet: Fleet, monkeypatch: pytest.MonkeyPatch, status: dict[str, Any], seconds: float
) -> None:
    monkeypatch.setattr(fleet, "_failure", lambda pod: dict(status) if "worker:2" in str(pod["spec"]) else None)
    template = {"spec": {"containers": [make.container(image="worker:2")]}}
    fleet.cluster.patch(world.JI, "site-0", {"spec": {"cloudWorker": {"template": template}}})
    fleet.pass_time(1)
    assert fleet.site(0)["failed"] == 1, "the status shows the error at once"
    fleet.pass_time(seconds - 2)
    assert fleet.site(0)["reason"] != "RolledBack"
    fleet.pass_time(3)
    assert fleet.site(0)["reason"] == "RolledBack"


def test_a_rolling_update_outlasts_an_outage_of_the_models_store(fleet: Fleet) -> None:
    fleet.gone.add("big")
    fleet.cluster.patch(world.MODEL, "model", {"spec": {"url": f"{STORE}big"}})
    fleet.pass_time(300)
    assert fleet.site(0)["reason"] == "DownloadFailed"
    fleet.gone.remove("big")
    fleet.pass_time(30)
    assert fleet.status(world.MODEL, "model")["rollout"]["phase"] == "Complete"


def test_no_status_or_event_shows_the_credentials_or_the_query_of_a_url(fleet: Fleet) -> None:
    fleet.has_cache = False
    for name in ("v2", "expired", "crash"):
        fleet.cluster.patch(world.MODEL, "little", {"spec": {"url": f"https://me:secret@store/{name}?sig=secret"}})
        fleet.gone |= {"v2"} if name == "crash" else set()
        fleet.pass_time(60)
        assert "secret" not in str([fleet.site(0), fleet.status(world.MODEL, "little"), fleet.recorder.events])
    assert fleet.site(0)["reason"] == "RollbackFailed"


def test_a_worker_is_not_replaced_while_its_record_cannot_be_stored(fleet: Fleet) -> None:
    before = uid(fleet)
    fleet.manager.fault = lambda verb, kind, key: ForbiddenError("a policy") if kind == REVISION else None
    fleet.edit_site(0, image="worker:2")
    fleet.until(lambda: fleet.site(0).get("reason") == "WorkerRejected")
    fleet.pass_time(100)
    assert uid(fleet) == before
    fleet.manager.fault = lambda verb, kind, key: None
    fleet.until(lambda: fleet.serving() and uid(fleet) != before)


def test_a_deleted_record_is_written_again_without_a_restart(fleet: Fleet) -> None:
    before = uid(fleet)
    for record in fleet.cluster.all(REVISION):
        fleet.cluster.delete(REVISION, record["metadata"]["name"])
    fleet.pass_time(30)
    assert uid(fleet) == before
    fleet.ship("crash")
    fleet.pass_time(30)
    assert (fleet.serving(), fleet.rollout()) == ({0: "v1"}, "0/1 Halted")


@pytest.fixture
def learning() -> Fleet:
    fleet, spec = Fleet(0), make.spec_of(LEARNING[1])
    spec["deploySpec"]["model"], spec["initialModel"] = spec["initialModel"], spec["deploySpec"]["model"]
    fleet.cluster.create(make.dataset("samples", format="txt"))
    fleet.cluster.create(
        {"apiVersion": world.SEDNA, "kind": LEARNING[1], "metadata": {"name": "a", "namespace": "ns"}, "spec": spec}
    )
    fleet.pass_time(20)
    return fleet


def edit_inference(fleet: Fleet, **container: Any) -> None:
    template = {"spec": {"containers": [make.container(**container)]}}
    fleet.cluster.patch(LEARNING, "a", {"spec": {"deploySpec": {"template": template}}})


@pytest.mark.parametrize(("edit", "reason"), [({"image": "worker:missing"}, "ImagePullBackOff"), (CRASH, "RolledBack")])
def test_an_evicted_inference_pod_comes_back_from_the_template_that_last_worked(
    learning: Fleet, edit: Any, reason: str
) -> None:
    good = learning.workers()["edge-0"]["spec"]["containers"]
    edit_inference(learning, **edit)
    learning.pass_time(60)
    evicted = uid(learning)
    learning.cluster.patch(
        world.POD, "a-inference-0", {"status": {"phase": "Failed", "reason": "Evicted"}}, subresource="status"
    )
    learning.pass_time(5)
    assert (learning.workers()["edge-0"]["spec"]["containers"], learning.serving()) == (good, {0: "v1"})
    assert uid(learning) != evicted
    assert learning.status(LEARNING, "a")["conditions"][-1]["reason"] == reason


def test_an_inference_pod_that_the_server_rejects_goes_back_long_before_the_deadline(learning: Fleet) -> None:
    def admit(pod: dict[str, Any]) -> None:
        if "forbidden" in json.dumps(pod):
            raise ForbiddenError("a policy")

    learning.manager.client.admit = admit
    edit_inference(learning, args=["forbidden"])
    learning.pass_time(30)
    assert learning.serving() == {0: "v1"}
    assert "a policy" in learning.status(LEARNING, "a")["conditions"][-1]["message"]


def test_a_site_whose_last_dry_run_is_rejected_does_not_ask_for_one_ticket_after_another(fleet: Fleet) -> None:
    checks = []

    def admit(pod: dict[str, Any]) -> None:
        if pod["metadata"]["name"].endswith("-check"):
            checks.append(pod)
            if len(checks) > 1:
                raise ForbiddenError("a policy")

    fleet.manager.client.admit = admit
    fleet.ship("v2")
    fleet.pass_time(20)
    assert (fleet.serving(), fleet.site(0)["reason"]) == ({0: "v1"}, "WorkerRejected")
    assert len(checks) < 10


def test_the_way_back_gives_up_the_cache_of_the_node_if_a_policy_has_forbidden_it_since(learning: Fleet) -> None:
    def admit(pod: dict[str, Any]) -> None:
        if uses_node_cache(pod["spec"]):
            raise ForbiddenError("a policy")

    edit_inference(learning, **CRASH)
    learning.until(lambda: not learning.serving())
    learning.manager.client.admit = admit
    learning.pass_time(60)
    assert learning.serving() == {0: "v1"}


def test_the_way_back_does_not_need_the_secret_of_the_old_model(fleet: Fleet) -> None:
    fleet.cluster.create(make.secret("keys", **{"s3-endpoint": "store"}))
    fleet.cluster.patch(world.MODEL, "little", {"spec": {"url": "s3://bucket/v2", "credentialName": "keys"}})
    fleet.pass_time(30)
    variables = fleet.workers()["edge-0"]["spec"]["initContainers"][0]["env"]
    assert [each["valueFrom"]["secretKeyRef"].get("optional") for each in variables if "valueFrom" in each] == [
        True
    ] * 2


@pytest.mark.parametrize("node", ["edge-0", "edge-1"], ids=["a twin", "a move"])
def test_an_edited_camera_worker_is_protected_unless_the_list_has_moved_up(node: str) -> None:
    fleet, kind = Fleet(0), (world.SEDNA, "ObjectTrackingService")
    spec = make.spec_of(kind[1]) | {"trackingWorkers": [{"template": make.template(node="edge-0")}] * 2}
    fleet.cluster.create(
        {"apiVersion": kind[0], "kind": kind[1], "metadata": {"name": "a", "namespace": "ns"}, "spec": spec}
    )
    fleet.pass_time(20)
    before = {pod["metadata"]["uid"] for pod in fleet.cluster.all(world.POD)}
    edited = make.template(node=node, containers=[make.container(image="worker:missing")])
    fleet.cluster.patch(kind, "a", {"spec": {"trackingWorkers": [spec["trackingWorkers"][0], {"template": edited}]}})
    fleet.pass_time(20)
    assert before < {pod["metadata"]["uid"] for pod in fleet.cluster.all(world.POD)}


@pytest.mark.parametrize("trouble", ["offline", "faulty"])
@pytest.mark.parametrize(
    ("before", "after"),
    [([0, 1, 2], [1, 2]), ([0, 1], [1]), ([0], [1, 0])],
    ids=["removed", "only one left", "inserted"],
)
def test_no_worker_of_another_camera_stands_in_when_the_list_shifts(before, after, trouble: str) -> None:
    fleet, kind = Fleet(0), (world.SEDNA, "ObjectTrackingService")

    def workers(cameras: list[int]) -> dict[str, Any]:
        templates = [make.template(node=f"edge-{n}", containers=[make.container(args=[str(n)])]) for n in cameras]
        return {"trackingWorkers": [{"template": template} for template in templates]}

    spec = make.spec_of(kind[1]) | workers(before)
    fleet.cluster.create(
        {"apiVersion": kind[0], "kind": kind[1], "metadata": {"name": "a", "namespace": "ns"}, "spec": spec}
    )
    fleet.pass_time(100)
    (fleet.cluster.offline if trouble == "offline" else fleet.faulty).add("edge-1")
    fleet.cluster.patch(kind, "a", {"spec": workers(after)})
    fleet.pass_time(900)
    tracking = [each for each in fleet.cluster.all(world.DEPLOYMENT) if "tracking" in each["metadata"]["name"]]
    cameras = [int(each["spec"]["template"]["spec"]["containers"][0]["args"][0]) for each in tracking]
    assert sorted(cameras) == sorted(after)


def test_a_deployment_whose_status_never_stops_changing_goes_back_too(fleet: Fleet) -> None:
    counter = itertools.count(1)

    def change_the_status(verb: str, kind: world.Kind, key: object) -> None:
        if (verb, kind) == ("patch", world.DEPLOYMENT):
            fleet.cluster.patch(kind, EDGE, {"status": {"collisionCount": next(counter)}}, subresource="status")

    fleet.edit_site(0, **CRASH)
    fleet.until(lambda: fleet.site(0).get("failed"))
    fleet.manager.fault = change_the_status
    fleet.until(lambda: fleet.serving() or next(counter) > 500)
    assert fleet.serving() == {0: "v1"}


def test_the_status_names_a_missing_host_path_although_only_an_event_reports_it(fleet: Fleet) -> None:
    fleet.cluster.offline.add("edge-0")
    fleet.cluster.patch(world.MODEL, "little", {"spec": {"url": "/typo/m.pb"}})
    fleet.pass_time(1)
    metadata = download_pods(fleet)[0]["metadata"]
    accepted = {"startTime": "2001-09-09T01:46:40Z", "containerStatuses": [waiting("ContainerCreating")]}
    fleet.cluster.patch(world.POD, metadata["name"], {"status": accepted}, subresource="status")
    event = {"type": "Warning", "reason": "FailedMount", "message": "/typo is not a directory"}
    about = {"kind": "Pod", "namespace": "ns", "name": metadata["name"], "uid": metadata["uid"]}
    name = {"name": "mount", "namespace": "ns"}
    fleet.cluster.create({"apiVersion": "v1", "kind": "Event", "metadata": name, "involvedObject": about, **event})
    fleet.pass_time(20)
    assert (fleet.serving(), fleet.site(0)["reason"]) == ({0: "v1"}, "FailedMount")
    assert "/typo is not a directory" in fleet.condition("RolledOut")["message"]


def test_a_learning_job_takes_back_its_orphaned_inference_pod(learning: Fleet) -> None:
    before, (job,) = uid(learning), learning.cluster.all(LEARNING)
    learning.cluster.delete(LEARNING, "a", propagation="Orphan")
    learning.pass_time(5)
    again = learning.cluster.create({**job, "metadata": {"name": "a", "namespace": "ns"}})
    learning.pass_time(60)
    assert (uid(learning), learning.workers()["edge-0"]["metadata"]["ownerReferences"][0]["uid"]) == (before, again.uid)
