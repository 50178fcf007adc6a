"""Every kind has the conditions Ready and Stalled, which Helm, Flux, Argo CD and `kubectl wait` read."""

import copy
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from informers import InvalidError
from pysedna.controller import readiness
from pysedna.sedna.api import crds
from pysedna.sedna.edge.reports import status_change
from pysedna.sedna.edge.stages import put, put_report
from pysedna.sedna.jobs import dataset, model
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.reconcile.conditions import StatusChange, conditions_to_store
from pysedna.sedna.jobs.reconcile.readiness import RUNS, Verdict, blocked_by, of_workers
from pysedna.testing import FakeClient, FakeRecorder, reconcile_once
from tests.sedna.jobs import make, world
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene
from tests.sedna.jobs.learning_scene import NewScene
from tests.sedna.jobs.rollouts.fleet import PAUSED, Fleet, crds_that_drop_our_status, waiting

LEARNING = (world.SEDNA, "IncrementalLearningJob")
STALLED = Verdict(False, "InvalidSpec", "edit it", is_stalled=True)


def verdict(cluster: world.Cluster, kind: world.Kind, name: str) -> tuple[str, str]:
    """Return what kstatus concludes, and the reason of the first condition, which must be Ready."""
    obj = cluster.find(kind, name) or {}
    ready = obj["status"]["conditions"][0]
    assert ready["type"] == "Ready"
    return readiness(obj).state, ready["reason"]


@contextmanager
def never_stalled(cluster: world.Cluster, *kinds: world.Kind) -> Iterator[None]:
    """Check that kstatus would not take any version of an object that is stored meanwhile for failed."""
    seen: list[Any] = []
    cluster.server.listeners.append(lambda event: seen.append(event.stored.object))
    yield
    states = [readiness(obj) for obj in seen if (obj["apiVersion"], obj["kind"]) in kinds]
    assert states
    assert [state.message for state in states if state.state == "Failed"] == []


@pytest.mark.parametrize(
    ("problem", "are_running", "ready", "is_stalled"),
    [
        (None, True, True, False),
        (Problem("WaitingForWave", ""), True, True, False),
        (Problem("RolloutHalted", ""), True, True, False),
        (Problem("Downloading", ""), False, False, False),
        (Problem("ModelNotFound", ""), True, False, False),
        (Problem("SecretNotFound", ""), False, False, False),
        (Problem("ImagePullBackOff", ""), False, False, False),
        (Problem("WorkerEvicted", ""), False, False, False),
        (Problem("ServerError", ""), False, False, False),
        (Problem("InvalidSpec", ""), True, False, True),
        (Problem("RolledBack", ""), True, False, True),
        (Problem("ProgressDeadlineExceeded", ""), False, False, True),
        (Problem("CrashLoopBackOff", ""), False, False, True),
        (Problem("CrashLoopBackOff", "", is_outdated=True), False, False, False),
    ],
)
def test_only_a_problem_that_needs_an_edit_stalls(
    problem: Problem | None, are_running: bool, ready: bool, is_stalled: bool
) -> None:
    found = of_workers(problem, are_running=are_running)
    assert (found.ready, found.is_stalled) == (ready, is_stalled)


def test_the_summary_comes_first_and_changes_only_with_the_verdict() -> None:
    log = put([], "Train", "Ready", "t0")
    stored = conditions_to_store(log, StatusChange(conditions=log, verdict=STALLED), "t1")
    assert [f"{each['stage']}/{each['type']}" for each in stored] == ["Summary/Ready", "Summary/Stalled", "Train/Ready"]
    assert conditions_to_store(stored, StatusChange(conditions=stored, verdict=STALLED), "t2") == stored
    assert conditions_to_store(stored, StatusChange(conditions=log), "t2") == stored
    ready, *others = conditions_to_store(stored, StatusChange(conditions=log, verdict=RUNS), "t2")
    assert (ready["status"], others) == ("True", log)


@pytest.mark.parametrize(
    ("reason", "since"),
    [
        ("InvalidSpec", "t2"),
        ("ModelNotFound", "t2"),
        ("CrashLoopBackOff", "t1"),
        ("ProgressDeadlineExceeded", "t1"),
        ("RollbackFailed", "t1"),
        ("RolledBack", "t1"),
    ],
)
def test_a_new_message_resets_the_age_of_a_mistake_but_not_of_a_problem_that_develops(reason: str, since: str) -> None:
    stored: list[Any] = []
    for now in ("t1", "t2"):
        verdict = blocked_by(Problem(reason, f"the message at {now}"))
        stored = conditions_to_store(stored, StatusChange(verdict=verdict), now)
    assert (stored[0]["type"], stored[0]["lastTransitionTime"]) == ("Ready", since)


