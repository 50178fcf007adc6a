"""Remembers the children that have left their cache, so that one which has only lost its label can still be deleted.

To a watch with a selector, the loss of a label looks like a deletion. Only a live read can tell them apart.
"""

from __future__ import annotations

import threading
from collections import deque
from collections.abc import Iterable
from typing import NamedTuple

from informers import Client, Event, Object, ObjectKey
from pysedna.controller.operator import manifests
from pysedna.controller.reconcile.caches import Cache, list_metadata

_LIMIT = 1000  # of owners, of the strays of each, and of our own deletions


class Stray(NamedTuple):
    """A child that may exist outside its cache. `version` tells two departures of one child apart."""

    kind: tuple[str, str]
    key: ObjectKey
    uid: str
    version: str


class Strays:
    """The latest strays of one reconciler, by the uid of their owner. Thread-safe."""

    def __init__(self, controller: str) -> None:
        self._controller = controller
        self._lock = threading.Lock()
        self._by_owner: dict[str, deque[Stray]] = {}
        self._deleted: deque[str] = deque(maxlen=_LIMIT)
        self._search_lock = threading.Lock()
        self._searched = False

    def observe(self, event: Event) -> bool:
        """Remember a child that leaves its cache. A predicate that passes every event."""
        if event.new is None:
            self._add(event.object)
        return True

    def search(self, client: Client, caches: Iterable[Cache]) -> None:
        """Find the children that lost their label before the caches were started. Does nothing the second time."""
        with self._search_lock:
            if not self._searched:
                self._searched = True  # even if it fails: it might outlast the timeout of every reconcile
                for cache in caches:
                    for child in list_metadata(client, cache, f"{manifests.CONTROLLER}!={self._controller}"):
                        self._add(child)

    def of(self, owner: Object) -> list[Stray]:
        """Return the strays of `owner`, except those that we have deleted."""
        with self._lock:
            return [stray for stray in self._by_owner.get(owner.uid, ()) if stray.uid not in self._deleted]

    def forget(self, owner: Object, strays: Iterable[Stray]) -> None:
        """Drop strays that have been restored or deleted."""
        done = set(strays)
        with self._lock:
            known = self._by_owner.pop(owner.uid, ())
            if left := [stray for stray in known if stray not in done and stray.uid not in self._deleted]:
                self._by_owner[owner.uid] = deque(left, _LIMIT)

    def mark_deleted(self, child: Object) -> None:
        """Save the read that would show that `child` is gone."""
        with self._lock:
            self._deleted.append(child.uid)

    def _add(self, child: Object) -> None:
        if manifests.applied_fields(child, self._controller) is None:
            return
        stray = Stray((child.api_version, child.kind), child.key, child.uid, child.resource_version)
        with self._lock:
            for uid in manifests.owner_uids(child):
                self._by_owner.setdefault(uid, deque(maxlen=_LIMIT)).append(stray)
            if len(self._by_owner) > _LIMIT:
                del self._by_owner[next(iter(self._by_owner))]
