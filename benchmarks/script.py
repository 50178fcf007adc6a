"""The command line of a benchmark script: `python benchmarks/bench_NAME.py [TABLE...] [--rounds N] [--quick]`."""

from __future__ import annotations

import json
import re
import shlex
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict
from importlib import metadata
from pathlib import Path
from typing import Any

import click
import page
import peer_programs
from machine import Load
from tables import NotAvailableError, Table

from pysedna.testing.control_plane.binaries import KUBERNETES_VERSION

Measure = Callable[[Table, bool], None]
"""Fills a table. The flag asks for a smoke run: as little work as possible."""

ROUNDS = 3
"""How many the published page has. Fewer make a table partial."""


def command(
    title: str,
    tables: Mapping[str, Measure],
    *,
    publish: Callable[[Sequence[Table]], None] | None = None,
    needs: Callable[[], object] = lambda: None,
) -> click.Command:
    """Make a script's command, which measures and prints `tables`. `publish` gets them unless it was a smoke run.

    `needs` raises NotAvailableError if this machine cannot measure any of them.
    """

    @click.command(help=f"{title}: measure the TABLES, by default all: {', '.join(tables)}.")
    @click.argument("names", nargs=-1, metavar="[TABLES]...", type=click.Choice(list(tables)))
    @click.option("--rounds", type=click.IntRange(1), default=ROUNDS, show_default=True)
    @click.option("--quick", is_flag=True, help="Only check that everything runs: one round, very little work.")
    @click.option("--json", "file", type=click.Path(path_type=Path), help="Also write every round's figures here.")
    def main(names: tuple[str, ...], rounds: int, quick: bool, file: Path | None) -> None:
        options = ["--quick"] if quick else ["--rounds", str(rounds)] if rounds != ROUNDS else []
        done: list[Table] = []
        for name in names or tables:
            table = Table(name, 1 if quick else rounds, title=name)
            load = Load()
            try:
                needs()
                tables[name](table, quick)
            except NotAvailableError as error:
                table.missing = {"all": str(error)}
            except Exception as error:  # noqa: BLE001 - the other tables are still worth measuring
                traceback.print_exc()
                table.missing, table.failed = {"all": f"{type(error).__name__}: {error}"}, True
            words = ["python", f"benchmarks/{Path(sys.argv[0]).name}", name, *options]
            table.stamp = load.stamp() | {
                "command": shlex.join(words),
                "partial": f"measured with `{' '.join(options)}`" if quick or rounds < ROUNDS else "",
                "rounds": table.turns,
                "versions": _versions(table),
            }
            done.append(table)
            click.echo(page.table_text(table) + "\n")
            if file is not None:  # after each table, so that a later failure loses nothing
                file.parent.mkdir(parents=True, exist_ok=True)
                section = {"title": title, "finished": {result.name for result in done} == set(tables), "tables": done}
                file.write_text(json.dumps(section, default=asdict, indent=1))
        if publish is not None and not quick:
            publish(done)
        if any(table.failed for table in done):
            sys.exit("A contender failed; its row says why.")

    return main


def _versions(table: Table) -> dict[str, str]:
    """The versions of the peers that the table's rows name, of pysedna, and of what its speed depends on."""
    rows = " ".join(table.rounds)
    known = peer_programs.versions() | {"kube-apiserver": KUBERNETES_VERSION}
    named = {name: version for name, version in known.items() if re.search(rf"\b{re.escape(name)}\b", rows)}
    return named | {name: metadata.version(name) for name in ("pysedna", "msgspec")}


def load(file: Path) -> dict[str, Any]:
    """Read what `--json` wrote."""
    section: dict[str, Any] = json.loads(file.read_text())
    return section | {"tables": [Table(**fields) for fields in section["tables"]]}