def test_a_report_neither_changes_nor_forges_the_summary() -> None:
    log = put([], "Train", "Waiting", "t0")
    stored = conditions_to_store([], StatusChange(conditions=log, verdict=STALLED), "t1")
    report = {"phase": "train", "status": "ready", "input": {"dataURL": "/data"}}
    assert (put_report(stored, report, "t2") or [])[:2] == stored[:2]
    assert put_report(stored, {**report, "phase": "summary"}, "t2") is None
    first_round = {"output": {"ownerInfo": {"currentRound": 1}}}
    fields = status_change("FederatedLearningJob", {"conditions": stored[:2]}, first_round, "t2") or {}
    assert fields["conditions"][:2] == stored[:2]


@pytest.mark.parametrize("kind", [definition["spec"]["names"]["kind"] for definition in crds()])
def test_a_new_object_is_in_progress_until_a_manager_has_seen_it(kind: str) -> None:
    manifest = {"apiVersion": world.SEDNA, "kind": kind, "metadata": {"name": "a", "namespace": "ns"}}
    definitions = [each for each in world.DEFINITIONS if each["spec"]["names"]["kind"] == kind]
    assert readiness(world.Cluster(definitions=definitions).create(manifest)).state == "InProgress"


def test_a_job_waits_for_its_model_and_is_ready_while_it_runs_and_afterwards(federated_scene: FederatedScene) -> None:
    scene = federated_scene
    scene.job()
    scene.settle()
    assert verdict(scene.cluster, world.FL, "defects")[0] == "InProgress"
    scene.references()
    scene.settle()
    assert verdict(scene.cluster, world.FL, "defects") == ("Ready", "Running")
    for name in NAMES:
        scene.cluster.set_phase(name, "Succeeded")
    scene.settle()
    assert verdict(scene.cluster, world.FL, "defects") == ("Ready", "Complete")


def test_a_failed_job_stays_stalled_after_an_edit_because_the_edit_has_no_effect(running: FederatedScene) -> None:
    running.cluster.set_phase(NAMES[0], "Failed")
    running.settle()
    running.edit("64")
    running.settle()
    assert verdict(running.cluster, world.FL, "defects") == ("Failed", "workerFailed")


def test_an_edit_ends_the_stall_of_a_job_whose_worker_crashes(running: FederatedScene) -> None:
    crashing = {"status": {"containerStatuses": [waiting("CrashLoopBackOff")]}}
    running.cluster.patch(world.POD, NAMES[1], crashing, subresource="status")
    running.settle()
    assert verdict(running.cluster, world.FL, "defects") == ("Failed", "CrashLoopBackOff")
    with never_stalled(running.cluster, world.FL):
        running.edit("64")
        running.settle()
    assert verdict(running.cluster, world.FL, "defects") == ("Ready", "Running")


@pytest.mark.parametrize(("sites", "reason"), [(0, "CrashLoopBackOff"), (1, "RolledBack")])
def test_an_edit_ends_the_stall_of_a_service(sites: int, reason: str) -> None:
    fleet = Fleet(sites)
    if not sites:
        fleet.add_site(0)
    fleet.edit_site(0, args=["crash"])
    fleet.pass_time(60)
    assert verdict(fleet.cluster, world.JI, "site-0") == ("Failed", reason)
    with never_stalled(fleet.cluster, world.JI):
        fleet.edit_site(0, image="repaired:2")
        fleet.pass_time(60)
    assert verdict(fleet.cluster, world.JI, "site-0") == ("Ready", "Running")


def test_a_paused_service_is_neither_ready_nor_stalled() -> None:
    fleet = Fleet(1)
    fleet.edit_site(0, args=["crash"])
    fleet.pass_time(60)
    fleet.annotate(world.JI, "site-0", PAUSED, "true")
    fleet.pass_time(5)
    assert verdict(fleet.cluster, world.JI, "site-0") == ("InProgress", "Paused")


def test_the_summary_works_with_the_crds_of_sedna() -> None:
    fleet = Fleet(1, definitions=crds_that_drop_our_status())
    fleet.edit_site(0, args=["crash"])
    fleet.pass_time(60)
    assert verdict(fleet.cluster, world.JI, "site-0") == ("Failed", "RolledBack")


@pytest.mark.parametrize("repair", ["v1", "v2"])
def test_a_halt_stalls_the_model_and_the_failed_site_until_the_model_is_edited(repair: str) -> None:
    fleet = Fleet(2)
    objects = [(world.MODEL, "little"), (world.JI, "site-0"), (world.JI, "site-1")]
    fleet.ship("crash")
    fleet.pass_time(40)
    expected = [("Failed", "RolloutHalted"), ("Failed", "RolledBack"), ("Ready", "RolloutHalted")]
    assert [verdict(fleet.cluster, *each) for each in objects] == expected
    fleet.annotate(world.MODEL, "little", "sedna.io/resume", "00000000")  # left over from an earlier rollout
    with never_stalled(fleet.cluster, world.MODEL):
        fleet.ship(repair)
        fleet.pass_time(2)
        assert verdict(fleet.cluster, world.JI, "site-0")[0] != "Failed"
        fleet.pass_time(100)
    assert [verdict(fleet.cluster, *each)[0] for each in objects] == ["Ready"] * 3


