"""Turns tables into Markdown: for the terminal, and for docs/internals/benchmarks.md."""

from __future__ import annotations

import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import informer_runs as informers
from machine import BUSY
from tables import Spread, Table

INTRODUCTION = """\
`make bench` measures everything below except "Scale" and writes this page; do not edit it. It takes about half
an hour on two idle cores. The first time it also installs the other clients and builds client-go's programs in
`~/.cache/pysedna/benchmarks`. What is not available, such as Go or the real control plane, is listed as "not
measured"."""

SCALE = "\n## Scale\n"
"""The heading of the last section, which `bench_scale.py` writes."""

READING = """\
## How to read the tables

- The contenders of a table take turns on one machine. Compare figures within a table, not between tables or machines.
- A figure is the median of all rounds, followed by the lowest and the highest in brackets.
- Python code runs on one core at a time, Go code on all of them. That is why processor time is listed beside speed:
  "CPU" counts all threads of a process.
- The garbage collectors are on, as in production.
- Goals were set before measuring. Those that are missed stay on the page.
- Below each table is the command that measures it again."""

GLANCE = """\
Each client lists 20,000 pods of 6.5 KB unless its row says otherwise, and keeps them in an indexed cache. "Event to
reconcile" is the time from the server sending an event to the reconciler being called, measured for pysedna and
client-go only. All figures are medians; the tables below have the details."""


def document(sections: Sequence[Mapping[str, Any]], problems: Sequence[str] = ()) -> str:
    """The whole page. A section has a title and tables; `problems` say what is missing although it was asked for."""
    tables = {table.name: table for section in sections for table in section["tables"]}
    blocks = ["# Benchmarks", INTRODUCTION, *_state(list(tables.values()), problems)]
    if "clients" in tables:
        blocks += ["## At a glance", GLANCE, _glance(tables["clients"], tables.get("latency"))]
    blocks.append(READING)
    for section in sections:
        blocks += [f"## {section['title']}", *map(table_text, section["tables"])]
    return "\n\n".join(blocks) + "\n"


def with_scale(document: str, tables: Iterable[Table]) -> str:
    """The page with these tables as the section "Scale", instead of those that it had there."""
    return document.partition(SCALE)[0] + SCALE + "".join(f"\n{table_text(table)}\n" for table in tables)


def _state(tables: Sequence[Table], problems: Sequence[str]) -> Iterator[str]:
    """Say when the run was, and whether it was partial or disturbed."""
    dates = sorted(table.stamp["date"] for table in tables)
    if dates:
        minutes = sum(table.stamp["seconds"] for table in tables) / 60
        yield f"Measured from {dates[0]} to {dates[-1]}, in {minutes:.0f} minutes."
    if gaps := dict.fromkeys([*problems, *(gap for table in tables for gap in _gaps(table))]):
        yield _wrapped(f"**This run was partial:** {'; '.join(gaps)}.")
    if busy := [share for table in tables if (share := table.stamp["other work"]) >= BUSY]:
        yield _wrapped(
            f"**The machine was busy** during {len(busy)} of {len(tables)} measurements: other work took up to "
            f"{max(busy):.0%} of it. Do not rely on the figures of those tables; each says so."
        )


def _glance(clients: Table, latency: Table | None) -> str:
    lines = [["", "pods listed per second", "pysedna's speed relative to it", "memory, MB", "event to reconcile, ms"]]
    for name in dict.fromkeys((*clients.rounds, *clients.missing)):
        if name in informers.REFERENCES:
            continue
        if name not in clients.rounds:
            lines.append([name, f"not measured: {clients.missing[name]}", "", "", ""])
            continue
        ratio = clients.ratio(informers.OURS, name, informers.LIST) if name != informers.OURS else None
        delay = latency.spread(name, informers.MEDIAN) if latency is not None else None
        speed, memory = clients.spread(name, informers.LIST), clients.spread(name, informers.LIST_PEAK)
        lines.append([name, _median(speed), f"{_median(ratio)}x" if ratio else "", _median(memory), _median(delay)])
    return markdown(lines)


def _median(spread: Spread | None) -> str:
    return str(Spread(spread.median, spread.median, spread.median)) if spread is not None else ""


def table_text(table: Table) -> str:
    """A table with its heading, warnings, goals and stamp."""
    stamp = table.stamp
    blocks = [f"### {table.title}"]
    if gaps := _gaps(table):
        blocks.append(_wrapped(f"**Partial:** {'; '.join(gaps)}."))
    if stamp["other work"] >= BUSY:
        blocks.append(
            f"**Busy machine:** other work took {stamp['other work']:.0%} of it. Do not rely on these figures."
        )
    blocks += [_wrapped(text) for text in (table.about, table.changed) if text]
    columns = table.columns
    lines = [["", *columns]]
    lines += [[name, *(str(table.spread(name, column) or "") for column in columns)] for name in table.rounds]
    lines += [
        [name, f"not measured: {why}", *[""] * (len(columns) - 1)]
        for name, why in table.missing.items()
        if name not in table.rounds
    ]
    blocks.append(markdown(lines))
    if table.goals:
        blocks.append("Goals:\n" + "\n".join(f"- {goal}" for goal in table.goals))
    versions = ", ".join(f"{name} {version}" for name, version in stamp["versions"].items())
    blocks.append(
        _wrapped(
            f"`{stamp['command']}`, {stamp['date']}, {_rounds(stamp['rounds'])} in {stamp['seconds']:.0f} s. "
            f"{stamp['machine']}, {stamp['python']}; {versions}. Load average {stamp['load before']} before and "
            f"{stamp['load after']} after; other work took {stamp['other work']:.1%} of the machine."
        )
    )
    return "\n\n".join(blocks)


def _rounds(count: int) -> str:
    return "1 round" if count == 1 else f"{count} rounds"


def _gaps(table: Table) -> list[str]:
    """Why the measurement is not complete; nothing if it is."""
    return list(dict.fromkeys(filter(None, [table.stamp["partial"], *table.missing.values()])))


def markdown(lines: Sequence[Sequence[str]]) -> str:
    """A table whose first line is the heading, aligned so that it is readable as text too."""
    width = max(len(line) for line in lines)
    cells = [[cell.replace("|", "\\|") for cell in line] + [""] * (width - len(line)) for line in lines]
    # A reason why a row was not measured is long, and may run over the columns that it leaves empty.
    measured = [line for line in cells if not line[1].startswith("not measured")]
    widths = [max(3, *(len(line[column]) for line in (measured if column else cells))) for column in range(width)]
    rule = ["-" * widths[0], *("-" * (width - 1) + ":" for width in widths[1:])]
    aligned = [
        [line[0].ljust(widths[0]), *(cell.rjust(size) for cell, size in zip(line[1:], widths[1:], strict=True))]
        for line in cells
    ]
    return "\n".join(f"| {' | '.join(line)} |" for line in [aligned[0], rule, *aligned[1:]])


def _wrapped(text: str) -> str:
    return textwrap.fill(text, 120, break_long_words=False, break_on_hyphens=False)
