"""Measures pysedna and its peers on a real kube-apiserver, and writes the page of the benchmarks and its chart."""

from __future__ import annotations

import os
import platform
import re
import sys
import time
from collections.abc import Callable
from pathlib import Path

import busy
import click
import latency
import lists
import msgspec
import operators
import sedna
from cluster import Cluster
from programs import ROOT, Programs
from report import Table, paragraph
from setting import Setting

from pysedna.testing import BinariesMissingError, ControlPlane

TABLES: dict[str, Callable[[Setting], Table]] = {
    "latency": latency.compare,
    "operators": operators.compare,
    "scale": operators.scale,
    "lists": lists.compare,
    "memory": lists.memory,
    "sedna": sedna.jobs,
    "busy": busy.compare,
}
ROUNDS = 3
PAGE, CHART = "internals/benchmarks.md", "images/benchmark.svg"

INTRODUCTION = """
`make bench` writes this page in about 13 minutes; do not edit it. It installs the other libraries into
`~/.cache/pysedna/benchmarks`, and keeps the figures of each round in `build/benchmarks`. To repeat only some tables,
name them: `make bench BENCH_ARGS="latency lists"`.

Each table has a new kube-apiserver and etcd on the same machine as the clients, over TLS; etcd does not wait for the
disk. The rows take turns, and a figure is the median of its rounds. Times vary, so compare only within a table. Goals
were set before measuring, and must hold in every round. [Performance](performance.md#goals-that-are-missed) explains
the missed ones. MB means MiB.
"""
TRIAL = "**This is a trial, which only checks that everything works. Its figures mean nothing.**"


@click.command(help=f"{__doc__}\n\nA trial with --quick, --no-peers or fewer rounds leaves docs/ alone.")
@click.argument("names", nargs=-1, type=click.Choice([*TABLES]))
@click.option("--rounds", type=click.IntRange(1), default=ROUNDS, show_default=True, help="Turns of each row.")
@click.option("--quick", is_flag=True, help="Only check that everything works: one round, a fiftieth of the objects.")
@click.option("--peers/--no-peers", default=True, help="Without peers, install nothing and measure only pysedna.")
def main(names: tuple[str, ...], rounds: int, quick: bool, peers: bool) -> None:
    """Measure and print the tables."""
    programs = Programs.install() if peers else Programs()
    is_trial = quick or not peers or rounds < ROUNDS
    results = ROOT / "build" / "benchmarks" / ("trial" if is_trial else "")
    results.mkdir(parents=True, exist_ok=True)
    failed = False
    for name in names or TABLES:
        table = measure(name, programs, rounds=1 if quick else rounds, quick=quick)
        (results / f"{name}.json").write_bytes(msgspec.json.encode(table))
        click.echo(table.markdown() + "\n")
        failed |= table.failed
    if absent := [name for name in TABLES if not (results / f"{name}.json").exists()]:
        click.echo(f"The page is written when these have been measured too: {' '.join(absent)}")
    else:
        tables = {name: msgspec.json.decode((results / f"{name}.json").read_bytes(), type=Table) for name in TABLES}
        publish(tables, results if is_trial else ROOT / "docs", is_trial=is_trial)
    if failed:
        sys.exit("A contender failed; see above.")


def measure(name: str, programs: Programs, *, rounds: int, quick: bool) -> Table:
    """Measure a table on a new control plane, and stamp it with the date and the load."""
    date, load = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime()), os.getloadavg()[0]
    began = time.monotonic()
    try:
        with ControlPlane(controllers=()) as plane:
            cluster = Cluster(plane)
            table = TABLES[name](Setting(cluster, programs, rounds, quick))
            servers = cluster.versions()
    except BinariesMissingError as error:
        raise click.ClickException(str(error)) from None
    turns = max(map(len, table.rounds.values()), default=0)
    table.stamp = (
        f"`{name}`: {date}, {turns} round{'s' * (turns != 1)} in {time.monotonic() - began:.0f} s; {servers}. "
        f"Load average {load:.1f} before and {os.getloadavg()[0]:.1f} after."
    )
    return table


def publish(tables: dict[str, Table], folder: Path, *, is_trial: bool) -> None:
    """Write the page and the chart."""
    import chart  # only this needs matplotlib

    models = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text()) or [platform.machine()]
    machine = f"{len(os.sched_getaffinity(0))} cores of {models[0]}"
    parts = [
        "# Benchmarks",
        *[TRIAL] * is_trial,
        f"![The first two tables as bar charts](../{CHART})",
        *map(paragraph, INTRODUCTION.strip().split("\n\n")),
        f"Measured on {machine}, Linux {platform.release().partition('-')[0]}.",
        *(table.markdown() for table in tables.values()),
    ]
    for file in (PAGE, CHART):
        (folder / file).parent.mkdir(parents=True, exist_ok=True)
    (folder / PAGE).write_text("\n\n".join(parts) + "\n")
    chart.draw(tables["latency"], tables["operators"], folder / CHART)
    click.echo(f"wrote {folder / PAGE} and {folder / CHART}")


if __name__ == "__main__":
    main()
