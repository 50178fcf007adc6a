"""A record that cannot be read pauses the objects that depend on it, until a user discards the record."""

import json
import re
from collections.abc import Callable
from typing import Any

import pytest

from pysedna.sedna.jobs.rollouts.records import STATE, TEMPLATE
from tests.sedna.jobs import world
from tests.sedna.jobs.learning_scene import NewScene
from tests.sedna.jobs.recording_sink import RecordingSink
from tests.sedna.jobs.rollouts.fleet import PAUSED, REVISION, SETUPS, Fleet, models
from tests.sedna.jobs.rollouts.test_restores import restore

SITE, MODEL = "site-0-edge-", "little-rollout-"
DAMAGES: dict[str, Callable[[Any], dict[str, str | None]]] = {
    "no JSON": lambda state: {STATE: "{"},
    "no state": lambda state: {STATE: None},
    "another shape": lambda state: {STATE: json.dumps({"v2": state})},
    "a new field": lambda state: {STATE: json.dumps({**state, "canary": True})},
    "a new inner field": lambda state: {STATE: json.dumps({**state, "version": {**state["version"], "digest": "1"}})},
    "template": lambda state: {TEMPLATE: '{"spec":' + "[" * 100_000},
}


def record(cluster: world.Cluster, prefix: str) -> dict[str, Any]:
    (found,) = (each["metadata"] for each in cluster.all(REVISION) if each["metadata"]["name"].startswith(prefix))
    return dict(found)


def damage(cluster: world.Cluster, prefix: str, how: str = "another shape") -> dict[str, Any]:
    stored = record(cluster, prefix)
    annotations = DAMAGES[how](json.loads(stored["annotations"][STATE]))
    cluster.patch(REVISION, stored["name"], {"metadata": {"annotations": annotations}})
    return record(cluster, prefix)


def ready(cluster: world.Cluster, kind: world.Kind, name: str) -> dict[str, Any]:
    return next(each for each in (cluster.find(kind, name) or {})["status"]["conditions"] if each["type"] == "Ready")


def discard(cluster: world.Cluster, kind: world.Kind, name: str) -> None:
    """Do what the command in an object's condition Ready does."""
    condition = ready(cluster, kind, name)
    assert (condition["status"], condition["reason"]) == ("False", "RecordUnreadable")
    (names,) = re.findall(r"`kubectl delete controllerrevision (.+) -n ns`", condition["message"])
    for each in names.split():
        cluster.delete(REVISION, each)


@pytest.mark.parametrize(
    ("prefix", "how"),
    [(prefix, how) for prefix in (SITE, MODEL) for how in DAMAGES if how != "template" or prefix == SITE],
)
def test_an_unreadable_record_is_kept_and_pauses_its_job_until_it_is_discarded(prefix: str, how: str) -> None:
    fleet = Fleet(1)
    damaged, pods = damage(fleet.cluster, prefix, how), fleet.cluster.all(world.POD)
    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(60)
    assert (record(fleet.cluster, prefix), fleet.cluster.all(world.POD)) == (damaged, pods)
    assert fleet.site(0)["observedGeneration"] == 1
    assert any(each.reason == "RecordUnreadable" and damaged["name"] in each.message for each in fleet.recorder.events)

    discard(fleet.cluster, world.JI, "site-0")
    fleet.pass_time(60)
    assert "worker:2" in str(fleet.workers())
    assert (ready(fleet.cluster, world.JI, "site-0")["status"], fleet.rollout()) == ("True", "1/1 Complete")
    assert not fleet.manager.errors


def test_a_pause_does_not_overwrite_an_unreadable_record() -> None:
    fleet = Fleet(1)
    damaged = damage(fleet.cluster, SITE, "template")
    fleet.annotate(world.JI, "site-0", PAUSED, "true")
    fleet.pass_time(30)
    assert record(fleet.cluster, SITE) == damaged


def test_the_rollouts_of_both_models_go_on_without_a_job_whose_record_is_unreadable(fleet: Fleet) -> None:
    damage(fleet.cluster, SITE)
    fleet.ship("v2")
    fleet.cluster.patch(world.MODEL, "model", {"spec": {"url": "/models/2.pb"}})
    fleet.pass_time(90)
    assert models(fleet) == ["v1", "v2", "v2"]
    assert fleet.status(world.MODEL, "model")["rollout"]["phase"] == "Complete"


