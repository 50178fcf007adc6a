"""The memory plugin over real sockets, with a resource manager like the kubelet's."""

import json
import socket
import tempfile
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest

from qrm.enhancement import HandlerRegistry
from qrm.errors import QrmError
from qrm.plugin import MemoryPlugin, NumaNode
from qrm.plugin.memory_plugin import SOCKET
from qrm.plugin.protocol import pluginregistration_pb2 as watcher
from qrm.plugin.protocol import resourceplugin_pb2 as pb
from qrm.plugin.registration import FileId
from qrm.plugin.service import Client, service_handler
from qrm.pods import Pod
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY
from tests.support.waiting import TIMEOUT, eventually

GIB = 2**30
TOPOLOGY = tuple(NumaNode(id, socket=id // 2, capacity=9 * GIB, allocatable=8 * GIB) for id in range(4))


class Manager:
    """Registers plugins whose socket it finds, and those that ask at its own socket."""

    def __init__(self, folder: Path, *, rejection: str = "") -> None:
        self.folder, self.rejection = folder, rejection
        self.asked = 0
        self._channels: list[grpc.Channel] = []
        self._server: grpc.Server | None = None
        self.plugin: Any = None

    def scan(self) -> None:
        """Do what a manager does that watches a folder."""
        for path in self.folder.glob("*.sock"):
            channel = self._connect(path)
            registration = Client(channel, watcher.DESCRIPTOR.services_by_name["Registration"])
            info = registration.get_info(watcher.InfoRequest(), timeout=TIMEOUT)
            assert (info.type, info.name, list(info.supported_versions)) == ("ResourcePlugin", "memory", ["v1alpha1"])
            status = watcher.RegistrationStatus(plugin_registered=not self.rejection, error=self.rejection)
            registration.notify_registration_status(status, timeout=TIMEOUT)

    def serve(self) -> None:
        """Wait for plugins that ask."""
        self._server = grpc.server(ThreadPoolExecutor(2))
        service = pb.DESCRIPTOR.services_by_name["Registration"]
        self._server.add_generic_rpc_handlers([service_handler(service, self)])
        self._server.add_insecure_port(f"unix:{self.folder / 'kubelet.sock'}")
        self._server.start()

    def register(self, request: pb.RegisterRequest, context: grpc.ServicerContext) -> pb.Empty:
        self.asked += 1
        if self.rejection:
            raise ValueError(self.rejection)
        assert (request.version, request.resource_name) == ("v1alpha1", "memory")
        self._connect(self.folder / request.endpoint)
        return pb.Empty()

    def _connect(self, path: Path) -> grpc.Channel:
        channel = grpc.insecure_channel(f"unix:{path}", [("grpc.use_local_subchannel_pool", 1)])
        self._channels.append(channel)
        self.plugin = Client(channel, pb.DESCRIPTOR.services_by_name["ResourcePlugin"])
        assert self.plugin.get_resource_plugin_options(pb.Empty(), timeout=TIMEOUT).need_reconcile
        return channel

    def stop(self) -> None:
        for channel in self._channels:
            channel.close()
        if self._server is not None:
            self._server.stop(0).wait()


@pytest.fixture
def folder() -> Iterator[Path]:
    """A folder with a short path, as those of sockets must be."""
    with tempfile.TemporaryDirectory(prefix="qrm") as path:
        yield Path(path, "sockets")


@pytest.fixture
def start(folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[..., MemoryPlugin]]:
    """start(**arguments) -> a running plugin that notices changes soon."""
    monkeypatch.setattr("qrm.plugin.server.CHECK_INTERVAL", 0.02)
    monkeypatch.setattr("qrm.plugin.registration.FIRST_DELAY", 0.02)
    plugins = []

    def start(**arguments: Any) -> MemoryPlugin:
        plugin = MemoryPlugin(folder, folder.parent / "state", **{"topology": TOPOLOGY, **arguments})
        plugins.append(plugin)
        plugin.start()
        return plugin

    yield start
    for plugin in plugins:
        plugin.stop()


@pytest.fixture
def managers(folder: Path) -> Iterator[Callable[..., Manager]]:
    """managers() -> a manager that is stopped after the test."""
    found: list[Manager] = []

    def make(**arguments: Any) -> Manager:
        found.append(Manager(folder, **arguments))
        return found[-1]

    yield make
    for manager in found:
        manager.stop()


@pytest.fixture
def plugin(start: Callable[..., MemoryPlugin], managers: Callable[..., Manager]) -> Any:
    """The client of a running plugin."""
    start()
    manager = managers()
    manager.scan()
    return manager.plugin


def request(uid: str = "u", container: str = "main", size: float = GIB, **fields: Any) -> pb.ResourceRequest:
    given = {"container_type": pb.MAIN, "resource_name": "memory", "resource_requests": {"memory": size}, **fields}
    return pb.ResourceRequest(pod_uid=uid, pod_namespace="shop", pod_name="web", container_name=container, **given)


def annotations(level: str, **enhancement: object) -> dict[str, str]:
    return {LEVEL_KEY: level, ENHANCEMENT_KEY: json.dumps(enhancement)}


BOUND = annotations("dedicated_cores", numa_binding="true")
EXCLUSIVE = annotations("dedicated_cores", numa_binding="true", numa_exclusive="true")


def hints_for(plugin: Any, message: pb.ResourceRequest) -> list[pb.TopologyHint] | None:
    """The hints as the topology manager reads them: None is no preference, and an empty list is "fits nowhere".

    Indexing the map directly would hide the difference, because protobuf then creates the missing entry.
    """
    entry = plugin.get_topology_hints(message, timeout=TIMEOUT).resource_hints.get(message.resource_name)
    return None if entry is None else list(entry.hints)


def code_of(call: Callable[..., Any], message: Any) -> grpc.StatusCode:
    with pytest.raises(grpc.RpcError) as error:
        call(message, timeout=TIMEOUT)
    return error.value.code()


# -- registration ------------------------------------------------------------------------------------------------------


def test_a_manager_that_watches_the_folder_registers_the_plugin(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager]
) -> None:
    plugin = start()
    assert not plugin.status().registered
    managers().scan()
    status = plugin.status()
    assert status.registered
    assert status.registered_age is not None
    assert status.last_error == ""


def test_the_plugin_asks_a_manager_with_a_socket_in_the_folder_again_after_each_restart(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager], folder: Path
) -> None:
    plugin = start()
    for _ in range(2):
        manager = managers()
        manager.serve()
        eventually(lambda manager=manager: manager.asked and plugin.status().registered)
        assert manager.plugin.allocate(request(), timeout=TIMEOUT).pod_uid == "u"
        manager.stop()
        eventually(lambda: not plugin.status().registered)
        assert "removed its socket" in plugin.status().last_error


