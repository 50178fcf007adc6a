"""client-go: runs the program in the folder `clientgo` against the cluster."""

import subprocess
from pathlib import Path

import pytest

from pysedna.sedna.api import crds
from tests.kube.go_programs import go
from tests.support.cluster import Cluster

MODULE = Path(__file__).parent / "clientgo"

# The program needs Go, so both clusters are left to `make test-kube`
pytestmark = [
    pytest.mark.kube,
    pytest.mark.slow,
    pytest.mark.watch_list,
    pytest.mark.timeout(900),  # the first build compiles client-go
]


@pytest.fixture(scope="session")
def program(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The program, built once for all tests of the session."""
    path = tmp_path_factory.mktemp("clientgo") / "clientgo"
    go("build", "-o", str(path), ".", module=MODULE)
    return path


def test_a_client_go_program_passes_all_its_checks(program: Path, cluster: Cluster, namespace: str) -> None:
    cluster.install_crds(definition for definition in crds() if definition["spec"]["names"]["kind"] == "Model")
    command = [str(program), "--kubeconfig", cluster.kubeconfig, "--namespace", namespace]
    done = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert done.stdout.splitlines()[-1] == "ok"
