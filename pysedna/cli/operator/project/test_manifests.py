import subprocess
import sys
from pathlib import Path


def test_the_manifests_are_up_to_date() -> None:
    command = [sys.executable, "-m", "pysedna", "manifests", "--check", "PACKAGE.controller"]
    result = subprocess.run(command, cwd=Path(__file__).parents[1], capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
