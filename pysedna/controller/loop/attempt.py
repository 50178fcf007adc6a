"""`Attempt`: what a controller provides for one reconcile. `Context` is the part of it that users see.

An attempt wraps the manager's client in a `GuardedBackend`, which keeps three promises:

- No request outlasts the reconcile's deadline, and none is sent once the manager no longer leads. See `Guard`.
- The controller learns of each write, so that the key's next reconcile can wait until the caches show the write.
- When the reconcile has ended, none of its writes is still under way. See `Attempt.close`.
"""

from __future__ import annotations

import logging
import math
import threading
from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any

from informers import ObjectKey
from informers.record import EventRecorder
from pysedna.controller.errors import Cancelled
from pysedna.controller.loop.caches import Cache, CachedReader
from pysedna.controller.loop.guarded_backend import Guard, GuardedBackend, OnWrite, WritesInFlight
from pysedna.controller.loop.request_pool import RunAll, one_by_one
from workqueue import Clock, MonotonicClock

if TYPE_CHECKING:
    from informers import Client

Gate = Callable[[], None]
Log = logging.Logger | logging.LoggerAdapter[Any]


class ReconcileLog(logging.LoggerAdapter[logging.Logger]):
    """The log of one reconcile: adds the controller and the key to each message, and to the record as attributes."""

    def __init__(self, logger: logging.Logger, controller: str, key: ObjectKey, reconcile_id: str) -> None:
        super().__init__(logger, {"controller": controller, "key": str(key), "reconcile_id": reconcile_id})
        self._controller, self._key = controller, key

    def process(self, msg: Any, kwargs: MutableMapping[str, Any]) -> tuple[str, MutableMapping[str, Any]]:
        """See `logging.LoggerAdapter`."""
        prefix = f"{self._controller} {self._key}: ".replace("%", "%%")
        return super().process(f"{prefix}{msg}", kwargs)


def _no_event_loop(awaitable: Awaitable[object], attempt: Attempt) -> object:
    raise TypeError("only a controller can run a coroutine")


@dataclass(eq=False)
class Attempt:
    """One reconcile of a key. The attributes that `Context` has too are described there.

    :param unguarded: the manager's client
    :param on_write: called after each write of a single object
    :param caches: those of the controller; without them, all reads go to the server
    :param run_all: sends requests that do not depend on each other
    :param run_coroutine: blocks until a coroutine has ended on the manager's event loop, and returns its result
    :param lifespans: the values of those that are open
    """

    unguarded: Client
    stop: threading.Event = field(default_factory=threading.Event)
    clock: Clock = field(default_factory=MonotonicClock)
    gate: Gate = lambda: None
    deadline: float | None = None
    priority: int = 0
    reconcile_id: str = ""
    log: Log = field(default_factory=lambda: logging.getLogger(__name__))
    recorder: EventRecorder = field(default_factory=lambda: EventRecorder("", lambda event: None))
    on_write: OnWrite | None = None
    caches: Sequence[Cache] = ()
    run_all: RunAll = one_by_one
    run_coroutine: Callable[[Awaitable[object], Attempt], object] = _no_event_loop
    lifespans: Mapping[Any, Any] = field(default_factory=dict)
    dry_run: bool = False

    def __post_init__(self) -> None:
        self.resync_within = math.inf
        """Seconds until the key is due again. Unlike a `requeue_after`, the next reconcile cancels it."""
        self._guard = Guard(self.clock, self.deadline, self.gate, self.log)
        self._writes = WritesInFlight()
        self.reader = CachedReader(self.caches, self.unguarded)
        self.seen_secrets = self.reader.seen_secrets

    @cached_property  # many reconciles need no client
    def client(self) -> Client:
        """See `Context.client`."""
        return self._client_with(self._guard)

    def client_for(self, seconds: float) -> Client:
        """Return a client that has at least `seconds` left, so that a reconcile can report its own timeout."""
        if self.deadline is None:
            return self.client
        return self._client_with(self._guard._replace(deadline=max(self.deadline, self.clock.now() + seconds)))

    def _client_with(self, guard: Guard) -> Client:
        return self.unguarded.wrap(
            lambda backend: GuardedBackend(backend, guard, self._writes, self.on_write, self.reader)
        )

    def close(self) -> None:
        """Refuse further writes, and block until those under way have returned. Called after the reconcile.

        A cancelled coroutine may leave a write behind on a thread. The next reconcile of the key must not overtake it.
        """
        self._writes.close()

    def remaining(self) -> float | None:
        """See `Context.remaining`."""
        return self._guard.remaining()

    def check(self) -> None:
        """See `Context.check`. The client ignores that the manager is stopping, so a reconcile can finish its work."""
        if self.stop.is_set():
            raise Cancelled("the manager is stopping")
        self._guard.check_may_act()
