"""What is put together for a node: backends, health checks, and the memory plugin."""

import json
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import grpc
import pytest

from qrm import node
from qrm.bpf import Capabilities, Capability
from qrm.enhancement import HandlerRegistry
from qrm.errors import QrmError
from qrm.node import Node, NodeConfig
from qrm.plugin.memory_plugin import SOCKET
from qrm.plugin.protocol import resourceplugin_pb2 as pb
from qrm.plugin.service import Client
from qrm.pod_sources import FilePods
from qrm.pods import Pod
from qrm.qos import PRIORITY_KEY
from tests.qrm.extended_agent import HANDLER_EXAMPLE, extended_agent
from tests.qrm.plugin.test_plugin import Manager
from tests.support.waiting import eventually

EVERYTHING = pb.GetResourcesAllocationRequest()


@pytest.fixture
def pods(tmp_path: Path) -> FilePods:
    file = tmp_path / "pods.json"
    file.write_text(json.dumps({"kind": "PodList", "items": []}))
    return FilePods(file)


@pytest.fixture
def folder() -> Iterator[Path]:
    """A folder whose path is short enough for a socket."""
    with tempfile.TemporaryDirectory() as path:
        yield Path(path)


def no_record(*event: object) -> None:
    """Nobody reads the Events."""


@pytest.mark.parametrize(
    ("config", "hook", "expected"),
    [
        (NodeConfig(), True, {"map"}),
        (NodeConfig(), False, {"oom-score-adj"}),
        (NodeConfig(backend="map"), False, {"map"}),
        (NodeConfig(backend="oom-score-adj"), True, {"oom-score-adj"}),
        (NodeConfig(backend="both"), False, {"map", "oom-score-adj"}),
        (NodeConfig(enabled=False, backend="both"), True, set()),
    ],
)
def test_the_backend_is_the_chosen_one_or_the_one_that_works(
    config: NodeConfig, hook: bool, expected: set[str], pods: FilePods, monkeypatch: pytest.MonkeyPatch
) -> None:
    no, evaluator = Capability("anything", False), Capability("follow the map", hook, "" if hook else "no such hook")
    monkeypatch.setattr(node, "probe", lambda path: Capabilities(no, Capability("pin", True), evaluator, no, no))
    made = Node(config, pods, no_record)
    assert {name for name in made.agent.status().problems if name not in ("pods", "starts", "containers")} == expected
    assert expected <= made.checks().keys()
    if config == NodeConfig() and not hook:
        assert made.checks()["map"]() == "not used: no such hook"
    made.stop()


def test_the_map_is_not_chosen_if_it_cannot_be_pinned(pods: FilePods, monkeypatch: pytest.MonkeyPatch) -> None:
    yes, pins = Capability("anything", True), Capability("pin", False, "not a BPF file system")
    monkeypatch.setattr(node, "probe", lambda path: Capabilities(yes, pins, yes, yes, yes))
    made = Node(NodeConfig(), pods, no_record)
    assert "oom-score-adj" in made.agent.status().problems
    assert made.checks()["map"]() == "not used: not a BPF file system"
    made.stop()


