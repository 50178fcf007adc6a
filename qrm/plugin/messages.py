"""Translate between the gRPC messages of Katalyst's plugin protocol and `NodeMemory`."""

import json
import math
from collections.abc import Iterable
from contextlib import suppress

from informers.objects import parse_quantity
from qrm.ceilings import DEFAULT_CEILINGS, Ceilings
from qrm.errors import InvalidRequest
from qrm.plugin.memory import Allocation, NodeMemory, Request
from qrm.plugin.placement import Placement, placement_of
from qrm.plugin.protocol import resourceplugin_pb2 as pb

AGGREGATED_KEY = "pod.kubernetes.io/pod-aggregated-requests"
"""The annotation with the total requests of all containers in a pod. The total is allocated to the main container."""

_MOST_BYTES = 2**63


def memory_request(message: pb.ResourceRequest, ceilings: Ceilings = DEFAULT_CEILINGS) -> Request | None:
    """Return what a container requests, or None for containers that get no memory.

    Init containers get no memory, because they end before the other containers start. A newer resource manager may send
    container types that this plugin does not know. Such containers get no memory either.

    :raises QrmError: the message is incomplete, or the pod's annotations are invalid
    """
    for name in ("pod_uid", "container_name"):
        if not getattr(message, name):
            raise InvalidRequest(f"{name} is missing")
    if message.container_type not in (pb.MAIN, pb.SIDECAR):
        return None
    if len(message.resource_requests) != 1:
        raise InvalidRequest(f"resource_requests: expected one resource, got {len(message.resource_requests)}")
    # The resource name in the request may differ from the name under which the plugin is registered.
    [(resource, quantity)] = message.resource_requests.items()
    if not 0 <= quantity < _MOST_BYTES:  # this also rejects NaN
        raise InvalidRequest(f"resource_requests: expected a number of bytes for {resource}, got {quantity}")
    ceiling = ceilings.for_pod(message.pod_namespace, message.annotations)
    placement, exclusive = placement_of(message.annotations, ceiling=ceiling)
    sidecar = message.container_type == pb.SIDECAR
    together = _parse_memory(message.annotations.get(AGGREGATED_KEY, "{}"))
    if sidecar and (placement is Placement.BOUND or together):
        quantity = 0
    return Request(
        uid=message.pod_uid,
        namespace=message.pod_namespace,
        pod=message.pod_name,
        container=message.container_name,
        resource=message.resource_name or resource,
        size=max(math.ceil(quantity), 0 if sidecar else together),
        placement=placement,
        exclusive=exclusive,
        sidecar=sidecar,
    )


def _parse_memory(text: str) -> int:
    """Return the bytes of memory in a JSON object of quantities, such as `{"cpu": "2", "memory": "4Gi"}`."""
    with suppress(ValueError, RecursionError):
        quantities = json.loads(text)
        if isinstance(quantities, dict) and (size := parse_quantity(quantities.get("memory", 0))) >= 0:
            return size
    raise InvalidRequest(f"annotation {AGGREGATED_KEY}: expected quantities in JSON, got {text:.80}")


def answer[Response: (pb.ResourceHintsResponse, pb.ResourceAllocationResponse)](
    request: pb.ResourceRequest, response: Response
) -> Response:
    """Copy the fields that identify the container from `request` to `response`, and return `response`.

    The resource manager expects these fields in every response.
    """
    for field in request.DESCRIPTOR.fields:
        if field.name in ("labels", "annotations"):
            getattr(response, field.name).update(getattr(request, field.name))
        elif field.name in response.DESCRIPTOR.fields_by_name:
            setattr(response, field.name, getattr(request, field.name))
    return response


def allocation_info(memory: NodeMemory, allocation: Allocation) -> pb.ResourceAllocation:
    """Convert a container's allocation to the gRPC message for the resource manager.

    The message includes a topology hint only if memory is reserved for the container on specific NUMA nodes. Sidecars
    get no hint, because they use the NUMA nodes of their main container.
    """
    size = memory.size(allocation)
    info = pb.ResourceAllocationInfo(
        oci_property_name="CpusetMems",
        is_scalar_resource=True,
        allocated_quantity=size,
        allocation_result=cpuset(memory.nodes(allocation)),
    )
    if allocation.nodes and size:
        info.resource_hints.hints.add(nodes=allocation.nodes, preferred=True)
    return pb.ResourceAllocation(resource_allocation={allocation.resource: info})


def topology_aware(memory: NodeMemory, allocation: Allocation) -> pb.TopologyAwareResource:
    """Return how much memory a container has. If it is bound to NUMA nodes, include the amount on each node."""
    size, nodes = memory.size(allocation), _quantities(memory.sizes(allocation).items())
    return pb.TopologyAwareResource(
        is_scalar_resource=True,
        aggregated_quantity=size,
        original_aggregated_quantity=size,
        topology_aware_quantity_list=nodes,
        original_topology_aware_quantity_list=nodes,
    )


def allocatable(memory: NodeMemory) -> pb.AllocatableTopologyAwareResource:
    """Return the memory of the node, whether it is in use or not."""
    return pb.AllocatableTopologyAwareResource(
        is_scalar_resource=True,
        aggregated_allocatable_quantity=sum(node.allocatable for node in memory.numa),
        topology_aware_allocatable_quantity_list=_quantities((node.id, node.allocatable) for node in memory.numa),
        aggregated_capacity_quantity=sum(node.capacity for node in memory.numa),
        topology_aware_capacity_quantity_list=_quantities((node.id, node.capacity) for node in memory.numa),
    )


def _quantities(sizes: Iterable[tuple[int, int]]) -> list[pb.TopologyAwareQuantity]:
    return [pb.TopologyAwareQuantity(node=id, resource_value=size, topology_level=pb.NUMA) for id, size in sizes]


def cpuset(ids: Iterable[int]) -> str:
    """Format IDs, which must be sorted, in the kernel's list notation, such as `0-2,5`."""
    ranges: list[list[int]] = []
    for id in ids:
        if ranges and ranges[-1][-1] == id - 1:
            ranges[-1][1:] = [id]
        else:
            ranges.append([id])
    return ",".join("-".join(map(str, bounds)) for bounds in ranges)
