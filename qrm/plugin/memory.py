"""`NodeMemory`: records which containers use which part of the node's memory, and decides on new allocations.

A `NodeMemory` is immutable: `allocate` and `remove` return a new instance. The plugin passes the resource manager's
requests to the current `NodeMemory`, and saves the resulting allocations in the state file.

A container is called bound if its memory is reserved on specific NUMA nodes (`Placement.BOUND`). A bound container is
called exclusive if it has these NUMA nodes to itself.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import chain, combinations, islice

from qrm.errors import InvalidRequest, NotEnoughMemory
from qrm.plugin.placement import Placement
from qrm.plugin.topology import NumaNode

# The plugin tells the resource manager on which combinations of NUMA nodes a container fits, and tries at most this
# many combinations. That covers a machine with 12 NUMA nodes. On larger machines, the largest combinations are skipped.
_MOST_SETS = 2**13


@dataclass(frozen=True, slots=True)
class Hint:
    """A set of NUMA nodes on which a container fits. `preferred` is true if it could not fit on fewer NUMA nodes."""

    nodes: tuple[int, ...]
    preferred: bool


@dataclass(frozen=True, slots=True, kw_only=True)
class Request:
    """A container's request for `size` bytes.

    If a pod is bound to specific NUMA nodes, its sidecars use the NUMA nodes of the main container. The request of such
    a sidecar has the size 0.
    """

    uid: str
    namespace: str
    pod: str
    container: str
    resource: str
    size: int
    placement: Placement
    exclusive: bool = False
    sidecar: bool = False

    def __str__(self) -> str:
        return f"container {self.container} of pod {self.namespace}/{self.pod}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Allocation:
    """The memory allocated to a container. `nodes` is empty unless the memory is reserved on specific NUMA nodes."""

    namespace: str
    pod: str
    resource: str
    size: int
    placement: Placement
    exclusive: bool = False
    nodes: tuple[int, ...] = ()


type Pods = Mapping[str, Mapping[str, Allocation]]
"""The allocations of each container: {UID of the pod: {name of the container: allocation}}."""


@dataclass(frozen=True)
class NodeMemory:
    """The memory of a node, and the containers that use it."""

    numa: tuple[NumaNode, ...]
    pods: Pods = field(default_factory=dict)

    # -- queries about an allocation ---------------------------------------------------------------------------------

    def nodes(self, allocation: Allocation) -> tuple[int, ...]:
        """Return the ids of the NUMA nodes that a container may use at the moment."""
        if allocation.placement is Placement.BOUND:
            return allocation.nodes
        avoid: Collection[int] = {
            Placement.OPEN: self._usage.bound.keys(),
            Placement.NOT_EXCLUSIVE: self._usage.exclusive,
            Placement.ANY: (),
        }[allocation.placement]
        every = tuple(node.id for node in self.numa)
        return tuple(id for id in every if id not in avoid) or every

    def sizes(self, allocation: Allocation) -> dict[int, int]:
        """Return the bytes that are reserved for a container on each NUMA node to which it is bound.

        If a container uses its NUMA nodes exclusively, all allocatable memory of these nodes is reserved for it.
        """
        if allocation.exclusive:
            return {node.id: node.allocatable for node in self.numa if node.id in allocation.nodes}
        return dict.fromkeys(allocation.nodes, allocation.size)

    def size(self, allocation: Allocation) -> int:
        """Return the bytes allocated to a container. With exclusive NUMA nodes, it can get more than it requests."""
        return sum(self.sizes(allocation).values()) if allocation.exclusive else allocation.size

    # -- changes -----------------------------------------------------------------------------------------------------

    def hints(self, request: Request) -> list[Hint]:
        """Return the sets of NUMA nodes that the container could be bound to. An empty list means "no preference".

        :raises NotEnoughMemory: the node has no room for the container
        """
        current = self._current(request)
        if current is not None and current.nodes:
            nodes = self._grow(request, current).nodes
            return [] if request.sidecar else [Hint(nodes, preferred=True)]
        usage = self._others(request)
        if request.placement is Placement.OPEN and (current is None or current.size < request.size):
            usage.check_open(request)
        if request.placement is not Placement.BOUND or request.sidecar:
            return []
        fewest = self._fewest_nodes(request)
        found = [
            Hint(nodes, preferred=len(nodes) == fewest)
            for nodes in self._sets(fewest, len(self.numa) if request.exclusive else 1)
            if not usage.obstacle(request, nodes)
        ]
        if not found:
            kind = "unused NUMA nodes" if request.exclusive else "one NUMA node"
            raise NotEnoughMemory(f"{request} needs {_mib(request.size)} on {kind}; {usage}")
        return found

    def allocate(self, request: Request, hint: Collection[int] = ()) -> NodeMemory:
        """Return a `NodeMemory` in which the container has the memory that it requests.

        An existing allocation is kept as long as it is large enough. In a pod that is bound to NUMA nodes, a sidecar
        uses the NUMA nodes of the main container. If the sidecar's request arrives before the main container's request,
        nothing is allocated yet, and the resource manager repeats the sidecar's request later.

        :param hint: the NUMA nodes that the resource manager chose; ignored unless the placement is `Placement.BOUND`
        :raises InvalidRequest: the hint is missing or names an unknown NUMA node. The error is also raised if the hint
            names several NUMA nodes although the container does not ask for exclusive use of them.
        :raises NotEnoughMemory: the node has no room for the container
        """
        current = self._current(request)
        if current is not None and self.size(current) >= request.size:
            return self
        if current is not None and current.nodes:
            return self._with(request, self._grow(request, current))
        nodes: tuple[int, ...] = ()
        if request.placement is Placement.OPEN:
            self._others(request).check_open(request)
        elif request.placement is Placement.BOUND and request.sidecar:
            nodes = next(
                (allocation.nodes for allocation in self.pods.get(request.uid, {}).values() if allocation.nodes), ()
            )
            if not nodes:
                return self
        elif request.placement is Placement.BOUND:
            nodes = self._validate_hint(request, hint)
        allocation = Allocation(
            namespace=request.namespace,
            pod=request.pod,
            resource=request.resource,
            size=request.size,
            placement=request.placement,
            exclusive=request.exclusive and not request.sidecar,
            nodes=nodes,
        )
        return self._with(request, allocation)

    def remove(self, uid: str) -> NodeMemory:
        """Return a `NodeMemory` without the allocations of a pod. An unknown UID is not an error."""
        if uid not in self.pods:
            return self
        return replace(self, pods={key: containers for key, containers in self.pods.items() if key != uid})

    def drop_missing_nodes(self) -> NodeMemory:
        """Return a `NodeMemory` that omits each container whose allocation names a NUMA node that no longer exists.

        The resource manager notices that these containers have no allocation, and requests their memory again.
        """
        ids = {node.id for node in self.numa}
        pods = {
            uid: {name: allocation for name, allocation in containers.items() if ids.issuperset(allocation.nodes)}
            for uid, containers in self.pods.items()
        }
        return replace(self, pods={uid: containers for uid, containers in pods.items() if containers})

    # -- helpers -----------------------------------------------------------------------------------------------------

    def _current(self, request: Request) -> Allocation | None:
        return self.pods.get(request.uid, {}).get(request.container)

    def _with(self, request: Request, allocation: Allocation) -> NodeMemory:
        containers = {**self.pods.get(request.uid, {}), request.container: allocation}
        return replace(self, pods={**self.pods, request.uid: containers})

    @cached_property
    def _usage(self) -> _Usage:
        return _Usage(self, self._allocations())

    def _allocations(self) -> Iterator[Allocation]:
        return chain.from_iterable(containers.values() for containers in self.pods.values())

    def _others(self, request: Request) -> _Usage:
        current = self._current(request)
        return _Usage(self, (allocation for allocation in self._allocations() if allocation is not current))

    def _grow(self, request: Request, current: Allocation) -> Allocation:
        """Return the allocation of a container that is bound to NUMA nodes, enlarged if the request has grown.

        The allocation can only grow on its current NUMA nodes, because the container's memory cannot be moved.
        """
        if self.size(current) >= request.size:
            return current
        if current.exclusive or (obstacle := self._others(request).obstacle(request, current.nodes)):
            why = "which it already uses exclusively" if current.exclusive else obstacle
            raise NotEnoughMemory(f"{request} needs {_mib(request.size)} on NUMA nodes {list(current.nodes)}: {why}")
        return replace(current, size=request.size)

    def _validate_hint(self, request: Request, hint: Collection[int]) -> tuple[int, ...]:
        """Return the NUMA nodes of the hint if the container fits there."""
        nodes = tuple(sorted(set(hint)))
        # The topology manager's policy single-numa-node sends an empty hint when it has chosen all NUMA nodes. On a
        # machine with only one NUMA node, an empty hint therefore means that node.
        if not nodes and len(self.numa) == 1:
            nodes = (self.numa[0].id,)
        if not nodes:
            raise InvalidRequest(f"{request} is to be bound to NUMA nodes, but the request has no topology hint")
        if unknown := set(nodes) - {node.id for node in self.numa}:
            raise InvalidRequest(f"{request}: NUMA node {min(unknown)} in the topology hint does not exist")
        if len(nodes) > 1 and not request.exclusive:
            raise InvalidRequest(
                f"{request}: the topology hint {nodes} has several NUMA nodes, which needs numa_exclusive"
            )
        if obstacle := self._others(request).obstacle(request, nodes):
            raise NotEnoughMemory(f"{request} needs {_mib(request.size)} on NUMA nodes {list(nodes)}: {obstacle}")
        return nodes

    def _fewest_nodes(self, request: Request) -> int:
        """Return the smallest number of NUMA nodes that could hold the request, ignoring existing allocations."""
        left = request.size
        for count, size in enumerate(sorted((node.allocatable for node in self.numa), reverse=True), start=1):
            left -= size
            if left <= 0:
                return count
        return len(self.numa) + 1

    def _sets(self, fewest: int, most: int) -> Iterator[tuple[int, ...]]:
        """Yield sets of `fewest` to `most` NUMA nodes, smallest first.

        A set spans several CPU sockets only if it needs more NUMA nodes than any single socket has.
        """
        sockets: dict[int, list[int]] = {}
        for node in self.numa:
            sockets.setdefault(node.socket, []).append(node.id)
        per_socket = max(map(len, sockets.values()))
        sets = (
            combinations(ids, count)
            for count in range(fewest, most + 1)
            for ids in (sockets.values() if count <= per_socket else [[node.id for node in self.numa]])
        )
        return islice(chain.from_iterable(sets), _MOST_SETS)


class _Usage:
    """The combined memory use of containers. To check whether a request fits, pass all containers but the requester."""

    def __init__(self, memory: NodeMemory, allocations: Iterator[Allocation]) -> None:
        self.numa = {node.id: node for node in memory.numa}
        self.bound: dict[int, int] = {}
        self.exclusive: set[int] = set()
        self.open: list[int] = []
        for allocation in allocations:
            if allocation.placement is Placement.OPEN:
                self.open.append(allocation.size)
            for id, size in memory.sizes(allocation).items():
                self.bound[id] = self.bound.get(id, 0) + size
            if allocation.exclusive:
                self.exclusive.update(allocation.nodes)

    def free(self, id: int) -> int:
        """Return how many bytes of a NUMA node are not yet reserved for any container."""
        return self.numa[id].allocatable - self.bound.get(id, 0)

    def __str__(self) -> str:
        return "free: " + ", ".join(f"{_mib(self.free(id))} on node {id}" for id in self.numa)

    def check_open(self, request: Request) -> None:
        """Raise `NotEnoughMemory` unless the container fits on the NUMA nodes to which no container is bound."""
        nodes = self.numa.keys() - self.bound.keys()
        free = sum(map(self.free, nodes)) - sum(self.open)
        if not nodes or request.size > free:
            left = f"{_mib(max(free, 0))} is left on NUMA nodes without bound containers"
            raise NotEnoughMemory(f"{request} needs {_mib(request.size)}; {left}")

    def obstacle(self, request: Request, nodes: tuple[int, ...]) -> str:
        """Return why the container cannot be bound to these NUMA nodes, or "" if it can."""
        if self.exclusive.intersection(nodes):
            return "another container uses them exclusively"
        if request.exclusive and self.bound.keys() & set(nodes):
            return "other containers are bound to them"
        if (free := sum(map(self.free, nodes))) < request.size:
            return f"only {_mib(free)} is free"
        rest = self.numa.keys() - self.bound.keys() - set(nodes)
        if self.open and (not rest or sum(map(self.free, rest)) < sum(self.open)):
            return "pods that are not bound to NUMA nodes need the memory"
        return ""


def _mib(size: int) -> str:
    return f"{size / 2**20:.0f} MiB"
