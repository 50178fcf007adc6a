"""An upgrade of the manager restarts no worker, even if the records have an older format."""

from __future__ import annotations

import json

import pytest

from informers import Object
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.rollouts import waves
from pysedna.sedna.jobs.rollouts.records import STATE, Failure, Site, Ticket
from pysedna.sedna.status.sites import rollouts_of
from tests.sedna.jobs import world
from tests.sedna.jobs.rollouts.fleet import REVISION, Fleet, models
from tests.sedna.status.fleets import NEW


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


def test_a_forged_record_in_another_namespace_does_not_hide_a_halt(halted: Fleet) -> None:
    (forged,) = (each for each in halted.cluster.all(REVISION) if each["metadata"]["name"].startswith("little-rollout"))
    forged["metadata"]["namespace"] = "outsider"
    upgrade(halted)
    halted.pass_time(1)
    revisions = [*map(Object.from_dict, [forged, *halted.cluster.all(REVISION)])]
    found = rollouts_of(revisions, map(Object.from_dict, halted.cluster.all(world.MODEL)))
    assert [each.model for each in found if each.halt] == ["little"]
