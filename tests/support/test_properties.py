"""`make test-properties` selects every property test, and its seed decides which examples the tests try."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
SEARCHES = """
import pytest
from hypothesis import given, settings, strategies
from hypothesis.stateful import RuleBasedStateMachine, rule, run_state_machine_as_test

class Machine(RuleBasedStateMachine):
    @rule(number=strategies.integers())
    def step(self, number):
        print("drawn", number)

def search(**options):
    run_state_machine_as_test(Machine, settings=settings(max_examples=5, stateful_step_count=5, **options))

def test_forgotten_state_machine():
    search()

def test_forgotten_inner_function():
    @given(strategies.none())
    def inner(value):
        pass

    inner()

@pytest.mark.hypothesis
def test_marked():
    search()

def test_derandomized():
    search(derandomize=True)

@given(strategies.none())
def test_given(value):
    pass

TestMachine = Machine.TestCase
TestMachine.settings = settings(max_examples=1)
"""


def run_searches(folder: Path, *arguments: str) -> str:
    (folder / "test_searches.py").write_text(SEARCHES)
    command = [sys.executable, "-m", "pytest", "-p", "tests.support.properties", "-rA", *arguments]
    environment = {**os.environ, "PYTHONPATH": str(ROOT), "PYTEST_ADDOPTS": ""}
    return subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True, check=False).stdout


@pytest.mark.slow
def test_a_property_test_without_the_marker_fails_and_says_what_to_add(tmp_path: Path) -> None:
    output = run_searches(tmp_path)
    assert re.findall(r"FAILED \S+::(\w+)", output) == ["test_forgotten_state_machine", "test_forgotten_inner_function"]
    assert "4 passed" in output
    assert "add @pytest.mark.hypothesis" in output


@pytest.mark.slow
def test_the_same_seed_repeats_the_examples_and_another_seed_changes_them(tmp_path: Path) -> None:
    first, repeated, other = (
        re.findall(r"drawn \S+", run_searches(tmp_path, "-k", "test_marked", f"--hypothesis-seed={seed}"))
        for seed in (1, 1, 2)
    )
    assert first == repeated != other
