"""A rollout keeps its promises beside absent, broken and new sites, foreign edits, and kills of the manager."""

import re

import pytest

from pysedna.sedna.jobs.rollouts.waves import MAX_UNAVAILABLE, RESUME
from pysedna.testing.convergence.connection import Crash
from tests.sedna.jobs import make, world
from tests.sedna.jobs.rollouts.fleet import (
    PAUSED,
    REVISION,
    STORE,
    Fleet,
    crash,
    crds_that_drop_our_status,
    models,
    set_ready,
)

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("key", "value", "expected"),
    [
        (MAX_UNAVAILABLE, "0", "expected a number of sites from 1, or a percentage from 1% to 100%, got '0'"),
        (RESUME, "now", "expected the rollout's ID"),
        (RESUME, "deadbeef", "got 'deadbeef'"),
        (RESUME, "{id},skip=site-9", "got 'site-9'"),
    ],
)
def test_an_invalid_annotation_is_reported_and_changes_nothing(
    halted: Fleet, key: str, value: str, expected: str
) -> None:
    attempt = halted.condition("Ready")["message"].split(f"{RESUME}=")[1][:8]
    halted.annotate(world.MODEL, "little", key, value.format(id=attempt))
    halted.pass_time(5)
    assert (halted.condition("Ready")["reason"], halted.rollout()) == ("InvalidAnnotation", "0/3 Halted")
    assert expected in halted.condition("Ready")["message"]


def test_a_rollout_halts_and_resumes_across_restarts_although_the_crds_drop_our_status() -> None:
    fleet = Fleet(3, definitions=[*map(world.accept_any_spec, crds_that_drop_our_status())])
    fleet.ship("v2")
    fleet.until(lambda: models(fleet) == ["v2", "v2", "v1"])
    crash(fleet, 1)
    fleet.pass_time(40)
    fleet.manager.restart()
    fleet.pass_time(60)
    assert models(fleet) == ["v2", "v1", "v1"]
    assert "rollout" not in (fleet.cluster.find(world.MODEL, "little") or {}).get("status", {})

    # Without the Model's conditions, the user finds the command only in an Event.
    messages = " ".join(event.message for event in fleet.recorder.events if event.kind == "Model")
    *_, skip = re.findall(f"skip the site with `kubectl [^`]* {RESUME}=([^`]*)`", messages)
    fleet.annotate(world.MODEL, "little", RESUME, skip)
    fleet.pass_time(60)
    assert (models(fleet), fleet.fewest) == (["v2", "v1", "v2"], 2)


def test_during_a_halt_a_new_worker_gets_the_last_good_model_and_an_edit_waits(halted: Fleet) -> None:
    halted.add_site(3)
    halted.edit_site(1, image="worker:2")
    halted.cluster.delete(world.DEPLOYMENT, "site-2-deployment-edge")
    halted.pass_time(30)
    assert (models(halted), halted.rollout()) == (["v1"] * 4, "0/4 Halted")
    assert halted.workers()["edge-1"]["spec"]["containers"][0]["image"] == "worker:1"


@pytest.mark.parametrize("url", ["crash", "hang"])
def test_a_service_that_started_with_the_bad_model_gets_the_last_good_model_at_the_halt(fleet: Fleet, url: str) -> None:
    fleet.annotate(world.JI, "site-0", "sedna.io/progress-deadline-seconds", "20")
    fleet.ship(url)
    fleet.add_site(3)
    fleet.pass_time(60)
    assert models(fleet) == ["v1"] * 4


@pytest.mark.parametrize("url", ["v2", "crash"])
@pytest.mark.parametrize("absence", ["offline", "paused", "invalid"])
def test_an_absent_site_blocks_nobody_and_follows_the_rollout_when_it_returns(
    fleet: Fleet, absence: str, url: str
) -> None:
    def set_absent(is_absent: bool) -> None:
        if absence.startswith("offline"):
            fleet.cluster.offline = {"edge-0"} if is_absent else set()
        elif absence == "paused":
            fleet.annotate(world.JI, "site-0", PAUSED, "true" if is_absent else None)
        else:
            account = {"serviceAccountName": "pysedna-manager" if is_absent else None}
            fleet.cluster.patch(world.JI, "site-0", {"spec": {"cloudWorker": {"template": {"spec": account}}}})

    set_absent(True)
    fleet.ship(url)
    fleet.pass_time(100)
    others, rollout = ("v2", "2/3 Complete") if url == "v2" else ("v1", "0/3 Halted")
    assert (models(fleet), fleet.rollout()) == (["v1", others, others], rollout)
    set_absent(False)
    fleet.pass_time(60)
    assert (models(fleet), fleet.fewest) == ([others] * 3, 2)


def test_a_broken_site_takes_no_place_and_its_failure_halts_nothing(fleet: Fleet) -> None:
    fleet.add_site(3, containers=[{"name": "worker", "image": "crash"}])
    fleet.pass_time(20)
    fleet.ship("v2")
    fleet.pass_time(700)
    assert (models(fleet), fleet.rollout()) == (["v2", "v2", "v2", None], "3/4 Complete")


