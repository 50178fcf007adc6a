"""What the page says about measurements."""

from collections.abc import Callable
from pathlib import Path

import pytest
from programs import Program
from report import Figures, Goal, Table, number, sections
from run import write_page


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
        (Goal("ours", "s", None, "theirs"), ["", "2.00 / 0.750 / 3.00", "no goal"]),
        (Goal("ours", "s", 6, "theirs", difference=True), ["at most 6", "1.00 / -1.00 / 6.00", "reached"]),
        (Goal("ours", "s", 9, strict=True), ["less than 9", "2.00 / 3.00 / 9.00", "**2 of 3 rounds**"]),
    ],
)
def test_a_goal_is_reached_only_if_it_holds_in_every_round(goal: Goal, cells: list[str]) -> None:
    table = Table("Title", "About.", goals=[goal])
    table.measure({"ours": taking(2, 3, 9), "theirs": taking(1, 4, 3)}, rounds=3)
    assert last_cells(table) == cells


@pytest.mark.parametrize(("limit", "verdict"), [(3, "reached: 3.00"), (2, "**missed**: 3.00")])
def test_a_goal_for_the_median_ignores_single_rounds(limit: int, verdict: str) -> None:
    table = Table("Title", "About.", goals=[Goal("ours", "s", limit, median=True)])
    table.measure({"ours": taking(2, 3, 9)}, rounds=3)
    assert last_cells(table) == [f"median at most {limit}", "2.00 / 3.00 / 9.00", verdict]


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


@pytest.mark.parametrize(("rounds", "seconds", "missing"), [(2, [2, 4], []), (3, [], ["theirs", "ours"])])
def test_rows_that_run_together_also_fail_together(rounds: int, seconds: list[float], missing: list[str]) -> None:
    table = Table("Title", "About.")
    two_rounds = iter([{"theirs": {"s": value}, "ours": {"s": 2 * value}} for value in (1.0, 2.0)])
    table.measure_together(["theirs", "ours"], two_rounds.__next__, rounds)
    assert (table.values("ours", "s"), [*table.missing], table.failed) == (seconds, missing, bool(missing))


def test_a_row_may_lack_a_column() -> None:
    table = Table("Title", "About.")
    table.measure({"one": taking(1), "two": lambda: {"s": 2, "MB": 3}}, rounds=1)
    assert "| one | 1.00 |      |\n| two | 2.00 | 3.00 |" in table.markdown()


@pytest.mark.parametrize(("machine", "title"), [("Measured on", "New"), ("Measured elsewhere on", "Old")])
def test_a_partial_run_replaces_only_its_tables_and_only_on_the_same_machine(
    tmp_path: Path, machine: str, title: str
) -> None:
    def tables(title: str, *names: str) -> dict[str, Table]:
        return {name: Table(title, "About.", stamp=f"`{name}`: 2026-01-01") for name in names}

    page = tmp_path / "page.md"
    write_page(tables("Old", "latency", "lists", "busy"), page, is_trial=False)
    page.write_text(page.read_text().replace("Measured on", machine))
    write_page(tables("New", "lists"), page, is_trial=False)
    titles = [(name, text.split()[1]) for name, text in sections(page.read_text()).items()]
    assert titles == [("latency", "Old"), ("lists", title), ("busy", "Old")]


def test_figures_have_three_significant_digits() -> None:
    assert [*map(number, (0, 0.04567, 3, 48.26, 20_412.3))] == ["0", "0.0457", "3.00", "48.3", "20,412"]
