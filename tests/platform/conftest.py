"""One real control plane for all tests of this folder, in a network namespace of its own."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from pysedna.testing import LocalCluster, ProcessOptions
from tests.platform.argocd import CRDS as ARGOCD_CRDS
from tests.platform.argocd import ArgoCD, install_argocd
from tests.platform.images import PROCESS_NODE, SIMULATED_NODE, Images, serve_images
from tests.platform.prometheus import CRDS as PROMETHEUS_CRDS
from tests.support.network import loopback_only


@pytest.fixture(scope="package")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """For the files and logs of the programs."""
    return tmp_path_factory.mktemp("platform")


@pytest.fixture(scope="package")
def cluster(folder: Path) -> Iterator[LocalCluster]:
    nodes, options = [PROCESS_NODE, SIMULATED_NODE], ProcessOptions(directory=folder / "nodes", allow_root=True)
    with (
        loopback_only(),
        LocalCluster(control_plane="real", nodes=nodes, processes=[PROCESS_NODE], process_options=options) as cluster,
    ):
        cluster.install_crds([*ARGOCD_CRDS, *PROMETHEUS_CRDS])
        yield cluster


@pytest.fixture(scope="package")
def images(cluster: LocalCluster, folder: Path) -> Iterator[Images]:
    with serve_images(cluster, folder / "images") as images:
        yield images


@pytest.fixture(scope="package")
def argocd(cluster: LocalCluster, folder: Path) -> Iterator[ArgoCD]:
    with install_argocd(cluster, folder / "argocd") as argocd:
        yield argocd
