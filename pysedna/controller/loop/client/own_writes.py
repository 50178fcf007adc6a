"""Lets a controller read its own writes: a key's next reconcile waits until the caches show the key's earlier writes.

With a stale cache, a reconcile would repeat the work of the previous reconcile. For example, it would create a second
pod with a generated name. The controller does not wait for a write if it does not watch the written kind, or if a
restore of etcd has undone the write.
"""

import logging
import threading
import time
from collections.abc import Callable, Iterable
from functools import partial

from informers import InformerStopped, Object, ObjectKey, Timeout
from informers.objects import is_numeric_version
from pysedna.controller.loop.watching.caches import Cache
from workqueue.fork import after_fork

_log = logging.getLogger(__name__)
type Kind = tuple[str, str]
type Wait = Callable[[float], None]


class OwnWrites:
    """Tracks, for each reconciled key, the writes that the caches might not show yet. Thread-safe.

    Before a key is reconciled again, `wait` blocks until the caches show the key's writes, and then forgets the writes.
    Some keys are never reconciled again, so `prune` is called periodically to forget their writes.
    """

    def __init__(self, caches: Iterable[Cache]) -> None:
        self._caches = {cache.informer: cache for cache in caches}.values()
        self._lock = threading.Lock()
        self._waits: dict[ObjectKey, list[Wait]] = {}  # in insertion order, so the oldest key comes first
        self._late: set[ObjectKey] = set()  # the keys for which `wait` has timed out since the caches last caught up
        after_fork(self, OwnWrites._after_fork)

    def _after_fork(self) -> None:
        self._lock = threading.Lock()

    def __len__(self) -> int:
        """Return the number of keys that have writes which the caches have not shown yet."""
        return len(self._waits)

    def record(self, key: ObjectKey, kind: Kind, target: ObjectKey, stored: Object | None, *, uid: str = "") -> None:
        """Record that a reconcile of `key` wrote the object `target` of the given kind.

        :param stored: the state that the server returned, or None if the object is gone
        :param uid: the UID of the deleted object, if it is known
        """
        found = [_wait_for(cache, target, stored, uid) for cache in self._caches if cache.kind == kind]
        waits = [wait for wait in found if wait is not None]
        if not waits:
            return
        with self._lock:
            self._waits.setdefault(key, []).extend(waits)

    def prune(self) -> None:
        """Forget the writes that the caches already show, without blocking.

        The keys are checked oldest first. The check stops at the first key with a write that the caches do not show.
        """
        with self._lock:
            keys = [*self._waits]
        for key in keys:
            if not self.are_shown(key):
                return

    def wait(self, key: ObjectKey, timeout: float) -> None:
        """Block until the caches show all writes for `key`. Raises informers.Timeout or InformerStopped.

        If a watch has failed, its cache stops advancing, and every call would block for the whole timeout. All workers
        could end up waiting here, and no other key would be reconciled. So after one timeout, calls no longer block:
        they raise at once if a write is missing from the caches. Calls block again once the caches have caught up.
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

    def are_shown(self, key: ObjectKey) -> bool:
        """Return whether the caches show all writes for `key`, without blocking."""
        try:
            self._wait_for_caches(key, 0.0)
        except Timeout, InformerStopped:
            return False
        return True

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
    """Return a function that waits until `cache` shows a write, or None if there is nothing to wait for."""
    informer = cache.informer
    is_listed = partial(informer.has_listed_since, time.monotonic(), target.namespace)
    if stored is None:
        cached = cache.get(target) if informer.has_synced(target.namespace) else None
        gone = uid or (cached.uid if cached is not None else "")
        return _until(is_listed, partial(informer.wait_for_deletion, target, gone)) if gone else None
    if not is_numeric_version(stored.resource_version):
        return None  # non-numeric resourceVersions cannot be ordered, so the wait might never end
    if informer.namespaces and target.namespace not in informer.namespaces:
        return None
    return _until(is_listed, partial(_wait_for_write, cache, stored))


def _wait_for_write(cache: Cache, stored: Object, timeout: float) -> None:
    """Wait for the watch event of a write.

    A cache with selectors gets events only for objects that match the selectors before or after the write. If `stored`
    does not match and the object is not in the cache, no event will come, so this function returns at once.
    """
    cached = cache.get(stored.key) if cache.informer.has_synced(stored.namespace) else None
    is_cached = cached is not None and cached.uid == stored.uid
    if is_cached or cache.selects(stored):
        cache.informer.wait_for(stored, timeout)


def _until(is_listed: Callable[[], bool], wait: Wait) -> Wait:
    """Return a function that calls `wait`, unless the informer has listed all its objects anew since the write.

    Such a list already reflects the write. No watch event for the write will follow, so `wait` might wait in vain.
    """
    return lambda timeout: None if is_listed() else wait(timeout)