def test_the_socket_comes_back_if_a_manager_replaces_its_folder(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager], folder: Path
) -> None:
    plugin = start()
    managers().scan()
    folder.rename(folder.with_name("old"))  # in one step, or the new socket could keep the folder from being removed
    eventually((folder / SOCKET).exists)
    assert not plugin.status().registered

    def scan() -> bool:
        managers().scan()
        return plugin.status().registered

    eventually(scan, retry_on=(grpc.RpcError,))  # a socket exists before it listens


def test_a_rejected_plugin_reports_it_and_offers_its_socket_again(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager], folder: Path
) -> None:
    plugin = start()
    before = folder.stat().st_mtime_ns
    managers(rejection="no handler for this type").scan()
    assert not plugin.status().registered
    assert "no handler for this type" in plugin.status().last_error
    eventually(lambda: folder.stat().st_mtime_ns != before and (folder / SOCKET).exists())


def test_a_plugin_that_a_manager_rejects_at_its_socket_asks_again(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager]
) -> None:
    plugin, manager = start(), managers(rejection="unsupported version")
    manager.serve()
    eventually(lambda: "unsupported version" in plugin.status().last_error)
    manager.rejection = ""
    eventually(lambda: plugin.status().registered)


def test_a_manager_that_does_not_answer_does_not_delay_the_end(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager], monkeypatch: pytest.MonkeyPatch
) -> None:
    plugin, manager = start(), managers()
    asked, let_go = threading.Event(), threading.Event()

    def hang(*_: object) -> pb.Empty:
        asked.set()
        let_go.wait(TIMEOUT)
        return pb.Empty()

    monkeypatch.setattr(manager, "register", hang)
    manager.serve()
    assert asked.wait(TIMEOUT)
    plugin.stop()
    assert not let_go.is_set()
    let_go.set()


def test_a_plugin_that_cannot_listen_says_why(tmp_path: Path) -> None:
    with MemoryPlugin(tmp_path / ("x" * 90), tmp_path / "state", topology=TOPOLOGY) as plugin:
        assert "107 bytes" in plugin.status().last_error
        assert not plugin.status().registered


