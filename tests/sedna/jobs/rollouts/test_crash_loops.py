"""A worker without a readiness probe is ready in each turn of a crash loop. No rule takes that moment for health."""

import pytest

from pysedna.sedna.jobs.rollouts.site import MIN_READY
from tests.sedna.jobs import make, world
from tests.sedna.jobs.rollouts.fleet import PAUSED, Fleet, crash, models, report, set_ready

TRACKING = (world.SEDNA, "ObjectTrackingService")


def image(fleet: Fleet) -> str:
    pod = fleet.workers().get("edge-0")
    return "" if pod is None else str(pod["spec"]["containers"][0]["image"])


def break_first_node(fleet: Fleet, *, turn: int) -> None:
    """Start a crash loop, and wait for the moment at which the worker is ready again after `turn` restarts."""
    fleet.faulty.add("edge-0")
    fleet.until(lambda: fleet.workers()["edge-0"]["status"]["containerStatuses"][0]["restartCount"] == turn)


@pytest.mark.parametrize("seconds", [8, 24, 100])
def test_a_first_template_that_has_not_stayed_ready_is_never_restored(seconds: float) -> None:
    fleet = Fleet(0)
    fleet.faulty.add("edge-0")
    fleet.add_site(0, containers=[make.container(image="brief:1")])
    fleet.pass_time(seconds)
    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(100)
    assert (image(fleet), fleet.rollout()) == ("worker:2", "0/1 Running")
    fleet.faulty.clear()
    fleet.until(lambda: fleet.rollout() == "1/1 Complete")
    assert image(fleet) == "worker:2"


def test_a_first_template_is_not_restored_if_it_is_corrected_right_after_its_first_crash() -> None:
    fleet = Fleet(0)
    fleet.add_site(0)
    fleet.pass_time(2)
    crash(fleet, 0)
    fleet.pass_time(2)
    fleet.edit_site(0, image="brief:2")
    fleet.pass_time(100)
    assert image(fleet) == "brief:2"


@pytest.mark.parametrize("turn", [1, 2, 4])
def test_a_site_in_a_crash_loop_halts_no_rollout_and_follows_when_it_is_healthy(turn: int) -> None:
    fleet = Fleet(2)
    break_first_node(fleet, turn=turn)
    fleet.ship("v2")
    fleet.pass_time(100)
    fleet.manager.client.writes.clear()
    fleet.until(lambda: fleet.rollout() != "1/2 Complete", 300, must_happen=False)
    assert fleet.rollout() == "1/2 Complete"
    assert "-download-" not in str(fleet.manager.client.writes), "the turns of the crash loop cause no downloads"
    fleet.faulty.clear()
    fleet.until(lambda: fleet.rollout() == "2/2 Complete")


def test_a_good_edit_during_an_outage_is_tried_again_when_the_site_is_healthy() -> None:
    fleet = Fleet(1)
    break_first_node(fleet, turn=3)
    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(100)
    assert image(fleet) == "worker:1"
    fleet.faulty.clear()
    fleet.until(lambda: "Complete" in fleet.rollout())
    assert (image(fleet), fleet.rollout()) == ("worker:2", "1/1 Complete")


@pytest.mark.parametrize(("edit", "result"), [("worker:2", "worker:2"), ("brief:2", "worker:1")])
def test_a_worker_without_a_model_tries_an_edit_from_its_outage_once_more(edit: str, result: str) -> None:
    def workers(image: str) -> dict[str, object]:
        template = make.template(node="edge-0", containers=[make.container(image=image)])
        return {"trackingWorkers": [{"template": template}]}

    fleet, metadata = Fleet(0), {"name": "a", "namespace": "ns", "annotations": {MIN_READY: "10"}}
    spec = make.spec_of(TRACKING[1]) | workers("worker:1")
    fleet.cluster.create({"apiVersion": TRACKING[0], "kind": TRACKING[1], "metadata": metadata, "spec": spec})
    fleet.pass_time(20)
    break_first_node(fleet, turn=3)
    fleet.cluster.patch(TRACKING, "a", {"spec": workers(edit)})
    fleet.pass_time(100)
    assert image(fleet) == "worker:1"
    fleet.faulty.clear()
    fleet.until(lambda: image(fleet) == edit)
    fleet.pass_time(30)
    fleet.until(lambda: image(fleet) != result, 700, must_happen=False)
    assert image(fleet) == result


def test_an_updated_site_in_a_crash_loop_keeps_its_place_while_it_is_ready(fleet: Fleet) -> None:
    fleet.ship("v2")
    fleet.until(lambda: models(fleet) == ["v2", "v2", "v1"])
    fleet.faulty.add("edge-0")
    fleet.pass_time(200)
    assert models(fleet)[1:] == ["v2", "v1"]


def test_a_rollout_waits_for_a_site_that_has_restarted_once() -> None:
    fleet = Fleet(2)
    fleet.annotate(world.JI, "site-0", MIN_READY, "60")
    break_first_node(fleet, turn=1)
    fleet.faulty.clear()
    fleet.ship("v2")
    fleet.pass_time(50)
    assert (models(fleet), fleet.rollout()) == (["v1", "v2"], "1/2 Running")
    assert "stayed ready for 60 s" in fleet.site(0)["message"]
    fleet.until(lambda: models(fleet) == ["v2", "v2"], 15)


