"""Tables of measurements: rows take turns for some rounds, and the result is Markdown."""

import math
import statistics
import sys
import textwrap
import time
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field

type Figures = dict[str, float]
"""One round of one row, by column."""


class NotAvailableError(Exception):
    """A contender cannot be installed on this machine."""


@dataclass(slots=True)
class Table:
    """The figures of one benchmark. `about` says what is measured, in paragraphs."""

    title: str
    about: str
    caption: str = ""
    """The heading of its part of the chart."""
    builds: dict[str, str] = field(default_factory=dict)
    """The versions that each row ran with. A row "library, variant" has those of its library."""
    rounds: dict[str, list[Figures]] = field(default_factory=dict)
    missing: dict[str, str] = field(default_factory=dict)
    """Why a row has no figures."""
    failed: bool = False
    servers: str = ""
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

    def extend(self, later: Table) -> None:
        """Add the rounds of a later run of the same benchmark."""
        self.missing |= later.missing
        self.rounds = {row: figures + later.rounds[row] for row, figures in self.rounds.items() if row in later.rounds}
        self.failed, self.stamp = self.failed or later.failed, f"{self.stamp}; and again {later.stamp}"

    @property
    def turns(self) -> int:
        """The number of rounds."""
        return max(map(len, self.rounds.values()), default=0)

    def values(self, row: str, column: str) -> list[float]:
        """Return a figure of each round. Empty if the row is missing."""
        return [figures[column] for figures in self.rounds.get(row, []) if column in figures]

    def markdown(self) -> str:
        """Return the description, the medians, the builds and the stamp."""
        parts = [f"## {self.title}", *map(paragraph, self.about.strip().split("\n\n"))]
        columns = [*dict.fromkeys(column for rounds in self.rounds.values() for column in rounds[0])]
        if self.rounds:
            medians = [[row, *(_median(self.values(row, c)) for c in columns)] for row in self.rounds]
            parts.append(grid(["", *columns], medians))
        builds = {row.partition(",")[0]: build for row, build in self.builds.items() if row in self.rounds}
        notes = [f"- {library}: {build}" for library, build in builds.items()]
        notes += [f"- {row}: **not measured**, {reason}" for row, reason in self.missing.items()]
        parts.append("\n".join(notes))
        return "\n\n".join(part for part in (*parts, self.servers, self.stamp) if part)


def number(value: float, digits: int = 3) -> str:
    """Format a figure with that many significant digits, or as a whole number if it has more."""
    if value == 0:
        return "0"
    magnitude = math.floor(math.log10(abs(float(f"{value:.{digits}g}"))))
    return f"{value:,.{max(0, digits - 1 - magnitude)}f}"


def paragraph(text: str) -> str:
    """Wrap a paragraph, or each item of a list."""
    items = textwrap.dedent(text).strip().replace("\n- ", "\0- ").split("\0")
    return "\n".join(
        textwrap.fill(
            " ".join(item.split()), 120, subsequent_indent="  " * item.startswith("- "), break_on_hyphens=False
        )
        for item in items
    )


def _median(values: list[float]) -> str:
    return number(statistics.median(values)) if values else ""


def grid(header: list[str], rows: list[list[str]]) -> str:
    """Return a table in Markdown, with the first column aligned to the left."""
    widths = [max(3, *map(len, cells)) for cells in zip(header, *rows, strict=True)]
    rule = ["-" * widths[0], *("-" * (width - 1) + ":" for width in widths[1:])]
    lines = (
        [first.ljust(widths[0]), *map(str.rjust, others, widths[1:], strict=False)]
        for first, *others in (header, rule, *rows)
    )
    return "\n".join(f"| {' | '.join(cells)} |" for cells in lines)