def listening(path: Path) -> socket.socket:
    """Return the socket of another program, which replaces any file at `path` at once."""
    path.parent.mkdir(exist_ok=True)
    other = socket.socket(socket.AF_UNIX)
    other.bind(str(path.with_name("new")))
    other.listen()
    path.with_name("new").replace(path)
    return other


def test_the_plugin_starts_only_if_no_other_program_serves_its_socket(
    start: Callable[..., MemoryPlugin], folder: Path
) -> None:
    with listening(folder / SOCKET):
        theirs = FileId.of(folder / SOCKET)
        with pytest.raises(QrmError, match=r"--agents=\*,-qrm_memory_plugin"):
            start()
        assert FileId.of(folder / SOCKET) == theirs
    plugin = start()
    assert FileId.of(folder / SOCKET) != theirs, "the file of a program that has ended is replaced"
    plugin.stop()
    assert list(folder.iterdir()) == []


def test_a_program_that_takes_the_socket_later_keeps_it(start: Callable[..., MemoryPlugin], folder: Path) -> None:
    plugin = start()
    with listening(folder / SOCKET):
        theirs = FileId.of(folder / SOCKET)
        eventually(lambda: "another program" in plugin.status().last_error)
        plugin.stop()
        assert FileId.of(folder / SOCKET) == theirs


def test_stop_may_come_before_start_and_twice(folder: Path) -> None:
    plugin = MemoryPlugin(folder, folder.parent / "state", topology=TOPOLOGY)
    plugin.stop()
    plugin.start()
    plugin.stop()
    plugin.stop()
    assert not (folder / SOCKET).exists()
    plugin.start()
    assert (folder / SOCKET).exists()
    plugin.stop()


# -- the ten calls -----------------------------------------------------------------------------------------------------


def test_a_bound_pod_gets_hints_and_then_the_node_that_the_manager_chose(plugin: Any) -> None:
    hints = hints_for(plugin, request(annotations=BOUND))
    assert hints is not None
    assert [(list(hint.nodes), hint.preferred) for hint in hints] == [([id], True) for id in range(4)]
    chosen = request(annotations=BOUND, hint=hints[2], labels={"a": "b"}, native_qos_class="Guaranteed")
    first = plugin.allocate(chosen, timeout=TIMEOUT)
    info = first.allocation_result.resource_allocation["memory"]
    assert (info.oci_property_name, info.allocation_result, info.allocated_quantity) == ("CpusetMems", "2", GIB)
    assert info.resource_hints.hints == [hints[2]]
    assert (first.pod_name, first.labels, first.native_qos_class) == ("web", {"a": "b"}, "Guaranteed")

    assert plugin.allocate(chosen, timeout=TIMEOUT) == first, "a repeated call returns the same"
    assert hints_for(plugin, request(annotations=BOUND)) == [hints[2]]

    aware = pb.GetTopologyAwareResourcesRequest(pod_uid="u", container_name="main")
    memory = plugin.get_topology_aware_resources(aware, timeout=TIMEOUT).container_topology_aware_resources
    quantities = memory.allocated_resources["memory"].topology_aware_quantity_list
    assert [(quantity.node, quantity.resource_value) for quantity in quantities] == [(2, GIB)]


def test_other_pods_leave_the_nodes_of_bound_pods_and_the_manager_learns_of_it(plugin: Any) -> None:
    def mems() -> dict[str, str]:
        answer = plugin.get_resources_allocation(pb.GetResourcesAllocationRequest(), timeout=TIMEOUT)
        return {
            uid: pod.container_resources["main"].resource_allocation["memory"].allocation_result
            for uid, pod in answer.pod_resources.items()
        }

    plugin.allocate(request("open"), timeout=TIMEOUT)
    assert mems() == {"open": "0-3"}
    plugin.allocate(request("bound", annotations=BOUND, hint=pb.TopologyHint(nodes=[1])), timeout=TIMEOUT)
    assert mems() == {"open": "0,2-3", "bound": "1"}
    for _ in range(2):
        assert plugin.remove_pod(pb.RemovePodRequest(pod_uid="bound"), timeout=TIMEOUT) == pb.RemovePodResponse()
    assert mems() == {"open": "0-3"}


