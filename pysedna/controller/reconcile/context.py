"""`Context`, the second argument of a reconcile: its client, deadline, priority and log for one run.

The context's client limits each request to the time left and refuses to send any once the run may no longer act:
after its deadline, or when the manager no longer leads.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable, MutableMapping
from functools import cached_property
from typing import TYPE_CHECKING, Any

from informers import ObjectKey
from pysedna.controller.errors import Cancelled
from pysedna.controller.reconcile.async_client import AsyncClient
from pysedna.controller.reconcile.guarded_backend import GuardedBackend, OnWrite, WritesInFlight
from workqueue import Clock, MonotonicClock

if TYPE_CHECKING:
    from informers import Client

Gate = Callable[[], None]


class RunLog(logging.LoggerAdapter[logging.Logger]):
    """The log of one run: adds the controller and the key to each message, and to the record as attributes."""

    def __init__(self, logger: logging.Logger, controller: str, key: ObjectKey, reconcile_id: str) -> None:
        super().__init__(logger, {"controller": controller, "key": str(key), "reconcile_id": reconcile_id})
        self._controller, self._key = controller, key

    def process(self, msg: Any, kwargs: MutableMapping[str, Any]) -> tuple[str, MutableMapping[str, Any]]:
        """See `logging.LoggerAdapter`."""
        prefix = f"{self._controller} {self._key}: ".replace("%", "%%")
        return super().process(f"{prefix}{msg}", kwargs)


class Context:
    """The context of one run of a reconcile. Use it only in that run, and in threads that the run starts and joins.

    `stop`: set when the manager begins to stop. `deadline`: when the run times out, on the controller's clock (None:
    never). `log`: a logger that adds controller, key and reconcile_id. `priority`: the priority of the key in the
    queue. `reconcile_id`: unique for each run. `on_write`: called after each write of the client.
    """

    def __init__(
        self,
        client: Client,
        *,
        stop: threading.Event | None = None,
        clock: Clock | None = None,
        gate: Gate = lambda: None,
        deadline: float | None = None,
        priority: int = 0,
        reconcile_id: str = "",
        log: logging.Logger | logging.LoggerAdapter[Any] | None = None,
        on_write: OnWrite | None = None,
    ) -> None:
        self.stop = stop if stop is not None else threading.Event()
        self.deadline = deadline
        self.priority = priority
        self.reconcile_id = reconcile_id
        self.log = log if log is not None else logging.getLogger(__name__)
        self._clock = clock if clock is not None else MonotonicClock()
        self._gate = gate
        self._client = client
        self._on_write = on_write
        self._writes = WritesInFlight()

    # Created on first use: many runs need no client, and it forms a reference cycle with the context.
    @cached_property
    def client(self) -> Client:
        """The manager's client, bound to this run."""
        return self._client.wrap(lambda backend: GuardedBackend(backend, self, self._writes, self._on_write))

    @cached_property
    def async_client(self) -> AsyncClient:
        """The same client for `async` reconciles."""
        return AsyncClient(self.client)

    def close(self) -> None:
        """Refuse further writes, and block until those under way have returned. The controller calls it after the run.

        A cancelled coroutine may leave a write behind on a thread. The next run for the same key must not overtake it.
        """
        self._writes.close()

    def remaining(self) -> float | None:
        """Return the seconds until the deadline, at least 0, or None if there is no deadline."""
        return None if self.deadline is None else max(0.0, self.deadline - self._clock.now())

    def check(self) -> None:
        """Raise `Cancelled` or `NotLeading` if the run should end. Call it in loops.

        `Cancelled`: the manager is stopping, or the run has timed out. `NotLeading`: the manager is not the leader.
        """
        if self.stop.is_set():
            raise Cancelled("the manager is stopping")
        self.check_may_act()

    def check_may_act(self) -> None:
        """Like `check`, but ignore that the manager is stopping, since a run may finish what it began.

        The context's client calls this before each request.
        """
        if self.remaining() == 0.0:
            raise Cancelled("the reconcile has exceeded its timeout", timed_out=True)
        self._gate()