def test_a_site_with_an_unreadable_record_keeps_its_place_in_the_wave(fleet: Fleet) -> None:
    fleet.ship("hang")
    fleet.until(lambda: "hang" in str(fleet.workers()))
    damage(fleet.cluster, SITE)
    fleet.pass_time(60)
    assert (models(fleet), ready(fleet.cluster, world.MODEL, "little")["reason"]) == (
        [None, "v1", "v1"],
        "RecordUnreadable",
    )


def test_a_site_with_an_unreadable_record_keeps_the_halt_that_it_has_caused(fleet: Fleet) -> None:
    fleet.edit_site(0, image="crash:1")
    fleet.pass_time(40)
    damage(fleet.cluster, SITE)
    fleet.edit_site(1, image="crash:1")
    fleet.until(lambda: "crash" in str(fleet.workers()), 60, must_happen=False)
    assert "crash" not in str(fleet.workers())


@pytest.mark.parametrize("prefix", [SITE, MODEL])
def test_discarding_one_record_of_a_halted_rollout_restarts_no_worker(halted: Fleet, prefix: str) -> None:
    workers = halted.workers()
    damage(halted.cluster, prefix)
    halted.pass_time(30)
    discard(halted.cluster, world.MODEL, "little")
    halted.pass_time(60)
    assert (halted.workers(), halted.rollout()) == (workers, "0/3 Halted")


def test_a_rollout_goes_on_once_its_record_can_be_read_again(fleet: Fleet) -> None:
    fleet.ship("v2")
    fleet.until(lambda: models(fleet) == ["v2", "v1", "v1"])
    intact, first = record(fleet.cluster, MODEL), fleet.workers()["edge-0"]
    damage(fleet.cluster, MODEL)
    fleet.pass_time(60)
    fleet.annotate(REVISION, intact["name"], STATE, intact["annotations"][STATE])
    fleet.pass_time(90)
    assert (fleet.rollout(), fleet.workers()["edge-0"], fleet.fewest) == ("3/3 Complete", first, 2)


def test_a_job_with_an_unreadable_record_can_be_deleted_and_created_again() -> None:
    fleet = Fleet(1)
    damage(fleet.cluster, SITE)
    fleet.pass_time(5)
    fleet.cluster.delete(world.JI, "site-0", propagation="Foreground")
    fleet.until(lambda: not fleet.cluster.all(world.JI) and not fleet.cluster.all(world.POD), 60)
    fleet.add_site(0)
    fleet.until(lambda: models(fleet) == ["v1"], 60)


def test_a_restored_job_finds_its_unreadable_record_before_it_starts_a_worker() -> None:
    lost, fleet = Fleet(1), Fleet(0)
    damage(lost.cluster, SITE)
    for kind in (REVISION, world.JI):
        restore(fleet, [each for each in lost.cluster.all(kind) if each["metadata"]["name"].startswith("site-0")])
    fleet.add_site(1)
    fleet.pass_time(30)
    assert fleet.serving() == {1: "v1"}
    discard(fleet.cluster, world.JI, "site-0")
    fleet.until(lambda: models(fleet) == ["v1", "v1"], 60)


def test_a_job_with_an_unreadable_record_is_still_sent_to_its_node() -> None:
    fleet, sink = Fleet(1), RecordingSink()
    damage(fleet.cluster, SITE)
    fleet.manager = world.HandManager(fleet.cluster, SETUPS, recorder=fleet.recorder, sink=sink)
    fleet.pass_time(5)
    assert [[*nodes] for nodes in sink.claims.values()] == [["edge-0"]]


def test_a_learning_job_goes_on_with_its_rounds_after_its_record_is_discarded(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.references()
    scene.samples(10)
    scene.create()
    scene.until(lambda: scene.rounds() == 1)
    scene.pass_time(60)
    pods = scene.pods()
    damage(scene.cluster, "a-inference-")
    scene.samples(10)
    scene.pass_time(60)
    assert (scene.pods(), scene.rounds()) == (pods, 1)
    discard(scene.cluster, scene.kind, "a")
    scene.until(lambda: scene.rounds() == 2)
