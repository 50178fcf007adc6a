"""Clusters for tests: `cluster` runs a test twice, on the embedded one and on a real kube-apiserver (marked `kube`).

Each is started when the first test of a process needs it, and shared by the tests that follow. So a test uses its own
`namespace`, and its own API groups when it installs kinds.

`own_process` and `living_threads` are for tests that measure what the process uses.
"""

import gc
import os
import secrets
import signal
import subprocess
import sys
from collections.abc import Callable, Generator, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from informers import NotFoundError
from pysedna.controller import Manager
from pysedna.testing import BinariesMissingError, ControlPlane, Settings, self_signed
from pysedna.testing.cluster import LocalCluster
from pysedna.testing.cluster.controllers import setup_nodes
from pysedna.testing.control_plane.binaries import cache_directory
from pysedna.testing.control_plane.settings import START_TIMEOUT
from tests.support.cluster import Cluster, kubernetes_version
from tests.support.managers import RunningManager
from tests.support.ports import reserve_port
from tests.support.request_time import RequestTime
from tests.support.threads import Threads

pytest_plugins = ["tests.support.browser", "tests.support.properties", "tests.support.skips", "pysedna.pytest_plugin"]
# These folders need a virtual machine or an earlier commit, so they run only when they are named.
collect_ignore = ["e2e", "upgrade"]

NODES = ("node-1", "node-2")
IN_OWN_PROCESS = "PYSEDNA_TEST_IN_OWN_PROCESS"


def pytest_configure() -> None:
    """Prepare what the processes that tests start inherit: the control plane's kubectl, a timeout, and Ctrl-C."""
    settings = Settings.from_environment()
    folders = filter(None, [settings.assets, cache_directory(settings)])
    os.environ["PATH"] = os.pathsep.join([*(str(folder.absolute()) for folder in folders), *os.get_exec_path()])
    os.environ.setdefault(START_TIMEOUT, "5m")  # beside other tests, kube-apiserver has needed more than a minute
    # A shell that runs the tests in the background makes them ignore it.
    if signal.getsignal(signal.SIGINT) is signal.SIG_IGN:
        signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Keep the garbage collector from scanning modules and collected tests, which live until the end anyway.

    Afterwards the collector runs rarely, because with Python's defaults it took almost a tenth of the tests' CPU time.
    """
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.set_threshold(50_000, 2, 2)
        gc.enable()


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Tests with one of these markers take minutes, so they run only if `-m` names the marker."""
    for marker in ("fleet", "platform", "releases", "soak"):
        if marker not in config.option.markexpr:
            items[:] = [item for item in items if item.get_closest_marker(marker) is None]


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """`-n auto`: more workers than CPUs, because tests wait. The fast tests wait less than the others."""
    return len(os.sched_getaffinity(0)) + (1 if "not slow" in config.option.markexpr else 2)


@pytest.hookimpl(tryfirst=True)
def pytest_pyfunc_call(pyfuncitem: pytest.Function) -> bool | None:
    """Run a test that is marked `own_process` in a new interpreter, which no other test has used."""
    if pyfuncitem.get_closest_marker("own_process") is None or IN_OWN_PROCESS in os.environ:
        return None
    options = ["-p", "no:cacheprovider", "-m", pyfuncitem.config.option.markexpr]
    if (seed := pyfuncitem.config.getoption("hypothesis_seed")) is not None:
        options.append(f"--hypothesis-seed={seed}")
    done = subprocess.run(
        [sys.executable, "-m", "pytest", *options, pyfuncitem.nodeid],
        cwd=pyfuncitem.config.rootpath,
        env={**os.environ, IN_OWN_PROCESS: "1", "PYTEST_ADDOPTS": ""},
        capture_output=True,
        text=True,
        check=False,
    )
    if done.returncode != 0:
        pytest.fail(done.stdout + done.stderr, pytrace=False)
    return True


