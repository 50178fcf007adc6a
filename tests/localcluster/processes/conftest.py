"""A cluster with process nodes, and one that an ordinary user has started."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from informers import Client, Object
from informers.errors import NotFoundError
from pysedna.localcluster import LocalCluster, ProcessOptions

WAIT = 60.0
NODES = ("cloud", "edge")
NOBODY = 65534
ROOT = Path(__file__).parents[3]
Json = dict[str, Any]


@dataclass(frozen=True)
class Pods:
    """Short ways to the pods of one namespace. `folder`: where the cluster keeps the files of its nodes."""

    client: Client
    kubeconfig: str
    folder: Path
    namespace: str

    def create(self, name: str, command: str, *, container: Json | None = None, **spec: Any) -> Object:
        """Create a pod that runs a shell command."""
        main = {"name": "main", "image": "none", "command": ["sh", "-c", command], **(container or {})}
        spec = {"restartPolicy": "Never", "containers": [main], **spec}
        return self.add("Pod", name, spec=spec, metadata={"labels": {"app": name}})

    def add(self, kind: str, name: str, *, metadata: Json | None = None, **members: Any) -> Object:
        metadata = {"name": name, "namespace": self.namespace, **(metadata or {})}
        return self.client.resource("v1", kind).create({"metadata": metadata, **members})

    def wait(self, name: str, holds: Callable[[Json], Any]) -> Json:
        """Wait until the status of a pod fulfils a condition, and return it."""
        pods = self.client.resource("v1", "Pod")
        found = pods.wait_until(f"{self.namespace}/{name}", lambda pod: pod and holds(pod.get("status") or {}), WAIT)
        assert found is not None
        return found.to_dict()["status"]

    def phase(self, name: str, phase: str) -> Json:
        return self.wait(name, lambda status: status.get("phase") == phase)

    def delete(self, name: str, **options: Any) -> None:
        """Delete a pod and wait until it is gone."""
        pods = self.client.resource("v1", "Pod")
        pods.delete(f"{self.namespace}/{name}", **options)
        pods.wait_until(f"{self.namespace}/{name}", lambda pod: pod is None, WAIT)

    def log(self, name: str, **query: str) -> str:
        text = "&".join(f"{key}={value}" for key, value in query.items())
        path = f"/api/v1/namespaces/{self.namespace}/pods/{name}/log?{text}"
        return self.client.raw("GET", path, timeout=WAIT).decode()

    def output(self, name: str, command: str, **more: Any) -> str:
        """Run a pod until it succeeds, and return what it has written."""
        self.create(name, command, **more)
        ended = self.wait(name, lambda status: status.get("phase") in ("Succeeded", "Failed"))
        log = self.log(name)
        assert ended["phase"] == "Succeeded", log
        return log


@pytest.fixture(scope="session")
def own_cluster() -> Iterator[tuple[Client, str, Path]]:
    """A cluster of this process and its user."""
    with tempfile.TemporaryDirectory() as folder:
        options = ProcessOptions(
            folder=folder, allow_root=True, images={"greeter": ["echo", "hello"]}, backoff_base=0.1
        )
        with LocalCluster(nodes=NODES, processes=True, process_options=options) as cluster:
            yield cluster.client, cluster.kubeconfig, Path(folder)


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
        except (OSError, subprocess.CalledProcessError):
            continue
        return command
    pytest.skip("no Python that an ordinary user can run has the packages of this project")


@pytest.fixture(scope="session")
def ordinary_cluster(ordinary_python: list[str]) -> Iterator[tuple[Client, str, Path]]:
    """A cluster of an ordinary user."""
    with tempfile.TemporaryDirectory() as parent:
        os.chown(parent, NOBODY, NOBODY)
        kubeconfig, folder = f"{parent}/kubeconfig", f"{parent}/nodes"
        options = ["--nodes", ",".join(NODES), "--processes", "--folder", folder, "--kubeconfig-out", kubeconfig]
        command = [*ordinary_python, "-m", "pysedna", "localcluster", *options, "--image", "greeter=echo hello"]
        with subprocess.Popen(command, cwd="/", stdout=subprocess.PIPE, text=True) as process:
            assert process.stdout is not None
            assert "listening" in process.stdout.readline()
            client = Client.from_kubeconfig(kubeconfig)
            yield client, kubeconfig, Path(folder)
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


def _in_new_namespace(client: Client, kubeconfig: str, folder: Path) -> Iterator[Pods]:
    namespaces = client.resource("v1", "Namespace")
    made = namespaces.create({"metadata": {"generateName": "test-"}})
    yield Pods(client, kubeconfig, folder, made.name)
    with suppress(NotFoundError):
        namespaces.delete(made.key)
