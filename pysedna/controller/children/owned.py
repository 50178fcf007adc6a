"""`OwnedKinds`: the caches of a reconciler's children, which tell what is stored for an owner.

They select our label, so that owning Secrets does not load every Secret of the cluster. An object that has lost the
label, or was handed over without it, is a *stray*. To a watch with a selector the loss of a label looks like a
deletion, and only a live read can tell them apart.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from informers import Client, Event, GroupVersionKind, Object, ObjectKey, Resource
from informers.objects.models import kind_of
from pysedna.controller.children import marks
from pysedna.controller.children.marks import ChildId, Owner
from pysedna.controller.children.order import CRD
from pysedna.controller.children.retention import Stored
from pysedna.controller.reconcile.caches import Cache, get_live, list_metadata
from pysedna.controller.reconcile.watches import Owns, Watch
from pysedna.kinds import TRAITS

Resources = Callable[[tuple[str, str]], Resource]


class OwnedKind(NamedTuple):
    """A kind of children as it was declared, and its cache."""

    owns: Owns
    cache: Cache

    @property
    def is_partial(self) -> bool:
        """Whether the cache has only a part of each object."""
        return self.owns.metadata_only or self.owns.transform is not None

    def cached(self, key: ObjectKey) -> Object | None:
        """Return an object of this kind, if the cache has it."""
        informer = self.cache.informer
        return informer.lister.get(key) if informer.has_synced(key.namespace) else None


def check_owns(owns: Sequence[Owns]) -> list[Owns]:
    """Return `owns`, with custom kinds as optional if their CRD may be a child. Raises ValueError."""
    kinds = [kind_of(child.kind) for child in owns]
    policies: dict[tuple[str, str], object] = {}
    for kind, child in zip(kinds, owns, strict=True):
        if kinds.count(kind) > 1:
            raise ValueError(f"owns must name each kind only once, but has {' '.join(kind)} twice")
        policy = child.update, child.prune, child.keep
        if policies.setdefault((kind.group, kind.kind), policy) != policy:
            raise ValueError(f"owns must give all API versions of {kind.kind} the same update, prune and keep")
    if CRD not in policies:
        return [*owns]
    return [child if kind_of(child.kind) in TRAITS else replace(child, optional=True) for child in owns]


class OwnedKinds:
    """The kinds that one reconciler owns. Thread-safe.

    :param owners: the cache of the reconciled kind
    :param adopt: cache the objects without our label too
    :param cache_of: returns the cache for a watch
    """

    def __init__(
        self, reconciler: str, owns: Sequence[Owns], owners: Cache, *, adopt: bool, cache_of: Callable[[Watch], Cache]
    ) -> None:
        self._reconciler, self._owners, self._adopt = reconciler, owners, adopt
        self._index = f"children-of-{reconciler}"
        self._lock, self._search_lock = threading.Lock(), threading.Lock()
        self._strays: dict[ObjectKey, dict[tuple[GroupVersionKind, ObjectKey], str]] = {}  # their last known versions
        self._searched: set[GroupVersionKind] = set()
        self.watches = [*map(self._watch, owns)]
        self._kinds = {
            kind_of(child.kind): OwnedKind(child, cache_of(watch))
            for child, watch in zip(owns, self.watches, strict=True)
        }
        for owned in self._kinds.values():
            owned.cache.informer.add_index(self._index, _index_values)

    def __getitem__(self, kind: tuple[str, str]) -> OwnedKind:
        try:
            return self._kinds[GroupVersionKind(*kind)]
        except KeyError:
            raise ValueError(f"{self._reconciler} does not own {' '.join(kind)}: add it to owns") from None

    def is_loading(self) -> bool:
        """Whether a cache is about to get further children. One that cannot be filled does not count."""
        statuses = [owned.cache.informer.status() for owned in self._kinds.values()]
        return any(not status.synced and not status.last_error for status in statuses)

    def stored(
        self, owner: Owner, resources: Resources, kind: tuple[str, str] | None = None, *, known: Container[ChildId] = ()
    ) -> list[Stored]:
        """Return the objects that may be children of `owner`, of one kind or of all, without `known` strays."""
        found: dict[str, Stored] = {}  # by uid: a kind may be cached in two API versions
        for owned in self._kinds.values() if kind is None else [self[kind]]:
            for child in (*self._cached(owned.cache, owner), *self._read_strays(owned.cache, owner, resources, known)):
                found.setdefault(child.uid, Stored(child, owned.owns))
        return [*found.values()]

    def search(self, client: Client, kind: tuple[str, str] | None = None) -> None:
        """Find the strays from before the caches were started, of one kind or of all. Lists each kind only once."""
        kinds = self._kinds.keys() if kind is None else {self[kind].cache.kind}
        if self._adopt or kinds <= self._searched:
            return
        with self._search_lock:
            for each in sorted(kinds - self._searched):
                for child in list_metadata(client, self._kinds[each].cache, f"{marks.CONTROLLER}!={self._reconciler}"):
                    self._add_stray(each, child)
                self._searched.add(each)

    def forget(self, owner: ObjectKey) -> None:
        """Drop the strays of an owner that is gone."""
        with self._lock:
            self._strays.pop(owner, None)

    def _watch(self, child: Owns) -> Watch:
        def observe(event: Event) -> None:
            if event.new is None and not self._adopt:
                self._add_stray(kind_of(child.kind), event.object)

        selectors = ["" if self._adopt else f"{marks.CONTROLLER}={self._reconciler}", str(child.labels or "")]
        options = child.keywords() | {"labels": ",".join(filter(None, selectors)) or None, "managed_fields": True}
        return Watch(child.kind, self._owner_keys, child.predicates, observers=[observe], **options)

    def _owner_keys(self, child: Object) -> list[ObjectKey]:
        keys = [key] if (key := marks.owner_key(child)) else []
        if child.annotations.get(marks.CONTROLLER, self._reconciler) != self._reconciler:
            return []
        for reference in child.owner_references:
            is_reconciled = (reference.group, reference.kind) == (self._owners.kind.group, self._owners.kind.kind)
            if is_reconciled and not any(key.name == reference.name for key in keys):
                # A reference does not tell whether the owner has a namespace.
                keys += filter(self._is_cached, {ObjectKey(space, reference.name) for space in (child.namespace, "")})
        return keys

    def _is_cached(self, owner: ObjectKey) -> bool:
        informer = self._owners.informer
        return informer.has_synced(owner.namespace or None) and owner in informer.lister

    def _cached(self, cache: Cache, owner: Owner) -> Iterator[Object]:
        for value in (owner.obj.uid, str(owner.obj.key)):
            # The children in a namespace that syncs later cause another reconcile, as long as the owner exists.
            yield from (cache.informer.lister if owner.is_deleted else cache).by_index(self._index, value)

    def _add_stray(self, kind: GroupVersionKind, child: Object) -> None:
        if child.deletion_timestamp is None:
            for key in filter(self._is_cached, self._owner_keys(child)):
                with self._lock:
                    self._strays.setdefault(key, {})[kind, child.key] = child.resource_version

    def _read_strays(
        self, cache: Cache, owner: Owner, resources: Resources, known: Container[ChildId]
    ) -> Iterator[Object]:
        if owner.obj.key not in self._strays or cache.is_absent():
            return
        with self._lock:
            strays = [stray for stray in self._strays.get(owner.obj.key, {}).items() if stray[0][0] == cache.kind]
        for (kind, key), version in strays:
            is_cached = cache.informer.has_synced(key.namespace) and key in cache.informer.lister
            if not is_cached and ChildId(kind.group, kind.kind, key) in known:
                continue
            child = None if is_cached else get_live(resources(kind), key)
            if child is not None and marks.relation(child, owner) in marks.LISTED:
                yield child
                continue
            with self._lock:
                versions = self._strays.get(owner.obj.key, {})
                if versions.get((kind, key)) == version:  # it has not left the cache again meanwhile
                    del versions[kind, key]
                if not versions:
                    self._strays.pop(owner.obj.key, None)


def _index_values(child: Object) -> list[str]:
    """Return the key of the owner that the marks name; without marks that fit, the uids of its owners."""
    key = marks.owner_key(child)
    uids = [reference.uid for reference in child.owner_references]
    return uids if key is None else [str(key), *(uid for uid in uids if uid != child.annotations.get(marks.OWNER_UID))]
