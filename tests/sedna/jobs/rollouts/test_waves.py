"""An edit of a Model reaches its sites in waves, and halts at the first site that has to go back."""

from collections import Counter
from typing import Any

import pytest

from informers import ForbiddenError
from pysedna.sedna.jobs.children.downloads.containers import uses_node_cache
from pysedna.sedna.jobs.children.problems import Problem
from pysedna.sedna.jobs.rollouts.waves import MAX_UNAVAILABLE, read_limit
from tests.sedna.jobs import world
from tests.sedna.jobs.rollouts.fleet import PAUSED, STORE, Fleet, crash, models


@pytest.mark.parametrize(
    ("text", "sites", "limit"),
    [(None, 200, 50), (None, 7, 1), (None, 1, 1), ("10%", 29, 2), ("100%", 3, 3), ("5", 200, 5)],
)
def test_the_limit_is_a_number_or_a_share_that_is_rounded_down(text: str | None, sites: int, limit: int) -> None:
    assert read_limit({} if text is None else {MAX_UNAVAILABLE: text}, sites) == limit


@pytest.mark.parametrize("text", ["", "0", "0%", "101%", "-1", "2.5", "25 %", "all", "1\n", "9" * 400])
def test_any_other_limit_is_a_mistake(text: str) -> None:
    assert isinstance(read_limit({MAX_UNAVAILABLE: text}, 8), Problem)


def test_the_first_wave_is_one_site_and_the_later_waves_keep_the_limit() -> None:
    fleet, waves = Fleet(5), Counter[float]()
    fleet.annotate(world.MODEL, "little", MAX_UNAVAILABLE, "2")
    fleet.ship("v2")
    for count in range(1, 6):
        fleet.until(lambda count=count: models(fleet).count("v2") >= count)
        waves[round(fleet.manager.clock.now() / 10)] += 1
        assert fleet.condition("RolledOut")["status"] == "False"
    fleet.pass_time(20)
    assert ([*waves.values()], fleet.fewest, fleet.rollout()) == ([1, 2, 2], 3, "5/5 Complete")
    assert (fleet.condition("RolledOut")["status"], fleet.condition("RolledOut")["observedGeneration"]) == ("True", 2)
    assert len(fleet.cluster.all(world.POD)) == 10, "no download pod is left"
    assert not [event for event in fleet.recorder.events if "download" in event.message], "routine causes no Events"


def test_a_crashing_model_stops_one_site_for_a_while_and_halts(halted: Fleet) -> None:
    assert (models(halted), halted.fewest, halted.rollout()) == (["v1"] * 3, 2, "0/3 Halted")
    assert [halted.site(index)["reason"] for index in range(3)] == ["RolledBack", "RolloutHalted", "RolloutHalted"]
    assert [halted.site(index)["active"] for index in range(3)] == [2, 2, 2]
    assert halted.status(world.MODEL, "little")["rollout"]["servingSites"] == 3
    reasons = ("RolloutHalted", "Downloading", "WaitingForWave")
    assert [event.kind for event in halted.recorder.events if event.reason in reasons] == ["Model"], (
        "a halt is one Event"
    )
    ready = halted.condition("Ready")
    assert (ready["status"], ready["reason"]) == ("False", "RolloutHalted")
    assert all(
        text in ready["message"]
        for text in ("site-0", "CrashLoopBackOff", f"{STORE}v1", "kubectl annotate model little")
    )


def test_an_expired_url_stops_no_site_and_the_rollout_goes_on_when_the_url_works(fleet: Fleet) -> None:
    fleet.ship("expired")
    fleet.pass_time(700)
    assert (fleet.fewest, fleet.rollout()) == (3, "0/3 Running")
    assert (fleet.condition("Ready")["status"], fleet.condition("Ready")["reason"]) == ("False", "DownloadFailed")
    assert "access is denied" in fleet.condition("RolledOut")["message"]
    fleet.gone.clear()
    fleet.until(lambda: fleet.rollout() == "3/3 Complete")


@pytest.mark.parametrize(("has_cache", "expected"), [(True, ["v2"] * 3), (False, ["v2", "v1", "v1"])])
def test_only_a_site_without_a_cache_repeats_its_download_before_its_turn(
    fleet: Fleet, has_cache: bool, expected: list[str]
) -> None:
    def admit(pod: dict[str, Any]) -> None:
        if uses_node_cache(pod["spec"]) and not has_cache:
            raise ForbiddenError("a policy")

    fleet.manager.client.admit = admit
    fleet.ship("v2")
    fleet.until(lambda: models(fleet)[0] == "v2")
    fleet.gone.add("v2")
    fleet.pass_time(100)
    downloads = [name for verb, _, name in fleet.manager.client.writes if verb == "create" and "-download-" in name]
    assert (models(fleet), len(downloads), "Halted" in fleet.rollout()) == (expected, 3 if has_cache else 5, False)


