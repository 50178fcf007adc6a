"""The figures in the README are those on the page of benchmarks, which `make bench` writes."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
SOURCES = {
    ("an operator", "CPU time per object, ms"): "CPU per object, ms",
    ("an operator", "peak memory, MB"): "peak memory, MB",
}
"""For each table and row of the README, the row on the page of benchmarks."""
COLUMNS = {"pysedna, `Manager`": "pysedna"}
SPEED = (ROOT / "README.md").read_text().partition("## Speed")[2].partition("\n## Pages")[0]


def cells(text):
    """Yield the title of the table, the row, the column and the figure of each cell in the tables of a page."""
    for table in re.findall(r"(?:^\|.*\n)+", text, re.MULTILINE):
        header, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
        for label, *figures in rows:
            for column, figure in zip(header[1:], figures, strict=True):
                yield header[0], label, column, re.match(r"[\d.]*", figure)[0]


MEASURED = {
    (row, column): figure for _, row, column, figure in cells((ROOT / "docs/internals/benchmarks.md").read_text())
}


def test_each_figure_in_the_readme_is_the_measured_one():
    shown = {(SOURCES[table, row], COLUMNS.get(column, column)): figure for table, row, column, figure in cells(SPEED)}
    assert {row for row, _ in shown} == set(SOURCES.values())
    assert shown == {cell: MEASURED[cell] for cell in shown}


def test_the_words_of_the_readme_agree_with_the_figures():
    def ratio(library, base="controller-runtime"):
        return float(MEASURED["CPU per object, ms", library]) / float(MEASURED["CPU per object, ms", base])

    prose = " ".join(re.sub(r"^\|.*|\]\(.*?\)", "", SPEED, flags=re.MULTILINE).split())
    assert not re.search(r"\d", prose), "a figure belongs in a table, where it is compared"
    assert "about as much CPU time as controller-runtime" in prose
    assert 0.75 < ratio("pysedna, informers") < 1.25
    assert "two to three times as much" in prose
    assert 2 <= ratio("pysedna") <= 3
    assert "less than kopf and cloudcoil" in prose
    assert max(ratio("pysedna", "kopf"), ratio("pysedna", "cloudcoil, cache first")) < 0.9
