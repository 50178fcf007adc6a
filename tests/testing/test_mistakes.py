"""`assert_converges` finds the mistakes that its page says it finds, and accepts their corrections.

Whatever passes needs all its runs, so those tests are left to `make soak`.
"""

import re
from pathlib import Path

import pytest

from pysedna.testing import assert_converges
from tests.testing import mistakes
from tests.testing.operator_bugs import BUGS, Bug

pytestmark = pytest.mark.slow

DOCS = Path(__file__).parents[2] / "docs"
PAGE = (DOCS / "howto/check-convergence.md").read_text()
MISSED = [bug for bug in BUGS if bug.source in PAGE]
FOUND = [bug for bug in BUGS if bug not in MISSED]
FAMILIES = (mistakes.Operator, mistakes.Replicas, mistakes.Bucket)
OPERATORS = [operator for family in FAMILIES for operator in family.__subclasses__() if operator not in FAMILIES]
TRAP = "ignore:.*blocks its StatefulSet:pysedna.testing.ConvergenceWarning"


def name_of(bug: Bug) -> str:
    return bug.name


def check(operator: mistakes.Operator, *skip: str) -> None:
    buckets = operator.buckets
    assert_converges(
        operator.setup,
        operator.steps,
        external=lambda: buckets,
        reset=buckets.clear,
        rbac=False,
        skip=["unreached", *skip],
    )


def test_the_docs_state_the_right_number_of_found_bugs() -> None:
    benchmarks = (DOCS / "internals/benchmarks.md").read_text()
    assert re.findall(r"\| bugs found \| (\d+) of (\d+) ", benchmarks) == [(str(len(FOUND)), str(len(BUGS)))]


@pytest.mark.parametrize("bug", FOUND, ids=name_of)
def test_a_bug_of_a_real_operator_is_found_from_its_example(bug: Bug) -> None:
    with pytest.raises(AssertionError, match=r"^no convergence"):
        assert_converges(bug.setup(True), bug.example)


@pytest.mark.soak
@pytest.mark.filterwarnings(TRAP, "ignore:.*the controller raised:pysedna.testing.ConvergenceWarning")
@pytest.mark.parametrize("bug", MISSED, ids=name_of)
def test_a_bug_that_the_page_names_as_missed_passes(bug: Bug) -> None:
    assert_converges(bug.setup(True), bug.example)


@pytest.mark.soak
@pytest.mark.filterwarnings(TRAP)
@pytest.mark.parametrize("bug", BUGS, ids=name_of)
def test_the_correction_of_a_real_bug_passes(bug: Bug) -> None:
    assert_converges(bug.setup(False), bug.example)


@pytest.mark.parametrize("operator", OPERATORS)
def test_a_mistake_is_found_with_handwritten_steps(operator: type[mistakes.Operator]) -> None:
    with pytest.raises(AssertionError, match=rf'(?s)^no convergence.*replay="[^"]*{operator.only_fault}'):
        check(operator(buggy=True))


@pytest.mark.soak
@pytest.mark.parametrize("operator", [operator for operator in OPERATORS if operator.only_fault])
def test_a_fault_finds_a_mistake_that_all_others_miss(operator: type[mistakes.Operator]) -> None:
    check(operator(buggy=True), operator.only_fault)


@pytest.mark.soak
@pytest.mark.parametrize("operator", OPERATORS)
def test_the_correction_of_a_mistake_passes(operator: type[mistakes.Operator]) -> None:
    check(operator(buggy=False))
