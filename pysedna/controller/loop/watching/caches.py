"""The caches of one controller. They decide when the controller can start, and which reads need no request.

An object that is missing from a cache may still exist. The cache might not have synced, might have a selector, might
cover other namespaces, or might have failed to decode an object. In those cases the read has to go to the server.

A cache is *current* if it has synced. On a newly elected leader, the cache must also have caught up with the server
since the election.
"""

import contextvars
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING

from informers import (
    FieldSelector,
    GroupVersionKind,
    InvalidNameError,
    LabelSelector,
    NotFoundError,
    Object,
    ObjectKey,
    ScopeError,
    SharedInformer,
)
from informers.cache import FailureKind
from informers.objects import Labels, as_namespace
from informers.rest import check_key
from pysedna.controller.loop.seen_secrets import SeenSecrets
from pysedna.controller.loop.watching.watches import CacheOptions

if TYPE_CHECKING:
    from informers import Client, Resource

# `CachedReader` remembers which objects it has read. Beyond this many objects, it remembers only their kinds. Without
# the limit, a background task (see `Manager.task`) that reads new objects for months would use more and more memory.
_NOTED_KEYS = 1000


@dataclass(frozen=True)
class Cache:
    """An informer, with the options that a controller declared for it."""

    kind: GroupVersionKind
    options: CacheOptions
    informer: SharedInformer

    def is_absent(self) -> bool:
        """Return whether the kind is optional and the server does not serve it."""
        return self.options.optional and self.is_unserved()

    def is_unserved(self) -> bool:
        """Return whether the server has answered that it does not serve the kind."""
        return all(source.failure == FailureKind.NOT_FOUND.value for source in self.informer.status().sources)

    def is_ready(self) -> bool:
        """Return whether the cache has synced, and has caught up with the server since this replica was elected.

        Namespaces that the controller is forbidden to read are ignored.
        """
        if self.informer.is_current():
            return True
        allowed = self._allowed_namespaces()
        return bool(allowed) and all(map(self.informer.is_current, allowed))

    def _allowed_namespaces(self) -> list[str]:
        """Return the namespaces of the cache, except those that are stale because the server forbids reading them."""
        informer = self.informer
        sources = zip(informer.namespaces, informer.status().sources, strict=False)
        forbidden = FailureKind.FORBIDDEN.value
        return [name for name, source in sources if source.failure != forbidden or informer.is_current(name)]

    def holds_back(self, key: ObjectKey) -> bool:
        """Return whether the reconcile of `key` has to wait until this cache is up to date.

        If the informer watches the key's namespace separately, only that namespace has to be up to date. Otherwise the
        whole cache has to be up to date.
        """
        return not (self.informer.is_current() or self.informer.is_current(key.namespace) or self.is_absent())

    def has(self, key: ObjectKey) -> bool:
        """Return whether the object is cached right now, see `peek`."""
        return self.peek(key) is not None

    def peek(self, key: ObjectKey) -> Object | None:
        """Return the cached object, or None. Unlike a read during a reconcile, this does not wait for a sync."""
        return contextvars.Context().run(self.get, key)

    def get(self, key: ObjectKey) -> Object | None:
        """Return the cached object, or None.

        If the key is invalid for this kind, return None instead of raising, because callers may queue any key.
        """
        try:
            return self.informer.lister.get(key)
        except InvalidNameError, ScopeError:
            return None

    def covers(self, key: ObjectKey) -> bool:
        """Return whether `key` is cluster-scoped or is in one of the namespaces of the cache."""
        namespaces = self.informer.namespaces
        return not (key.namespace and namespaces) or key.namespace in namespaces

    def selects(self, obj: Object) -> bool:
        """Return whether `obj` matches the selectors of the cache."""
        labels = self.label_selector
        return (labels.empty or labels.matches(obj.labels)) and self._fields.matches(obj)

    def has_all(self, namespace: str | None, selector: LabelSelector | None = None) -> bool:
        """Return whether the cache has every object in `namespace` that matches `selector`.

        A `namespace` of None means all namespaces. The `selector` is that of a list, or None if one object is read.
        """
        informer = self.informer
        covered = informer.is_current(namespace) and (namespace is not None or not informer.namespaces)
        asked = selector.requirements if selector else ()
        implied = all(any(each.implies(needed) for each in asked) for needed in self.label_selector.requirements)
        incomplete = informer.status().unreadable_namespaces
        if selector is not None and informer.transform is None:
            incomplete &= {""}  # a list from the server would skip the unreadable objects too
        readable = not incomplete if namespace is None else incomplete.isdisjoint((namespace, ""))
        return covered and implied and readable and self._fields.empty

    def by_index(self, index: str, value: str) -> list[Object]:
        """Return the objects with `value` in an index, from the namespaces that have synced."""
        informer = self.informer
        if informer.is_current() or (informer.has_synced() and not informer.namespaces):
            return informer.lister.by_index(index, value)
        synced = filter(informer.has_synced, self._allowed_namespaces())
        return [obj for name in synced for obj in informer.lister.by_index(index, value, namespace=name)]

    @cached_property
    def label_selector(self) -> LabelSelector:
        """The parsed `options.label_selector`."""
        return LabelSelector.of(self.options.label_selector)

    @cached_property
    def _fields(self) -> FieldSelector:
        return FieldSelector.of(self.options.field_selector)


