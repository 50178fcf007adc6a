"""A manager that starts on the objects of an earlier version goes on where that version has stopped.

Never edit a sample. If a format changes, add a folder with samples that the new code has written.
"""

import json
import os
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from pysedna.sedna.edge import Key
from pysedna.sedna.edge.claims import Claims
from pysedna.sedna.edge.ledger import Ledger
from pysedna.sedna.edge.node import Send
from pysedna.sedna.jobs import incremental_learning
from pysedna.sedna.jobs.reconcile.controller import add_job_controller
from pysedna.testing import FakeClient
from tests.sedna.jobs import node_files, world
from tests.sedna.jobs.kinds import JOB_KINDS
from tests.sedna.jobs.learning_scene import LearningScene
from tests.sedna.jobs.rollouts.fleet import PAUSED, Fleet, crash, models

SAMPLES = Path(__file__).parent / "samples"
UPGRADE_TIME = 1e9 + 35  # the Unix time shortly after the sample of a rollout was taken
ORIGINAL, COPY = "/output/train/1/model.pb", "/models/deployed.pb"
type Start = Callable[[str], Fleet]


def sample(name: str) -> list[dict[str, Any]]:
    (path,) = SAMPLES.glob(f"*/sedna/{name}.json")
    return json.loads(path.read_text())


@pytest.fixture
def start(monkeypatch: pytest.MonkeyPatch) -> Start:
    """start(name) -> a cluster with the objects of a sample, and a manager that has not reconciled anything yet."""

    def start(name: str) -> Fleet:
        fleet, objects = Fleet(0), sample(name)
        kinds = [JOB_KINDS[kind] for kind in dict.fromkeys(each["kind"] for each in objects) if kind in JOB_KINDS]
        fleet.cluster = world.Cluster(objects=objects)
        setups = [partial(add_job_controller, kind=kind) for kind in kinds]
        fleet.manager = world.HandManager(fleet.cluster, setups, recorder=fleet.recorder)
        fleet.fewest = len(fleet.serving()) if name in ("rollout", "halted") else 0
        monkeypatch.setattr(time, "time", lambda: UPGRADE_TIME + fleet.manager.clock.now())
        return fleet

    return start


def children(cluster: world.Cluster) -> dict[str, Any]:
    """Return the spec of each child by its UID."""
    kinds = (world.POD, world.DEPLOYMENT, world.SERVICE)
    return {each["metadata"]["uid"]: each["spec"] for kind in kinds for each in cluster.all(kind)}


def run(fleet: Fleet, seconds: float) -> None:
    world.pass_time(fleet.cluster, fleet.manager, seconds)
    assert not fleet.manager.errors


@pytest.mark.parametrize(
    "name", ["kinds", "halted", "learning", "adopted-job", "adopted-service", "successes", "paused"]
)
def test_no_child_is_created_changed_or_deleted(start: Start, name: str) -> None:
    fleet = start(name)
    before = children(fleet.cluster)
    run(fleet, 60)
    assert fleet.manager.reconciles
    assert children(fleet.cluster) == before
    assert "RecordUnreadable" not in str(fleet.recorder.events)


def test_a_finished_job_stays_finished_without_its_pod(start: Start) -> None:
    fleet = start("kinds")
    run(fleet, 60)
    assert fleet.status((world.SEDNA, "ReidJob"), "reidjob")["phase"] == "Succeeded"
    assert fleet.cluster.find(world.POD, "reidjob-reid-0") is None


def test_jobs_complete_without_the_pods_of_their_recorded_workers(start: Start) -> None:
    fleet = start("successes")
    for pod in fleet.cluster.all(world.POD):
        fleet.cluster.set_phase(pod["metadata"]["name"], "Succeeded")
    run(fleet, 60)
    statuses = [fleet.status((world.SEDNA, "ReidJob"), "reid"), fleet.status(world.FL, "defects")]
    assert [(status["phase"], status["succeeded"]) for status in statuses] == [("Succeeded", 4), ("Succeeded", 3)]


def test_a_worker_that_has_succeeded_before_the_upgrade_does_not_run_again(start: Start) -> None:
    fleet = start("kinds")
    fleet.cluster.set_phase("federat-train-0", "Succeeded")  # the manager has not reconciled anything yet
    run(fleet, 60)
    fleet.cluster.delete(world.POD, "federat-train-0")
    run(fleet, 60)
    assert fleet.cluster.find(world.POD, "federat-train-0") is None