@pytest.mark.parametrize(("event", "served"), [("deleted", "v2"), ("unready", "v1")])
def test_an_edit_waits_for_a_worker_that_was_unready_but_not_for_a_deleted_pod(event: str, served: str) -> None:
    fleet = Fleet(1)
    if event == "deleted":
        fleet.cluster.delete(world.POD, fleet.workers()["edge-0"]["metadata"]["name"])
    else:
        set_ready(fleet, 0, pod=False, containers=False)
    fleet.manager.pull_all()
    fleet.manager.run_due(within=1)
    set_ready(fleet, 0, pod=True, containers=True)
    fleet.pass_time(2)
    fleet.ship("v2")
    fleet.pass_time(5)
    assert models(fleet) == [served]


def test_a_retry_right_after_the_rollback_stops_no_second_site(fleet: Fleet) -> None:
    fleet.ship("brief")
    fleet.until(lambda: "Halted" in fleet.rollout())
    fleet.pass_time(3)
    fleet.run_command("resume")
    fleet.until(lambda: "brief" in models(fleet))
    assert models(fleet) == ["brief", "v1", "v1"]


def restart(fleet: Fleet, index: int) -> None:
    """Let a worker be down for two seconds."""
    crash(fleet, index)
    fleet.pass_time(2)
    report(fleet, index, containerStatuses=None)
    set_ready(fleet, index, pod=True, containers=True)


def test_two_short_restarts_do_not_let_an_edit_pass_a_halt(halted: Fleet) -> None:
    halted.annotate(world.MODEL, "little", MIN_READY, "60")
    halted.edit_site(1, image="worker:2")
    for _ in range(2):
        halted.pass_time(40)
        restart(halted, 1)
    assert "worker:2" not in str(halted.workers())


def test_a_rollout_is_not_complete_while_its_last_site_restarts() -> None:
    fleet = Fleet(2)
    fleet.ship("v2")
    fleet.pass_time(5)
    crash(fleet, 1)
    fleet.pass_time(15)
    assert fleet.rollout() == "1/2 Running"


def test_a_first_template_that_was_corrected_before_its_first_crash_does_not_stay_restored() -> None:
    fleet = Fleet(0)
    fleet.faulty.add("edge-0")
    fleet.add_site(0, containers=[make.container(image="brief:1")])
    fleet.pass_time(2)
    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(200)
    fleet.faulty.clear()
    fleet.until(lambda: (image(fleet), fleet.rollout()) == ("worker:2", "1/1 Complete"))


def test_a_pause_does_not_make_a_site_in_a_crash_loop_healthy() -> None:
    fleet = Fleet(2)
    break_first_node(fleet, turn=3)
    for value in ("true", None):
        fleet.pass_time(1)
        fleet.annotate(world.JI, "site-0", PAUSED, value)
    fleet.ship("v2")
    fleet.until(lambda: fleet.rollout() == "1/2 Complete", 200)


def scale_to_zero_and_back(fleet: Fleet) -> None:
    for replicas in (0, 1):
        fleet.pass_time(2)
        fleet.cluster.patch(world.DEPLOYMENT, "site-0-deployment-edge", {"spec": {"replicas": replicas}})
    fleet.pass_time(1)


def test_a_new_pod_after_an_absence_does_not_make_a_site_in_a_crash_loop_healthy() -> None:
    fleet = Fleet(2)
    break_first_node(fleet, turn=3)
    scale_to_zero_and_back(fleet)
    fleet.ship("v2")
    fleet.until(lambda: fleet.rollout() == "1/2 Complete", 200)


def test_a_new_pod_after_an_absence_does_not_make_a_failed_first_template_good() -> None:
    fleet = Fleet(0)
    fleet.add_site(0, containers=[make.container(image="brief:1")])
    fleet.pass_time(100)
    scale_to_zero_and_back(fleet)
    fleet.pass_time(100)
    fleet.edit_site(0, image="brief:2")
    fleet.pass_time(100)
    assert image(fleet) == "brief:2"


def test_a_healthy_site_gets_its_place_at_once_after_an_absence() -> None:
    fleet = Fleet(1)
    scale_to_zero_and_back(fleet)
    fleet.ship("v2")
    fleet.pass_time(5)
    assert models(fleet) == ["v2"]


@pytest.mark.parametrize("seconds", [1, 30], ids=["undone before its failure", "undone after its failure"])
@pytest.mark.parametrize(("first", "result"), [("worker:1", "worker:1"), ("brief:1", "crash:3")])
def test_a_first_template_whose_trial_was_interrupted_stays_good_only_if_it_stays_ready(
    first: str, result: str, seconds: float
) -> None:
    fleet = Fleet(0)
    fleet.add_site(0, containers=[make.container(image=first)])
    fleet.pass_time(2)
    fleet.edit_site(0, image="brief:2")
    fleet.pass_time(seconds)
    fleet.edit_site(0, image=first)
    fleet.pass_time(50)
    crash(fleet, 0)
    fleet.pass_time(40)
    fleet.edit_site(0, image="crash:3")
    fleet.pass_time(100)
    assert image(fleet) == result


def test_the_model_has_the_command_that_repeats_an_edit_at_a_site_that_stays_down() -> None:
    fleet = Fleet(1)
    break_first_node(fleet, turn=4)
    fleet.edit_site(0, image="worker:2")
    fleet.pass_time(100)
    assert image(fleet) == "worker:1"
    fleet.run_command("resume")
    fleet.until(lambda: image(fleet) == "worker:2", 10)
