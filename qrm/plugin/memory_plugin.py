"""`MemoryPlugin`: allocates memory to containers for Katalyst's resource manager."""

import logging
import threading
import time
from collections.abc import Callable, Collection
from dataclasses import replace
from functools import reduce
from pathlib import Path
from typing import Any, Self

import grpc

from qrm.ceilings import DEFAULT_CEILINGS, MIRROR_KEY, Ceilings
from qrm.enhancement import DEFAULT_REGISTRY, HandlerRegistry, Phase
from qrm.errors import InvalidRequest, NotAllocated, QrmError
from qrm.plugin.memory import NodeMemory
from qrm.plugin.messages import allocatable, allocation_info, answer, memory_request, topology_aware
from qrm.plugin.protocol import resourceplugin_pb2 as pb
from qrm.plugin.server import PluginServer, PluginStatus
from qrm.plugin.service import service_handler
from qrm.plugin.state_file import StateFile
from qrm.plugin.topology import NumaNode, read_topology
from qrm.pods import Pod

_log = logging.getLogger(__name__)

RESOURCE = "memory"
SOCKET = "qrm_memory_plugin_dynamic.sock"
MISSING_FOR = 300.0  # seconds that a pod must be missing from the list of pods before `sync` frees its memory
_OPTIONS = pb.ResourcePluginOptions(with_topology_alignment=True, need_reconcile=True)

Context = grpc.ServicerContext


