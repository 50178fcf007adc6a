"""Which NUMA nodes containers get, and when there is no room for them."""

import json
from collections.abc import Collection
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import pytest
from hypothesis import settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, rule

from qrm.errors import InvalidRequest, NotEnoughMemory, QrmError
from qrm.plugin.memory import NodeMemory, Request
from qrm.plugin.placement import Placement, placement_of
from qrm.plugin.state_file import StateFile
from qrm.plugin.topology import NumaNode, read_topology
from qrm.qos import ENHANCEMENT_KEY, LEVEL_KEY

GIB = 2**30


def node(sockets: int = 2, per_socket: int = 2, size: int = 8 * GIB) -> NodeMemory:
    count = sockets * per_socket
    return NodeMemory(tuple(NumaNode(id, id // per_socket, size, size) for id in range(count)))


def request(uid: str, size: int = GIB, placement: Placement = Placement.BOUND, **fields: Any) -> Request:
    given = {"container": "main", "namespace": "shop", "pod": uid, "resource": "memory", **fields}
    return Request(uid=uid, size=size, placement=placement, **given)


def open_pod(uid: str, size: int = GIB) -> Request:
    return request(uid, size, Placement.OPEN)


def nodes(memory: NodeMemory, uid: str, container: str = "main") -> tuple[int, ...]:
    return memory.nodes(memory.pods[uid][container])


def preferred(memory: NodeMemory, wanted: Request) -> list[tuple[int, ...]]:
    return [hint.nodes for hint in memory.hints(wanted) if hint.preferred]


# -- annotations -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("level", "enhancement", "expected"),
    [
        (None, {}, (Placement.OPEN, False)),
        ("shared_cores", {"numa_binding": "false"}, (Placement.OPEN, False)),
        ("shared_cores", {"numa_binding": True}, (Placement.BOUND, False)),
        ("shared_cores", {"numa_binding": "true", "numa_exclusive": "true"}, (Placement.BOUND, False)),
        ("dedicated_cores", {"numa_binding": "true", "oom_priority": "invalid"}, (Placement.BOUND, False)),
        ("dedicated_cores", {"numa_binding": "true", "numa_exclusive": True}, (Placement.BOUND, True)),
        ("system_cores", {}, (Placement.ANY, False)),
        ("system_cores", {"numa_binding": "true"}, (Placement.NOT_EXCLUSIVE, False)),
        ("reclaimed_cores", {"numa_binding": "true"}, (Placement.ANY, False)),
    ],
)
def test_the_annotations_decide_which_nodes_a_container_may_use(
    level: str | None, enhancement: dict[str, object], expected: tuple[Placement, bool]
) -> None:
    annotations = {ENHANCEMENT_KEY: json.dumps(enhancement)} | ({LEVEL_KEY: level} if level else {})
    assert placement_of(annotations) == expected


@pytest.mark.parametrize(
    ("annotations", "message"),
    [
        ({LEVEL_KEY: "dedicated_cores"}, 'dedicated_cores needs "numa_binding": "true"'),
        ({LEVEL_KEY: "gold"}, "'gold'"),
        ({ENHANCEMENT_KEY: "{"}, "invalid JSON"),
        ({ENHANCEMENT_KEY: '{"numa_binding": "yes"}'}, 'numa_binding: expected "true" or "false", got "yes"'),
        ({ENHANCEMENT_KEY: '{"numa_exclusive": 1}'}, 'numa_exclusive: expected "true" or "false", got 1'),
    ],
)
def test_invalid_annotations_are_rejected_instead_of_ignored(annotations: dict[str, str], message: str) -> None:
    with pytest.raises(QrmError, match=message):
        placement_of(annotations)


# -- hints -------------------------------------------------------------------------------------------------------------


def test_a_bound_container_is_offered_each_single_node_with_room() -> None:
    memory = node().allocate(request("a", 6 * GIB), [1])
    assert [hint.nodes for hint in memory.hints(request("b", 3 * GIB))] == [(0,), (2,), (3,)]


def test_an_exclusive_container_is_offered_unused_nodes_of_one_socket_first() -> None:
    memory = node()
    wanted = request("a", 12 * GIB, exclusive=True)
    assert preferred(memory, wanted) == [(0, 1), (2, 3)]
    assert (0, 1, 2) in [hint.nodes for hint in memory.hints(wanted)], "larger sets, as other resources may need them"
    assert preferred(memory.allocate(request("b"), [0]), wanted) == [(2, 3)]


def test_a_container_on_several_numa_nodes_is_offered_the_same_nodes_again() -> None:
    wanted = request("a", 12 * GIB, exclusive=True)
    memory = node().allocate(wanted, [2, 3])
    assert preferred(memory, wanted) == [(2, 3)]


def test_the_number_of_hints_is_bounded_on_a_machine_with_many_numa_nodes() -> None:
    memory = node(sockets=8, per_socket=4)
    assert 32 <= len(memory.hints(request("a", exclusive=True))) <= 2**13


@pytest.mark.parametrize(
    "wanted",
    [open_pod("a"), request("a", 0, sidecar=True), request("a", placement=Placement.ANY)],
    ids=["open", "sidecar", "any"],
)
def test_containers_that_are_not_bound_have_no_preference(wanted: Request) -> None:
    assert node().hints(wanted) == []


# -- room --------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("there", "wanted", "hint"),
    [
        ([], request("a", 9 * GIB), [0]),
        ([], request("a", 33 * GIB, exclusive=True), [0, 1, 2, 3]),
        ([], open_pod("a", 33 * GIB), []),
        ([(request("b", 6 * GIB), [0])], request("a", 3 * GIB), [0]),
        ([(request("b", 0, exclusive=True), [0])], request("a", 0), [0]),
        ([(request("b", 0), [0])], request("a", 0, exclusive=True), [0]),
        ([(request("b"), [0])], open_pod("a", 25 * GIB), []),
        ([(open_pod("b", 20 * GIB), []), (open_pod("c", 5 * GIB), [])], request("a"), [0]),
        ([(open_pod("b", 0), []), *((request(f"c{id}"), [id]) for id in range(3))], request("a"), [3]),
        ([(open_pod("b", 20 * GIB), [])], open_pod("a", 13 * GIB), []),
    ],
    ids=[
        "more than a node has",
        "more than the machine has",
        "more than the machine has, not bound",
        "the node is nearly full",
        "the node belongs to another container",
        "the node is not unused",
        "only three nodes are left for pods that are not bound",
        "pods that are not bound would lose memory",
        "pods that are not bound would lose their last node",
        "pods that are not bound use the rest",
    ],
)
def test_an_allocation_without_enough_memory_is_rejected(
    there: list[tuple[Request, list[int]]], wanted: Request, hint: list[int]
) -> None:
    memory = node()
    for other, nodes in there:
        memory = memory.allocate(other, nodes)
    with pytest.raises(NotEnoughMemory, match="container main of pod shop/a needs"):
        memory.allocate(wanted, hint)
    if not hint or len(memory.numa) == len(hint):
        with pytest.raises(NotEnoughMemory):
            memory.hints(wanted)
    else:
        assert tuple(hint) not in [hint.nodes for hint in _hints_or_none(memory, wanted)]


def _hints_or_none(memory: NodeMemory, wanted: Request) -> list[Any]:
    try:
        return memory.hints(wanted)
    except NotEnoughMemory:
        return []


@pytest.mark.parametrize(
    ("hint", "message"), [([], "no topology hint"), ([7], "node 7 .* does not exist"), ([0, 1], "needs numa_exclusive")]
)
def test_a_hint_that_was_never_offered_is_invalid(hint: list[int], message: str) -> None:
    with pytest.raises(InvalidRequest, match=message):
        node().allocate(request("a"), hint)


def test_unbound_pods_use_the_nodes_that_bound_pods_leave() -> None:
    memory = node().allocate(open_pod("open")).allocate(request("system", placement=Placement.NOT_EXCLUSIVE))
    memory = memory.allocate(request("any", 99 * GIB, Placement.ANY))
    memory = memory.allocate(request("a"), [0]).allocate(request("b", exclusive=True), [1])
    assert nodes(memory, "open") == (2, 3)
    assert nodes(memory, "system") == (0, 2, 3)
    assert nodes(memory, "any") == (0, 1, 2, 3)


def test_an_exclusive_container_has_all_memory_of_its_nodes() -> None:
    memory = node().allocate(request("a", exclusive=True), [0, 1])
    assert memory.size(memory.pods["a"]["main"]) == 16 * GIB


# -- repeated requests -------------------------------------------------------------------------------------------------


def test_a_repeated_request_changes_nothing_regardless_of_the_hint() -> None:
    memory = node().allocate(request("a", 2 * GIB), [1])
    assert memory.allocate(request("a", 2 * GIB), [3]) is memory
    assert memory.allocate(request("a", GIB), []) is memory


def test_a_container_that_requests_more_stays_where_it_is() -> None:
    memory = node().allocate(request("a"), [1]).allocate(request("b", 3 * GIB), [1])
    grown = memory.allocate(request("a", 5 * GIB), [2])
    assert nodes(grown, "a") == (1,)
    assert preferred(memory, request("a", 5 * GIB)) == [(1,)]
    with pytest.raises(NotEnoughMemory):
        memory.allocate(request("a", 6 * GIB), [2])
    with pytest.raises(NotEnoughMemory):
        memory.hints(request("a", 6 * GIB))
    assert memory.size(memory.pods["a"]["main"]) == GIB, "it keeps what it had"


def test_sidecars_follow_the_main_container() -> None:
    sidecar = request("a", 0, container="proxy", sidecar=True)
    assert "a" not in node().allocate(sidecar).pods, "the manager asks again after the main container"
    memory = node().allocate(request("a", exclusive=True), [2]).allocate(sidecar, [0])
    assert nodes(memory, "a", "proxy") == (2,)
    assert memory.size(memory.pods["a"]["proxy"]) == 0


def test_containers_on_nodes_that_no_longer_exist_are_forgotten() -> None:
    memory = node().allocate(request("a"), [3]).allocate(request("b"), [0]).allocate(open_pod("c"))
    assert [*replace(memory, numa=memory.numa[:2]).drop_missing_nodes().pods] == ["b", "c"]


# -- the topology ------------------------------------------------------------------------------------------------------


def test_the_topology_is_read_from_sys(tmp_path: Path) -> None:
    for id, (kib, cpus, socket) in {
        0: (8, "0-3", 0),
        1: (0, "4-7", 0),
        2: (4, "8,10", 1),
        10: (16, "\n", None),
    }.items():
        folder = tmp_path / f"devices/system/node/node{id}"
        folder.mkdir(parents=True)
        (folder / "meminfo").write_text(f"Node {id} MemTotal:   {kib} kB\nNode {id} MemFree:   1 kB\n")
        (folder / "cpulist").write_text(cpus)
        if socket is not None:
            cpu = tmp_path / f"devices/system/cpu/cpu{cpus[0]}/topology"
            cpu.mkdir(parents=True)
            (cpu / "physical_package_id").write_text(f"{socket}\n")
    assert read_topology(tmp_path, reserved=3 * 5000) == (
        NumaNode(0, 0, 8192, 3192),
        NumaNode(2, 1, 4096, 0),
        NumaNode(10, -1, 16384, 11384),
    )


def test_every_machine_has_a_topology(tmp_path: Path) -> None:
    assert sum(node.capacity for node in read_topology()) > 0
    [only] = read_topology(tmp_path)
    assert (only.id, only.socket) == (0, 0)


# -- any order of events -----------------------------------------------------------------------------------------------


class Allocations(RuleBasedStateMachine):
    """Pods come, ask again, grow and go, the manager sends any hint, and the agent restarts."""

    SIZES = st.integers(0, 20)

    def __init__(self) -> None:
        super().__init__()
        self.folder = TemporaryDirectory()
        self.file = StateFile(Path(self.folder.name, "state"))
        self.file.open()
        self.memory = node(size=8)

    def teardown(self) -> None:
        self.file.close()
        self.folder.cleanup()

    @initialize(sockets=st.integers(1, 2), per_socket=st.integers(1, 2))
    def begin(self, sockets: int, per_socket: int) -> None:
        self.memory = node(sockets, per_socket, size=8)

    @rule(
        uid=st.sampled_from("abcdef"),
        size=SIZES,
        placement=st.sampled_from(Placement),
        exclusive=st.booleans(),
        sidecar=st.booleans(),
        hint=st.one_of(st.none(), st.sets(st.integers(0, 4))),
    )
    def allocate(
        self, uid: str, size: int, placement: Placement, exclusive: bool, sidecar: bool, hint: Collection[int] | None
    ) -> None:
        bound = placement is Placement.BOUND
        fields = {"exclusive": exclusive and bound, "sidecar": sidecar, "container": "proxy" if sidecar else "main"}
        wanted = request(uid, 0 if sidecar and bound else size, placement, **fields)
        try:
            hints = self.memory.hints(wanted)
        except NotEnoughMemory:
            hints = None
        try:
            if hint is None:
                changed = self.memory.allocate(wanted, hints[-1].nodes if hints else ())
            else:
                changed = self.memory.allocate(wanted, hint)
        except NotEnoughMemory, InvalidRequest:
            assert hint is not None or not hints, "what is offered is given"
            return
        assert changed.allocate(wanted, hint or ()) is changed, "a repeated request changes nothing"
        self.memory = changed

    @rule(uid=st.sampled_from("abcdef"))
    def remove(self, uid: str) -> None:
        self.memory = self.memory.remove(uid)
        assert uid not in self.memory.pods

    @rule()
    def restart(self) -> None:
        self.file.save(self.memory.pods)
        self.file.close()
        pods, damage = self.file.open()
        assert damage == ""
        assert replace(self.memory, pods=pods).drop_missing_nodes() == self.memory

    @invariant()
    def nothing_is_given_twice(self) -> None:
        memory = self.memory
        every = [container for containers in memory.pods.values() for container in containers.values()]
        bound = dict.fromkeys((numa.id for numa in memory.numa), 0)
        for allocation in every:
            assert set(memory.nodes(allocation)) <= bound.keys()
            assert memory.nodes(allocation)
            for id, size in memory.sizes(allocation).items():
                bound[id] += size
        for numa in memory.numa:
            assert bound[numa.id] <= numa.allocatable
        owned = {id for allocation in every for id in allocation.nodes}
        rest = sum(numa.allocatable for numa in memory.numa if numa.id not in owned)
        assert sum(allocation.size for allocation in every if allocation.placement is Placement.OPEN) <= rest

    @invariant()
    def removing_every_pod_frees_everything(self) -> None:
        memory = self.memory
        for uid in memory.pods:
            memory = memory.remove(uid)
        assert memory == replace(memory, pods={})


TestAllocations = Allocations.TestCase
TestAllocations.settings = settings(max_examples=30, stateful_step_count=20)
