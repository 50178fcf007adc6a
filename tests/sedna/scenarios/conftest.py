"""`site` runs a scenario twice: on simulated local controllers, and on the program that SEDNA_LC names."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from pysedna.sedna.api import crds
from pysedna.testing.cluster import LocalCluster
from tests.sedna.scenarios.edge_site.nodes import Node, RealNode, SimulatedNode
from tests.sedna.scenarios.edge_site.program import sedna_program
from tests.sedna.scenarios.edge_site.site import NODES, Site
from tests.support.network import loopback_only


@contextmanager
def open_site(config: pytest.Config, folder: Path, node_type: type[Node]) -> Iterator[Site]:
    with LocalCluster(nodes=NODES, control_plane=config.getoption("control_plane")) as cluster:
        cluster.install_crds(crds())
        with Site(cluster, folder, node_type) as site:
            yield site


@pytest.fixture
def simulated_site(pytestconfig: pytest.Config, tmp_path: Path) -> Iterator[Site]:
    with open_site(pytestconfig, tmp_path, SimulatedNode) as site:
        yield site


@pytest.fixture
def real_site(pytestconfig: pytest.Config, tmp_path: Path) -> Iterator[Site]:
    """A site in a network namespace, because Sedna's local controller listens on all interfaces."""
    sedna_program("SEDNA_LC")
    with loopback_only(), open_site(pytestconfig, tmp_path, RealNode) as site:
        yield site


@pytest.fixture(params=["simulated", "real"])
def site(request: pytest.FixtureRequest) -> Site:
    """A site whose manager runs."""
    site: Site = request.getfixturevalue(f"{request.param}_site")
    site.start_manager()
    return site
