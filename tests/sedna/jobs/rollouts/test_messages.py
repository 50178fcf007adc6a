"""A status says what a rollout waits for, and gives advice only when a step is overdue."""

import pytest

from tests.sedna.jobs import make, world
from tests.sedna.jobs.rollouts.fleet import PAUSED, Fleet, crash, models, set_ready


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


@pytest.mark.parametrize(("image", "word"), [("hang", "starting"), ("crash", "failing"), ("brief", "failing")])
def test_the_model_says_why_a_site_is_left_out(fleet: Fleet, image: str, word: str) -> None:
    fleet.add_site(3, containers=[make.container(image=image)])
    fleet.pass_time(30)
    assert fleet.condition("RolledOut")["message"].endswith(f"serving; {word}: site-3")


@pytest.mark.parametrize("edited", ["Model", "service"])
def test_the_model_names_the_site_whose_download_is_slow(fleet: Fleet, edited: str) -> None:
    fleet.cluster.offline.add("edge-1")  # for less time than it takes to notice that
    if edited == "Model":
        fleet.ship("v2")
    else:
        fleet.edit_site(1, image="worker:2")
    fleet.pass_time(5)
    assert fleet.condition("RolledOut")["message"].endswith("; not downloaded yet: site-1")


def test_a_rollout_is_not_complete_while_a_paused_model_holds_the_edit_of_a_service(fleet: Fleet) -> None:
    fleet.annotate(world.MODEL, "little", PAUSED, "true")
    fleet.edit_site(1, image="worker:2")
    fleet.pass_time(60)
    assert fleet.rollout() == "2/3 Running"


@pytest.mark.parametrize(
    ("fault", "text"),
    [("after its trial", "waits for site-0"), ("on trial", "halted at site-1"), ("offline", "waits for site-1")],
)
def test_a_service_names_the_broken_site_behind_which_it_waits(fleet: Fleet, fault: str, text: str) -> None:
    fleet.ship("v2")
    fleet.until(lambda: models(fleet) == ["v2", "v2", "v1"])
    if fault == "offline":
        set_ready(fleet, 1, pod=False, containers=True)
    else:
        crash(fleet, 0 if fault == "after its trial" else 1)
    fleet.pass_time(40)
    assert text in fleet.site(2)["message"]


@pytest.mark.parametrize("paused", [(world.JI, "site-0"), (world.DEPLOYMENT, "site-0-deployment-edge")])
def test_a_paused_site_counts_as_serving_for_as_long_as_its_worker_is_ready(paused: tuple[world.Kind, str]) -> None:
    fleet = Fleet(2)
    fleet.annotate(*paused, PAUSED, "true")
    fleet.pass_time(20)
    assert "2 serving" in fleet.condition("RolledOut")["message"]
    crash(fleet, 0)
    fleet.pass_time(20)
    assert "1 serving" in fleet.condition("RolledOut")["message"]
