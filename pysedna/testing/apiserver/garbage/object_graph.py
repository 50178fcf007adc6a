"""An index of all objects by uid, owner and namespace, for controllers that handle objects of all kinds.

Kubernetes builds such a graph from one informer per kind (`GraphBuilder` in `pkg/controller/garbagecollector`). Here
the store updates the graph with each write. The graph is therefore never stale, and needs no thread or watch, however
many kinds there are.
"""

import threading
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from informers import Object

if TYPE_CHECKING:
    from pysedna.testing.apiserver.registry.backend import Registry
    from pysedna.testing.apiserver.registry.kinds import Kind
    from pysedna.testing.apiserver.store import Event, Json

type Listener = Callable[[Json | None, Json | None], None]


class ObjectGraph:
    """The metadata of all objects in a registry.

    The graph must be created and updated on the thread that writes to the registry. It may be read from any thread.
    """

    def __init__(self, backend: Registry) -> None:
        self._backend = backend
        self._lock = threading.RLock()
        self._objects: dict[str, Json] = {}
        self._by_owner: dict[str, set[str]] = {}
        self._by_namespace: dict[str, set[str]] = {}
        self._deleted_owners: set[str] = set()
        self._listeners: list[Listener] = []
        self._read_kinds()
        for kind in self._kinds.values():
            for stored in backend.store.list(kind.resource).items:
                self._update(stored.object["metadata"]["uid"], stored.object)

    def on_commit(self, event: Event) -> None:
        """Update the graph with a write that the store has committed."""
        with self._lock:
            if self._generation != self._backend.kinds.generation:
                self._read_kinds()
            obj = event.stored.object
            self._update(obj["metadata"]["uid"], None if event.type == "DELETED" else obj)

    def subscribe(self, listener: Listener) -> None:
        """Call `listener(old, new)` for every existing object now, and for every write from now on.

        The arguments are the object's metadata before and after the write. `old` is None for a new object, and `new` is
        None for a deleted object. The listener must not block.
        """
        with self._lock:
            self._listeners.append(listener)
            for obj in self._objects.values():
                listener(None, obj["metadata"])

    def get(self, uid: str) -> Object | None:
        """Return the object with this uid, if it exists."""
        return next(iter(self._select([uid])), None)

    def dependents(self, uid: str) -> list[Object]:
        """Return the objects with an owner reference to this uid."""
        return self._select(self._by_owner.get(uid, ()))

    def in_namespace(self, namespace: str) -> list[Object]:
        """Return the objects in a namespace."""
        return self._select(self._by_namespace.get(namespace, ()))

    def was_deleted(self, owner_uid: str) -> bool:
        """Return whether the owner with this uid existed and was deleted, as opposed to never having been seen.

        A deleted owner is remembered only while some object still has an owner reference to it.
        """
        with self._lock:
            return owner_uid in self._deleted_owners

    def served_kind(self, api_version: str, kind: str) -> Kind | None:
        """Return any served version of a kind, or None if there is none."""
        return self._kinds.get((api_version.rpartition("/")[0], kind))

    def _read_kinds(self) -> None:
        self._generation: int = self._backend.kinds.generation
        self._kinds: dict[tuple[str, str], Kind] = {
            (kind.resource.group, kind.resource.kind): kind for kind in self._backend.kinds if not kind.review
        }

    def _select(self, uids: Iterable[str]) -> list[Object]:
        """Return the objects with these uids, each with its apiVersion set to a version that is served.

        The stored apiVersion may not be served, and clients could not request the object in such a version.
        """
        with self._lock:
            objects = [self._objects[uid] for uid in sorted(uids) if uid in self._objects]
        return [
            Object.from_dict({"apiVersion": kind.api_version, "kind": obj["kind"], "metadata": obj["metadata"]})
            for obj in objects
            if (kind := self.served_kind(obj["apiVersion"], obj["kind"]))
        ]

    def _update(self, uid: str, obj: Json | None) -> None:
        old = self._objects.pop(uid, {}).get("metadata")
        new = None if obj is None else obj["metadata"]
        if obj is not None:
            self._objects[uid] = obj
        elif uid in self._by_owner:
            self._deleted_owners.add(uid)
        _reindex(self._by_namespace, uid, _namespaces(old), _namespaces(new))
        _reindex(self._by_owner, uid, owner_uids(old), owner_uids(new))
        self._deleted_owners -= {owner for owner in owner_uids(old) if owner not in self._by_owner}
        for listener in self._listeners:
            listener(old, new)


def owner_uids(metadata: Json | None) -> set[str]:
    """Return the uids in the owner references of an object."""
    return {reference.get("uid", "") for reference in (metadata or {}).get("ownerReferences") or ()}


def _namespaces(metadata: Json | None) -> set[str]:
    return {metadata.get("namespace", "")} if metadata else set()


def _reindex(index: dict[str, set[str]], uid: str, old: set[str], new: set[str]) -> None:
    for key in new - old:
        index.setdefault(key, set()).add(uid)
    for key in old - new:
        index[key].remove(uid)
        if not index[key]:
            del index[key]
