"""The examples train a model and use it, also when an ordinary user runs them."""

from __future__ import annotations

import io
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from rich.console import Console

from pysedna.sedna.demo import DemoOptions, learning, run_demo

ROOT = Path(__file__).parents[3]
NOBODY = "65534"


@pytest.mark.slow
def test_a_model_is_trained_despite_the_deletion_of_a_trainer_and_then_answers_hard_questions() -> None:
    output = io.StringIO()
    code = run_demo(DemoOptions(), Console(file=output), steps=learning.STEPS)
    assert code == 0, output.getvalue()


@pytest.fixture
def ordinary_python() -> Iterator[list[str]]:
    """Runs Python as an ordinary user, in an environment that the pods have too."""
    if os.geteuid() != 0:
        pytest.skip("only root can start processes of another user")
    packages = next(path for path in sys.path if path.endswith("site-packages"))
    version = f"python{sys.version_info.major}.{sys.version_info.minor}"
    user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", "env"]
    with tempfile.TemporaryDirectory() as home:
        os.chmod(home, 0o755)
        for original in (sys.executable, f"/usr/bin/{version}", f"/usr/local/bin/{version}"):
            try:
                subprocess.run([original, "-m", "venv", "--clear", "--without-pip", f"{home}/venv"], check=True)
                Path(home, f"venv/lib/{version}/site-packages/all.pth").write_text(f"{ROOT}\n{packages}\n")
                command = [*user, f"HOME={home}", "PYTHONDONTWRITEBYTECODE=1", f"{home}/venv/bin/python"]
                subprocess.run([*command, "-c", "import numpy, aiohttp"], cwd="/", check=True, capture_output=True)
            except (OSError, subprocess.CalledProcessError):
                continue
            yield command
            return
    pytest.skip("no Python that an ordinary user can run has the packages of this project")


@pytest.mark.slow
def test_an_ordinary_user_can_run_the_demo(ordinary_python: list[str]) -> None:
    command = [*ordinary_python, "-m", "pysedna", "demo"]
    done = subprocess.run(command, cwd="/", capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
