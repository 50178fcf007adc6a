"""`make test-properties` selects every property test, and its seed decides which examples the tests try."""

import ast
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SEARCH = """
from hypothesis import given, settings, strategies

@settings(max_examples=10)
@given(strategies.integers())
def test_numbers(number):
    print("drawn", number)
"""


def unselected_searches(source: str) -> Iterator[str]:
    """Yield each function that starts a search in its body, where Hypothesis cannot see it and set its marker."""
    for function in ast.walk(ast.parse(source)):
        if isinstance(function, ast.FunctionDef) and function.col_offset == 0:
            searches = re.search(r"run_state_machine_as_test\(|@given\(", ast.unparse(function.body))
            if searches and not re.search(r"mark\.hypothesis|derandomize=True", ast.unparse(function)):
                yield function.name


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ("def test_a(): run_state_machine_as_test(Machine)", ["test_a"]),
        ("def test_a():\n @given(numbers)\n def inner(number): ...", ["test_a"]),
        ("@pytest.mark.hypothesis\ndef test_a(): run_state_machine_as_test(Machine)", []),
        ("def test_a(): run_state_machine_as_test(Machine, settings=settings(derandomize=True))", []),
        ("@given(numbers)\ndef test_a(number): ...", []),
    ],
)
def test_a_search_in_the_body_of_a_test_needs_the_marker(source: str, expected: list[str]) -> None:
    assert list(unselected_searches(source)) == expected


def test_make_test_properties_selects_every_property_test() -> None:
    sources = {path: path.read_text() for path in (ROOT / "tests").rglob("*.py")}
    unselected = [
        f"{path.relative_to(ROOT)}::{name}"
        for path, source in sources.items()
        if "hypothesis" in source
        for name in unselected_searches(source)
    ]
    assert not unselected, "add @pytest.mark.hypothesis; for a planted fault, pass settings(derandomize=True)"


def examples(folder: Path, *arguments: str) -> list[str]:
    (folder / "test_search.py").write_text(SEARCH)
    command = [sys.executable, "-m", "pytest", "-p", "tests.support.properties", "-rA", *arguments]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_ADDOPTS": ""}
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=True)
    return re.findall(r"drawn \S+", done.stdout)


@pytest.mark.slow
def test_only_another_seed_changes_the_examples(tmp_path: Path) -> None:
    default, first, other = (
        examples(tmp_path, *seed) for seed in ([], ["--hypothesis-seed=1"], ["--hypothesis-seed=2"])
    )
    assert default == examples(tmp_path) != first
    assert first == examples(tmp_path, "--hypothesis-seed=1") != other
