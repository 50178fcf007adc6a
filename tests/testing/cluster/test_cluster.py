"""Starting, stopping and using a `LocalCluster`."""

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from informers import ConnectionReset, ExpiredError
from informers.objects.views import Json
from pysedna.testing.cluster import ClusterNotRunningError, LocalCluster, ProcessOptions, StartError, StateFileError
from pysedna.testing.node_options import NodeOptions
from tests.support.widgets import widget


def test_the_cluster_starts_serves_and_leaves_nothing_behind(
    widgets: Json, living_threads: Callable[[], list[str]]
) -> None:
    cluster = LocalCluster(controllers=False)
    with cluster:
        assert cluster.address.startswith("http://127.0.0.1:")
        kubeconfig = Path(cluster.kubeconfig)
        assert kubeconfig.stat().st_mode & 0o077 == 0
        cluster.install_crds([widgets])
        cluster.install_crds([widgets])
        body = widget("w")
        body["metadata"]["namespace"] = "default"
        assert cluster.client.resource("ex.io/v1", "Widget").create(body).name == "w"
    assert not kubeconfig.exists()
    assert living_threads() == []
    for use in (lambda: cluster.client, lambda: cluster.kubeconfig, cluster.compact):
        with pytest.raises(ClusterNotRunningError):
            use()


def test_compact_makes_old_versions_expire() -> None:
    with LocalCluster(controllers=False) as cluster:
        maps = cluster.client.resource("v1", "ConfigMap")
        maps.create({"metadata": {"name": "a", "namespace": "default"}})
        cluster.compact()
        with pytest.raises(ExpiredError), maps.watch(namespace="default", resource_version="1") as stream:
            next(stream)


def test_drop_watches_ends_open_watches_with_an_error() -> None:
    with LocalCluster(controllers=False) as cluster:
        maps = cluster.client.resource("v1", "ConfigMap")
        created = maps.create({"metadata": {"name": "a", "namespace": "default"}})
        with maps.watch(namespace="default", allow_bookmarks=False) as stream:
            assert next(stream).object == created
            cluster.drop_watches()
            with pytest.raises(ConnectionReset):
                next(stream)


def test_a_port_in_use_is_reported() -> None:
    with LocalCluster(controllers=False) as first:
        port = int(first.address.rpartition(":")[2])
        with pytest.raises(StartError, match=f"cannot listen on 127.0.0.1:{port}"):
            LocalCluster(controllers=False, port=port).start()


def test_a_damaged_state_file_is_reported_and_leaves_no_thread(
    tmp_path: Path, living_threads: Callable[[], list[str]]
) -> None:
    path = tmp_path / "state"
    path.write_text("nonsense")
    with pytest.raises(StateFileError, match=str(path)):
        LocalCluster(controllers=False, state=path).start()
    assert living_threads() == []


def test_the_controllers_run_pods_and_empty_deleted_namespaces(deployment: Json) -> None:
    with LocalCluster(nodes=["n1", "n2"]) as cluster:
        namespaces = cluster.client.resource("v1", "Namespace")
        namespaces.create({"metadata": {"name": "team"}})
        deployment["metadata"]["namespace"] = "team"
        deployments = cluster.client.resource("apps/v1", "Deployment")
        deployments.create(deployment)
        ready = deployments.wait_until(
            "team/d", lambda obj: obj is not None and obj["status"].get("readyReplicas") == 2, timeout=30
        )
        assert ready is not None
        pods = cluster.client.resource("v1", "Pod")
        assert {pod["spec"]["nodeName"] for pod in pods.list(namespace="team").items} == {"n1", "n2"}
        namespaces.delete("team")
        assert namespaces.wait_until("team", lambda obj: obj is None, timeout=30) is None
        assert pods.list(namespace="team").items == []
        assert cluster.stop(timeout=20)


def test_clients_of_a_cluster_that_another_one_replaces_notice_it() -> None:
    with LocalCluster(controllers=False) as old:
        version = old.client.resource("v1", "ConfigMap").list().resource_version
    with LocalCluster(controllers=False) as new:
        maps = new.client.resource("v1", "ConfigMap")
        with pytest.raises(ExpiredError), maps.watch(resource_version=version) as stream:
            next(stream)


@pytest.mark.parametrize(
    "options",
    [{"process_options": ProcessOptions(allow_root=True)}, {"node_options": NodeOptions(), "controllers": False}],
)
def test_options_that_would_have_no_effect_are_rejected(options: Any) -> None:
    with pytest.raises(ValueError, match="no effect"):
        LocalCluster(**options)


@pytest.mark.parametrize("nodes", [["A B"], [""], ["n1", "n1"], ["n" * 64], "node-1"])
def test_invalid_node_names_are_refused_before_anything_starts(nodes: Any) -> None:
    with pytest.raises((TypeError, ValueError), match="nodes: "):
        LocalCluster(nodes=nodes)
