"""A fleet of three sites, before and after a bad model."""

import pytest

from tests.sedna.jobs.rollouts.fleet import Fleet


@pytest.fixture
def fleet() -> Fleet:
    return Fleet(3)


@pytest.fixture
def halted(fleet: Fleet) -> Fleet:
    fleet.ship("crash")
    fleet.pass_time(40)
    return fleet