@pytest.fixture(scope="module", autouse=True)
def _collected_garbage() -> Iterator[None]:
    """Collect the garbage after each test module, because a large heap slows down tests that fork or collect."""
    yield
    gc.collect()
    gc.freeze()


@pytest.fixture
def own_threads() -> Iterator[Threads]:
    """The threads that this test starts."""
    with Threads() as threads:
        yield threads


@pytest.fixture
def living_threads(own_threads: Threads) -> Callable[[], list[str]]:
    """living_threads() -> the names of the threads that this test started and that are still alive."""
    return lambda: [thread.name for thread in own_threads.living()]


@pytest.fixture
def request_time(monkeypatch: pytest.MonkeyPatch, own_threads: Threads) -> RequestTime:
    """Stops the time for the deadlines of this test's requests."""
    return RequestTime(monkeypatch, own_threads)


@pytest.fixture
def reserved_port() -> Iterator[int]:
    """A port of 127.0.0.1 that is this test's alone, and refuses connections until the test starts a server there."""
    with reserve_port() as port:
        yield port


@pytest.fixture(scope="session")
def embedded_cluster() -> Iterator[LocalCluster]:
    """The embedded cluster with its controllers, and without nodes: as on the real one, pods stay Pending."""
    with LocalCluster(nodes=()) as cluster:
        yield cluster


@pytest.fixture(params=["embedded", pytest.param("real", marks=pytest.mark.kube)])
def cluster(request: pytest.FixtureRequest) -> Cluster:
    """An API server with garbage collection, Deployments and namespace deletion behind it; no nodes."""
    name = {"embedded": "embedded_cluster", "real": "control_plane"}[request.param]
    cluster: Cluster = request.getfixturevalue(name)
    return cluster


@pytest.fixture
def no_garbage_collector() -> Iterator[None]:
    """Turns the garbage collector off, so that only objects outside of reference cycles are freed."""
    gc.disable()
    yield
    gc.enable()


@pytest.fixture
def server_version(cluster: Cluster) -> tuple[int, int]:
    """The Kubernetes version of `cluster`. Tests expect the exact answers of (1, 37), and allow for older servers."""
    return kubernetes_version(cluster.client)


@pytest.fixture
def namespace(cluster: Cluster) -> Iterator[str]:
    """The name of a namespace that is this test's alone; its deletion is asked for afterwards."""
    namespaces = cluster.client.resource("v1", "Namespace")
    name = f"test-{secrets.token_hex(5)}"
    namespaces.create({"metadata": {"name": name}})
    yield name
    with suppress(NotFoundError):
        namespaces.delete(name)


@pytest.fixture
def nodes(cluster: Cluster) -> Iterator[tuple[str, ...]]:
    """The names of simulated nodes that bind and run the pods of the cluster, all of them, while the test runs."""
    manager = Manager(cluster.client, name="nodes", http=None)
    setup_nodes(manager, NODES)
    with RunningManager(manager):
        yield NODES


@pytest.fixture
def own_control_plane() -> Iterator[ControlPlane]:
    """A control plane that is this test's alone, to be frozen or killed; skips as `control_plane` does."""
    plane = ControlPlane()
    try:
        plane.start()
    except BinariesMissingError as error:
        pytest.skip(str(error))
    yield plane
    plane.stop()


@pytest.fixture(scope="session")
def issue(tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], tuple[Path, Path]]:
    """issue(name) -> the files of a new certificate for 127.0.0.1, and of its key, in a folder with that name."""
    return lambda name: self_signed(tmp_path_factory.mktemp(name), "127.0.0.1")


@pytest.fixture
def deployment() -> dict[str, Any]:
    """A Deployment `d` of two pods."""
    template = {"metadata": {"labels": {"app": "d"}}, "spec": {"containers": [{"name": "main", "image": "busybox"}]}}
    spec = {"replicas": 2, "selector": {"matchLabels": {"app": "d"}}, "template": template}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"}, "spec": spec}
