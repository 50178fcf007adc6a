"""The time with two leaders is reported only for a run in which the leadership really passed to the successor."""

import pytest
from report import Figures
from two_leaders import OLD_LEADER, SUCCESSOR, TWO_LEADERS, Work, figures

STOPS_IN_TIME = ["ready", "working 90", "working 109.9", "stopped 110"]
TAKES_OVER = ["ready", "working 116", "working 161"]


def silence_from_100_to_160(old: list[str], successor: list[str]) -> Figures:
    return figures(Work.parse(old), Work.parse(successor), began=100, ended=160)


@pytest.mark.parametrize(
    ("old", "worked", "overlap"),
    [
        pytest.param(STOPS_IN_TIME, 10, 0, id="stops in time"),
        pytest.param(["working 90", "stopped 120"], 20, 4, id="stops late"),
        pytest.param(["working 90", "working 163"], 60, 44, id="never stops"),
    ],
)
def test_there_are_two_leaders_until_the_old_one_stops_or_the_silence_ends(
    old: list[str], worked: float, overlap: float
) -> None:
    assert silence_from_100_to_160(old, TAKES_OVER) == {OLD_LEADER: worked, SUCCESSOR: 16, TWO_LEADERS: overlap}


@pytest.mark.parametrize(
    ("old", "successor", "problem"),
    [
        pytest.param(["ready"], TAKES_OVER, "was not the leader", id="the first never led"),
        pytest.param(["working 90", "stopped 95"], TAKES_OVER, "was not the leader", id="the first stopped before"),
        pytest.param(["working 90", "working 104"], TAKES_OVER, "neither stopped", id="the first crashed"),
        pytest.param(STOPS_IN_TIME, ["ready"], "did not take over", id="the second never led"),
        pytest.param(STOPS_IN_TIME, ["working 95", "working 161"], "did not take over", id="the second led before"),
        pytest.param(STOPS_IN_TIME, ["working 170"], "did not take over", id="the second led afterwards"),
        pytest.param(STOPS_IN_TIME, ["working 116", "stopped 117"], "did not lead until", id="the second gave up"),
    ],
)
def test_a_broken_run_is_an_error_instead_of_zero_seconds(old: list[str], successor: list[str], problem: str) -> None:
    with pytest.raises(RuntimeError, match=problem):
        silence_from_100_to_160(old, successor)