def test_a_container_without_a_preference_gets_no_list_of_hints_and_no_empty_one_later(plugin: Any) -> None:
    levels = ("shared_cores", "reclaimed_cores", "system_cores")
    plugin.allocate(request(annotations=BOUND, hint=pb.TopologyHint(nodes=[1])), timeout=TIMEOUT)
    sidecar = request(container="sidecar", container_type=pb.SIDECAR, annotations=BOUND)
    for message in [sidecar, *(request(level, annotations=annotations(level)) for level in levels)]:
        assert hints_for(plugin, message) is None
        info = plugin.allocate(message, timeout=TIMEOUT).allocation_result.resource_allocation["memory"]
        assert (bool(info.allocation_result), info.HasField("resource_hints")) == (True, False)
        assert hints_for(plugin, message) is None


def test_on_a_machine_with_one_numa_node_an_empty_hint_means_that_node(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager]
) -> None:
    start(topology=TOPOLOGY[:1])
    manager = managers()
    manager.scan()
    answer = manager.plugin.allocate(request(annotations=BOUND, hint=pb.TopologyHint(preferred=True)), timeout=TIMEOUT)
    assert answer.allocation_result.resource_allocation["memory"].allocation_result == "0"


def test_system_cores_may_use_the_nodes_of_bound_pods_only_where_the_ceiling_allows_the_level(plugin: Any) -> None:
    plugin.allocate(request("bound", annotations=BOUND, hint=pb.TopologyHint(nodes=[1])), timeout=TIMEOUT)
    for namespace, nodes in (("shop", "0,2-3"), ("kube-system", "0-3")):
        message = request(namespace, annotations=annotations("system_cores"))
        message.pod_namespace = namespace
        result = plugin.allocate(message, timeout=TIMEOUT).allocation_result
        assert result.resource_allocation["memory"].allocation_result == nodes


def test_init_containers_and_unknown_types_are_accepted_without_memory(plugin: Any) -> None:
    for kind in (pb.INIT, pb.EPHEMERAL, 77):
        message = request(container_type=kind, annotations=BOUND)
        assert hints_for(plugin, message) is None
        answer = plugin.allocate(message, timeout=TIMEOUT)
        assert (answer.container_name, answer.HasField("allocation_result")) == ("main", False)


def test_the_manager_may_name_the_resource_differently(plugin: Any) -> None:
    reclaimed = request(
        resource_name="reclaimed_memory",
        resource_requests={"resource.katalyst.kubewharf.io/reclaimed_memory": 100 * GIB},
        annotations=annotations("reclaimed_cores"),
    )
    assert hints_for(plugin, request(resource_name="other_memory", annotations=BOUND))
    result = plugin.allocate(reclaimed, timeout=TIMEOUT).allocation_result.resource_allocation
    assert result["reclaimed_memory"].allocation_result == "0-3"


def test_the_allocatable_resources_and_pre_start_calls_succeed(plugin: Any) -> None:
    answer = plugin.get_topology_aware_allocatable_resources(
        pb.GetTopologyAwareAllocatableResourcesRequest(), timeout=TIMEOUT
    )
    memory = answer.allocatable_resources["memory"]
    assert (memory.aggregated_allocatable_quantity, memory.aggregated_capacity_quantity) == (32 * GIB, 36 * GIB)
    assert len(memory.topology_aware_capacity_quantity_list) == 4
    assert plugin.pre_start_container(pb.PreStartContainerRequest(), timeout=TIMEOUT) == pb.PreStartContainerResponse()


