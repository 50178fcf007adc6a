"""Caches of the metadata of all objects, one per kind. They follow the kinds that the server serves.

Discovery finds the kinds, again whenever a CustomResourceDefinition changes and every 30 seconds. Each kind that can be
listed, watched and deleted gets an informer; when its definition is deleted, its objects are reported as deleted.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from cachetools import LRUCache

from informers import BackoffConfig, Event, EventType, Object, ProtocolConfig, Reason, SharedInformer
from informers.errors import InformersError, NotFoundError
from informers.kinds import CRD
from workqueue.clock import Deadline

if TYPE_CHECKING:
    from informers import Client, ResourceInfo

_log = logging.getLogger(__name__)
Kind = tuple[str, str]
OWNERS, UID = "owner-uids", "uid"
# The server is in this process and serves few clients, so the informers reconnect at once after an interruption.
PROTOCOL = ProtocolConfig(backoff=BackoffConfig(base=0.01, cap=0.5))
_NEEDED = frozenset({"list", "watch", "delete"})
# Events have no owners and no dependents, and there are many of them.
_IGNORED = frozenset({("v1", "Event"), ("events.k8s.io/v1", "Event")})


class KindCaches:
    """One metadata cache per kind. Calls `on_event(kind, event)` for each change of an object. Thread-safe."""

    def __init__(self, client: Client, on_event: Callable[[Kind, Event], None]) -> None:
        self._client = client
        self._on_event = on_event
        self._lock = threading.Lock()
        self._informers: dict[Kind, SharedInformer] = {}
        self._infos: dict[Kind, ResourceInfo] = {}
        # The name of the definition of each custom (group, kind), and the definitions deleted since the last refresh.
        self._definitions: LRUCache[tuple[str, str], str] = LRUCache(4096)
        self._deleted: set[str] = set()
        self._stopped = False

    def __contains__(self, kind: Kind) -> bool:
        with self._lock:
            return kind in self._informers

    def refresh(self) -> None:
        """Discover the kinds, start informers for new ones and stop those of removed ones. Raises InformersError."""
        found: dict[Kind, ResourceInfo] = {}
        for info in self._client.resources():
            kind = (info.api_version, info.kind)
            if kind not in _IGNORED and set(info.verbs) >= _NEEDED:
                found[kind] = info
        with self._lock:
            deleted, self._deleted = self._deleted, set()
            present = list(self._infos.items())
        for kind, info in present:
            if f"{info.plural}.{info.group}" in deleted:
                self._remove(kind, objects_deleted=True)  # a new definition of the same name starts without objects
            elif kind not in found:
                self._check_missing(kind, info, found.values())
        with self._lock:
            if self._stopped:
                return
            for kind, info in found.items():
                self._infos[kind] = info
                if kind not in self._informers:
                    self._informers[kind] = self._make(kind)

    def observe_definition(self, event: Event) -> None:
        """Take note of a change of a CustomResourceDefinition: which kind it defines, and whether it was deleted."""
        definition = event.object
        with self._lock:
            self._definitions[definition["spec"]["group"], definition["spec"]["names"]["kind"]] = definition.name
            if event.new is None:
                self._deleted.add(definition.name)

    def is_deleted(self, kind: Kind) -> bool:
        """Whether the definition of this kind was deleted, and all of its objects with it. Asks the server."""
        with self._lock:
            name = self._definitions.get((kind[0].rpartition("/")[0], kind[1]))
        if name is None:
            return False
        try:
            self._client.resource(CRD).get(name)
        except NotFoundError:
            return True
        return False

    def _check_missing(self, kind: Kind, info: ResourceInfo, served: Iterable[ResourceInfo]) -> None:
        """Decide about a kind that discovery no longer lists, perhaps only for a moment."""
        if any((one.group, one.plural) == (info.group, info.plural) for one in served):
            self._remove(kind, objects_deleted=False)  # it is served in another version now
        elif self.is_deleted(kind):
            self._remove(kind, objects_deleted=True)
        elif not self._informers[kind].has_synced():
            self._remove(kind, objects_deleted=False)  # it would never sync; discovery may find the kind again

    def has_synced(self) -> bool:
        """Whether every cache has synced."""
        return all(informer.has_synced() for informer in self._all())

    def dependents(self, uid: str) -> list[tuple[Kind, Object]]:
        """All objects with an owner reference to this uid."""
        return [(kind, obj) for kind, informer in self._items() for obj in informer.lister.by_index(OWNERS, uid)]

    def by_uid(self, uid: str) -> tuple[Kind, Object] | None:
        """The object with this uid, if a cache has it."""
        for kind, informer in self._items():
            for obj in informer.lister.by_index(UID, uid):
                return kind, obj
        return None

    def is_namespaced(self, kind: Kind) -> bool | None:
        """Whether the kind is namespaced; None if the server does not serve it."""
        group = kind[0].rpartition("/")[0]
        with self._lock:
            for info in self._infos.values():
                if (info.group, info.kind) == (group, kind[1]):
                    return info.namespaced
        return None

    def stop(self, timeout: float) -> None:
        """Stop all informers."""
        with self._lock:
            self._stopped = True
        informers = self._all()
        for informer in informers:
            informer.request_stop()
        for informer in informers:
            informer.stop(timeout)

    def _make(self, kind: Kind) -> SharedInformer:
        # Only the spec of a definition tells which kind it defines; of all other objects the metadata is enough.
        source = self._client.resource(kind).list_watch(metadata_only=kind != CRD)
        informer = SharedInformer(
            source,
            name=f"metadata of {kind[0]} {kind[1]}",
            indexers={OWNERS: _owner_uids, UID: _own_uid},
            protocol=PROTOCOL,
        )
        informer.add_event_handler(on_event=lambda event: self._on_event(kind, event))
        informer.start()
        return informer

    def _remove(self, kind: Kind, *, objects_deleted: bool) -> None:
        with self._lock:
            informer = self._informers.pop(kind)
            del self._infos[kind]
        # `stop` drops the events that the handler has not received, such as deletions that the cache already shows.
        present = {obj.uid: obj for obj in informer.lister.list()}
        deadline = Deadline(5.0)
        while objects_deleted and informer.status().handlers[0].pending and deadline.left():
            time.sleep(0.01)
        informer.stop(1.0)
        present |= {obj.uid: obj for obj in informer.lister.list()}
        for obj in present.values() if objects_deleted else ():
            # Unknown: the cache may already hold objects of a new definition of the same name, and those exist.
            self._on_event(kind, Event(EventType.DELETE, obj, None, Reason.RELIST, final_state_unknown=True))

    def _items(self) -> list[tuple[Kind, SharedInformer]]:
        with self._lock:
            return list(self._informers.items())

    def _all(self) -> list[SharedInformer]:
        return [informer for _, informer in self._items()]


def _owner_uids(obj: Object) -> Iterable[str]:
    return {reference.uid for reference in obj.owner_references}


def _own_uid(obj: Object) -> Iterable[str]:
    return (obj.uid,)


class Discovery:
    """Refreshes `KindCaches` after each change of a CustomResourceDefinition, and every `period` seconds."""

    def __init__(self, caches: KindCaches, *, period: float = 30.0) -> None:
        self._caches = caches
        self._period = period
        self._requested = threading.Event()

    def request(self) -> None:
        """Refresh soon."""
        self._requested.set()

    def run(self, stop: threading.Event) -> None:
        """Refresh until `stop` is set."""
        while not stop.is_set():
            try:
                self._caches.refresh()
                pause = self._period
            except InformersError as error:
                _log.warning("discovery failed, retrying in 1 s: %s", error)
                pause = 1.0
            self._wait(pause, stop)

    def _wait(self, seconds: float, stop: threading.Event) -> None:
        left = seconds
        while left > 0 and not stop.is_set() and not self._requested.wait(min(0.2, left)):
            left -= 0.2
        self._requested.clear()
