"""`Attempt`: everything that a controller provides for one reconcile. Users see a part of it through `Context`.

An attempt wraps the manager's client in a `GuardedBackend`, which guarantees three things:

- No request outlasts the reconcile's deadline, and no request is sent after the manager has lost the leadership. See
  `Guard`.
- Each write is reported to the controller, so that the key's next reconcile can wait until the caches show the write.
- When the reconcile has ended, none of its writes is still in flight. See `Attempt.close`.
"""

import logging
import math
import threading
from collections.abc import Awaitable, Callable, Mapping, MutableMapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from informers import ObjectKey
from informers.record import EventRecorder
from pysedna.controller.errors import Cancelled
from pysedna.controller.loop.client.guarded_backend import Guard, GuardedBackend, OnWrite, WritesInFlight
from pysedna.controller.loop.client.owner_check import OwnerCheck
from pysedna.controller.loop.client.request_pool import RunAll, one_by_one
from pysedna.controller.loop.watching.caches import Cache, CachedReader
from workqueue import Clock, MonotonicClock, WorkQueue

if TYPE_CHECKING:
    from informers import Client

type Gate = Callable[[], None]
type Log = logging.Logger | logging.LoggerAdapter[Any]


class ReconcileLog(logging.LoggerAdapter[logging.Logger]):
    """The logger of one reconcile. Adds the controller name and the key to each message and to each log record."""

    def __init__(self, logger: logging.Logger, controller: str, key: ObjectKey, reconcile_id: str) -> None:
        super().__init__(logger, {"controller": controller, "key": str(key), "reconcile_id": reconcile_id})
        self._controller, self._key = controller, key

    def process(self, msg: Any, kwargs: MutableMapping[str, Any]) -> tuple[str, MutableMapping[str, Any]]:
        """See `logging.LoggerAdapter`."""
        prefix = f"{self._controller} {self._key}: ".replace("%", "%%")
        return super().process(f"{prefix}{msg}", kwargs)


class Origin(NamedTuple):
    """Where a reconcile comes from.

    :param exists: says whether the object of a key is cached
    :param workers: how many workers the controller has
    """

    queue: WorkQueue[ObjectKey]
    key: ObjectKey
    exists: Callable[[ObjectKey], bool]
    workers: int


class Clusters(Protocol):
    """The member clusters of a manager, see `Manager.clusters`."""

    def enter(self, key: ObjectKey, attempt: Attempt) -> Attempt:
        """Return `attempt` as seen in the member whose Secret has this key."""

    def held(self) -> Sequence[Origin]:
        """Return the origin of each request that a slow member keeps waiting."""


def _no_event_loop(awaitable: Awaitable[object], attempt: Attempt) -> object:
    raise TypeError("only a controller can run a coroutine")


@dataclass(eq=False)
class Attempt:
    """One reconcile of a key. See `Context` for the attributes that the two classes share.

    :param unguarded: the manager's client, without the deadline and leadership checks
    :param on_write: called after each write of a single object
    :param caches: the controller's caches. If there are none, all reads go to the server
    :param run_all: sends requests that do not depend on each other
    :param run_coroutine: blocks until a coroutine has ended on the manager's event loop, and returns its result
    :param lifespans: the value that each function passed to `Manager.lifespan` has yielded
    :param ready_since: the clock time at which the key began to wait for a worker; None if no worker has taken the key
    :param min_interval: see `Controller`
    :param clusters: None unless `Manager.clusters` was called
    :param origin: set only if the key has to be queued again when one of the `clusters` changes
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
    ready_since: float | None = None
    min_interval: float = 0.0
    clusters: Clusters | None = None
    origin: Origin | None = None

    def __post_init__(self) -> None:
        self.resync_within = math.inf
        """Seconds after which the key is reconciled again.

        Unlike the timer of `Result.requeue_after`, this timer is cancelled if the key is reconciled earlier for another
        reason.
        """
        self._guard = Guard(self.clock, self.deadline, self.gate, self.log)
        self._writes = WritesInFlight()
        self.reader = CachedReader(self.caches, self.unguarded)
        self.seen_secrets = self.reader.seen_secrets
        self._hub_reader: CachedReader | None = None  # set only in a member cluster

    @cached_property  # many reconciles need no client
    def client(self) -> Client:
        """See `Context.client`."""
        return self._client_with(self._guard)

    def client_for(self, seconds: float) -> Client:
        """Return a client whose deadline is at least `seconds` away, even if the reconcile has run out of time.

        With this client, the failure of a reconcile that has timed out can still be reported to the server.
        """
        if self.deadline is None:
            return self.client
        return self._client_with(self._guard._replace(deadline=max(self.deadline, self.clock.now() + seconds)))

    def _client_with(self, guard: Guard) -> Client:
        check = None
        if self.clusters is not None:
            check = OwnerCheck(self.reader, hub=self._hub_reader, members=self.members)
        return self.unguarded.wrap(
            lambda backend: GuardedBackend(backend, guard, self._writes, self.on_write, self.reader, check)
        )

    def elsewhere(self, client: Client, caches: Sequence[Cache], on_write: OnWrite | None) -> Attempt:
        """Return this reconcile as seen in another cluster. It has the same deadline and gate, and ends with it."""
        other = replace(self, unguarded=client, caches=caches, on_write=on_write)
        other._writes, other._hub_reader = self._writes, self.reader
        other.seen_secrets = other.reader.seen_secrets = self.seen_secrets
        return other

    @cached_property
    def asked_for(self) -> set[ObjectKey]:
        """The member clusters that this reconcile has asked for, including those that were not available."""
        return set()

    @cached_property
    def members(self) -> dict[ObjectKey, Attempt]:
        """This reconcile's `Attempt` in each member cluster that it has used, by the key of the member's Secret."""
        return {}

    def close(self) -> None:
        """Reject further writes, and block until the writes in flight have returned. Called after the reconcile.

        A write request of a cancelled coroutine may still be running on a thread. That request must finish before the
        next reconcile of the same key starts.
        """
        self._writes.close()

    def remaining(self) -> float | None:
        """See `Context.remaining`."""
        return self._guard.remaining()

    def check(self) -> None:
        """See `Context.check`.

        This method raises as soon as the manager begins to stop. The reconcile's client still works during the
        shutdown, so that the reconcile can finish its work.
        """
        if self.stop.is_set():
            raise Cancelled("the manager is stopping")
        self._guard.check_may_act()
