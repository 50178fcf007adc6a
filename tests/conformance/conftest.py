"""Fixtures for all comparisons with a real API server."""

from collections.abc import Callable, Iterator
from contextlib import closing
from typing import Any

import pytest
from kubernetes import config

from informers.objects.views import Json
from pysedna.testing import ControlPlane
from tests.support.api import Api
from tests.support.cluster import Cluster


@pytest.fixture
def api(cluster: Cluster) -> Iterator[Api]:
    """Plain HTTP, which shows status codes, headers and bytes."""
    official = config.new_client_from_config(cluster.kubeconfig)
    credentials = {each["key"]: each["value"] for each in official.configuration.auth_settings().values()}
    with closing(Api(cluster.address, official.rest_client.pool_manager, credentials)) as api:
        yield api


@pytest.fixture(autouse=True)
def skip_without_watch_list(request: pytest.FixtureRequest) -> None:
    """Skip the tests marked `watch_list` if a real server says that it cannot stream lists."""
    if request.node.get_closest_marker("watch_list") and isinstance(request.getfixturevalue("cluster"), ControlPlane):
        query = {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan", "allowWatchBookmarks": "true"}
        answer = request.getfixturevalue("api").watch("/api/v1/namespaces", **query).next()
        if "RequestWatchProgress is disabled" in str(answer):
            pytest.skip("this etcd is too old for WatchList; TEST_ASSET_ETCD selects another")


@pytest.fixture
def widget(group: str) -> Callable[..., Json]:
    """widget(name, **spec)"""

    def make(name: str = "w", **spec: Any) -> Json:
        return {"apiVersion": f"{group}/v1", "kind": "Widget", "metadata": {"name": name}, "spec": {"size": 1, **spec}}

    return make
