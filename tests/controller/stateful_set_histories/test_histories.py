"""A few random histories of StatefulSets. `make soak` plays many."""

from contextlib import ExitStack

import pytest

from pysedna.testing import BinariesMissingError
from tests.controller.stateful_set_histories.cluster import start_cluster
from tests.controller.stateful_set_histories.play import play_seeds

pytestmark = [pytest.mark.kube, pytest.mark.slow]

SEEDS = (1, 5, 9, 10, 18)  # together they have every choice of a scenario


def test_claims_are_deleted_only_on_request_and_pods_restart_only_as_announced() -> None:
    with ExitStack() as stack:
        try:
            cluster = stack.enter_context(start_cluster())
        except BinariesMissingError as error:
            pytest.skip(str(error))
        wrong = [ending.report() for ending in play_seeds(cluster, SEEDS, side_by_side=len(SEEDS)) if ending.problems]
    if wrong:
        pytest.fail("\n".join(wrong), pytrace=False)
