"""A pod that cannot finish terminating, because its node is offline, blocks no worker on another node."""

from typing import Any

import pytest

from pysedna.sedna.jobs import object_tracking, reid
from pysedna.testing import FakeRecorder
from tests.sedna.jobs import make, world
from tests.sedna.jobs.federated_scene import FederatedScene
from tests.sedna.jobs.learning_scene import NewScene

SITES = ["edge-0", "edge-1", "edge-2"]
BEFORE_GRACE_ENDS, AFTER_GRACE = 25.0, 40.0


def places(cluster: world.Cluster, *, terminating: bool = False) -> dict[str, str]:
    pods = [pod for pod in cluster.all(world.POD) if ("deletionTimestamp" in pod["metadata"]) is terminating]
    return {pod["metadata"]["name"]: pod["spec"].get("nodeName", "") for pod in pods}


@pytest.fixture
def federation(scene: FederatedScene) -> FederatedScene:
    scene.cluster.create(make.dataset("data-2"))
    scene.job(trainers=3)
    scene.settle()
    return scene


def remove(scene: FederatedScene, site: str) -> None:
    workers = make.federated_manifest(trainers=3)["spec"]["trainingWorkers"]
    del workers[SITES.index(site)]
    scene.cluster.patch(world.FL, "defects", {"spec": {"trainingWorkers": workers}})


@pytest.mark.parametrize("site", SITES)
def test_the_other_sites_do_not_wait_for_an_offline_site_that_was_removed(
    federation: FederatedScene, site: str
) -> None:
    cluster = federation.cluster
    cluster.offline.add(site)
    remove(federation, site)
    federation.pass_time(10)
    running = {name: federation.pods()[name]["metadata"]["uid"] for name in places(cluster)}
    assert sorted(places(cluster).values()) == ["cloud", *(each for each in SITES if each != site)]
    assert [*places(cluster, terminating=True).values()] == [site]
    assert (federation.status()["phase"], federation.status()["active"]) == ("Running", 3)

    federation.manager.restart()
    federation.pass_time(1)
    cluster.offline.clear()
    federation.pass_time(60)
    assert {name: pod["metadata"]["uid"] for name, pod in federation.pods().items()} == running


def test_after_an_edit_an_offline_site_holds_up_the_others_for_its_grace_period(federation: FederatedScene) -> None:
    federation.cluster.offline.add("edge-1")
    federation.edit("16")
    federation.pass_time(BEFORE_GRACE_ENDS)
    assert places(federation.cluster) == {}
    federation.pass_time(AFTER_GRACE - BEFORE_GRACE_ENDS)
    assert sorted(places(federation.cluster).values()) == ["cloud", "edge-0", "edge-2"]
    assert "pod defects-train-1 is stopping on node edge-1" in federation.status()["message"]
    federation.cluster.offline.clear()
    federation.pass_time(1)
    assert places(federation.cluster)["defects-train-1"] == "edge-1"


def test_an_offline_site_whose_index_changes_gets_no_second_trainer(federation: FederatedScene) -> None:
    federation.cluster.offline.add("edge-2")
    remove(federation, "edge-0")
    federation.pass_time(AFTER_GRACE)
    assert places(federation.cluster) == {"defects-aggregation-0": "cloud", "defects-train-0": "edge-1"}


def test_a_job_that_is_created_again_does_not_wait_for_a_lost_pod_of_its_predecessor(
    federation: FederatedScene,
) -> None:
    federation.cluster.offline.add("edge-2")
    federation.cluster.delete(world.FL, "defects")
    federation.pass_time(1)
    federation.job(trainers=2)
    federation.pass_time(10)
    assert federation.status()["phase"] == "Running"


def test_a_worker_that_is_not_pinned_fails_over_each_time_that_its_node_is_lost() -> None:
    cluster = world.Cluster()
    manager = world.HandManager(cluster, [reid.setup], recorder=FakeRecorder())
    job = {"metadata": {"name": "a", "namespace": "ns"}, "spec": {"template": make.template(), "backoffLimit": 0}}
    cluster.create({"apiVersion": world.SEDNA, "kind": "ReidJob", **job})
    for node in ("first", "second"):
        world.settle(cluster, manager, kubelets=False)
        (pod,) = places(cluster)
        cluster.bind(pod, node)
        cluster.offline.add(node)
        cluster.delete(world.POD, pod)  # as the taint eviction controller does
        world.settle(cluster, manager, kubelets=False)
        manager.clock.advance(AFTER_GRACE)
    world.settle(cluster, manager, kubelets=False)
    cluster.offline.clear()
    world.pass_time(cluster, manager, 1)
    assert [*places(cluster)] == ["a-reid-0-2"]


def test_the_inference_worker_of_a_learning_job_can_move_away_from_a_lost_node(learning_scene: NewScene) -> None:
    scene = learning_scene()
    scene.references()
    scene.create()
    scene.pass_time(5)
    scene.cluster.offline.add("edge-0")
    scene.cluster.patch(scene.kind, "a", {"spec": {"deploySpec": {"template": {"spec": {"nodeName": "edge-1"}}}}})
    world.pass_time(scene.cluster, scene.manager, AFTER_GRACE)
    assert places(scene.cluster) == {"a-inference-0-1": "edge-1"}


@pytest.mark.parametrize(("lost", "removed", "served"), [(0, 0, ["edge-1", "edge-2"]), (2, 0, ["edge-1"])])
def test_the_cameras_of_a_service_wait_only_for_a_lost_pod_on_their_own_node(
    lost: int, removed: int, served: list[str]
) -> None:
    cluster, kind = world.Cluster(), (world.SEDNA, "ObjectTrackingService")
    manager = world.HandManager(cluster, [object_tracking.setup], recorder=FakeRecorder())
    spec: Any = make.spec_of(kind[1], workers=3)
    cluster.create({"apiVersion": kind[0], "kind": kind[1], "metadata": {"name": "a", "namespace": "ns"}, "spec": spec})
    world.settle(cluster, manager)
    cluster.offline.add(SITES[lost])
    del spec["trackingWorkers"][removed]
    cluster.patch(kind, "a", {"spec": spec})
    world.pass_time(cluster, manager, AFTER_GRACE)
    assert sorted(places(cluster).values()) == ["cloud", *served]
    cluster.offline.clear()
    world.pass_time(cluster, manager, 1)
    assert sorted(places(cluster).values()) == ["cloud", "edge-1", "edge-2"]


@pytest.mark.parametrize("is_edited", [False, True])
def test_the_last_camera_waits_for_its_old_pod_when_another_camera_is_inserted(is_edited: bool) -> None:
    cluster, kind = world.Cluster(), (world.SEDNA, "ObjectTrackingService")
    manager = world.HandManager(cluster, [object_tracking.setup], recorder=FakeRecorder())
    spec: Any = make.spec_of(kind[1], workers=3)
    without_first = {**spec, "trackingWorkers": spec["trackingWorkers"][1:]}
    metadata = {"name": "a", "namespace": "ns"}
    cluster.create({"apiVersion": kind[0], "kind": kind[1], "metadata": metadata, "spec": without_first})
    world.settle(cluster, manager)
    if is_edited:
        spec["trackingWorkers"][-1]["template"]["spec"]["containers"][0]["image"] = "worker:new"
    cluster.patch(kind, "a", {"spec": spec})
    world.settle(cluster, manager, kubelets=False)
    assert [pod["spec"]["nodeName"] for pod in cluster.all(world.POD)].count("edge-2") == 1
    world.pass_time(cluster, manager, 1)
    assert sorted(places(cluster).values()) == ["cloud", "edge-0", "edge-1", "edge-2"]
