"""A status says what a rollout waits for, and gives advice only when a step is overdue."""

from __future__ import annotations

from tests.sedna.jobs import world
from tests.sedna.jobs.rollouts.fleet import Fleet


def test_a_forced_deletion_is_advised_only_after_the_grace_period(fleet: Fleet) -> None:
    fleet.ship("v2")
    fleet.until(lambda: "store/v2" in str(fleet.cluster.find(world.DEPLOYMENT, "site-0-deployment-edge")))
    fleet.cluster.offline.add("edge-0")
    fleet.pass_time(25)
    assert "is stopping on node edge-0" in str(fleet.site(0))
    assert "--force" not in str(fleet.site(0))
    fleet.until(lambda: "--force" in str(fleet.site(0)), 15)


def test_checking_the_node_is_advised_only_when_the_node_should_have_accepted_the_pod(fleet: Fleet) -> None:
    fleet.cluster.offline.add("edge-3")
    fleet.add_site(3)
    fleet.pass_time(25)
    assert fleet.site(3)["message"].endswith(" yet")
    fleet.until(lambda: "check that the node exists" in fleet.site(3)["message"], 10)