def test_a_new_model_repairs_sites_that_are_all_broken(fleet: Fleet) -> None:
    for index in range(3):
        crash(fleet, index)
    fleet.pass_time(1)
    fleet.ship("v2")
    fleet.pass_time(5)
    assert models(fleet) == ["v2"] * 3


@pytest.mark.parametrize("moment", ["the old worker stops", "the new worker seems ready"])
@pytest.mark.parametrize("end", ["returns", "is skipped"])
def test_a_site_that_goes_offline_during_its_replacement_keeps_its_place(fleet: Fleet, moment: str, end: str) -> None:
    fleet.ship("v2")
    if moment == "the old worker stops":
        fleet.until(lambda: "store/v2" in str(fleet.cluster.find(world.DEPLOYMENT, "site-0-deployment-edge")))
    else:
        fleet.until(lambda: models(fleet)[0] == "v2")
        fleet.pass_time(5)
        set_ready(fleet, 0, pod=False, containers=True)
    fleet.cluster.offline.add("edge-0")
    fleet.pass_time(3600)
    assert (models(fleet)[1:], fleet.rollout()) == (["v1", "v1"], "0/3 Running")
    assert "site-0 is offline and keeps its place" in fleet.condition("RolledOut")["message"]
    if end == "returns":
        fleet.cluster.offline.clear()
        set_ready(fleet, 0, pod=True, containers=True)
    else:
        fleet.run_command("skip")
    fleet.pass_time(60)
    assert (models(fleet)[1:], fleet.condition("RolledOut")["status"]) == (["v2", "v2"], "True")


def test_a_crash_after_the_rollout_changes_no_model(fleet: Fleet) -> None:
    fleet.ship("v2")
    fleet.pass_time(60)
    crash(fleet, 0)
    fleet.pass_time(700)
    assert (models(fleet), fleet.rollout()) == ([None, "v2", "v2"], "3/3 Complete")
    assert "2 serving; updated, but not ready: site-0" in fleet.condition("RolledOut")["message"]
    crash(fleet, 1)
    fleet.pass_time(5)
    assert fleet.condition("Ready")["reason"] == "SitesUnavailable"


def test_an_edit_back_does_not_wait_for_the_deadline_of_a_hanging_worker(fleet: Fleet) -> None:
    fleet.ship("hang")
    fleet.pass_time(20)
    fleet.ship("v1")
    fleet.pass_time(20)
    assert (models(fleet), fleet.rollout()) == (["v1"] * 3, "3/3 Complete")


def test_a_deleted_service_frees_its_place_and_leaves_no_record(fleet: Fleet) -> None:
    fleet.ship("hang")
    fleet.pass_time(20)
    fleet.cluster.delete(world.JI, "site-0")
    fleet.until(lambda: models(fleet)[1] is None, 20)
    assert not [each for each in fleet.cluster.all(REVISION) if each["metadata"]["name"].startswith("site-0")]


@pytest.mark.parametrize(("url", "served", "rollout"), [("v2", "v2", "3/3 Complete"), ("crash", "v1", "0/3 Halted")])
def test_the_limit_holds_if_the_manager_is_killed_after_each_record(
    fleet: Fleet, url: str, served: str, rollout: str
) -> None:
    writes, kills = fleet.manager.client.writes, []

    def kill_after_a_record(verb: str, kind: world.Kind, key: object) -> None:
        if writes and writes[-1][1] == REVISION[1]:
            raise Crash

    def restart_until_the_end() -> bool:
        if any(kind == REVISION[1] for _, kind, _ in writes):
            kills.append(writes.clear())
            fleet.manager.restart()
        return fleet.rollout() == rollout and models(fleet) == [served] * 3

    writes.clear()
    fleet.manager.fault = kill_after_a_record
    fleet.ship(url)
    fleet.until(restart_until_the_end)
    assert (fleet.fewest, len(kills) > 5) == (2, True)


@pytest.mark.parametrize(("url", "rollout"), [("hang", "0/4 Running"), ("crash", "0/4 Halted")])
def test_a_model_that_is_created_again_goes_on_where_its_rollout_was(fleet: Fleet, url: str, rollout: str) -> None:
    fleet.ship(url)
    fleet.pass_time(40)
    fleet.cluster.delete(world.MODEL, "little")
    fleet.cluster.create(make.model("little", STORE + url))
    fleet.pass_time(1)
    fleet.add_site(3)
    fleet.pass_time(40)
    assert (models(fleet)[1:3], fleet.rollout()) == (["v1", "v1"], rollout)
    assert models(fleet)[3] == ("v1" if url == "crash" else None)


@pytest.mark.parametrize("propagation", ["Background", "Orphan"])
def test_a_halt_outlasts_a_time_without_the_model(fleet: Fleet, propagation: str) -> None:
    fleet.ship("crash")
    fleet.pass_time(40)
    fleet.fewest = 3
    fleet.cluster.delete(world.MODEL, "little", propagation=propagation)
    fleet.pass_time(5)
    fleet.cluster.create(make.model("little", f"{STORE}crash"))
    fleet.pass_time(40)
    assert (fleet.fewest, fleet.rollout()) == (3, "0/3 Halted")


