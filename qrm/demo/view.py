"""Display the demo's programs and their memory use: as a live chart in a terminal, and as plain lines elsewhere."""

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.panel import Panel
from rich.table import Table
from rich.text import Text

_CELL = 5
"""MiB per character of a bar."""
_EIGHTHS = " ▏▎▍▌▋▊▉"
_COLORS = ("green", "cyan", "blue", "magenta")
_WIDTH = 76
_LINES = 2
"""The number of lines reserved for the note below the chart, so that a longer note does not shift the layout."""


@dataclass(frozen=True, slots=True)
class Row:
    """The displayed state of one program."""

    name: str
    priority: int | None
    used: int
    """The memory that the program uses, in MiB."""
    killed: str = ""
    """The program's position in the order of kills, such as "first"; empty if the program is running."""


class View(Protocol):
    """A function that displays the programs and a note about what is happening. It is called many times per second."""

    def __call__(self, rows: Sequence[Row], note: str) -> None: ...


@contextlib.contextmanager
def live(console: Console, title: str, limit: int) -> Iterator[View]:
    """Yield a function that redraws a chart in place. The chart stays on the screen after the `with` block."""
    with Live(console=console, auto_refresh=False) as display:
        yield lambda rows, note: display.update(_picture(title, limit, rows, note), refresh=True)


@contextlib.contextmanager
def plain(console: Console, title: str, _limit: int) -> Iterator[View]:
    """Yield a function that prints each new line of the explanation, followed by the programs' memory use."""
    printed: set[str] = set()

    def show(rows: Sequence[Row], note: str) -> None:
        if printed.issuperset(note.splitlines()):
            return
        priorities = ", ".join(f"{row.name} {row.priority}" for row in rows if row.priority is not None)
        sizes = ", ".join(f"{row.name} {'killed' if row.killed else f'{row.used} MiB'}" for row in rows)
        for line in (*note.splitlines(), priorities and f"  priorities: {priorities}", f"  {sizes}"):
            if line and line not in printed:
                printed.add(line)
                console.print(f"   {line}", highlight=False, markup=False, soft_wrap=True)

    console.print(title, highlight=False, markup=False)
    yield show


def print_part(console: Console, title: str, content: RenderableType) -> None:
    """Print a part of the demo that is not animated: as a panel in a terminal, and as indented lines elsewhere."""
    if console.is_terminal:
        console.print(_panel(title, content))
        return
    console.print(Text(title))
    for line in console.render_lines(content, console.options.update_width(_WIDTH)):
        console.print(Text(f"   {''.join(segment.text for segment in line)}".rstrip()), soft_wrap=True)


def _panel(title: str, content: RenderableType) -> Panel:
    return Panel(content, title=Text(title, "bold"), title_align="left", width=_WIDTH)


def _picture(title: str, limit: int, rows: Sequence[Row], note: str) -> RenderableType:
    table = Table(box=None, pad_edge=False, header_style="dim", padding=(0, 2, 0, 0))
    table.add_column("program", min_width=10)
    priorities = any(row.priority is not None for row in rows)
    if priorities:
        table.add_column("priority", justify="right")
    table.add_column("memory", justify="right", min_width=8)
    table.add_column("")
    together = Text()
    for row, color in zip(rows, _COLORS, strict=True):
        priority = [str(row.priority)] if priorities else []
        if row.killed:
            table.add_row(Text(row.name, "dim strike"), *priority, "", Text(f"killed {row.killed}", "bold red"))
            continue
        table.add_row(Text(row.name, f"bold {color}"), *priority, f"{row.used} MiB", Text(_bar(row.used), color))
        end = min(sum(above.used for above in rows[: rows.index(row) + 1] if not above.killed), limit)
        together.append("█" * (end // _CELL - len(together)), color)
    used = min(sum(row.used for row in rows if not row.killed), limit)
    together.append("░" * (limit // _CELL - len(together)), "dim")
    table.add_section()
    table.add_row("", *[""] * priorities, "", "")
    style = "bold red" if used > 0.95 * limit else "bold"
    table.add_row(Text("together", style), *[""] * priorities, Text(f"{used}/{limit}", style), together)
    lines = Text(note + "\n" * (_LINES - 1 - note.count("\n")))
    return _panel(title, Group(table, Text(), lines))


def _bar(mib: int) -> str:
    return "█" * (mib // _CELL) + _EIGHTHS[mib % _CELL * 8 // _CELL].strip()
