"""Lets a controller read its own writes: a key is reconciled when the caches show what its earlier reconciles wrote.

A reconcile on a stale cache would repeat what the last one did, such as create another pod with a generated name. Kinds
that the controller does not watch are not waited for, nor are writes that a restore of etcd has undone.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from functools import partial

from informers import InformerStopped, Object, ObjectKey, Timeout
from informers.objects import is_numeric_version
from pysedna.controller.loop.caches import Cache
from workqueue.fork import after_fork

_log = logging.getLogger(__name__)
Kind = tuple[str, str]
Wait = Callable[[float], None]


class OwnWrites:
    """The writes for each key that the caches may not show yet. Thread-safe.

    `wait` forgets the writes for a key once it has seen them, `prune` those for keys that are not reconciled again.
    """

    def __init__(self, caches: Iterable[Cache]) -> None:
        self._caches = {cache.informer: cache for cache in caches}.values()
        self._lock = threading.Lock()
        self._waits: dict[ObjectKey, list[Wait]] = {}  # those of the oldest key come first
        self._late: set[ObjectKey] = set()  # the keys whose waits have timed out since a cache last caught up
        after_fork(self, OwnWrites._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def __len__(self) -> int:
        """Return the number of keys with writes that have not been seen."""
        return len(self._waits)

    def record(self, key: ObjectKey, kind: Kind, target: ObjectKey, stored: Object | None, *, uid: str = "") -> None:
        """Record that a reconcile for `key` wrote `target`, an object of that kind.

        `stored`: the state that the server returned; None if the object, whose `uid` may be given, is gone.
        """
        found = [_wait_for(cache, target, stored, uid) for cache in self._caches if cache.kind == kind]
        waits = [wait for wait in found if wait is not None]
        if not waits:
            return
        with self._lock:
            self._waits.setdefault(key, []).extend(waits)

    def prune(self) -> None:
        """Forget the writes that the caches show, up to the oldest one that they do not. Does not block."""
        with self._lock:
            keys = [*self._waits]
        with suppress(Timeout, InformerStopped):
            for key in keys:
                self._wait_for_caches(key, 0.0)

    def wait(self, key: ObjectKey, timeout: float) -> None:
        """Block until the caches show all writes for `key`; raises informers.Timeout, or InformerStopped.

        After a timeout, it does not block until a cache has caught up, so that a watch that has failed does not keep
        the workers from other keys.
        """
        try:
            self._wait_for_caches(key, 0.0 if self._late else timeout)
        except Timeout as error:
            if not self._late:
                _log.warning(
                    "%s is not reconciled before the cache shows what its last reconcile wrote: %s", key, error
                )
            self._late.add(key)
            raise

    def _wait_for_caches(self, key: ObjectKey, timeout: float) -> None:
        with self._lock:
            waits = set(self._waits.get(key, ()))
        for wait in waits:
            wait(timeout)
        if key in self._late:
            self._late.clear()
        if not waits:
            return
        with self._lock:
            if left := [wait for wait in self._waits.pop(key, ()) if wait not in waits]:
                self._waits[key] = left


def _wait_for(cache: Cache, target: ObjectKey, stored: Object | None, uid: str) -> Wait | None:
    """Return how to wait until `cache` shows a write; None if there is nothing to wait for."""
    informer = cache.informer
    is_listed = partial(informer.has_listed_since, time.monotonic(), target.namespace)
    if stored is None:
        cached = cache.get(target) if informer.has_synced(target.namespace) else None
        gone = uid or (cached.uid if cached is not None else "")
        return _until(is_listed, partial(informer.wait_for_deletion, target, gone)) if gone else None
    if not is_numeric_version(stored.resource_version):
        return None  # such versions cannot be compared, so the wait might never end
    if informer.namespaces and target.namespace not in informer.namespaces:
        return None
    return _until(is_listed, partial(_wait_for_write, cache, stored))


def _wait_for_write(cache: Cache, stored: Object, timeout: float) -> None:
    """Wait for the event of a write. If the selectors exclude `stored`, there is one only if it leaves the cache."""
    cached = cache.get(stored.key) if cache.informer.has_synced(stored.namespace) else None
    is_cached = cached is not None and cached.uid == stored.uid
    if is_cached or cache.selects(stored):
        cache.informer.wait_for(stored, timeout)


def _until(is_listed: Callable[[], bool], wait: Wait) -> Wait:
    """Skip `wait` once the cache has a list from after the write: what that list lacks will never arrive."""
    return lambda timeout: None if is_listed() else wait(timeout)
