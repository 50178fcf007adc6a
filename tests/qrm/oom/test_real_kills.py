"""Real kills for lack of memory, in a cgroup with a limit of its own. `python -m tests.qrm.oom.trials` runs more."""

import pytest

from qrm import QrmError
from qrm.demo.sandbox import MIB, Sandbox
from tests.qrm.oom.trials import Trial, trial


@pytest.mark.slow
def test_the_kernel_kills_in_the_order_of_the_priorities() -> None:
    try:
        with Sandbox(8 * MIB):
            pass
    except QrmError as error:
        pytest.skip(str(error))
    wrong = [result for result in map(trial, range(8)) if not result.in_order]
    # The kernel sometimes kills a second process before the memory of the first one is free.
    assert len(wrong) <= 1, wrong


def test_a_trial_is_in_order_if_each_victim_had_the_lowest_priority() -> None:
    priorities, sizes = (50, -50, 50, 150), (10, 10, 10, 10)
    assert Trial(priorities, sizes, grower=3, killed=(1, 2, 0, 3)).in_order
    assert Trial(priorities, sizes, grower=1, killed=(1,)).in_order
    assert not Trial(priorities, sizes, grower=3, killed=(1, 3)).in_order
