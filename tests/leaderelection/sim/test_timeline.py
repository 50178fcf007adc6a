"""The drawings of a simulation."""

import re
from fractions import Fraction
from html.parser import HTMLParser
from itertools import product
from typing import Any
from xml.etree import ElementTree

import pytest

from leaderelection.sim import SimConfig, Simulation, Timeline
from leaderelection.sim.scenario import Fault, Scenario

SAFE = """\
Lease duration 15 s, renew deadline 10 s, retry period 2 s
c1 stops at 16, c2 takes over at 22: no leader for 6 s, never more than one leader.
Safe with a margin of 5 s for further pauses and clock errors.

    0         10        20        30
c1  ######%%%%%%%%%%////////////////--------  stops at 16 (the lease was not renewed within 10 s)
c2  ----------------------##################  takes over at 22 (waited 16, saw no change)
                    000000                    leaders, if not 1

# leads   % leads, cut off   / cut off   - waits
"""


def timeline(config: SimConfig, *, ticks: int = 40) -> Timeline:
    """c1 is cut off after t=6 and connected again at t=32."""
    simulation = Simulation(config, "c1", "c2")
    simulation.tick(7)
    simulation.partition("c1")
    simulation.tick(25)
    simulation.heal("c1")
    simulation.tick(ticks - simulation.now)
    return simulation.timeline()


def test_the_text_shows_who_leads_and_why_that_changes() -> None:
    assert timeline(SimConfig()).text() == SAFE


@pytest.mark.parametrize(
    ("arguments", "safety"),
    [
        ({}, "Safe with a margin of 5 s for further pauses and clock errors."),
        ({"pause": 4}, "Safe with a margin of 1 s for further pauses and clock errors."),
        (
            {"renew": 20},
            "Unsafe: an old leader can go on for up to 5 s after each takeover, because the renew deadline is not "
            "below the lease duration.",
        ),
        (
            {"renew": 15},
            "Unsafe: leaders can overlap after the shortest pause, because the renew deadline is not below the lease "
            "duration.",
        ),
        (
            {"renew": 14, "rate": Fraction(1073, 1000)},  # the margin is -0.02 s
            "Unsafe although the renew deadline is below the lease duration: an old leader can go on for up to 1 s "
            "after each takeover, because one clock runs 7.3% faster than another.",
        ),
        (
            {"pause": 9, "rate": 2},
            "Unsafe although the renew deadline is below the lease duration: an old leader can go on for up to 12 s "
            "after each takeover, because a process pauses for 9 s and one clock runs 100% faster than another.",
        ),
    ],
)
def test_the_text_warns_of_pauses_and_clocks_even_if_the_durations_are_in_order(
    arguments: dict[str, Any], safety: str
) -> None:
    assert scenario(**arguments).run().timeline().text().splitlines()[2] == safety


KEEPS_STOPPING = "Unsafe: a healthy leader keeps stopping, because the retry period is not below the renew deadline."


@pytest.mark.parametrize(
    ("config", "safety"),
    [
        (SimConfig(15, 5, 10), KEEPS_STOPPING),
        (SimConfig(15, 10, 10), KEEPS_STOPPING),
        (
            SimConfig(5, 8, 10),
            f"{KEEPS_STOPPING} Also, an old leader can go on for up to 3 s after each takeover, because the renew "
            "deadline is not below the lease duration.",
        ),
    ],
)
def test_a_retry_period_that_is_not_below_the_deadline_is_named_with_its_effect(config: SimConfig, safety: str) -> None:
    assert timeline(config).safety() == safety


@pytest.mark.parametrize("replicas", [1, 2])
def test_exactly_the_durations_that_an_elector_accepts_are_called_safe(replicas: int) -> None:
    for durations in product((1, 2, 3, 4), repeat=3):
        config = SimConfig(*durations)
        verdict = Scenario(config, (Fraction(1),) * replicas, ()).run().timeline().safety()
        assert verdict.startswith("Safe") == config.safe(), durations


@pytest.mark.parametrize("renew", [1, 10, 20])
def test_a_single_replica_is_not_said_to_overlap(renew: int) -> None:
    alone = Scenario(SimConfig(renew_deadline=renew), (Fraction(1),), (Fault("paused", "c1", 7, 40),))
    text = alone.run().timeline().text()
    assert "overlap" not in text
    assert "more than one leader" not in text


def test_a_reelected_leader_is_not_reported_as_a_leader_change() -> None:
    simulation = Simulation(SimConfig(renew_deadline=5, retry_period=10), "c1", "c2")
    simulation.tick(40)
    summary = simulation.timeline().summary()
    assert summary.startswith("The lease is acquired at least 4 times: no leader for at least 20 s")


