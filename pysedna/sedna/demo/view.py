"""Prints the progress of the demo: a live display in a terminal, plain lines elsewhere, and a table at the end.

The live display also shows the existing pods.
"""

import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from types import TracebackType
from typing import Self

from rich.box import SIMPLE_HEAD
from rich.console import Console, Group, RenderableType
from rich.live import Live
from rich.table import Table
from rich.text import Text

from informers import Object
from pysedna.sedna.demo.history import is_crashing, phase
from pysedna.sedna.demo.objects import environment

PLAIN_WIDTH = 80
NOTES_SHOWN = 6


@dataclass(frozen=True)
class Outcome:
    """The result of a step. `text` says what was checked, or why it failed."""

    number: int
    title: str
    text: str
    seconds: float
    passed: bool


class PlainView:
    """Prints one line per message, with the seconds since the start. Used for logs and pipes."""

    def __init__(self, console: Console, seconds: Callable[[], float]) -> None:
        self._console = console
        self._seconds = seconds

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        return None

    def note(self, text: str) -> None:
        """Print an indented line."""
        self._line(f"    {text}")

    def begin_step(self, number: int, title: str) -> None:
        """Print the number and title of the step."""
        self._line(f"{number}. {title}")

    def end_step(self, outcome: Outcome) -> None:
        """Print ok or FAILED, and the result."""
        self._line(f"   {'ok' if outcome.passed else 'FAILED'}: {outcome.text}")

    def show_pods(self, pods: Callable[[], Sequence[Object]]) -> None:
        """Do nothing: pods are only shown in a terminal."""

    def _line(self, text: str) -> None:
        self._console.print(f"{self._seconds():5.1f} s  {text}", markup=False, highlight=False, soft_wrap=True)


class LiveView:
    """Shows the steps, the latest messages and the pods. A background thread of `rich` refreshes the display."""

    def __init__(self, console: Console, seconds: Callable[[], float], titles: Sequence[str]) -> None:
        self._seconds = seconds
        self._titles = titles
        self._lock = threading.Lock()
        self._outcomes: list[Outcome] = []
        self._running: tuple[int, float] | None = None
        self._notes: list[str] = []
        self._pods: Callable[[], Sequence[Object]] = list
        self._live = Live(console=console, get_renderable=self._draw, refresh_per_second=8, transient=True)

    def __enter__(self) -> Self:
        self._live.__enter__()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._live.__exit__(kind, error, trace)

    def note(self, text: str) -> None:
        """Add a line to the latest messages."""
        with self._lock:
            self._notes = [*self._notes, f"{self._seconds():5.1f} s  {text}"][-NOTES_SHOWN:]

    def begin_step(self, number: int, title: str) -> None:
        """Mark the step as running."""
        with self._lock:
            self._running = (number, self._seconds())

    def end_step(self, outcome: Outcome) -> None:
        """Mark the step as passed or failed."""
        with self._lock:
            self._running = None
            self._outcomes.append(outcome)

    def show_pods(self, pods: Callable[[], Sequence[Object]]) -> None:
        """Show these pods from now on."""
        with self._lock:
            self._pods = pods

    def _draw(self) -> RenderableType:
        with self._lock:
            outcomes, running, notes, pods = list(self._outcomes), self._running, list(self._notes), self._pods
        steps = Table.grid(padding=(0, 1))
        for number, title in enumerate(self._titles, start=1):
            outcome = next((outcome for outcome in outcomes if outcome.number == number), None)
            if outcome:
                mark = Text("ok", style="green") if outcome.passed else Text("failed", style="red")
                steps.add_row(mark, f"{number}. {title}", f"{outcome.seconds:.1f} s")
            elif running and running[0] == number:
                taken = self._seconds() - running[1]
                steps.add_row(Text("...", style="yellow"), f"{number}. {title}", f"{taken:.1f} s")
            else:
                steps.add_row("", Text(f"{number}. {title}", style="dim"), "")
        # The pods come last, because a terminal with too few lines cuts off the end.
        messages = "\n".join(notes + [""] * (NOTES_SHOWN - len(notes)))
        return Group(steps, "", Text(messages, style="dim"), "", pod_table(pods()))


type View = PlainView | LiveView
"""A display of the demo's progress. Use it as a context manager, and call its methods from one thread at a time."""


def pod_table(pods: Sequence[Object]) -> Table:
    """Return a table with each pod's name, node and phase, and with the environment variable that the demo edits."""
    table = Table(box=None, pad_edge=False, header_style="bold")
    for column in ("pod", "node", "phase", "spec"):
        table.add_column(column, min_width=10, no_wrap=True)
    for pod in pods:
        table.add_row(pod.name, str(pod["spec"].get("nodeName", "")), _phase_text(pod), Text(_edited_value(pod)))
    return table


def print_table(console: Console, outcomes: Sequence[Outcome]) -> None:
    """Print the results as a table."""
    table = Table(box=SIMPLE_HEAD, show_edge=False, pad_edge=False)
    table.add_column("step", no_wrap=True)
    table.add_column("result")
    table.add_column("seconds", justify="right")
    for outcome in outcomes:
        text = Text(outcome.text) if outcome.passed else Text(f"FAILED: {outcome.text}", style="red")
        table.add_row(Text(f"{outcome.number}. {outcome.title}"), text, f"{outcome.seconds:.1f}")
    console.print(table)


def make_view(console: Console, seconds: Callable[[], float], titles: Sequence[str]) -> View:
    """Return a live view if the console is a terminal. Otherwise return a plain view, at least 80 columns wide."""
    if console.is_terminal:
        return LiveView(console, seconds, titles)
    console.width = max(console.width, PLAIN_WIDTH)
    return PlainView(console, seconds)


def _phase_text(pod: Object) -> Text:
    if pod.deletion_timestamp or is_crashing(pod):
        return Text("Terminating" if pod.deletion_timestamp else "Crashing", style="red")
    return Text(phase(pod), style={"Running": "green", "Failed": "red"}.get(phase(pod), "yellow"))


def _edited_value(pod: Object) -> str:
    env = environment(pod)
    if "batch_size" in env:
        return f"batch_size={env['batch_size']}"
    return env.get("HEM_PARAMETERS") or env.get("MODEL_URL", "").rpartition("/")[2]
