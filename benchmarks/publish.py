"""Runs every benchmark and writes docs/internals/benchmarks.md; `make bench` calls it.

The figures stay in build/benchmarks until the next run, so `--render` can write the page again without measuring.
"""

from __future__ import annotations

import shutil
import signal
import subprocess
import sys
from pathlib import Path

import click
import page
import peer_programs
import script

ROOT = Path(__file__).parent.parent
FIGURES = ROOT / "build" / "benchmarks"
SCRIPTS = ("informers", "large", "watchers", "workqueue", "qrm")
TIMEOUT = 1800.0
"""Seconds that one script may take. It is far more than any needs on a quiet machine."""


@click.command()
@click.option("--quick", is_flag=True, help="Only check that everything runs; the page goes to build/benchmarks.")
@click.option("--rounds", type=click.IntRange(1), help="Measure in other than the published number of rounds.")
@click.option("--render", is_flag=True, help="Write the page from the last run's figures.")
def main(quick: bool, rounds: int | None, render: bool) -> None:
    """Run every benchmark and write the page."""
    if not render:
        shutil.rmtree(FIGURES, ignore_errors=True)  # figures of two runs must not meet on one page
        peer_programs.prepare()
        options = ["--quick"] * quick + (["--rounds", str(rounds)] if rounds else [])
        for name in SCRIPTS:
            _measure(name, options)
    found = {name: script.load(file) for name in SCRIPTS if (file := FIGURES / f"{name}.json").exists()}
    sections = list(found.values())
    problems = [f"bench_{name}.py did not finish" for name in SCRIPTS if not found.get(name, {}).get("finished")]
    if not sections:
        sys.exit("There are no figures; the page is unchanged.")
    smoke = any(table.stamp["command"].endswith("--quick") for section in sections for table in section["tables"])
    published = ROOT / "docs" / "internals" / "benchmarks.md"
    target = FIGURES / "page.md" if smoke else published
    _, heading, scale = published.read_text().partition(page.SCALE)
    target.write_text(page.document(sections, problems) + heading + scale)
    for section in sections:
        for table in section["tables"]:
            click.echo(f"{table.stamp['seconds']:6.0f} s  {table.title}")
    click.echo(f"wrote {target}")
    if problems or any(table.failed for section in sections for table in section["tables"]):
        sys.exit("Something failed; the page says what.")


def _measure(name: str, options: list[str]) -> None:
    """Run a script. One that hangs is interrupted, so that it can stop what it started."""
    command = [sys.executable, str(Path(__file__).parent / f"bench_{name}.py"), *options]
    process = subprocess.Popen([*command, "--json", str(FIGURES / f"{name}.json")])
    try:
        process.wait(TIMEOUT)
    except subprocess.TimeoutExpired:
        process.send_signal(signal.SIGINT)
        try:
            process.wait(60.0)
        except subprocess.TimeoutExpired:
            process.kill()


if __name__ == "__main__":
    main()