def test_a_paused_model_starts_no_downloads(fleet: Fleet) -> None:
    fleet.annotate(world.MODEL, "little", PAUSED, "true")
    fleet.ship("v2")
    fleet.pass_time(60)
    assert {fleet.site(index)["reason"] for index in range(3)} == {"WaitingForWave"}
    assert (fleet.rollout(), "-download-" in str(fleet.manager.client.writes)) == ("0/3 Running", False)


@pytest.mark.parametrize(("url", "advice"), [("v1", ", or retry"), ("v2", " or the Model")])
def test_a_bad_edit_of_all_services_stops_one_wave_and_its_correction_ends_the_halt(
    fleet: Fleet, url: str, advice: str
) -> None:
    fleet.ship(url)
    for index in range(3):
        fleet.edit_site(index, image="crash:1")
    fleet.pass_time(700)
    assert f"correct JointInferenceService site-0{advice}" in fleet.condition("Ready")["message"]
    fleet.ship("v1")
    fleet.pass_time(700)
    assert (models(fleet), fleet.rollout()) == (["v1"] * 3, "0/3 Halted")
    for index in range(3):
        fleet.edit_site(index, image="worker:2")
    fleet.pass_time(60)
    assert (fleet.rollout(), fleet.fewest) == ("3/3 Complete", 2)
    assert all("worker:2" in str(pod) for pod in fleet.workers().values())


def test_a_single_edit_and_a_further_edit_of_that_site_take_effect_at_once(fleet: Fleet) -> None:
    for image in ("hang:1", "worker:2", "worker:3"):
        fleet.edit_site(1, image=image)
        fleet.until(lambda image=image: image in str(fleet.workers()), 3)


@pytest.fixture
def halted_at_second_site(fleet: Fleet) -> Fleet:
    fleet.ship("v2")
    fleet.until(lambda: models(fleet) == ["v2", "v2", "v1"])
    crash(fleet, 1)
    fleet.pass_time(40)
    assert (models(fleet), fleet.rollout()) == (["v2", "v1", "v1"], "1/3 Halted")
    return fleet


@pytest.mark.parametrize("url", ["v1", "v3"])
def test_the_next_edit_ends_a_halt_and_reaches_all_sites(halted_at_second_site: Fleet, url: str) -> None:
    fleet = halted_at_second_site
    fleet.ship(url)
    fleet.pass_time(60)
    assert (models(fleet), fleet.rollout(), fleet.condition("Ready")["status"]) == ([url] * 3, "3/3 Complete", "True")
    assert [fleet.site(index).get("reason") for index in range(3)] == [None] * 3


@pytest.mark.parametrize(
    ("command", "expected", "rollout"),
    [("resume", ["v2", "v2", "v2"], "3/3 Complete"), ("skip", ["v2", "v1", "v2"], "2/3 Complete")],
)
def test_one_command_retries_or_skips(
    halted_at_second_site: Fleet, command: str, expected: list[str], rollout: str
) -> None:
    fleet = halted_at_second_site
    fleet.run_command(command)
    fleet.pass_time(60)
    assert (models(fleet), fleet.rollout()) == (expected, rollout)
    fleet.ship("v3")
    fleet.pass_time(60)
    assert models(fleet) == ["v3"] * 3, "a site is skipped only in one rollout"


def test_a_skipped_site_keeps_the_old_model_despite_an_edit_until_it_is_included(halted_at_second_site: Fleet) -> None:
    fleet = halted_at_second_site
    fleet.run_command("skip")
    fleet.edit_site(1, image="worker:2")
    fleet.pass_time(60)
    assert (models(fleet), fleet.fewest, "worker:2" in str(fleet.workers())) == (["v2", "v1", "v2"], 2, True)
    assert fleet.site(1)["reason"] == "Skipped"
    fleet.run_command("resume")
    fleet.until(lambda: fleet.rollout() == "3/3 Complete")


def test_a_retry_counts_only_once(halted: Fleet) -> None:
    halted.run_command("resume")
    halted.until(lambda: len(halted.serving()) == 2)
    halted.pass_time(40)
    halted.fewest = 3
    halted.manager.restart()
    halted.pass_time(700)
    assert (halted.fewest, halted.rollout()) == (3, "0/3 Halted")


def test_the_failed_edit_of_a_site_that_was_down_is_repeated_once_in_a_wave() -> None:
    fleet = Fleet(2)
    crash(fleet, 0)
    fleet.pass_time(40)
    fleet.edit_site(0, image="crash:1")
    fleet.pass_time(100)
    assert fleet.condition("RolledOut")["message"].startswith("1 of 2 sites are up to date, 2 serving; ")
    assert "the rollout has halted at site-0" in fleet.condition("RolledOut")["message"]