@pytest.mark.parametrize(
    ("call", "message", "expected"),
    [
        ("get_pod_topology_hints", pb.PodResourceRequest(), "UNIMPLEMENTED"),
        ("allocate_for_pod", pb.PodResourceRequest(), "UNIMPLEMENTED"),
        ("remove_pod", pb.RemovePodRequest(), "INVALID_ARGUMENT"),
        ("allocate", pb.ResourceRequest(), "INVALID_ARGUMENT"),
        ("allocate", request(container=""), "INVALID_ARGUMENT"),
        ("allocate", request(resource_requests={}), "INVALID_ARGUMENT"),
        ("allocate", request(resource_requests={"memory": 1, "cpu": 1}), "INVALID_ARGUMENT"),
        ("allocate", request(size=float("nan")), "INVALID_ARGUMENT"),
        ("allocate", request(size=float("inf")), "INVALID_ARGUMENT"),
        ("allocate", request(size=-1), "INVALID_ARGUMENT"),
        ("allocate", request(size=33 * GIB), "RESOURCE_EXHAUSTED"),
        ("allocate", request(annotations=BOUND), "INVALID_ARGUMENT"),
        ("allocate", request(annotations=BOUND, hint=pb.TopologyHint(nodes=[2**63])), "INVALID_ARGUMENT"),
        ("allocate", request(annotations=BOUND, hint=pb.TopologyHint(nodes=[0, 1])), "INVALID_ARGUMENT"),
        ("get_topology_hints", request(annotations=BOUND, size=9 * GIB), "RESOURCE_EXHAUSTED"),
        ("get_topology_hints", request(annotations={LEVEL_KEY: "gold"}), "INVALID_ARGUMENT"),
        ("get_topology_hints", request(annotations={ENHANCEMENT_KEY: "{"}), "INVALID_ARGUMENT"),
        ("get_topology_hints", request(annotations=annotations("dedicated_cores")), "INVALID_ARGUMENT"),
        ("get_topology_aware_resources", pb.GetTopologyAwareResourcesRequest(pod_uid="u"), "NOT_FOUND"),
        ("allocate", request(labels={"big": "x" * 10**7}), "RESOURCE_EXHAUSTED"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_failing_request_has_the_right_code_and_changes_nothing(
    plugin: Any, call: str, message: Any, expected: str
) -> None:
    assert code_of(getattr(plugin, call), message) is grpc.StatusCode[expected]
    left = plugin.get_resources_allocation(pb.GetResourcesAllocationRequest(), timeout=TIMEOUT)
    assert left == pb.GetResourcesAllocationResponse()


# -- handlers ----------------------------------------------------------------------------------------------------------


def test_remove_pod_runs_every_handler_before_it_returns_even_for_unknown_pods(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager]
) -> None:
    handlers, removed = HandlerRegistry(), []
    handlers.register("RemovePod", "broken", lambda *_: 1 / 0)
    handlers.register(
        "RemovePod", "oom_priority", lambda ctx, request, pods: removed.append((request.pod_uid, [*pods]))
    )
    start(handlers=handlers)
    manager = managers()
    manager.scan()
    manager.plugin.allocate(request("known"), timeout=TIMEOUT)
    for uid in ("unknown", "known"):
        manager.plugin.remove_pod(pb.RemovePodRequest(pod_uid=uid), timeout=TIMEOUT)
    assert removed == [("unknown", ["known"]), ("known", ["known"])]
    assert handlers.failures == {("RemovePod", "broken"): 2}


def test_on_remove_runs_before_the_handlers_and_its_failure_does_not_keep_the_memory(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager]
) -> None:
    handlers, calls = HandlerRegistry(), []
    handlers.register("RemovePod", "mine", lambda *_: calls.append("handler"))
    start(handlers=handlers, on_remove=lambda uid: (calls.append(uid), 1 / 0))
    manager = managers()
    manager.scan()
    manager.plugin.allocate(request("u"), timeout=TIMEOUT)
    manager.plugin.remove_pod(pb.RemovePodRequest(pod_uid="u"), timeout=TIMEOUT)
    assert calls == ["u", "handler"]
    assert not manager.plugin.get_resources_allocation(pb.GetResourcesAllocationRequest(), timeout=30).pod_resources


def test_pods_that_the_manager_forgot_are_removed_after_a_while(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager], monkeypatch: pytest.MonkeyPatch
) -> None:
    running = {"running"}
    plugin, manager = start(is_running=running.__contains__), managers()
    manager.scan()
    there = [Pod("shop", "web", "u"), Pod("kube-system", "etcd", "mirror", {"kubernetes.io/config.mirror": "static"})]
    for uid in ("u", "static", "running", "gone"):
        manager.plugin.allocate(request(uid), timeout=TIMEOUT)

    def left() -> set[str]:
        answer = manager.plugin.get_resources_allocation(pb.GetResourcesAllocationRequest(), timeout=TIMEOUT)
        return {*answer.pod_resources}

    plugin.sync(there)
    plugin.sync(there)
    assert left() == {"u", "static", "running", "gone"}, "it may be a new pod"
    monkeypatch.setattr("qrm.plugin.memory_plugin.MISSING_FOR", 0)
    plugin.sync([])
    plugin.sync([])
    assert left() == {"u", "static", "running", "gone"}, "the list of pods may have failed"
    plugin.sync(there)
    assert left() == {"u", "static", "running"}, "the list of pods may be old"
    running.clear()
    plugin.sync(there)
    assert left() == {"u", "static"}


# -- restarts, deadlines and load --------------------------------------------------------------------------------------


