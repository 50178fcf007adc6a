"""`HandlerRegistry`: functions that the memory plugin calls when the resource manager calls it.

The agent registers the `remove` of its backend for `RemovePod`, so a pod's priority is gone when the call returns.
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
"""Called as `handler(ctx, request, pod_entries)`: the call's `grpc.ServicerContext` and message, and the allocations
before the call: {UID of the pod: {name of the container: `Allocation`}}. It must not change them."""


class Phase(enum.StrEnum):
    """The calls that handlers can be registered for."""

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
        """Call `handler(ctx, request, pod_entries)` in each call of `phase`, such as "RemovePod".

        Handlers run in the order of their first registration, several calls at once, and must tolerate repeated calls:
        the resource manager calls again until it gets an answer. A handler with the same phase and key is replaced.

        :raises ValueError: `phase` is not a `Phase`
        """
        with self._lock:
            replaced = self._handlers.get((Phase(phase), key))
            self._handlers[Phase(phase), key] = handler
        if replaced is not None:
            _log.warning("the handler %s for %s was replaced: %r by %r", key, phase, replaced, handler)

    def run(self, phase: Phase | str, ctx: Any, request: Any, pod_entries: Any) -> None:
        """Call all handlers of `phase`. One that raises is logged and counted, and the others are still called."""
        with self._lock:
            handlers = [(key, handler) for (registered, key), handler in self._handlers.items() if registered == phase]
        for key, handler in handlers:
            try:
                handler(ctx, request, pod_entries)
            except Exception:  # noqa: BLE001 - user code; the others must still run
                with self._lock:
                    self._failures[Phase(phase), key] += 1
                _log.exception("the handler %s for %s failed", key, phase)

    @property
    def failures(self) -> Mapping[tuple[Phase, str], int]:
        """How many calls of each handler failed, by phase and key."""
        with self._lock:
            return dict(self._failures)
