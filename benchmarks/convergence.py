"""Measures how long `assert_converges` takes with one example object. It needs no API server."""

from __future__ import annotations

import os
import platform
import runpy
import time

import click
from programs import ROOT

from pysedna.testing import assert_converges

CASES = [  # file, kind, spec, goal in seconds
    ("pysedna/cli/operator/project/children/controller.py", "BackupPlan", {"volume": "data", "hours": 6}, 5),
    ("examples/application.py", "App", {"image": "shop:1"}, 30),
]


@click.command(help=__doc__)
def main() -> None:
    """Print the coverage and the time of each case, imports included."""
    date = time.strftime("%Y-%m-%d", time.gmtime())
    click.echo(f"{date}, Python {platform.python_version()}, load average {os.getloadavg()[0]:.1f}")
    for file, kind, spec, goal in CASES:
        began = time.monotonic()
        example = {"apiVersion": "example.com/v1", "kind": kind, "metadata": {"name": "example"}, "spec": spec}
        assert_converges(runpy.run_path(str(ROOT / file))["setup"], example)
        click.echo(f"{file}: {time.monotonic() - began:.1f} s (goal: {goal} s)\n")


if __name__ == "__main__":
    main()
