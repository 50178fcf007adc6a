"""mypy and pyright find the typical mistakes of an operator's author, and accept the correct lines between them."""

import importlib.util
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

MISTAKES = Path(__file__).with_name("mistakes.py")
OPTIONS = {"mypy": ["--strict"], "pyright": ["--pythonpath", sys.executable]}


@pytest.mark.slow
@pytest.mark.parametrize("checker", OPTIONS)
def test_exactly_the_mistakes_are_reported(checker: str) -> None:
    if importlib.util.find_spec(checker) is None:
        pytest.skip(f"{checker} is not installed; the extra 'lint' has it")
    if checker == "pyright" and shutil.which("node") is None:
        pytest.skip("pyright would download Node.js")
    result = subprocess.run(
        [sys.executable, "-m", checker, *OPTIONS[checker], MISTAKES],
        cwd=MISTAKES.parents[2],
        env=os.environ | {"PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"},  # or it looks for a newer release
        capture_output=True,
        text=True,
        check=False,
    )
    lines = MISTAKES.read_text().splitlines()
    marked = {number for number, line in enumerate(lines, 1) if "# mistake:" in line}
    reported = {int(number) for number in re.findall(r"mistakes\.py:(\d+):(?:\d+ -)? error:", result.stdout)}
    assert reported == marked, result.stdout + result.stderr
