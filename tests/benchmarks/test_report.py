"""What the page says about measurements."""

from collections.abc import Callable

import pytest
from programs import Program
from report import Figures, Goal, Table, number


def taking(*seconds: float) -> Callable[[], Figures]:
    return iter([{"s": value} for value in seconds]).__next__


def last_cells(table: Table) -> list[str]:
    goal = next(line for line in table.markdown().splitlines() if line.startswith("| ours: "))
    return [cell.strip() for cell in goal.strip("|").split("|")][1:]


@pytest.mark.parametrize(
    ("goal", "cells"),
    [
        (Goal("ours", "s", 3, "theirs"), ["at most 3", "2.00 / 0.750 / 3.00", "reached"]),
        (Goal("ours", "s", 2, "theirs"), ["at most 2", "2.00 / 0.750 / 3.00", "**2 of 3 rounds**"]),
        (Goal("ours", "s", 10, at_least=True), ["at least 10", "2.00 / 3.00 / 9.00", "**missed**"]),
    ],
)
def test_a_goal_is_reached_only_if_it_holds_in_every_round(goal: Goal, cells: list[str]) -> None:
    table = Table("Title", "About.", goals=[goal])
    table.measure({"ours": taking(2, 3, 9), "theirs": taking(1, 4, 3)}, rounds=3)
    assert last_cells(table) == cells


def test_a_peer_that_is_not_installed_is_not_measured() -> None:
    table = Table("Title", "About.", goals=[Goal("ours", "s", 1, "theirs")])
    missing = Program(problem="Go is not installed")
    table.measure({"theirs": lambda: {"s": len(missing.command())}, "ours": taking(1)}, rounds=1)
    assert "- theirs: **not measured**, Go is not installed" in table.markdown()
    assert last_cells(table) == ["at most 1", "", "not measured"]
    assert not table.failed


def test_a_row_that_fails_in_a_later_round_has_no_figures() -> None:
    table = Table("Title", "About.")
    table.measure({"theirs": taking(1), "ours": taking(1, 2)}, rounds=2)
    assert table.rounds == {"ours": [{"s": 1}, {"s": 2}]}
    assert table.failed


def test_figures_have_three_significant_digits() -> None:
    assert [*map(number, (0, 0.04567, 3, 48.26, 20_412.3))] == ["0", "0.0457", "3.00", "48.3", "20,412"]
