"""Tables of measurements: rows take turns for some rounds, goals compare them, and the result is Markdown."""

from __future__ import annotations

import math
import re
import statistics
import sys
import textwrap
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

Figures = dict[str, float]
"""One round of one row, by column."""


class NotAvailableError(Exception):
    """A contender cannot be installed on this machine."""


@dataclass(frozen=True, slots=True)
class Goal:
    """A limit for a figure of `row`, or for its ratio to (or difference from) the same figure of `base`."""

    row: str
    column: str
    limit: float | None
    """None if the ratio is only shown, and has no goal."""
    base: str | None = None
    at_least: bool = False
    difference: bool = False
    """Whether the figure of `base` is subtracted, instead of forming a ratio."""
    strict: bool = False
    """Whether a value that equals the limit misses the goal."""
    median: bool = False
    """Whether the limit applies to the median of the rounds, instead of to every round."""

    def is_reached(self, value: float) -> bool:
        """Return whether the value of one round is within the limit."""
        assert self.limit is not None
        return not self.strict if value == self.limit else (value > self.limit) == self.at_least


@dataclass(slots=True)
class Table:
    """A section of the page. `about` says what is measured, in paragraphs."""

    title: str
    about: str
    caption: str = ""
    """The heading of its part of the chart."""
    goals: list[Goal] = field(default_factory=list)
    builds: dict[str, str] = field(default_factory=dict)
    """The versions that each row ran with. A row "library, variant" has those of its library."""
    rounds: dict[str, list[Figures]] = field(default_factory=dict)
    missing: dict[str, str] = field(default_factory=dict)
    """Why a row has no figures."""
    failed: bool = False
    stamp: str = ""

    def measure(self, rows: Mapping[str, Callable[[], Figures]], rounds: int) -> None:
        """Run the rows in turns, so that a change in the machine's speed affects all of them."""
        self.rounds = {row: [] for row in rows}
        for number in range(1, rounds + 1):
            for row in [row for row in rows if row not in self.missing]:
                print(f"{time.strftime('%T')} {self.title}, round {number}: {row}", file=sys.stderr)
                try:
                    self.rounds[row].append(rows[row]())
                except NotAvailableError as error:
                    self.missing[row] = str(error)
                except Exception as error:  # noqa: BLE001 - the other rows are still worth measuring
                    traceback.print_exc()
                    self.missing[row], self.failed = f"failed with {type(error).__name__}", True
        self.rounds = {row: figures for row, figures in self.rounds.items() if row not in self.missing}

    def measure_together(self, rows: Sequence[str], run: Callable[[], Mapping[str, Figures]], rounds: int) -> None:
        """Measure rows that run at the same time. `run` returns one round of all rows, or fails for all rows."""
        for number in range(1, rounds + 1 if rows else 1):
            print(f"{time.strftime('%T')} {self.title}, round {number}: {' and '.join(rows)}", file=sys.stderr)
            try:
                figures = run()
            except Exception as error:  # noqa: BLE001 - the other tables are still worth measuring
                traceback.print_exc()
                self.missing |= dict.fromkeys(rows, f"failed with {type(error).__name__}")
                self.rounds, self.failed = {}, True
                return
            for row in rows:
                self.rounds.setdefault(row, []).append(figures[row])

    def values(self, row: str, column: str, base: str | None = None, *, difference: bool = False) -> list[float]:
        """Return a figure of each round, divided by that of `base` in the same round. Empty if a row is missing.

        :param difference: subtract the figure of `base` instead
        """
        values = [figures[column] for figures in self.rounds.get(row, []) if column in figures]
        if base is None:
            return values
        pairs = zip(values, self.values(base, column), strict=False)
        return [value - other if difference else value / other for value, other in pairs]

    def markdown(self) -> str:
        """Return the section: the description, the medians, the builds, the goals and the stamp."""
        parts = [f"## {self.title}", *map(paragraph, self.about.strip().split("\n\n"))]
        columns = [*dict.fromkeys(column for rounds in self.rounds.values() for column in rounds[0])]
        if self.rounds:
            medians = [[row, *(_median(self.values(row, c)) for c in columns)] for row in self.rounds]
            parts.append(_grid(["", *columns], medians))
        builds = {row.partition(",")[0]: build for row, build in self.builds.items() if row in self.rounds}
        notes = [f"- {library}: {build}" for library, build in builds.items()]
        notes += [f"- {row}: **not measured**, {reason}" for row, reason in self.missing.items()]
        parts.append("\n".join(notes))
        if self.goals:
            parts.append(_grid(["goal", "limit", "each round", ""], [self._outcome(goal) for goal in self.goals]))
        return "\n\n".join(part for part in (*parts, paragraph(self.stamp)) if part)

    def _outcome(self, goal: Goal) -> list[str]:
        relation = "minus" if goal.difference else "relative to"
        name = f"{goal.row}: {goal.column}" + (f", {relation} {goal.base}" if goal.base else "")
        values = self.values(goal.row, goal.column, goal.base, difference=goal.difference)
        if goal.limit is None:
            return [name, "", _series(values), "no goal"]
        below, above = ("less than", "more than") if goal.strict else ("at most", "at least")
        limit = f"{above if goal.at_least else below} {goal.limit:,g}"
        if not values:
            return [name, limit, "", "not measured"]
        if goal.median:
            verdict = "reached" if goal.is_reached(statistics.median(values)) else "**missed**"
            return [name, f"median {limit}", _series(values), f"{verdict}: {_median(values)}"]
        reached = sum(map(goal.is_reached, values))
        verdict = {0: "**missed**", len(values): "reached"}.get(reached, f"**{reached} of {len(values)} rounds**")
        return [name, limit, _series(values), verdict]


def number(value: float) -> str:
    """Format a figure with three significant digits, or as a whole number if it has more."""
    if value == 0:
        return "0"
    return f"{value:,.{max(0, 2 - math.floor(math.log10(abs(value))))}f}"


def paragraph(text: str) -> str:
    """Wrap a paragraph, or each item of a list."""
    items = textwrap.dedent(text).strip().replace("\n- ", "\0- ").split("\0")
    return "\n".join(
        textwrap.fill(
            " ".join(item.split()), 120, subsequent_indent="  " * item.startswith("- "), break_on_hyphens=False
        )
        for item in items
    )


def sections(page: str) -> dict[str, str]:
    """Return the sections of a page by the names in their stamps."""
    parts = re.split(r"^(?=## )", page, flags=re.MULTILINE)[1:]
    return {re.findall(r"^`(\w+)`: \d{4}-", part, re.MULTILINE)[-1]: part.strip() for part in parts}


def _median(values: list[float]) -> str:
    return number(statistics.median(values)) if values else ""


def _series(values: list[float]) -> str:
    return " / ".join(map(number, values))


def _grid(header: list[str], rows: list[list[str]]) -> str:
    widths = [max(3, *map(len, cells)) for cells in zip(header, *rows, strict=True)]
    rule = ["-" * widths[0], *("-" * (width - 1) + ":" for width in widths[1:])]
    lines = ([first.ljust(widths[0]), *map(str.rjust, others, widths[1:])] for first, *others in (header, rule, *rows))
    return "\n".join(f"| {' | '.join(cells)} |" for cells in lines)
