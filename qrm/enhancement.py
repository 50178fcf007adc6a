"""Extend the agent `pysedna qrm` with your own code, at the same two points as in Katalyst.

An init function provides the BPF map of priorities. An enhancement handler runs when the memory plugin receives a call
from Katalyst's resource manager. Register both before the agent starts.
"""

import enum
import inspect
import logging
import threading
import time
from collections import Counter, deque
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, NamedTuple

from qrm.bpf import HashMap, MapConfig, register_init

__all__ = ["HashMap", "MapConfig", "Phase", "register_handler", "register_init"]

_log = logging.getLogger(__name__)

WAIT_SECONDS = 2.0
"""How long a gRPC call waits for all of its handlers together."""

MAX_BACKLOG = 1000
"""The most unfinished calls that one handler can have. Further calls are dropped."""

type Handler = Callable[[Any, Any, Any], object]
"""A function that is called as `handler(context, request, allocations)`. See `HandlerRegistry.register`."""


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


class _Call(NamedTuple):
    function: Callable[[], None]
    deadline: float
    done: threading.Event


class _Worker:
    """Runs the calls of one handler in order, on a thread that exists only while there are calls.

    The thread is a daemon thread. A `ThreadPoolExecutor` would let a handler that hangs keep the process from exiting.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._lock = threading.Lock()
        self._calls: deque[_Call] = deque()  # the first call is the one that is running

    def call(self, function: Callable[[], None], deadline: float) -> bool:
        """Queue `function`, which must not raise, and wait for it until `deadline`. Return False if it was dropped."""
        call = _Call(function, deadline, threading.Event())
        with self._lock:
            if len(self._calls) >= MAX_BACKLOG:
                return False
            if not self._calls:
                threading.Thread(target=self._run, args=(call,), name=self._name, daemon=True).start()
            self._calls.append(call)
            # Wait no longer than the running call may take. A handler that hangs then causes only one delay.
            deadline = min(deadline, self._calls[0].deadline)
        if not call.done.wait(deadline - time.monotonic()):
            _log.warning("%s has not finished; continuing without it", self._name)
        return True

    def _run(self, call: _Call | None) -> None:
        while call is not None:
            call.function()
            with self._lock:
                self._calls.popleft().done.set()
                call = self._calls[0] if self._calls else None


class HandlerRegistry:
    """Functions to call before the plugin answers the resource manager. All methods may be called from any thread."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._handlers: dict[str, dict[str, tuple[Handler, _Worker]]] = {phase: {} for phase in Phase}
        self._failures: Counter[tuple[Phase, str]] = Counter()

    def register(self, phase: Phase | str, key: str, handler: Handler) -> None:
        """Register a function to run in each gRPC call of a phase. Replace any handler with the same phase and key.

        Handlers start in the order in which they were first registered. The plugin waits up to 2 seconds for them, and
        then answers while they continue in the background. If a handler raises, the exception is logged. A handler must
        tolerate repeated calls, because the resource manager retries until it gets an answer.

        A handler gets the calls of its phase one at a time, in order, but the calls of different phases can overlap.
        While a handler has 1,000 unfinished calls, further calls of that handler are dropped, and an error is logged.
        For "RemovePod", the agent deletes the pod's entries from the BPF map before any handler runs.

        :param phase: the name of the gRPC call, such as "RemovePod"
        :param key: identifies the handler, also in the log
        :param handler: called as ``handler(context, request, allocations)``, with the ``grpc.ServicerContext``, the
            request message, and the allocations before the call. The handler must not modify its arguments.
        :raises ValueError: ``phase`` is not a `Phase`
        :raises TypeError: ``handler`` is not callable, or is a coroutine function
        """
        if not callable(handler) or inspect.iscoroutinefunction(handler):
            raise TypeError(f"handler: expected a function that is not async, got {handler!r}")
        handlers = self._handlers[Phase(phase)]
        with self._lock:
            replaced = handlers.get(key)
            handlers[key] = handler, _Worker(f"the handler {key} for {phase}")
        if replaced is not None:
            _log.warning("the handler %s for %s was replaced: %r by %r", key, phase, replaced[0], handler)

    def run(self, phase: Phase | str, context: Any, request: Any, allocations: Any) -> None:
        """Call all handlers of `phase`, and wait at most `WAIT_SECONDS` for them. Failures are logged and counted."""
        if phase not in self._handlers:
            return
        phase, deadline = Phase(phase), time.monotonic() + WAIT_SECONDS
        with self._lock:
            handlers = dict(self._handlers[phase])
        for key, (handler, worker) in handlers.items():
            if not worker.call(partial(self._call, phase, key, handler, context, request, allocations), deadline):
                self._count_failure(phase, key)
                _log.error("the handler %s for %s has %d unfinished calls; dropping a call", key, phase, MAX_BACKLOG)

    @property
    def failures(self) -> Mapping[tuple[Phase, str], int]:
        """How many calls of each handler raised or were dropped, by the handler's phase and key."""
        with self._lock:
            return dict(self._failures)

    def _call(self, phase: Phase, key: str, handler: Handler, *arguments: Any) -> None:
        try:
            handler(*arguments)
        except BaseException:  # noqa: BLE001 - even after `sys.exit`, the worker must go on to the next call
            self._count_failure(phase, key)
            _log.exception("the handler %s for %s failed", key, phase)

    def _count_failure(self, phase: Phase, key: str) -> None:
        with self._lock:
            self._failures[phase, key] += 1


DEFAULT_REGISTRY = HandlerRegistry()
"""The handlers that the memory plugin runs unless it is given another registry."""

register_handler = DEFAULT_REGISTRY.register
