"""The programs of the tutorial work, and give the output that the page shows."""

import ast
import re
import subprocess
import sys
from pathlib import Path
from types import ModuleType
from typing import Any

import pytest

from tests.examples.test_documents import ROOT


def tutorial() -> tuple[str, str, str]:
    """The controller that the tutorial builds before it becomes a package, the bug that it plants, and the tests."""
    page = (ROOT / "docs/start/tutorial.md").read_text().partition("## Make it a package")[0]
    blocks = re.findall(r"```python\n(.*?)```", page, re.DOTALL)
    tests = [block for block in blocks if "def test_" in block]
    *program, bug = [block for block in blocks if block not in tests]
    return "\n\n".join(program), bug, "\n\n".join(tests)


@pytest.mark.slow
def test_the_controller_of_the_tutorial_passes_the_tests_that_are_shown_with_it(tmp_path: Path) -> None:
    program, _, tests = tutorial()
    (tmp_path / "controller.py").write_text(program)
    (tmp_path / "test_controller.py").write_text(tests)
    # `pysedna new` writes the same controller, and tests/cli/test_run.py runs the long test with faults there.
    command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", "-k", "not survives_faults"]
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout


def load_tutorial(program: str, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """The names in the tutorial's tests, with `program` as their controller."""
    controller = ModuleType("controller")
    monkeypatch.setitem(sys.modules, "controller", controller)
    exec(compile(program, "controller.py", "exec"), controller.__dict__)
    tests: dict[str, Any] = {}
    exec(tutorial()[2], tests)
    return tests


@pytest.mark.slow
def test_the_bug_that_the_tutorial_plants_is_reported_as_shown(monkeypatch: pytest.MonkeyPatch) -> None:
    page = (ROOT / "docs/start/tutorial.md").read_text()
    program, bug, _ = tutorial()
    first_line = "    context.apply_children("
    tests = load_tutorial(program.replace(first_line, bug + first_line), monkeypatch)
    with pytest.raises(AssertionError) as failure:
        tests["test_the_controller_survives_faults"]()
    line_number = re.compile(r"\.py:\d+")
    [shown] = re.findall(r"```text\n(AssertionError: .*?)```", page, re.DOTALL)
    parts = re.split(r"(?m)^ *\.\.\.\n", line_number.sub("", shown))  # a line with three dots stands for omitted lines
    report = line_number.sub("", f"AssertionError: {failure.value}")
    assert re.fullmatch(".+".join(map(re.escape, parts)), report, re.DOTALL), report


@pytest.mark.slow
@pytest.mark.parametrize(
    "arguments", [pytest.param(", budget=2000", id="small budget"), pytest.param("", id="all", marks=pytest.mark.soak)]
)
def test_the_second_stage_of_the_tutorial_passes_the_tests_of_a_new_project(tmp_path: Path, arguments: str) -> None:
    page = (ROOT / "docs/howto/roll-out.md").read_text()
    section = page.partition("## Add a stage to the tutorial's project")[2].partition("\n## ")[0]
    stages, test = re.findall(r"```python\n(.*?)```", section, re.DOTALL)
    subprocess.run([sys.executable, "-m", "pysedna", "new", "volume-backups"], cwd=tmp_path, check=True)
    project = tmp_path / "volume-backups"
    controller, tests = project / "src/volume_backups/controller.py", project / "tests/test_controller.py"
    controller.write_text(controller.read_text().partition("def reconcile")[0] + "from pysedna import Owns\n" + stages)
    tests.write_text(tests.read_text().replace("converges(setup, PLAN)", f"converges(setup, PLAN{arguments})") + test)
    for words in (["pysedna", "manifests", "volume_backups.controller"], ["pytest", "-p", "no:cacheprovider"]):
        result = subprocess.run([sys.executable, "-m", *words], cwd=project, capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr
    assert "jobs" in (project / "manifests/rbac.yaml").read_text()


def definitions(program: str) -> dict[str, str]:
    """The functions and classes of a program by name, without their docstrings."""
    found = {}
    for node in ast.parse(program).body:
        if isinstance(node, ast.FunctionDef | ast.ClassDef):
            if ast.get_docstring(node) is not None:
                del node.body[0]
            found[node.name] = ast.unparse(node)
    return found


def test_the_tutorial_builds_the_controller_that_pysedna_new_writes() -> None:
    built = definitions(tutorial()[0])
    assert built == definitions((ROOT / "pysedna/cli/operator/project/children/controller.py").read_text())