class CachedReader:
    """Serves the reads of one reconcile from the caches. Raises `CacheMiss` if only the server knows the answer."""

    def __init__(self, caches: Sequence[Cache], client: Client) -> None:
        self.client = client
        self._caches = caches
        self.seen_secrets = SeenSecrets()
        self._written: dict[GroupVersionKind, set[ObjectKey | None]] = {}
        self._read: set[tuple[str, str, ObjectKey | None]] = set()
        self.may_have_read_anything = False
        """Whether the reconcile has sent a request whose kind is unknown."""

    def note_read(self, kind: tuple[str, str], key: ObjectKey | None = None) -> None:
        """Record that the reconcile has read an object, or the whole kind if `key` is None.

        The read may have been answered by a cache or by the server.
        """
        self._read.add((kind[0].rpartition("/")[0], kind[1], key if len(self._read) < _NOTED_KEYS else None))

    def has_read(self, group: str, kind: str, key: ObjectKey) -> bool:
        """Return whether a read recorded by `note_read` covered this object, even if the object did not exist."""
        return self.may_have_read_anything or (group, kind, key) in self._read or (group, kind, None) in self._read

    def invalidate(self, kind: GroupVersionKind, key: ObjectKey | None) -> None:
        """Bypass the caches for an object for the rest of this reconcile, because the object is about to be written.

        If `key` is None or has no name, all objects of the kind are read from the server instead of the caches.
        """
        # A kind without a cache is always read from the server, so its objects need no entry in `_written`. Leaving
        # them out saves memory in a background task (see `Manager.task`) that writes new objects for months.
        if any(self._with_content(kind)):
            self._written.setdefault(kind, set()).add(key if key and key.name else None)

    def get(self, kind: GroupVersionKind, key: ObjectKey, *, for_update: bool = False) -> Object | None:
        """Return the object, or None if it does not exist.

        :param for_update: skip caches that have a transform, because their objects differ from the stored ones
        """
        self.note_read(kind, key)
        if self._written.get(kind, set()).isdisjoint((key, None)):
            for cache in self._with_content(kind):
                informer = cache.informer
                if cache.is_absent():
                    return None
                if informer.is_current(key.namespace) and not (for_update and informer.transform):
                    if (obj := informer.lister.get(key)) is not None:
                        self.seen_secrets.add(kind, obj)
                        return obj
                    if cache.has_all(key.namespace):
                        check_key(self.client.resource(kind).info(), key)  # discovery is cached
                        return None
        raise CacheMiss

    def list(self, kind: GroupVersionKind, namespace: str | None, selector: Labels) -> Sequence[Object]:
        """Return all objects in the namespace that match `selector`."""
        self.note_read(kind)
        namespace = as_namespace(namespace)
        selector = LabelSelector.of(selector)
        if kind not in self._written:
            for cache in self._with_content(kind):
                if cache.is_absent():
                    return []
                if cache.has_all(namespace, selector):
                    objects = cache.informer.lister.list(namespace=namespace, label_selector=selector)
                    self.seen_secrets.add(kind, *objects)
                    return objects
        raise CacheMiss

    def has_cached(self, group: str, kind: str, key: ObjectKey, uid: str) -> bool:
        """Return whether a cache has this very object. The call does not count as a read, and never waits."""
        caches = [cache for cache in self._caches if (cache.kind[0].rpartition("/")[0], cache.kind[1]) == (group, kind)]
        found = (cache.peek(key) for cache in caches)
        return any(obj is not None and obj.uid == uid for obj in found)

    def cache(self, kind: GroupVersionKind) -> Cache:
        """Return the controller's cache of `kind` (the first, if it has several). Raises LookupError if it has none."""
        for cache in self._caches:
            if cache.kind == kind:
                return cache
        raise LookupError(f"the controller does not watch {' '.join(kind)}: add it to owns or watches")

    def _with_content(self, kind: GroupVersionKind) -> Iterator[Cache]:
        return (cache for cache in self._caches if cache.kind == kind and not cache.options.metadata_only)


class CacheMiss(Exception):
    """No cache can answer a read."""


def get_live(resource: Resource, key: ObjectKey) -> Object | None:
    """Read an object from the server; None if it does not exist."""
    try:
        return resource.get(key)
    except NotFoundError:
        return None
