"""Runs Go for the small programs on client-go that pysedna is compared with."""

import shutil
import subprocess
from pathlib import Path

import pytest

MODULE = Path(__file__).parent / "clientgo"


def go(*arguments: str, module: Path = MODULE) -> str:
    """Run the go command in a module and return its output. Skips the test if Go is not installed."""
    if shutil.which("go") is None:
        pytest.skip("no go on the PATH")
    done = subprocess.run(["go", *arguments], cwd=module, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
