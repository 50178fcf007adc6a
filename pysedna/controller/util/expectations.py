"""Expectations: count the creations and deletions of a controller's run until their events arrive.

A controller that creates objects with generated names must not decide on a cache that lacks them. The requests of
`context.client` take care of that, so most controllers do not need expectations. They help when something else writes,
and controllers that are ported from Go.

Call `expect_creations` or `expect_deletions` before the requests, the `..._observed` methods from the event handlers
and for each request that has failed or was not sent, and reconcile only while `satisfied`.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Hashable, Iterable
from dataclasses import dataclass, field

from pysedna.controller.arguments import expect
from workqueue import Clock, MonotonicClock

_log = logging.getLogger(__name__)
TIMEOUT = 300.0


@dataclass(slots=True)
class _Pending:
    """What is expected for one key, and the time of the latest expectation. `uids`: for `UIDExpectations` only."""

    since: float
    creations: int = 0
    deletions: int = 0
    uids: set[str] = field(default_factory=set)


class _Base:
    """What both kinds of expectations have in common."""

    def __init__(self, *, timeout: float = TIMEOUT, clock: Clock | None = None) -> None:
        self._timeout = timeout
        self._clock = MonotonicClock() if clock is None else clock
        self._lock = threading.Lock()
        self._pending: dict[Hashable, _Pending] = {}

    def expect_creations(self, key: Hashable, count: int) -> None:
        """Expect `count` more creations for `key`."""
        self._expect(key, creations=count)

    def creation_observed(self, key: Hashable, count: int = 1) -> None:
        """Expect `count` fewer creations: their events have arrived, or they have failed. Ignores unexpected ones."""
        self._observe(key, creations=count)

    def satisfied(self, key: Hashable) -> bool:
        """Return True if nothing is expected for `key`, or if it has not happened within the timeout.

        After a timeout, which is logged, the expectations of `key` are forgotten.
        """
        with self._lock:
            pending = self._pending.get(key)
            if pending is None:
                return True
            if self._clock.now() - pending.since < self._timeout:
                return False
            del self._pending[key]
        missing = f"{pending.creations} creations and {pending.deletions + len(pending.uids)} deletions"
        _log.warning("%s: gave up waiting for the events of %s after %g s", key, missing, self._timeout)
        return True

    def forget(self, key: Hashable) -> None:
        """Expect nothing for `key`. Call it when the object of that key no longer exists."""
        with self._lock:
            self._pending.pop(key, None)

    def _expect(self, key: Hashable, *, creations: int = 0, deletions: int = 0, uids: Iterable[str] = ()) -> None:
        with self._lock:
            pending = self._pending.setdefault(key, _Pending(0.0))
            pending.since = self._clock.now()
            pending.creations += creations
            pending.deletions += deletions
            pending.uids.update(uids)
            self._drop_if_met(key, pending)

    def _observe(self, key: Hashable, *, creations: int = 0, deletions: int = 0, uid: str = "") -> None:
        with self._lock:
            pending = self._pending.get(key)
            if pending is None:
                return
            pending.creations = max(0, pending.creations - creations)
            pending.deletions = max(0, pending.deletions - deletions)
            pending.uids.discard(uid)
            self._drop_if_met(key, pending)

    def _drop_if_met(self, key: Hashable, pending: _Pending) -> None:
        if not (pending.creations or pending.deletions or pending.uids):
            del self._pending[key]


class Expectations(_Base):
    """Counts the expected creations and deletions for each key, such as the `ObjectKey` of a ReplicaSet. Thread-safe.

    `timeout`: seconds after which a missing event is no longer waited for. It must be much longer than the delay of any
    event: a controller that goes on while events are merely late creates objects twice.
    """

    def expect_deletions(self, key: Hashable, count: int) -> None:
        """Expect `count` more deletions for `key`."""
        self._expect(key, deletions=count)

    def deletion_observed(self, key: Hashable, count: int = 1) -> None:
        """Expect `count` fewer deletions: their events have arrived, or they have failed. Ignores unexpected ones."""
        self._observe(key, deletions=count)


class UIDExpectations(_Base):
    """Like `Expectations`, but knows which objects are deleted.

    So each deletion counts once, although it may cause two events: the object is marked for deletion, and later gone.
    Deletions by others do not count.
    """

    def expect_deletions(self, key: Hashable, uids: Iterable[str]) -> None:
        """Expect the deletion of the objects with these uids too."""
        expect(not isinstance(uids, str), "uids", "a list of uids", uids)
        self._expect(key, uids=uids)

    def deletion_observed(self, key: Hashable, uid: str) -> None:
        """Do not expect the deletion of this object any longer: it has been marked or deleted, or that has failed."""
        self._observe(key, uid=uid)
