"""The chart of the README: the table of the operators as bars, legible on light and on dark pages."""

from __future__ import annotations

import statistics
from pathlib import Path

import matplotlib
from matplotlib.figure import Figure
from operators import CLOUDCOIL, CONVERGED, CPU, GO, KOPF, MEMORY, OURS, REQUESTS
from report import Table, number

ROWS = {GO: "controller-runtime (Go)", OURS: OURS, KOPF: KOPF, CLOUDCOIL: CLOUDCOIL}
PANELS = {
    CONVERGED: "Seconds until all are Ready",
    CPU: "CPU ms per object",
    REQUESTS: "Requests per object",
    MEMORY: "Peak memory, MB",
}
# The background is transparent. This grey has a contrast of more than 4:1 with both white and near-black.
TEXT, OUR_BAR, OTHER_BAR = "#747e8a", "#2f81f7", "#747e8a99"


def draw(table: Table, file: Path) -> None:
    """Write the chart, in the format that the file's suffix names."""
    with matplotlib.rc_context({"font.size": 11, "text.color": TEXT, "svg.hashsalt": "pysedna"}):
        figure = Figure(figsize=(8.6, 4.2), layout="constrained")
        figure.supxlabel(f"{table.caption} Shorter is better.", fontsize=10)
        panels = figure.subplots(2, 2, sharey=True, gridspec_kw={"hspace": 0.1}).flat
        colors = [OUR_BAR if row == OURS else OTHER_BAR for row in ROWS]
        for axes, (column, title) in zip(panels, PANELS.items(), strict=True):
            medians = [statistics.median(table.values(row, column) or [0]) for row in ROWS]
            bars = axes.barh([*ROWS.values()], medians, height=0.68, color=colors)
            labels = axes.bar_label(bars, [number(value) if value else "not measured" for value in medians], padding=4)
            axes.set_title(title, loc="left", fontsize=12, fontweight="bold", color=TEXT)
            axes.set(xticks=[], xlim=(0, 1.2 * max(medians) or 1), ylim=(len(ROWS) - 0.5, -0.5), frame_on=False)
            axes.tick_params(length=0, pad=8, labelcolor=TEXT)
            ours = [*ROWS].index(OURS)
            for label in (labels[ours], *axes.get_yticklabels()[ours : ours + 1]):
                label.set(color=OUR_BAR, fontweight="bold")
        figure.savefig(file, transparent=True, metadata={"Date": None, "Creator": None})
