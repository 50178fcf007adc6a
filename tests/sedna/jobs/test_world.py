"""The hazards that `world` promises to other tests do occur: offline nodes, stale caches and lost watches."""

import pytest

from informers import Event, Reason
from tests.sedna.jobs import world
from tests.sedna.jobs.federated_scene import NAMES, FederatedScene


def pod_events(scene: FederatedScene) -> list[Event]:
    """Return a list that receives the later events of the manager's cache of pods."""
    events: list[Event] = []
    informer = scene.manager.informers.informer(world.POD, managed_fields=True)
    informer.add_event_handler(on_event=events.append)
    informer.step()
    events.clear()
    return events


def label(scene: FederatedScene, *values: str) -> None:
    for value in values:
        scene.cluster.patch(world.POD, NAMES[0], {"metadata": {"labels": {"step": value}}})


def test_the_pods_of_an_offline_node_neither_start_nor_stop(scene: FederatedScene) -> None:
    scene.cluster.offline.add("edge-1")
    scene.job()
    scene.settle()
    assert [pod["status"]["phase"] for pod in scene.pods().values()] == ["Running", "Running", "Pending"]
    scene.cluster.delete(world.FL, "defects")
    scene.settle()
    assert list(scene.pods()) == ["defects-train-1"]
    scene.cluster.offline.clear()
    scene.settle()
    assert scene.pods() == {}


def test_a_cache_sees_only_the_changes_that_were_pulled(running: FederatedScene) -> None:
    events = pod_events(running)
    label(running, "a", "b", "c")
    running.manager.pull(world.POD, 2)
    assert [event.new.labels["step"] for event in events if event.new] == ["a", "b"]
    assert running.manager.pull(world.POD, 2)
    assert not running.manager.pull(world.POD)
    assert len(events) == 3


@pytest.mark.parametrize("cause", ["relist", "compaction"])
def test_a_lost_watch_skips_changes(running: FederatedScene, cause: str) -> None:
    events = pod_events(running)
    label(running, "a", "b")
    if cause == "relist":
        running.manager.relist(world.POD)
    else:
        running.cluster.api.compact()
        running.manager.pull(world.POD, 1)
    assert [(event.reason, event.new.labels["step"]) for event in events if event.new] == [(Reason.RELIST, "b")]


def test_a_job_is_not_reconciled_until_the_caches_show_its_last_writes(scene: FederatedScene) -> None:
    scene.job()
    scene.manager.pull_all()
    scene.manager.drain()
    scene.edit("16")
    writes = len(scene.manager.client.writes)
    scene.manager.pull(world.FL)
    scene.manager.drain()
    assert len(scene.manager.client.writes) == writes
    scene.settle()
    assert scene.environment("defects-train-0", "batch_size") == "16"
