"""The chart of the benchmarks: the operators with and without a delay as bars, legible on light and on dark pages."""

import statistics
from pathlib import Path

import matplotlib
from latency import AT_ONCE, BURST, TEN, TWO
from matplotlib.figure import Figure, SubFigure
from operators import CLIENT_GO, CONVERGED, CPU, GO, GO_WAVES, KOPF, MEMORY, OURS, OURS_PLAIN, REQUESTS
from report import Table, number

ROWS = {
    CLIENT_GO: "client-go (Go)",
    GO: "controller-runtime (Go)",
    GO_WAVES: "Go, side by side",
    OURS_PLAIN: "pysedna, informers",
    OURS: "pysedna, Manager",
    KOPF: KOPF,
}
DELAYED = {TWO: "2 children, ms", TEN: "10 children, ms", BURST: f"{AT_ONCE} with 10 children, s"}
DIRECT = {CONVERGED: "Seconds for all", CPU: "CPU ms per object", REQUESTS: "Requests per object", MEMORY: "Peak MB"}
# The background is transparent. This grey has a contrast of more than 4:1 with both white and near-black.
TEXT, OUR_BAR, OTHER_BAR = "#747e8a", "#2f81f7", "#747e8a99"


def draw(delayed: Table, direct: Table, file: Path) -> None:
    """Write the chart, in the format that the file's suffix names."""
    with matplotlib.rc_context({"font.size": 11, "text.color": TEXT, "svg.hashsalt": "pysedna"}):
        figure = Figure(figsize=(9.2, 4.7), layout="constrained")
        figure.supxlabel("One operator in four libraries, on a real kube-apiserver. Shorter is better.", fontsize=10)
        grid = figure.add_gridspec(2, 1, height_ratios=(7, 6), hspace=0.06)
        _draw_table(figure.add_subfigure(grid[0], facecolor="none"), direct, DIRECT)
        _draw_table(figure.add_subfigure(grid[1], facecolor="none"), delayed, DELAYED)
        figure.savefig(file, transparent=True, metadata={"Date": None, "Creator": None})


def _draw_table(figure: SubFigure, table: Table, panels: dict[str, str]) -> None:
    rows = [row for row in ROWS if row in table.builds]
    ours = [index for index, row in enumerate(rows) if row in (OURS, OURS_PLAIN)]
    colors = [OUR_BAR if index in ours else OTHER_BAR for index in range(len(rows))]
    figure.suptitle(table.caption, x=0.005, horizontalalignment="left", fontsize=12, fontweight="bold")
    for axes, (column, title) in zip(figure.subplots(1, len(panels), sharey=True), panels.items(), strict=True):
        medians = [statistics.median(table.values(row, column) or [0]) for row in rows]
        bars = axes.barh([ROWS[row] for row in rows], medians, height=0.68, color=colors)
        labels = axes.bar_label(bars, [number(value) if value else "not measured" for value in medians], padding=4)
        axes.set_title(title, loc="left", fontsize=11, color=TEXT)
        axes.set(xticks=[], xlim=(0, 1.35 * max(medians) or 1), ylim=(len(rows) - 0.5, -0.5), frame_on=False)
        axes.tick_params(length=0, pad=8, labelcolor=TEXT)
        for index in ours:
            for label in (labels[index], *axes.get_yticklabels()[index : index + 1]):
                label.set(color=OUR_BAR, fontweight="bold")
