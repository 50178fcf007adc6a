"""Runs Go for the small programs on client-go that pysedna is compared with.

`python -m tests.kube.go_programs` fills Go's caches, so that several test processes do not each compile client-go.
"""

import os
import shutil
import subprocess
from pathlib import Path

import pytest

MODULE = Path(__file__).parent / "clientgo"
# Compiling takes much longer than running, so nothing is optimized.
FLAGS = "-trimpath -buildvcs=false -vet=off '-gcflags=all=-N -l -dwarf=false' '-ldflags=-s -w'"


def go(*arguments: str, module: Path = MODULE) -> str:
    """Run the go command in a module and return its output. Skips the test if Go is not installed."""
    if shutil.which("go") is None:
        pytest.skip("no go on the PATH")
    environment = {**os.environ, "GOFLAGS": f"{os.environ.get('GOFLAGS', '')} {FLAGS}"}
    done = subprocess.run(["go", *arguments], cwd=module, env=environment, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


if __name__ == "__main__" and shutil.which("go"):
    go("build", "./...")
    go("test", "-c", "-o", os.devnull, "./controller")