def test_a_pod_is_removed_from_the_backends_before_the_resource_manager_gets_its_answer(
    pods: FilePods, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    made = Node(NodeConfig(enabled=False, plugin_dir=folder, state_dir=folder), pods, no_record)
    removed: list[str] = []
    monkeypatch.setattr(made.agent, "remove", removed.append)
    made.start()
    try:
        with grpc.insecure_channel(f"unix:{folder / SOCKET}") as channel:
            plugin = Client(channel, pb.DESCRIPTOR.services_by_name["ResourcePlugin"])
            plugin.remove_pod(pb.RemovePodRequest(pod_uid="u-1"), timeout=30)
            assert removed == ["u-1"]
    finally:
        made.stop()


@pytest.mark.parametrize("fault", ["raises", "hangs"])
def test_each_agent_removes_its_own_pods_whatever_a_users_handler_does(
    fault: str, pods: FilePods, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    handlers, let_go = HandlerRegistry(), threading.Event()
    handlers.register("RemovePod", PRIORITY_KEY, lambda *_: let_go.wait() if fault == "hangs" else 1 / 0)
    monkeypatch.setattr("qrm.plugin.memory_plugin.DEFAULT_REGISTRY", handlers)
    monkeypatch.setattr("qrm.enhancement.WAIT_SECONDS", 0.01)
    removed: dict[str, list[str]] = {"a": [], "b": []}
    uids = {name: [f"{name}-{number}" for number in range(20)] for name in removed}  # more than a plugin has threads
    with ExitStack() as stack:
        stack.callback(let_go.set)
        for name, calls in removed.items():
            made = Node(NodeConfig(enabled=False, plugin_dir=folder / name, state_dir=folder / name), pods, no_record)
            monkeypatch.setattr(made.agent, "remove", calls.append)
            stack.callback(made.stop)
            made.start()
        for name in removed:
            channel = stack.enter_context(grpc.insecure_channel(f"unix:{folder / name / SOCKET}"))
            plugin = Client(channel, pb.DESCRIPTOR.services_by_name["ResourcePlugin"])
            for uid in uids[name]:
                plugin.remove_pod(pb.RemovePodRequest(pod_uid=uid), timeout=30)
        assert removed == uids


def test_memory_of_pods_that_the_resource_manager_forgot_is_freed(
    pods: FilePods, folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("qrm.agent.SYNC_SECONDS", 0.02)
    monkeypatch.setattr("qrm.plugin.memory_plugin.MISSING_FOR", 0)
    monkeypatch.setattr(pods, "pods", lambda: [Pod("shop", "web", "there")])
    made = Node(NodeConfig(enabled=False, plugin_dir=folder, state_dir=folder), pods, no_record)
    made.start()
    try:
        with grpc.insecure_channel(f"unix:{folder / SOCKET}") as channel:
            plugin = Client(channel, pb.DESCRIPTOR.services_by_name["ResourcePlugin"])
            for uid in ("there", "gone"):
                request = pb.ResourceRequest(pod_uid=uid, container_name="main", container_type=pb.MAIN)
                request.resource_requests["memory"] = 1
                plugin.allocate(request, timeout=30)
            while {*plugin.get_resources_allocation(EVERYTHING, timeout=30).pod_resources} != {"there"}:
                time.sleep(0.01)  # pytest's time limit ends this
    finally:
        made.stop()


def test_the_plugin_is_ready_only_once_it_is_registered(pods: FilePods, folder: Path) -> None:
    made, manager = (
        Node(NodeConfig(enabled=False, plugin_dir=folder, state_dir=folder), pods, no_record),
        Manager(folder),
    )
    made.start()
    try:
        with pytest.raises(QrmError, match="not registered: there is no resource manager"):
            made.checks()["plugin"]()
        manager.scan()
        assert made.checks()["plugin"]() == ""
    finally:
        manager.stop()
        made.stop()


@pytest.mark.slow
@pytest.mark.parametrize("then", ["", "; import threading; threading.Event().wait()"], ids=["as shown", "hanging"])
def test_the_handler_of_the_guide_runs_and_cannot_keep_the_agent_from_exiting(folder: Path, then: str) -> None:
    script = HANDLER_EXAMPLE.replace("flush=True)", f"flush=True){then}")
    options = [f"--qrm-socket-dirs={folder}", f"--qrm-state-dir={folder}", "--enable-oom-priority=false"]
    with extended_agent(script, folder, *options, f"--oom-priority-pinned-bpf-map-path={folder}/map") as agent:
        eventually((folder / SOCKET).exists)
        with grpc.insecure_channel(f"unix:{folder / SOCKET}") as channel:
            plugin = Client(channel, pb.DESCRIPTOR.services_by_name["ResourcePlugin"])
            request = pb.ResourceRequest(pod_uid="u-1", container_name="main", container_type=pb.MAIN)
            request.resource_requests["memory"] = 4096
            plugin.allocate(request, timeout=30)
            plugin.remove_pod(pb.RemovePodRequest(pod_uid="u-1"), timeout=30)
        assert agent.stdout
        assert agent.stdout.readline() == "pod u-1 had 4096 bytes\n"