@pytest.mark.parametrize("manifest", [make.model("a", "/"), make.dataset("a", "/")], ids=["Model", "Dataset"])
def test_an_edit_ends_the_stall_of_a_model_or_dataset(manifest: dict[str, Any]) -> None:
    cluster, kind = world.Cluster(), (world.SEDNA, manifest["kind"])
    manager = world.HandManager(cluster, [model.setup, dataset.setup], recorder=FakeRecorder())
    cluster.create(manifest)
    world.settle(cluster, manager)
    assert verdict(cluster, kind, "a") == ("Failed", "HostPathForbidden")
    with never_stalled(cluster, kind):
        cluster.patch(kind, "a", {"spec": {"url": "/data/file"}})
        world.settle(cluster, manager)
    assert verdict(cluster, kind, "a") == ("Ready", "Usable")


def test_a_failed_stage_does_not_stall_a_learning_job_because_the_stage_is_retried(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.references()
    scene.create()
    scene.pass_time(30)
    assert verdict(scene.cluster, LEARNING, "a") == ("Ready", "WaitingForSamples")
    scene.samples(1000)
    scene.until(lambda: scene.state() == "Train/Running")
    scene.cluster.set_phase("a-train-0", "Failed")
    scene.until(lambda: scene.state() == "Train/Failed")
    assert verdict(scene.cluster, LEARNING, "a") == ("InProgress", "WorkerFailed")


def test_an_edit_ends_the_stall_of_a_learning_job_whose_inference_worker_crashes() -> None:
    fleet, spec = Fleet(0), make.spec_of(LEARNING[1])
    fleet.cluster.create(make.dataset("samples", "/data/d.txt", format="txt"))
    spec["deploySpec"]["template"] = make.template(node="edge-0", containers=[make.container(args=["crash"])])
    metadata = {"name": "a", "namespace": "ns"}
    fleet.cluster.patch(world.MODEL, "little", {"spec": {"url": "/models/initial.pb"}})
    fleet.cluster.create({"apiVersion": world.SEDNA, "kind": LEARNING[1], "metadata": metadata, "spec": spec})
    fleet.pass_time(60)
    assert verdict(fleet.cluster, LEARNING, "a") == ("Failed", "CrashLoopBackOff")
    with never_stalled(fleet.cluster, LEARNING):
        repaired = make.template(containers=[make.container(image="repaired:2")])
        fleet.cluster.patch(LEARNING, "a", {"spec": {"deploySpec": {"template": repaired}}})
        fleet.pass_time(60)
    assert verdict(fleet.cluster, LEARNING, "a")[0] == "Ready"


@pytest.mark.parametrize(("kind", "manifest"), [(world.MODEL, make.model("a")), (world.DATASET, make.dataset("a"))])
@pytest.mark.parametrize("paused", ["false", "true"])
@pytest.mark.parametrize(
    ("message", "cause"),
    [("a policy denies the request", {}), ('admission webhook "a.io" denied the request', {"field": "status"})],
    ids=["policy", "webhook"],
)
def test_a_denied_status_is_written_later(
    kind: world.Kind, manifest: Any, paused: str, message: str, cause: dict[str, str]
) -> None:
    cluster, denial = world.Cluster(), InvalidError(message, details={"causes": [cause]})
    manager = world.HandManager(cluster, [model.setup, dataset.setup], recorder=FakeRecorder())
    manager.fail_next = denial
    cluster.create(manifest | {"metadata": manifest["metadata"] | {"annotations": {PAUSED: paused}}})
    world.pass_time(cluster, manager, 5)
    assert manager.errors == [denial]
    assert cluster.all(kind)[0]["status"]["conditions"][0]["type"] == "Ready"


def test_a_dataset_is_not_retried_if_its_crd_requires_a_number_of_samples_as_in_sedna() -> None:
    definition = copy.deepcopy(next(each for each in crds() if each["spec"]["names"]["kind"] == "Dataset"))
    schema = {"type": "object", "properties": {"numberOfSamples": {"type": "integer"}}, "required": ["numberOfSamples"]}
    definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["status"] = schema
    client = FakeClient(make.dataset("a"), kinds=[definition])
    reconcile_once(dataset.setup, client, "ns/a")
    assert "status" not in client.stored(*world.DATASET)[0]