class MemoryPlugin:
    """Serves `resourceplugin.v1alpha1.ResourcePlugin` for the resource `memory` in the background.

    The plugin keeps running while Katalyst's resource manager is absent, and is registered once the manager appears.
    Each change of the allocations is saved in the state file before the manager gets its answer. All methods may be
    called from any thread.

    :param directory: the manager's directory for the sockets of plugins
    :param state: the path of the state file; only one process may use it
    :param topology: the node's NUMA nodes; by default they are read from /sys
    :param handlers: functions to call with the manager's requests; by default those that `register_handler` has added
    :param on_remove: called with the UID of each pod that the manager removes, before any handler runs. The plugin
        answers only after this function has returned. If the function raises, the exception is logged.
    :param ceilings: the highest priority in each namespace. A namespace's ceiling decides whether its pods may use the
        QoS level `system_cores`.
    :param is_running: a function that returns whether the pod with a given UID still has cgroups. The method `sync`
        calls this function, so that the plugin never frees a running pod's memory because of an outdated list of pods.
    """

    def __init__(
        self,
        directory: Path,
        state: Path,
        *,
        topology: tuple[NumaNode, ...] | None = None,
        handlers: HandlerRegistry | None = None,
        on_remove: Callable[[str], None] = lambda uid: None,
        ceilings: Ceilings = DEFAULT_CEILINGS,
        is_running: Callable[[str], bool] = lambda uid: False,
    ) -> None:
        self.handlers = DEFAULT_REGISTRY if handlers is None else handlers
        self._on_remove = on_remove
        self._lock = threading.Lock()  # held while `_memory` is replaced; reading `_memory` needs no lock
        self._memory = NodeMemory(read_topology() if topology is None else topology)
        self._ceilings = ceilings
        self._is_running = is_running
        self._file = StateFile(state)
        self._damage = ""
        # The pods that have an allocation but were missing from the last `sync`, as {UID: when the pod went missing}.
        self._missing: dict[str, float] = {}
        service = service_handler(pb.DESCRIPTOR.services_by_name["ResourcePlugin"], self, before=self._run_handlers)
        self._server = PluginServer(directory / SOCKET, RESOURCE, [service], _OPTIONS)

    def start(self) -> None:
        """Load the state and serve the plugin.

        :raises QrmError: another process uses the state file, or serves the plugin's socket
        :raises OSError: the state file cannot be read
        """
        pods, self._damage = self._file.open()
        self._memory = replace(self._memory, pods=pods).drop_missing_nodes()
        try:
            self._server.start()
        except QrmError:
            self._file.close()
            raise

    def stop(self) -> None:
        """Stop serving. Safe to call before `start`, and more than once."""
        self._server.stop()
        with self._lock:  # a gRPC call may still be saving the state
            self._file.close()

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def status(self) -> PluginStatus:
        """Return whether the plugin is registered, together with its current problems."""
        status = self._server.status()
        return replace(status, last_error="; ".join(filter(None, [status.last_error, self._damage])))

    def sync(self, pods: Collection[Pod]) -> None:
        """Free the memory of pods that were deleted without the resource manager's knowledge.

        Call this method regularly with all pods on the node. A new pod can have an allocation before it appears in
        `pods`. A pod's memory is therefore freed only after the pod has been missing from `pods` for five minutes. An
        empty collection changes nothing.

        :param pods: all pods on the node, not only those that changed
        :raises OSError: the state file cannot be written
        """
        # Allocations are stored under the UID by which the kubelet knows a pod. For a static pod, that UID is not the
        # UID of the mirror pod, but the value of the mirror pod's annotation MIRROR_KEY.
        there = {pod.uid for pod in pods} | {pod.annotations.get(MIRROR_KEY) for pod in pods}
        now = time.monotonic()
        with self._lock:
            missing = self._memory.pods.keys() - there if pods else ()
            self._missing = {uid: self._missing.get(uid, now) for uid in missing}
            gone = [uid for uid, since in self._missing.items() if now - since >= MISSING_FOR]
        running = set(filter(self._is_running, gone))
        # A pod can be missing from `pods` and yet be running, and then it keeps its memory. `_is_running` is slow, so
        # do not repeat it in every sync. Treat such a pod as missing only since now, which postpones its next check by
        # MISSING_FOR seconds.
        self._missing |= dict.fromkeys(running, now)
        gone = [uid for uid in gone if uid not in running]
        if gone:
            self._change(lambda memory: reduce(NodeMemory.remove, gone, memory))
            _log.warning("freed the memory of pods that the resource manager did not remove: %s", ", ".join(gone))

    # -- calls that change something ---------------------------------------------------------------------------------

    def allocate(self, request: pb.ResourceRequest, context: Context) -> pb.ResourceAllocationResponse:
        """Allocate memory to a container. Repeating the call returns the same allocation.

        :param request: the container, the bytes that it requests, and the NUMA nodes that the resource manager chose
        :param context: the context of the gRPC call
        """
        response = answer(request, pb.ResourceAllocationResponse())
        requested = memory_request(request, self._ceilings)
        if requested is None:
            return response
        memory = self._change(lambda memory: memory.allocate(requested, request.hint.nodes))
        allocation = memory.pods.get(requested.uid, {}).get(requested.container)
        if allocation is not None:
            response.allocation_result.CopyFrom(allocation_info(memory, allocation))
        return response

    def remove_pod(self, request: pb.RemovePodRequest, context: Context) -> pb.RemovePodResponse:
        """Free the memory of a pod. An unknown pod is not an error.

        :param request: contains the UID of the pod
        :param context: the context of the gRPC call
        :raises InvalidRequest: the UID is empty
        """
        if not request.pod_uid:
            raise InvalidRequest("pod_uid is missing")
        self._change(lambda memory: memory.remove(request.pod_uid))
        return pb.RemovePodResponse()

    def _change(self, change: Callable[[NodeMemory], NodeMemory]) -> NodeMemory:
        """Apply a change to the allocations, and return the new state.

        The new state is saved before it takes effect. If saving fails, nothing changes, and the resource manager
        repeats its request.
        """
        with self._lock:
            memory = change(self._memory)
            if memory is not self._memory:
                self._file.save(memory.pods)
                self._memory = memory
            return memory

    def _run_handlers(self, phase: str, context: Context, request: Any) -> None:
        if phase == Phase.REMOVE_POD:
            try:
                self._on_remove(request.pod_uid)
            except Exception:  # noqa: BLE001 - the pod's memory must still be freed
                _log.exception("cannot clean up after the pod with the UID %s", request.pod_uid)
        self.handlers.run(phase, context, request, self._memory.pods)

    # -- calls that only read ----------------------------------------------------------------------------------------

    def get_resource_plugin_options(self, request: pb.Empty, context: Context) -> pb.ResourcePluginOptions:
        """Return the plugin's options: the resource manager should ask for hints and poll `GetResourcesAllocation`.

        :param request: not used
        :param context: the context of the gRPC call
        """
        return _OPTIONS

    def get_topology_hints(self, request: pb.ResourceRequest, context: Context) -> pb.ResourceHintsResponse:
        """Return the sets of NUMA nodes that a container fits on.

        If the container has no preference, the response has no entry for the resource. An entry with an empty list
        would tell the topology manager that the container fits nowhere. With a strict policy, the topology manager
        would then reject the pod.

        :param request: the container, the bytes that it requests, and its annotations
        :param context: the context of the gRPC call
        """
        response = answer(request, pb.ResourceHintsResponse())
        requested = memory_request(request, self._ceilings)
        if requested is not None:
            for hint in self._memory.hints(requested):
                response.resource_hints[requested.resource].hints.add(nodes=hint.nodes, preferred=hint.preferred)
        return response

    def get_resources_allocation(
        self, request: pb.GetResourcesAllocationRequest, context: Context
    ) -> pb.GetResourcesAllocationResponse:
        """Return the current allocation of every container.

        The resource manager uses the result to update the containers whose allocation has changed, and to find
        containers without an allocation.

        :param request: not used
        :param context: the context of the gRPC call
        """
        memory, response = self._memory, pb.GetResourcesAllocationResponse()
        for uid, containers in memory.pods.items():
            for name, allocation in containers.items():
                result = response.pod_resources[uid].container_resources[name]
                result.CopyFrom(allocation_info(memory, allocation))
        return response

    def get_topology_aware_resources(
        self, request: pb.GetTopologyAwareResourcesRequest, context: Context
    ) -> pb.GetTopologyAwareResourcesResponse:
        """Return how much memory a container has on which NUMA nodes.

        :param request: the UID of the pod and the name of the container
        :param context: the context of the gRPC call
        :raises NotAllocated: the container has no allocation
        """
        memory = self._memory
        allocation = memory.pods.get(request.pod_uid, {}).get(request.container_name)
        if allocation is None:
            raise NotAllocated(
                f"container {request.container_name!r} of pod {request.pod_uid!r} has no memory allocated"
            )
        return pb.GetTopologyAwareResourcesResponse(
            pod_uid=request.pod_uid,
            pod_name=allocation.pod,
            pod_namespace=allocation.namespace,
            container_topology_aware_resources=pb.ContainerTopologyAwareResources(
                container_name=request.container_name,
                allocated_resources={allocation.resource: topology_aware(memory, allocation)},
            ),
        )

    def get_topology_aware_allocatable_resources(
        self, request: pb.GetTopologyAwareAllocatableResourcesRequest, context: Context
    ) -> pb.GetTopologyAwareAllocatableResourcesResponse:
        """Return the memory of each NUMA node.

        :param request: not used
        :param context: the context of the gRPC call
        """
        memory = allocatable(self._memory)
        return pb.GetTopologyAwareAllocatableResourcesResponse(allocatable_resources={RESOURCE: memory})

    def pre_start_container(
        self, request: pb.PreStartContainerRequest, context: Context
    ) -> pb.PreStartContainerResponse:
        """Do nothing. The plugin's options do not ask the resource manager to make this call.

        :param request: not used
        :param context: the context of the gRPC call
        """
        return pb.PreStartContainerResponse()

    def get_pod_topology_hints(self, request: pb.PodResourceRequest, context: Context) -> pb.PodResourceHintsResponse:
        """Not implemented, because the plugin allocates memory to containers and not to whole pods.

        :param request: not used
        :param context: the context of the gRPC call
        :raises NotImplementedError: always
        """
        raise NotImplementedError("memory is allocated to containers, not to pods")

    def allocate_for_pod(self, request: pb.PodResourceRequest, context: Context) -> pb.PodResourceAllocationResponse:
        """Not implemented, because the plugin allocates memory to containers and not to whole pods.

        :param request: not used
        :param context: the context of the gRPC call
        :raises NotImplementedError: always
        """
        raise NotImplementedError("memory is allocated to containers, not to pods")
