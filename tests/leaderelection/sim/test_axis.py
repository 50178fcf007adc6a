"""The length of the time axis changes no verdict, and a figure that the axis cuts off says so."""

import re
from fractions import Fraction

import pytest

from leaderelection.sim import SimConfig, Simulation, Timeline
from leaderelection.sim.scenario import Fault, Scenario
from tests.leaderelection.sim.scenarios import scenarios

RATES = (Fraction(1), Fraction(1))
LATE_TAKEOVER = Scenario(SimConfig(11, 10, 9), (Fraction(9, 10), Fraction(13, 10)), ())
FIGURES = (
    r"acquired (at least )?(\d+) times",
    r"no leader for (at least )?(\d+) s",
    r"more than one leader for (at least )?(\d+) s",
    r"(at least )?(\d+) actions? by an old leader",
)


def timelines(case: Scenario) -> list[Timeline]:
    """Return the scenario on several axes, from the shortest axis that shows all of its faults to a long one."""
    shortest = 2 + max((fault.end or fault.start for fault in case.faults), default=0)
    ends = {shortest, shortest + 7, case.run().now, case.limit + 1, case.limit + 150}
    return [case._simulate(end).timeline() for end in sorted(ends)]


@pytest.fixture(scope="module")
def runs() -> list[list[Timeline]]:
    return [timelines(case) for case in (LATE_TAKEOVER, *scenarios(120))]


def test_the_verdict_is_the_same_for_any_length_of_the_axis(runs: list[list[Timeline]]) -> None:
    for *shorter, longest in runs:
        assert {run.safety() for run in shorter} == {longest.safety()}


def test_a_figure_is_final_unless_it_says_at_least(runs: list[list[Timeline]]) -> None:
    for *shorter, longest in runs:
        for run in shorter:
            for pattern in FIGURES:
                figure, later = re.search(pattern, run.summary()), re.search(pattern, longest.summary())
                if figure:
                    assert later
                    holds = int(figure[2]) <= int(later[2]) if figure[1] else figure[0] == later[0]
                    assert holds, (run.summary(), longest.summary())


@pytest.mark.parametrize("claim", ["The leader does not change", "There is no leader", "never more than one leader"])
def test_a_claim_is_final_unless_it_says_so_far(runs: list[list[Timeline]], claim: str) -> None:
    for *shorter, longest in runs:
        for run in shorter:
            if claim in run.summary() and f"{claim} so far" not in run.summary():
                assert claim in longest.summary(), run.summary()


def test_the_axis_of_a_scenario_is_long_enough_for_a_safe_election_to_settle() -> None:
    for case in scenarios(300):
        run = case.run().timeline()
        if run.safety().startswith("Safe"):
            assert "so far" not in run.summary(), case


def test_the_axis_of_a_scenario_shows_a_fault_that_lies_within_another() -> None:
    faults = (Fault("paused", "c2", 3, None), Fault("paused", "c2", 80, 90))
    assert Scenario(SimConfig(), RATES, faults).run().now == 100


def test_a_pause_that_never_ends_is_unsafe() -> None:
    assert Scenario(SimConfig(), RATES, (Fault("paused", "c2", 36, None),)).run().timeline().safety() == (
        "Unsafe although the renew deadline is below the lease duration: an old leader can go on for any length of "
        "time after a takeover, because a process pauses forever."
    )


def test_a_pause_that_ends_with_the_recording_has_a_known_length() -> None:
    simulation = Simulation(SimConfig(), "c1", "c2")
    simulation.pause("c2")
    simulation.tick(3)
    simulation.resume("c2")
    assert simulation.timeline().margin() == 2


def test_the_drawing_does_not_end_a_fault_or_a_gap_with_the_axis() -> None:
    faults = (Fault("cut", "c1", 6, None), Fault("cut", "c2", 6, None))
    drawing = Scenario(SimConfig(), RATES, faults).run().timeline().svg()
    assert ">no leader for at least 24 s<" in drawing
    assert 'class="soft">40<' in drawing  # the end of a fault would be bold