def test_a_place_is_not_given_away_because_the_cache_lacks_the_record_of_its_site(fleet: Fleet) -> None:
    fleet.ship("hang")
    fleet.pass_time(5)
    record = next(each for each in fleet.cluster.all(REVISION) if each["metadata"]["name"].startswith("site-0-edge"))
    fleet.cluster.delete(REVISION, record["metadata"]["name"])
    fleet.cluster.create({**record, "metadata": {**record["metadata"], "resourceVersion": None, "uid": None}})
    fleet.manager.pull(REVISION, limit=1)
    fleet.manager.run_due(within=1)
    fleet.pass_time(60)
    assert models(fleet) == [None, "v1", "v1"]


@pytest.mark.parametrize("end", ["recovers", "is skipped"])
def test_an_updated_site_that_is_not_ready_counts_against_the_limit(fleet: Fleet, end: str) -> None:
    fleet.ship("v2")
    fleet.until(lambda: models(fleet) == ["v2", "v2", "v1"])
    set_ready(fleet, 0, pod=False, containers=False)
    fleet.pass_time(3600)
    assert (models(fleet), fleet.rollout()) == ([None, "v2", "v1"], "2/3 Running")
    assert "the rollout waits for site-0" in fleet.condition("Ready")["message"]
    if end == "recovers":
        set_ready(fleet, 0, pod=True, containers=True)
    else:
        fleet.run_command("skip=site-0")
    fleet.until(lambda: fleet.rollout() == "3/3 Complete", 30)


def test_a_broken_site_that_stays_unready_does_not_delay_the_end_of_a_rollout(fleet: Fleet) -> None:
    fleet.add_site(3, containers=[{"name": "worker", "image": "hang"}])
    fleet.pass_time(1)
    fleet.ship("v2")
    fleet.until(lambda: fleet.rollout() == "3/4 Complete" and models(fleet)[0] == "v2", 60)


def test_the_last_good_model_is_known_even_if_the_edit_comes_right_after_the_first_start() -> None:
    fleet = Fleet(0)
    fleet.add_site(0)
    fleet.until(fleet.serving)
    fleet.ship("crash")
    fleet.pass_time(40)
    fleet.add_site(1)
    fleet.pass_time(5)
    assert models(fleet) == ["v1", "v1"]


@pytest.mark.parametrize("end", ["skipped", "deleted", "created again"])
def test_a_bad_edit_of_one_site_holds_the_edits_of_its_siblings(fleet: Fleet, end: str) -> None:
    fleet.edit_site(0, args=["crash"])
    fleet.pass_time(40)
    fleet.edit_site(1, image="worker:2")
    fleet.pass_time(40)
    assert fleet.site(1)["reason"] == "RolloutHalted"
    if end == "skipped":
        fleet.run_command("skip")
    else:
        fleet.cluster.delete(world.JI, "site-0")
    if end == "created again":
        fleet.add_site(0)
    fleet.until(lambda: "worker:2" in str(fleet.workers()) and "Complete" in fleet.rollout(), 40)


@pytest.mark.parametrize("field", ["labels", "ownerReferences"])
def test_a_record_gets_back_its_label_and_its_owner(fleet: Fleet, field: str) -> None:
    for record in fleet.cluster.all(REVISION):
        fleet.cluster.patch(REVISION, record["metadata"]["name"], {"metadata": {field: None}})
    fleet.ship("v2")
    fleet.until(lambda: models(fleet) == ["v2"] * 3, 60)
    assert all(field in record["metadata"] for record in fleet.cluster.all(REVISION))


def test_a_site_remembers_its_version_while_the_model_is_missing(fleet: Fleet) -> None:
    fleet.cluster.delete(world.MODEL, "little")
    for index in range(3):
        fleet.edit_site(index, image="worker:2")
    fleet.pass_time(5)
    fleet.cluster.create(make.model("little", f"{STORE}crash"))
    fleet.pass_time(40)
    fleet.add_site(3)
    fleet.pass_time(5)
    assert models(fleet) == ["v1"] * 4


def test_a_restart_does_not_let_a_waiting_site_pass_the_wave_but_a_lasting_outage_does(fleet: Fleet) -> None:
    fleet.ship("hang")
    fleet.pass_time(5)
    crash(fleet, 1)
    set_ready(fleet, 2, pod=False, containers=False)
    for expected in (["edge-0"], ["edge-0", "edge-1"]):
        fleet.pass_time(25)
        assert sorted(node for node, pod in fleet.workers().items() if "store/hang" in str(pod)) == expected


def test_a_restart_during_the_download_does_not_let_a_site_pass_the_wave(fleet: Fleet) -> None:
    fleet.ship("expired")
    fleet.pass_time(5)
    set_ready(fleet, 2, pod=False, containers=False)
    fleet.gone.clear()
    fleet.until(lambda: models(fleet)[:2] == ["expired"] * 2)
    assert "store/v1" in str(fleet.workers()["edge-2"])