@pytest.mark.parametrize("only_record", ["status", "annotation"])
def test_a_replaced_trainer_gets_the_dataset_with_which_its_job_has_started(start: Start, only_record: str) -> None:
    fleet = start("kinds")
    fleet.cluster.patch(world.DATASET, "data-0", {"spec": {"url": "/data/edited.csv"}})
    fleet.cluster.stop_pod("federat-train-0")
    if only_record == "status":
        fleet.cluster.stop_pod("federat-aggregation-0")
    else:
        fleet.cluster.patch(world.FL, "federat", {"status": {"inputs": None}}, subresource="status")
    run(fleet, 60)
    assert "/data/d.csv" in str((fleet.cluster.find(world.POD, "federat-train-0") or {})["spec"])


def test_a_rollout_goes_on_from_the_same_place(start: Start) -> None:
    fleet = start("rollout")
    before = fleet.workers()
    fleet.pass_time(3)
    assert (models(fleet), fleet.rollout()) == (["v2", "v2", "v1"], "1/3 Running")  # site-1 is still on trial
    fleet.pass_time(20)
    assert (models(fleet), fleet.rollout(), fleet.fewest) == (["v2"] * 3, "3/3 Complete", 2)
    assert [node for node, pod in fleet.workers().items() if pod != before[node]] == ["edge-2"]


def test_a_site_on_trial_goes_back_to_its_saved_template(start: Start) -> None:
    fleet = start("rollout")
    crash(fleet, 1)
    fleet.until(lambda: fleet.rollout() == "1/3 Halted", 60)
    fleet.pass_time(30)
    assert (models(fleet), fleet.site(1)["reason"]) == (["v2", "v1", "v1"], "RolledBack")


def test_a_halt_lasts_until_a_user_runs_the_command_that_the_earlier_version_has_shown(start: Start) -> None:
    fleet = start("halted")
    shown = fleet.condition("RolledOut")["message"].split("`")[-2].split()[-1]
    fleet.pass_time(60)
    assert (models(fleet), fleet.rollout(), fleet.fewest) == (["v1", "v1"], "0/2 Halted", 2)
    fleet.annotate(world.MODEL, "little", *shown.split("=", 1))
    fleet.until(lambda: "crash" in str(fleet.workers().get("edge-1")), 60)


def test_a_paused_site_still_counts_as_serving_and_is_updated_after_its_pause(start: Start) -> None:
    fleet = start("paused")
    fleet.pass_time(20)
    assert "2 serving" in fleet.condition("RolledOut")["message"]
    fleet.annotate(world.JI, "site-0", PAUSED, None)
    fleet.ship("v2")
    fleet.until(lambda: models(fleet) == ["v2", "v2"], 200)


def test_a_held_deployment_gets_its_replicas_back(start: Start) -> None:
    fleet = start("held")
    assert fleet.cluster.all(world.DEPLOYMENT)[0]["spec"]["replicas"] == 2
    run(fleet, 60)
    assert fleet.cluster.all(world.DEPLOYMENT)[0]["spec"]["replicas"] == 3


def test_a_deployment_lists_its_lost_pod_until_that_pod_is_gone(start: Start) -> None:
    fleet = start("lost-pods")
    fleet.cluster.offline.add("edge-0")

    def lost() -> list[str | None]:
        return [each.annotations.get("sedna.io/lost-pods") for each in fleet.cluster.api.stored(*world.DEPLOYMENT)]

    before = children(fleet.cluster), lost()
    run(fleet, 60)  # a new manager waits for the pod's grace period again
    assert (children(fleet.cluster), lost()) == before
    fleet.cluster.offline.clear()
    run(fleet, 60)
    assert lost() == [None, None]