def scenario(*, renew: int = 10, pause: int = 0, rate: int | Fraction = 1) -> Scenario:
    """c1 is cut off after t=6, and paused right before its deadline."""
    faults = [Fault("cut", "c1", 6, None)]
    if pause:
        faults.append(Fault("paused", "c1", 5 + renew, 5 + renew + pause))
    return Scenario(SimConfig(renew_deadline=renew), (Fraction(1), Fraction(rate)), tuple(faults))


def test_leaders_never_overlap_for_longer_than_the_margin_allows() -> None:
    for renew, pause, rate in product((5, 10, 14, 20), (0, 1, 6, 20), (Fraction(3, 4), 1, Fraction(3, 2), 2)):
        simulation = scenario(renew=renew, pause=pause, rate=rate).run()
        assert simulation.overlap <= max(0, -simulation.timeline().margin()), (renew, pause, rate)


def test_the_text_of_a_long_run_still_shows_a_short_overlap() -> None:
    lines = timeline(SimConfig(renew_deadline=18), ticks=600).text().splitlines()
    assert "more than one leader for 2 s" in lines[1]
    assert lines[7].split() == ["2", "leaders,", "if", "not", "1"]
    assert max(map(len, lines[4:5])) <= 70


def test_a_simulation_that_has_not_started_can_be_drawn() -> None:
    drawing = Simulation(SimConfig(), "c1").timeline()
    assert all("There is no leader" in text for text in (drawing.text(), drawing.svg(), drawing.html()))


def texts(svg: str) -> list[str | None]:
    return [element.text for element in ElementTree.fromstring(svg).iter("{http://www.w3.org/2000/svg}text")]


@pytest.mark.parametrize(
    ("deadline", "labels"),
    [
        (
            10,
            {
                "does not renew for 10 s",
                "stops at 16",
                "sees no change for 16 s",
                "takes over at 22",
                "no leader for 6 s",
            },
        ),
        (
            20,
            {
                "does not renew for 20 s",
                "stops at 26",
                "sees no change for 16 s",
                "takes over at 22",
                "2 leaders for 4 s",
            },
        ),
    ],
)
def test_the_svg_has_the_reasons_next_to_the_events(deadline: int, labels: set[str]) -> None:
    assert labels | {"c1", "c2", "c1 cut off", "6", "32"} <= set(
        texts(timeline(SimConfig(renew_deadline=deadline)).svg())
    )


@pytest.mark.parametrize("start", [0, 15, 35])
def test_the_svg_names_a_fault_that_is_too_short_for_its_name(start: int) -> None:
    case = Scenario(SimConfig(), (Fraction(1),), (Fault("paused", "c1", start, start + 1),))
    assert texts(case.run().timeline().svg()).count("c1 paused") == 1


def test_the_svg_has_a_dot_for_each_action_of_an_old_leader() -> None:
    assert timeline(SimConfig(renew_deadline=20)).svg().count("<circle") == 4


def test_names_are_escaped_and_long_ones_are_shortened() -> None:
    simulation = Simulation(SimConfig(), "<x>&", "replica-" * 10)
    simulation.tick(10)
    drawing = simulation.timeline()
    assert {"<x>&", "…" + ("replica-" * 10)[-23:]} <= set(texts(drawing.svg()))
    assert "<x>" not in drawing.html()


def test_the_page_needs_no_other_files() -> None:
    page = timeline(SimConfig(renew_deadline=20)).html()
    links: list[str] = []

    class Links(HTMLParser):
        def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
            links.extend(value or "" for name, value in attributes if name in ("src", "href"))

    Links().feed(page)
    assert links == ["#"]
    assert "default-src 'none'" in page


def test_a_long_run_with_many_candidates_can_be_drawn() -> None:
    simulation = Simulation(SimConfig(), *(f"c{number}" for number in range(1, 10)))
    simulation.tick(700)
    assert len(texts(simulation.timeline().svg())) > 10


@pytest.mark.parametrize("rates", [(98, 100), (100, 103), (70, 130), (130, 70)])
def test_no_overlap_is_longer_than_the_stated_maximum(rates: tuple[int, int]) -> None:
    clocks = tuple(Fraction(rate, 100) for rate in rates)
    for renew, cut in product((14, 20, 33), range(20, 30)):
        simulation = Scenario(SimConfig(renew_deadline=renew), clocks, (Fault("cut", "c1", cut, None),)).run()
        stated = re.search(r"up to ([\d.]+) s", simulation.timeline().safety())
        assert simulation.overlap <= (float(stated[1]) if stated else 0)
