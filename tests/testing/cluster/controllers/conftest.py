"""Fixtures: clusters with controllers and simulated nodes, and helpers that wait for changes."""

from collections.abc import Iterator

import pytest

from informers import Client
from pysedna.controller import Manager
from pysedna.testing import ControlPlane
from pysedna.testing.cluster import LocalCluster
from pysedna.testing.cluster.controllers import NodeOptions, setup_nodes
from tests.support.cluster import Cluster
from tests.support.managers import RunningManager
from tests.testing.cluster.controllers.kit import Kit

OPTIONS = NodeOptions(start_seconds=0.01, stop_seconds=0.01, heartbeat_seconds=0.5)
NODES = ("n1", "n2")


@pytest.fixture(scope="module")
def embedded_with_nodes() -> Iterator[LocalCluster]:
    """The embedded cluster with two nodes on which pods start and stop quickly."""
    with LocalCluster(nodes=NODES, node_options=OPTIONS) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def real_with_nodes(control_plane: ControlPlane) -> Iterator[ControlPlane]:
    """The real controllers, with the same nodes."""
    manager = Manager(control_plane.client, name="nodes", http=None)
    setup_nodes(manager, NODES, OPTIONS)
    with RunningManager(manager):
        yield control_plane


@pytest.fixture(params=["embedded", pytest.param("real", marks=pytest.mark.kube)])
def cluster(request: pytest.FixtureRequest) -> Cluster:
    """A cluster with controllers and the nodes n1 and n2, so that each rule is checked on its originals too."""
    cluster: Cluster = request.getfixturevalue(f"{request.param}_with_nodes")
    return cluster


@pytest.fixture
def client(cluster: Cluster) -> Client:
    return cluster.client


@pytest.fixture
def kit(client: Client, namespace: str) -> Kit:
    return Kit(client, namespace)
