"""`HandlerRegistry`: functions that the memory plugin runs when it receives a call from Katalyst's resource manager.

The agent's `remove` method is registered as a handler for the gRPC call `RemovePod`. A pod's priority is therefore
removed before `RemovePod` returns.
"""

from __future__ import annotations

import enum
import logging
import threading
from collections import Counter
from collections.abc import Callable, Mapping
from typing import Any, TypeAlias

_log = logging.getLogger(__name__)

Handler: TypeAlias = Callable[[Any, Any, Any], object]
"""A function that is called as `handler(ctx, request, pod_entries)`.

`ctx` is the `grpc.ServicerContext` of the gRPC call, and `request` is its request message. `pod_entries` holds the
allocations before the call, as {pod UID: {container name: `Allocation`}}. The handler must not modify the allocations.
"""


class Phase(enum.StrEnum):
    """The gRPC calls that handlers can be registered for."""

    GET_TOPOLOGY_HINTS = "GetTopologyHints"
    REMOVE_POD = "RemovePod"
    GET_RESOURCES_ALLOCATION = "GetResourcesAllocation"
    GET_TOPOLOGY_AWARE_RESOURCES = "GetTopologyAwareResources"
    GET_TOPOLOGY_AWARE_ALLOCATABLE_RESOURCES = "GetTopologyAwareAllocatableResources"
    GET_RESOURCE_PLUGIN_OPTIONS = "GetResourcePluginOptions"
    ALLOCATE = "Allocate"
    PRE_START_CONTAINER = "PreStartContainer"


class HandlerRegistry:
    """Functions to call before the plugin answers the resource manager. All methods may be called from any thread."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._handlers: dict[tuple[Phase, str], Handler] = {}
        self._failures: Counter[tuple[Phase, str]] = Counter()

    def register(self, phase: Phase | str, key: str, handler: Handler) -> None:
        """Register `handler(ctx, request, pod_entries)` to run in each gRPC call of `phase`, such as "RemovePod".

        Handlers run in the order in which they were first registered. Several gRPC calls may run their handlers
        concurrently. A handler must tolerate repeated calls, because the resource manager retries until it gets an
        answer. An existing handler with the same phase and key is replaced.

        :raises ValueError: `phase` is not a `Phase`
        """
        with self._lock:
            replaced = self._handlers.get((Phase(phase), key))
            self._handlers[Phase(phase), key] = handler
        if replaced is not None:
            _log.warning("the handler %s for %s was replaced: %r by %r", key, phase, replaced, handler)

    def run(self, phase: Phase | str, ctx: Any, request: Any, pod_entries: Any) -> None:
        """Call all handlers of `phase`. If a handler raises, log and count the failure, and call the next handler."""
        with self._lock:
            handlers = [(key, handler) for (registered, key), handler in self._handlers.items() if registered == phase]
        for key, handler in handlers:
            try:
                handler(ctx, request, pod_entries)
            except Exception:  # noqa: BLE001 - handlers are user code, and the remaining handlers must still run
                with self._lock:
                    self._failures[Phase(phase), key] += 1
                _log.exception("the handler %s for %s failed", key, phase)

    @property
    def failures(self) -> Mapping[tuple[Phase, str], int]:
        """How many calls of each handler failed, by the phase and key with which the handler was registered."""
        with self._lock:
            return dict(self._failures)
