"""`assert_converges` finds the mistakes that its page says it finds, and accepts their corrections."""

import re
from pathlib import Path
from typing import Any

import pytest

from pysedna.testing import FakeClient, assert_converges
from tests.testing import mistakes

pytestmark = pytest.mark.slow

PAGE = (Path(__file__).parents[2] / "docs/howto/check-convergence.md").read_text()
FOUND_BY = dict(re.findall(r"^\| `([A-Z]\w+)`.*\| `?([a-z -]+)`? \|$", PAGE, re.MULTILINE))


def check(operator: mistakes.Operator, **options: Any) -> str:
    """Return the fault that makes the operator fail, in the words of the page."""
    buckets, options = operator.buckets, {"rbac": False, **options}
    try:
        assert_converges(operator.setup, operator.steps, external=lambda: buckets, reset=buckets.clear, **options)
    except AssertionError as failure:
        return re.findall(r'replay="([a-z-]*)', str(failure))[0] or "no fault"
    return "not found"


def test_the_page_lists_all_mistakes() -> None:
    assert len(FOUND_BY) == 20


@pytest.mark.parametrize(("name", "fault"), FOUND_BY.items())
def test_a_mistake_is_found_as_published_and_its_correction_passes(name: str, fault: str) -> None:
    operator = getattr(mistakes, name)
    assert check(operator(buggy=True)) == fault
    assert check(operator(buggy=False)) == "not found"


def test_an_invariant_finds_the_loss_of_a_volume_that_is_created_again() -> None:
    def keeps_volume(client: FakeClient) -> bool:
        in_use = any(not app.deletion_timestamp for app in client.stored(*mistakes.APP))
        return not (in_use and client.writes[-1].verb == "delete")

    assert check(mistakes.VolumeDeletedByName(buggy=True), invariant=keeps_volume) == "old-leader"
    assert check(mistakes.VolumeDeletedByName(buggy=False), invariant=keeps_volume) == "not found"
