"""`OwnVersions`: tells the events for a reconciler's own writes of its object from those for the writes of others.

Only the response to a write says which version is ours, and the event may arrive first. It is held back until then.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

from cachetools import FIFOCache

from informers import Object, ObjectKey

_AWAITED_EVENTS = 64  # per object; a new list skips events, so some never come


class OwnVersions:
    """Thread-safe, with one write at a time for each key.

    :param enqueue: called if an event that was held back turns out to be for another client's write
    """

    def __init__(self, enqueue: Callable[[ObjectKey], None]) -> None:
        self._enqueue = enqueue
        self._lock = threading.Lock()
        self._successors: dict[ObjectKey, FIFOCache[str, str]] = {}  # the version that we wrote over each version
        self._held: dict[ObjectKey, list[tuple[str, str]]] = {}  # has a key while its write is under way

    def write(self, current: Object, send: Callable[[], Object]) -> Object:
        """Call `send`, which writes on the condition that `current` is the latest version, and return its result."""
        key, written = current.key, current
        with self._lock:
            self._held[key] = []
        try:
            written = send()
        finally:
            with self._lock:
                if written.resource_version != current.resource_version:
                    successors = self._successors.setdefault(key, FIFOCache(_AWAITED_EVENTS))
                    successors[current.resource_version] = written.resource_version
                ours = [self._take(key, old, new) for old, new in self._held.pop(key)]
            if not all(ours):
                self._enqueue(key)
        return written

    def absorb(self, old: Object, new: Object) -> bool:
        """Return whether an update needs no reconcile for now: it is for our own writes, or is held back."""
        versions = old.resource_version, new.resource_version
        with self._lock:
            if old.key in self._held:
                self._held[old.key].append(versions)
                return True
            return self._take(old.key, *versions)

    def forget(self, key: ObjectKey) -> None:
        """Drop what is remembered of an object that is gone."""
        with self._lock:
            self._successors.pop(key, None)

    def _take(self, key: ObjectKey, old: str, new: str) -> bool:
        """Return whether our writes lead from `old` to `new`, and forget them. An event can stand for several."""
        if (successors := self._successors.get(key)) is None:
            return False
        version = successors.pop(old, None)
        while version is not None and version != new:
            version = successors.pop(version, None)
        if not successors:
            del self._successors[key]
        return version == new