def test_a_restarted_plugin_knows_its_allocations(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager]
) -> None:
    first, manager = start(), managers()
    manager.scan()
    message = request(annotations=EXCLUSIVE, hint=pb.TopologyHint(nodes=[0, 1]), size=12 * GIB)
    answer = manager.plugin.allocate(message, timeout=TIMEOUT)
    assert answer.allocation_result.resource_allocation["memory"].allocated_quantity == 16 * GIB
    first.stop()
    start()
    manager = managers()
    manager.scan()
    assert manager.plugin.allocate(message, timeout=TIMEOUT) == answer


def test_a_call_that_outlasts_the_plugin_does_not_change_the_state(start: Callable[..., MemoryPlugin]) -> None:
    context: Any = None
    first = start()
    first.stop()
    second = start()
    second.allocate(request("new"), context)
    with pytest.raises(OSError, match="closed"):
        first.allocate(request("old"), context)
    second.stop()
    known = start().get_resources_allocation(pb.GetResourcesAllocationRequest(), context)
    assert [*known.pod_resources] == ["new"]


def test_a_damaged_state_is_reported_and_rebuilt_from_the_managers_repeated_requests(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager], folder: Path
) -> None:
    first, manager = start(), managers()
    manager.scan()
    containers = [
        request("bound", annotations=EXCLUSIVE, hint=pb.TopologyHint(nodes=[1])),
        request("bound", "proxy", annotations=EXCLUSIVE, container_type=pb.SIDECAR),
        request("open"),
    ]
    before = [manager.plugin.allocate(container, timeout=TIMEOUT) for container in containers]
    first.stop()
    (folder.parent / "state").write_bytes(b"{}")
    second, manager = start(), managers()
    manager.scan()
    assert second.status().registered
    assert "is damaged (wrong checksum); it was moved to" in second.status().last_error
    known = manager.plugin.get_resources_allocation(pb.GetResourcesAllocationRequest(), timeout=TIMEOUT)
    assert known == pb.GetResourcesAllocationResponse(), "so the manager knows what to send"
    for _ in range(2):  # the sidecar may come first
        after = [manager.plugin.allocate(container, timeout=TIMEOUT) for container in reversed(containers)]
    assert after[::-1] == before


def test_a_call_that_reached_its_deadline_can_be_repeated(
    start: Callable[..., MemoryPlugin], managers: Callable[..., Manager]
) -> None:
    handlers, let_go = HandlerRegistry(), threading.Event()
    handlers.register("Allocate", "slow", lambda *_: let_go.wait(TIMEOUT))
    start(handlers=handlers)
    manager = managers()
    manager.scan()
    message = request(annotations=BOUND, hint=pb.TopologyHint(nodes=[3]))
    with pytest.raises(grpc.RpcError) as error:
        manager.plugin.allocate(message, timeout=0.1)
    assert error.value.code() is grpc.StatusCode.DEADLINE_EXCEEDED
    assert manager.plugin.pre_start_container(pb.PreStartContainerRequest(), timeout=TIMEOUT) is not None
    let_go.set()
    answers = [manager.plugin.allocate(message, timeout=TIMEOUT) for _ in range(2)]
    assert answers[0] == answers[1]


def test_an_allocation_that_cannot_be_saved_is_not_made(plugin: Any, folder: Path) -> None:
    (folder.parent / "state.unfinished").mkdir()
    assert code_of(plugin.allocate, request()) is grpc.StatusCode.UNAVAILABLE
    (folder.parent / "state.unfinished").rmdir()
    assert plugin.get_resources_allocation(pb.GetResourcesAllocationRequest(), timeout=TIMEOUT).pod_resources == {}
    assert plugin.allocate(request(), timeout=TIMEOUT).HasField("allocation_result")


def test_calls_at_once_never_give_the_same_memory_twice(plugin: Any) -> None:
    def allocate(number: int) -> bool:
        hint = pb.TopologyHint(nodes=[number % 4])
        try:
            plugin.allocate(request(f"u{number}", size=3 * GIB, annotations=BOUND, hint=hint), timeout=TIMEOUT)
        except grpc.RpcError as error:
            assert error.code() is grpc.StatusCode.RESOURCE_EXHAUSTED  # noqa: PT017 - most calls do not raise
            return False
        return True

    with ThreadPoolExecutor(16) as pool:
        assert sum(pool.map(allocate, range(32))) == 8, "two pods of 3 GiB fit on each node of 8 GiB"
