"""Objects that come back with new UIDs take back their workers and their records."""

from __future__ import annotations

import json
from typing import Any

import pytest

from informers import Object
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.rollouts import waves
from pysedna.sedna.jobs.rollouts.records import STATE, Failure, Site, Ticket
from pysedna.sedna.status.observe import job_of
from pysedna.sedna.status.sites import rollouts_of
from tests.sedna.jobs import world
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene
from tests.sedna.jobs.rollouts.fleet import REVISION, Fleet, models
from tests.sedna.status.fleets import NEW


def restore(fleet: Fleet, backup: list[dict[str, Any]]) -> None:
    for obj in backup:
        kept = {name: obj["metadata"].get(name) for name in ("name", "namespace", "labels", "annotations")}
        fleet.cluster.create({**obj, "metadata": kept, "status": {}})


@pytest.mark.parametrize("propagation", ["Orphan", "Background"])
def test_a_service_takes_back_only_orphaned_workers_and_can_still_go_back(propagation: str) -> None:
    fleet = Fleet(1)
    before, backup = fleet.workers(), fleet.cluster.all(world.JI)
    fleet.cluster.delete(world.JI, "site-0", propagation=propagation)
    fleet.until(lambda: not fleet.cluster.all(world.JI))
    restore(fleet, backup)
    fleet.pass_time(20)
    assert (fleet.workers() == before, fleet.site(0)["active"]) == (propagation == "Orphan", 2)
    (service,), pods = (map(Object.from_dict, fleet.cluster.all(kind)) for kind in (world.JI, world.POD))
    assert len(job_of(service, pods, {}, 0).workers) == 2
    fleet.ship("crash")
    fleet.pass_time(40)
    assert (models(fleet), fleet.rollout()) == (["v1"], "0/1 Halted")


@pytest.mark.parametrize("children", [[REVISION, world.DEPLOYMENT, world.SERVICE], [REVISION]], ids=["all", "records"])
@pytest.mark.parametrize("edit", ["Model", "services"])
def test_a_restored_halt_stays_a_halt(edit: str, children: list[world.Kind]) -> None:
    lost, fleet = Fleet(2), Fleet(0)
    if edit == "Model":
        lost.ship("crash")
    for index in range(2) if edit == "services" else ():
        lost.edit_site(index, image="crash:1")
    lost.pass_time(40)
    for name in ("little", "model"):
        fleet.cluster.delete(world.MODEL, name)
    for kind in (*children, world.JI, world.MODEL):
        restore(fleet, lost.cluster.all(kind))
        for _ in range(3):  # no kubelet runs yet, so no worker is ready
            fleet.manager.pull_all()
            fleet.manager.run_due(within=1)
    fleet.until(lambda: "crash" in str(fleet.workers()), 100, must_happen=False)
    assert (models(fleet), fleet.rollout()) == (["v1"] * 2, "0/2 Halted")


def upgrade(fleet: Fleet, *, drop_ticket: bool = False) -> None:
    """Restart the manager with records that have other names and fewer fields, as another release would leave them."""
    for stored in fleet.cluster.all(REVISION):
        metadata = {name: stored["metadata"][name] for name in ("namespace", "labels", "ownerReferences")}
        name, annotations = stored["metadata"]["name"], stored["metadata"]["annotations"]
        state = {
            key: value for key, value in json.loads(annotations[STATE]).items() if key not in ("namespace", "stage")
        }
        if failure := state.get("failure"):
            state["failure"] = {key: failure[key] for key in ("specHash", "cause")}
            state["failure"]["ticket"] = None if drop_ticket else failure["ticket"]
        state["tickets"] = {f"{key[:-8]}00000000": ticket for key, ticket in state.get("tickets", {}).items()}
        if state.get("halt"):
            state["halt"] = "unreadable"
        metadata |= {"name": f"{name[:-8]}00000000", "annotations": {**annotations, STATE: json.dumps(state)}}
        fleet.cluster.delete(REVISION, name)
        fleet.cluster.create({**stored, "metadata": metadata})
    fleet.manager.restart()


def test_an_upgrade_of_the_manager_at_a_halt_restarts_no_worker(halted: Fleet) -> None:
    before = halted.workers()
    upgrade(halted)
    halted.pass_time(40)
    assert (halted.workers(), halted.rollout()) == (before, "0/3 Halted")
    revisions, all_models = ([*map(Object.from_dict, halted.cluster.all(kind))] for kind in (REVISION, world.MODEL))
    assert [each.model for each in rollouts_of(revisions, all_models) if each.halt] == ["little"]


def test_an_upgrade_of_the_manager_does_not_repeat_the_failed_edit_of_a_service() -> None:
    fleet = Fleet(1)
    fleet.edit_site(0, image="crash:1")
    fleet.pass_time(40)
    before = fleet.workers()
    upgrade(fleet, drop_ticket=True)
    fleet.pass_time(40)
    assert fleet.workers() == before


def test_a_site_keeps_its_place_and_its_way_back_if_the_manager_is_upgraded_during_its_trial() -> None:
    fleet = Fleet(2)
    fleet.ship("crash")
    fleet.until(lambda: "crash" in str(fleet.workers()))
    upgrade(fleet)
    fleet.pass_time(60)
    assert (models(fleet), fleet.fewest, fleet.rollout()) == (["v1"] * 2, 1, "0/2 Halted")


@pytest.mark.parametrize("attempts", [("0000000a", "0000000b"), ("0000000b", "0000000a")])
def test_an_earlier_retry_does_not_lift_the_halt_of_a_model_that_has_lost_its_record(attempts: tuple[str, ...]) -> None:
    sites, rollout = {}, None
    for name, attempt in zip("ab", attempts, strict=True):
        failure = Failure(spec_hash="new", cause="", ticket=Ticket(number=1, version=NEW.id, attempt=attempt))
        sites[name] = Site(kind=world.JI[1], name=name, worker="edge", failure=failure, answered=1)
    for now in range(2):
        resume = waves.read_resume({waves.RESUME: "0000000a"}, rollout, sites)
        assert not isinstance(resume, Problem)
        rollout = waves.decide(rollout, NEW, sites, limit=1, resume=resume, now=now)
        assert rollout.halt is not None


def test_a_service_does_not_take_workers_that_were_made_for_another_namespace() -> None:
    lost, fleet = Fleet(1), Fleet(0)
    for kind in (REVISION, world.DEPLOYMENT, world.JI):
        of_site = [obj for obj in lost.cluster.all(kind) if obj["metadata"]["name"].startswith("site")]
        restore(fleet, json.loads(json.dumps(of_site).replace("ns/site", "production/site")))
    fleet.pass_time(20)
    assert fleet.site(0)["active"] == 0
    assert not any(each["metadata"].get("ownerReferences") for each in fleet.cluster.all(world.DEPLOYMENT))


def test_a_job_that_comes_back_with_another_spec_replaces_its_orphaned_workers(running: FederatedScene) -> None:
    cluster = running.cluster
    (job,), orphans = cluster.all(world.FL), {pod["metadata"]["uid"] for pod in running.pods().values()}
    cluster.delete(world.FL, "defects", propagation="Orphan")
    running.settle()
    cluster.create({**job, "metadata": {"name": "defects", "namespace": "ns"}})
    running.edit("64")
    running.settle()
    assert sorted(name for name, pod in running.pods().items() if pod["metadata"]["uid"] not in orphans) == NAMES
