"""One node for all tests of a process. Each test removes what it has created, and a failure shows the node's state."""

import sys
from collections.abc import Generator, Iterator

import pytest

from tests.e2e.disk import build_disk, what_is_missing
from tests.e2e.hogs import Hogs
from tests.e2e.node import Node, running_node

SECOND_GUEST = ("test_leaks", "test_map")
"""A guest uses one core, so `make test-e2e` runs two. These modules take about as long as all others."""


def pytest_configure() -> None:
    # In a fixture, this check would run in a worker of xdist, which drops the reason for an exit.
    if problem := what_is_missing():
        raise pytest.UsageError(problem)


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(pytest.mark.xdist_group("second" if item.path.stem in SECOND_GUEST else "first"))
    item.add_marker(pytest.mark.e2e)
    item.add_marker(pytest.mark.timeout(3600))  # the first test also builds the disk


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Node]:
    def report(message: str) -> None:
        with pytestconfig.pluginmanager.getplugin("capturemanager").global_and_fixture_disabled():
            print(f"\n{message} ", end="", file=sys.stderr, flush=True)  # xdist discards a worker's stdout

    disk, folder = build_disk(report), tmp_path_factory.mktemp("node")
    report(f"booting; the logs are in {folder}")
    with running_node(disk, folder) as node:
        yield node


@pytest.fixture
def hogs(node: Node) -> Iterator[Hogs]:
    hogs = Hogs(node)
    hogs.reset()
    yield hogs
    hogs.delete()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Function) -> Generator[None, object, object]:
    try:
        return (yield)
    except Exception:
        if isinstance(node := item.funcargs.get("node"), Node):
            for command in (
                "kubectl get pods --all-namespaces",
                "kubectl events --all-namespaces --types Warning | tail -20",
                "kubectl logs --namespace kube-system --selector app=pysedna-qrm --tail 30",
                f"ssh -F ssh_config cloud journalctl --no-hostname --output short-monotonic >'{item.name}.log'",
            ):
                item.add_report_section("call", command, node.host(f"timeout 60 {command} 2>&1 || true"))
        raise
