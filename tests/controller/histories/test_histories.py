"""A few random histories. `make soak` plays many."""

from contextlib import ExitStack

import pytest

from pysedna.testing import BinariesMissingError, ControlPlane
from tests.controller.histories.play import CONTROLLERS, play_seeds

pytestmark = pytest.mark.kube

SEEDS = (2, 7, 11)  # together they have both modes, async, orphaning, two reconcilers, Jobs, adoption and restores


def test_random_histories_end_right() -> None:
    with ExitStack() as stack:
        try:
            plane = stack.enter_context(ControlPlane(controllers=CONTROLLERS))
        except BinariesMissingError as error:
            pytest.skip(str(error))
        wrong = [ending.report() for ending in play_seeds(plane, SEEDS, side_by_side=len(SEEDS)) if ending.problems]
    if wrong:
        pytest.fail("\n".join(wrong), pytrace=False)
