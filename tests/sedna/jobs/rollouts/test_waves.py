"""An edit of a Model reaches its sites in waves, and halts at the first site that has to go back."""

from __future__ import annotations

from collections import Counter

import pytest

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


def test_a_crashing_model_stops_one_site_for_a_while_and_halts(halted: Fleet) -> None:
    assert (models(halted), halted.fewest, halted.rollout()) == (["v1"] * 3, 2, "0/3 Halted")
    assert [halted.site(index)["reason"] for index in range(3)] == ["RolledBack", "RolloutHalted", "RolloutHalted"]
    assert [halted.site(index)["active"] for index in range(3)] == [2, 2, 2]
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


def test_a_url_that_expires_while_sites_wait_stops_none_of_them(fleet: Fleet) -> None:
    fleet.annotate(world.MODEL, "little", PAUSED, "true")
    fleet.ship("v2")
    fleet.pass_time(60)
    assert {fleet.site(index)["reason"] for index in range(3)} == {"WaitingForWave"}
    assert fleet.rollout() == "0/3 Running"
    fleet.gone.add("v2")
    fleet.annotate(world.MODEL, "little", PAUSED, None)
    fleet.pass_time(100)
    assert (fleet.fewest, fleet.rollout()) == (3, "0/3 Running")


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


def test_a_skipped_site_says_so_and_can_be_included_again(halted_at_second_site: Fleet) -> None:
    fleet = halted_at_second_site
    fleet.run_command("skip")
    fleet.pass_time(60)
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
