"""What the page says about measurements."""

from collections.abc import Callable
from pathlib import Path

import pytest
import questions
from programs import Program
from report import Figures, Table, number
from run import publish


def taking(*seconds: float) -> Callable[[], Figures]:
    return iter([{"s": value} for value in seconds]).__next__


@pytest.mark.parametrize(
    ("row", "base", "text"),
    [
        ("ours", "theirs", "3.0<br>**2.0×** <small>(0.75–3.0)</small>"),
        ("ours", "zero", "3.0 <small>(2.0–9.0)</small>"),
        ("theirs", "theirs", "3.0"),
        ("ours", None, "3.0 <small>(2.0–9.0)</small>"),
        ("steady", None, "5.0"),
        ("ours", "absent", "3.0 <small>(2.0–9.0)</small>"),
        ("absent", "theirs", "not measured"),
        ("unknown", "theirs", ""),
    ],
)
def test_a_cell_has_the_median_and_the_median_of_the_ratios(row: str, base: str | None, text: str) -> None:
    table = Table("Title", "About.", missing={"absent": "Go is not installed"})
    rows = {"ours": taking(2, 3, 9), "theirs": taking(1, 4, 3), "steady": taking(5, 5, 5), "zero": taking(0, 1, 1)}
    table.measure(rows, rounds=3)
    assert questions.cell(table, row, "s", base) == text


def test_a_second_run_adds_its_rounds_to_the_rows_that_both_runs_have_measured() -> None:
    first, second = Table("Title", "About."), Table("Title", "About.")
    first.measure({"ours": taking(1), "theirs": taking(2)}, rounds=1)
    second.measure({"ours": taking(3), "theirs": taking()}, rounds=1)
    first.extend(second)
    assert (first.values("ours", "s"), [*first.missing], first.failed) == ([1, 3], ["theirs"], True)


def test_the_baseline_is_the_best_configuration_of_the_peer() -> None:
    table = Table("Title", "About.")
    table.measure({"default": taking(1, 5, 5), "tuned": taking(4, 4, 4), "ours": taking(2, 2, 2)}, rounds=3)
    assert questions.baseline(table, ["absent", "default", "tuned"], "s") == "tuned"
    assert questions.baseline(table, ["absent"], "s") is None


def test_a_peer_that_is_not_installed_is_not_measured() -> None:
    table = Table("Title", "About.")
    missing = Program(problem="Go is not installed")
    table.measure({"theirs": lambda: {"s": len(missing.command())}, "ours": taking(1)}, rounds=1)
    assert "- theirs: **not measured**, Go is not installed" in table.markdown()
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


def test_the_page_is_written_only_when_all_its_tables_have_been_measured(tmp_path: Path) -> None:
    (tmp_path / "lists.json").touch()
    publish(tmp_path, tmp_path / "docs")
    assert not (tmp_path / "docs").exists()


def test_figures_have_three_significant_digits() -> None:
    assert [*map(number, (0, 0.04567, 3, 48.26, 20_412.3))] == ["0", "0.0457", "3.00", "48.3", "20,412"]