def test_a_learning_job_finishes_its_round_and_its_objects_keep_their_identity_on_the_node(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    scene, ledger = LearningScene(monkeypatch.setattr), Ledger(FakeClient(*sample("ledger")), "sedna").load()
    scene.cluster, scene.ledger = world.Cluster(objects=sample("learning")), dict(ledger)
    scene.manager = world.HandManager(scene.cluster, [incremental_learning.setup], recorder=scene.recorder)
    scene.samples(20)
    scene.restart_manager()
    assert (scene.state(), scene.rounds()) == ("Train/Running", 1)
    trainer = scene.pods()["a-train-0"]["metadata"]["uid"]
    scene.until(lambda: scene.state() == "Eval/Running", 100)
    assert scene.pods()["a-train-0"]["metadata"]["uid"] == trainer
    assert "/output/train/2/model.pb" in scene.environment("a-eval-0")["MODEL_URLS"]
    scene.until(lambda: scene.rounds() == 2, 100)
    assert scene.ledger == ledger


@pytest.fixture
def deployed(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> LearningScene:
    """A job whose recorded deployment has left a damaged copy, and a manager that has not started yet."""
    scene = LearningScene(monkeypatch.setattr)
    scene.cluster = world.Cluster(objects=sample("deployed-original"))
    scene.manager = world.HandManager(scene.cluster, [incremental_learning.setup], recorder=scene.recorder)
    scene.disk = tmp_path
    node_files.deploy(tmp_path, ORIGINAL, COPY)
    return scene


def start_worker(scene: LearningScene) -> None:
    scene.restart_manager()
    scene.until(lambda: "a-inference-0" in scene.pods(), 60)
    assert scene.state() == "Train/Waiting"


def test_the_deployment_that_an_earlier_manager_has_recorded_is_repaired_before_a_new_worker_starts(
    deployed: LearningScene, tmp_path: Path
) -> None:
    start_worker(deployed)
    assert (tmp_path / COPY.lstrip("/")).read_bytes() == node_files.TRAINED


def test_a_file_that_a_user_has_put_in_the_place_of_an_earlier_deployment_is_left_alone(
    deployed: LearningScene, tmp_path: Path
) -> None:
    copy = node_files.write(tmp_path, COPY, node_files.OLD)
    start_worker(deployed)
    assert copy.read_bytes() == node_files.OLD


def test_a_trained_file_that_is_being_written_again_does_not_cut_the_copy(
    deployed: LearningScene, tmp_path: Path
) -> None:
    copy = node_files.write(tmp_path, COPY, node_files.TRAINED)
    os.utime(node_files.write(tmp_path, ORIGINAL, node_files.TRAINED[:5]), (0, copy.stat().st_mtime + 60))
    start_worker(deployed)
    assert copy.read_bytes() == node_files.TRAINED


def test_a_file_to_which_a_user_has_pointed_the_model_is_left_alone(deployed: LearningScene, tmp_path: Path) -> None:
    mine = node_files.write(tmp_path, "/models/mine.pb", node_files.DAMAGED)
    deployed.cluster.patch(world.MODEL, "model", {"spec": {"url": "/models/mine.pb"}})
    start_worker(deployed)
    assert mine.read_bytes() == node_files.DAMAGED


def test_a_deployment_that_an_earlier_manager_has_left_unconfirmed_is_checked(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    scene = LearningScene(monkeypatch.setattr)
    scene.cluster = world.Cluster(objects=sample("unconfirmed-deployment"))
    scene.manager = world.HandManager(scene.cluster, [incremental_learning.setup], recorder=scene.recorder)
    scene.disk, worker = tmp_path, scene.pods()["a-inference-0"]["metadata"]["uid"]
    scene.restart_manager()
    scene.until(lambda: scene.state() == "Deploy/Failed", 60)
    scene.pass_time(5)
    assert scene.pods()["a-inference-0"]["metadata"]["uid"] == worker


def test_the_objects_in_a_ledger_are_deleted_from_their_node_if_the_cluster_no_longer_has_them() -> None:
    claims, deleted = Claims(), []
    claims.restore(Ledger(FakeClient(*sample("ledger")), "sedna").load(), [])
    claims.connect("edge-0", 0)
    for now in range(20):
        if isinstance(step := claims.next("edge-0", now), Send):
            deleted += [step.key] if step.operation == "delete" else []
            claims.acknowledge("edge-0", now)
    names = [("dataset", "samples"), ("incrementallearningjob", "a"), ("model", "little"), ("model", "model")]
    assert sorted(deleted) == [Key(kind, "ns", name) for kind, name in names]


def test_a_node_keeps_its_one_ledger() -> None:
    ledger = Ledger(client := FakeClient(*sample("ledger")), "sedna")
    ledger.save("edge-0", {})
    assert (ledger.load(), len(client.stored("v1", "ConfigMap"))) == ({"edge-0": {}}, 1)
