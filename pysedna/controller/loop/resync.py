"""`Resync`: the keys that a controller may have to reconcile again although no event asks for it.

When a watch loses events, the controller queues all keys that are tracked here. For example, a reconcile may have seen
a child that was created and deleted while the watch was down. No event will ever report that this child is gone.

As a safety net, the controller also queues a key that has not been reconciled for a whole resync period.

A key is tracked only from its first reconcile on. So an object that the controller's predicates exclude is never
tracked, and is never queued by a resync.
"""

import math
import random
import threading
from collections.abc import Callable

from informers import ObjectKey

_JITTER = 0.1  # as in controller-runtime
_SCANS = 500  # how many times per period all keys are checked


class Resync:
    """Tracks when the resync of each key is due. Thread-safe.

    :param period: the resync period in seconds; 0 means never
    """

    def __init__(self, period: float, now: Callable[[], float]) -> None:
        self._period, self._now = period or math.inf, now
        self._lock = threading.Lock()
        self._due: dict[ObjectKey, float] = {}
        # The few keys whose resync is due after less than a full period. The method `take_due` checks these keys on
        # every call, whereas it checks the other keys only `_SCANS` times per period.
        self._early: set[ObjectKey] = set()
        self._next_scan = -math.inf
        self._random = random.Random()

    def suspend(self, key: ObjectKey) -> None:
        """Remember a key whose reconcile is starting. The key does not become due until `schedule` is called."""
        with self._lock:
            self._due[key] = math.inf
            self._early.discard(key)

    def schedule(self, key: ObjectKey, within: float = math.inf) -> None:
        """Make a key due in about one period, or in `within` seconds if that is sooner.

        Do nothing if the key is not tracked, for example because `forget` was called during its reconcile.
        """
        with self._lock:
            if key in self._due:
                period = self._period * self._random.uniform(1 - _JITTER, 1 + _JITTER)
                self._due[key] = self._now() + min(within, period)
                if within < period:
                    self._early.add(key)

    def forget(self, key: ObjectKey) -> None:
        """Drop the key of an object that is gone."""
        with self._lock:
            self._due.pop(key, None)
            self._early.discard(key)

    def keys(self) -> list[ObjectKey]:
        """Return all keys, whether or not they are due."""
        with self._lock:
            return [*self._due]

    def take_due(self) -> list[ObjectKey]:
        """Return the keys that have become due since the last call."""
        if scans_all := (now := self._now()) >= self._next_scan:
            self._next_scan = now + self._period / _SCANS
        with self._lock:
            keys = [key for key in (self._due if scans_all else self._early) if self._due[key] <= now]
            self._due.update(dict.fromkeys(keys, math.inf))
            self._early.difference_update(keys)
        return keys
