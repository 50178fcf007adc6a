"""Draws a simulation as text for terminals. Each candidate gets a line that shows when it leads, and why."""

import math

from leaderelection.sim.run import SimRecording

_WIDTH = 60

STATES = {
    "": "- waits",
    "leads": "# leads",
    "leads cut": "% leads, cut off",
    "cut": "/ cut off",
    "leads paused": "o leads, paused",
    "paused": ". paused",
}


def text(run: SimRecording) -> str:
    """Return the whole drawing: a heading, the chart and its legend."""
    return "\n".join([run.title, run.summary(), run.safety(), "", chart(run), "", legend(run)]) + "\n"


def chart(run: SimRecording) -> str:
    """Return the time axis and the candidates' lines. A character is one second, or several if the run is long."""
    columns = _columns(run)
    step = columns.step
    margin = max(map(len, run.names)) + 2
    lines = [" " * margin + "".join(f"{time:<10}" for time in columns[::10])]
    for name in run.names:
        row = _row(run, name)
        moves = [f"{move.text} ({move.why})" for move in run.moves(name)]
        lines.append(
            f"{name:{margin}}{''.join(state[0] for state in row)}  {', '.join(moves[:3] + ['...'] * (len(moves) > 3))}"
        )
    # One column can cover several seconds with different numbers of leaders. Exactly one leader is the normal case, so
    # show the number that differs most from 1. That keeps a short gap or overlap visible.
    leaders = run.leaders()
    within = [[span.value for span in leaders if span.start < time + step and span.end > time] for time in columns]
    counts = [max(values, key=lambda count: abs(count - 1)) for values in within]
    if any(count != 1 for count in counts):
        lines.append(
            " " * margin + "".join(" " if count == 1 else str(count) for count in counts) + "  leaders, if not 1"
        )
    return "\n".join(line.rstrip() for line in lines)


def legend(*runs: SimRecording) -> str:
    """Return a line that explains the characters in the charts of these runs."""
    return "   ".join(dict.fromkeys(state for run in runs for name in run.names for state in _row(run, name)))


def _columns(run: SimRecording) -> range:
    """Return the time at which each column of the chart begins."""
    return range(0, run.end, max(math.ceil(run.end / _WIDTH), 1))


def _row(run: SimRecording, name: str) -> list[str]:
    """Return the state of a candidate in each column, as a value of `STATES`."""
    spans = run.states(name)
    return [STATES[next(span.value for span in spans if span.end > time)] for time in _columns(run)]
