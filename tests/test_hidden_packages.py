"""If a module of another project hides one of our packages, the error names the file of that module."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]


def last_error(folder: Path, *arguments: str) -> str:
    environment = {"HOME": str(folder), "PYTHONPATH": str(ROOT)}
    command = [sys.executable, *arguments]
    result = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False)
    return result.stderr.strip().rpartition("\n")[2]


@pytest.mark.parametrize(
    ("own", "arguments"),
    [
        ("workqueue.py", ["-c", "from pysedna import Manager"]),
        ("informers.py", ["-c", "import pysedna.controller"]),
        ("leaderelection/__init__.py", ["-c", "import pysedna.testing"]),
        ("informers.py", ["-m", "pysedna", "--help"]),
        ("code/workqueue.py", ["-m", "pysedna", "run", "code/app.py"]),
    ],
    ids=str,
)
def test_the_error_names_the_hiding_file(own: str, arguments: list[str], tmp_path: Path) -> None:
    file = tmp_path / own
    file.parent.mkdir(exist_ok=True)
    file.write_text("from informers import Client")
    file.with_name("app.py").touch()
    assert f"{file} hides the package" in last_error(tmp_path, *arguments)


def test_the_error_names_a_package_that_another_project_has_overwritten(tmp_path: Path) -> None:
    for package in ("workqueue", "informers"):
        shutil.copytree(ROOT / package, tmp_path / package)
    (file := tmp_path / "workqueue/__init__.py").write_text("VALUE = 1")
    assert f"{file} hides the package" in last_error(tmp_path, "-c", "import pysedna")
