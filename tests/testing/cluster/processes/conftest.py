"""A cluster with process nodes, and one that an ordinary user has started."""

import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from informers import Client
from informers.errors import NotFoundError
from pysedna.testing.cluster import LocalCluster, ProcessOptions
from tests.testing.cluster.processes.pods import Pods

NODES = ("cloud", "edge")
NOBODY = 65534
ROOT = Path(__file__).parents[4]


@pytest.fixture(scope="session")
def own_cluster() -> Iterator[tuple[Client, str, Path]]:
    """A cluster of this process and its user."""
    with tempfile.TemporaryDirectory() as directory:
        options = ProcessOptions(
            directory=directory, allow_root=True, images={"greeter": ["echo", "hello"]}, backoff_base=0.1
        )
        with LocalCluster(nodes=NODES, processes=True, process_options=options) as cluster:
            yield cluster.client, cluster.kubeconfig, Path(directory)


@pytest.fixture(scope="session")
def ordinary_python() -> list[str]:
    """The start of a command that runs Python with this project as an ordinary user. Only root can do that."""
    if os.getuid() != 0:
        pytest.skip("only root can start processes of another user")
    version = f"python{sys.version_info.major}.{sys.version_info.minor}"
    for python in (sys.executable, f"/usr/bin/{version}", f"/usr/local/bin/{version}"):
        packages = next(path for path in sys.path if path.endswith("site-packages"))
        variables = ["env", f"PYTHONPATH={ROOT}:{packages}", "HOME=/", "PYTHONDONTWRITEBYTECODE=1"]
        command = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups", *variables, python]
        try:
            subprocess.run([*command, "-c", "import aiohttp, msgspec"], cwd="/", check=True, capture_output=True)
        except OSError, subprocess.CalledProcessError:
            continue
        return command
    pytest.skip("no Python that an ordinary user can run has the packages of this project")


@pytest.fixture(scope="session")
def ordinary_cluster(ordinary_python: list[str]) -> Iterator[tuple[Client, str, Path]]:
    """A cluster of an ordinary user."""
    with tempfile.TemporaryDirectory() as parent:
        os.chown(parent, NOBODY, NOBODY)
        kubeconfig, directory = f"{parent}/kubeconfig", f"{parent}/nodes"
        options = ["--nodes", ",".join(NODES), "--processes", "--directory", directory, "--kubeconfig-out", kubeconfig]
        command = [*ordinary_python, "-m", "pysedna", "localcluster", *options, "--image", "greeter=echo hello"]
        with subprocess.Popen(command, cwd="/", stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout is not None
            assert "listening" in process.stdout.readline()
            client = Client.from_kubeconfig(kubeconfig)
            yield client, kubeconfig, Path(directory)
            client.close()
            process.terminate()


@pytest.fixture(params=["own user", pytest.param("ordinary user", marks=pytest.mark.slow)])
def pods(request: pytest.FixtureRequest) -> Iterator[Pods]:
    """A new namespace of a cluster with the process nodes cloud and edge."""
    name = "own_cluster" if request.param == "own user" else "ordinary_cluster"
    yield from _in_new_namespace(*request.getfixturevalue(name))


@pytest.fixture
def own_pods(own_cluster: tuple[Client, str, Path]) -> Iterator[Pods]:
    """The same in the cluster of this process, for rules that do not depend on the user."""
    yield from _in_new_namespace(*own_cluster)


def _in_new_namespace(client: Client, kubeconfig: str, directory: Path) -> Iterator[Pods]:
    namespaces = client.resource("v1", "Namespace")
    made = namespaces.create({"metadata": {"generateName": "test-"}})
    yield Pods(client, kubeconfig, directory, made.name)
    with suppress(NotFoundError):
        namespaces.delete(made.key)
