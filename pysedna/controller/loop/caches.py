"""The caches of one controller: when it can start, and which reads they can answer.

A cache answers only what it knows. That it lacks an object proves nothing if it has not synced, has a selector, covers
other namespaces, or could not read some object. The server has to be asked then.
"""

from __future__ import annotations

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
from pysedna.controller.loop.watches import CacheOptions

if TYPE_CHECKING:
    from informers import Client, Resource

_NOTED_KEYS = 1000  # further reads are noted only by their kind, because a task may read new objects for months


@dataclass(frozen=True)
class Cache:
    """An informer, with the options that a controller declared for it."""

    kind: GroupVersionKind
    options: CacheOptions
    informer: SharedInformer

    def is_absent(self) -> bool:
        """Whether the kind is optional, and the server does not serve it."""
        return self.options.optional and self.is_unserved()

    def is_unserved(self) -> bool:
        """Whether the server has answered that it does not serve the kind."""
        return all(source.failure == FailureKind.NOT_FOUND.value for source in self.informer.status().sources)

    def is_ready(self) -> bool:
        """Whether the cache has synced and is not older than the election, apart from forbidden namespaces."""
        if self.informer.is_current():
            return True
        allowed = self._allowed_namespaces()
        return bool(allowed) and all(map(self.informer.is_current, allowed))

    def _allowed_namespaces(self) -> list[str]:
        """Return the namespaces of the cache, without those that cannot become current because they are forbidden."""
        informer = self.informer
        sources = zip(informer.namespaces, informer.status().sources, strict=False)
        forbidden = FailureKind.FORBIDDEN.value
        return [name for name, source in sources if source.failure != forbidden or informer.is_current(name)]

    def holds_back(self, key: ObjectKey) -> bool:
        """Whether `key` has to wait for this cache: for its own namespace if that is cached, or else for all."""
        return not (self.informer.is_current() or self.informer.is_current(key.namespace) or self.is_absent())

    def has(self, key: ObjectKey) -> bool:
        """Whether the object is cached right now. Unlike a read in a reconcile, it does not wait for a sync."""
        return contextvars.Context().run(self.get, key) is not None

    def get(self, key: ObjectKey) -> Object | None:
        """Return the cached object. A queue may hold any key, so one that no such object can have is no error here."""
        try:
            return self.informer.lister.get(key)
        except (InvalidNameError, ScopeError):
            return None

    def covers(self, key: ObjectKey) -> bool:
        """Whether `key` is in one of the namespaces of the cache, or is cluster-scoped."""
        namespaces = self.informer.namespaces
        return not (key.namespace and namespaces) or key.namespace in namespaces

    def selects(self, obj: Object) -> bool:
        """Whether `obj` matches the selectors of the cache."""
        labels = self.label_selector
        return (labels.empty or labels.matches(obj.labels)) and self._fields.matches(obj)

    def has_all(self, namespace: str | None, selector: LabelSelector | None = None) -> bool:
        """Whether the cache has every object of `namespace` that matches `selector`. None means any, for both."""
        informer = self.informer
        covered = informer.is_current(namespace) and (namespace is not None or not informer.namespaces)
        implied = set(self.label_selector.requirements).issubset(selector.requirements if selector else ())
        return covered and implied and self._fields.empty and not informer.status().unreadable

    def by_index(self, index: str, value: str) -> list[Object]:
        """Return the objects with `value` in an index, from the namespaces that have synced."""
        informer = self.informer
        if informer.is_current() or (informer.has_synced() and not informer.namespaces):
            return informer.lister.by_index(index, value)
        synced = filter(informer.has_synced, self._allowed_namespaces())
        return [obj for name in synced for obj in informer.lister.by_index(index, value, namespace=name)]

    @cached_property
    def label_selector(self) -> LabelSelector:
        """The parsed `options.labels`."""
        return LabelSelector.of(self.options.labels)

    @cached_property
    def _fields(self) -> FieldSelector:
        return FieldSelector.of(self.options.fields)


class CachedReader:
    """The reads of one reconcile. They raise `CacheMiss` if only the server knows the answer."""

    def __init__(self, caches: Sequence[Cache], client: Client) -> None:
        self._client = client
        self._caches = caches
        self.seen_secrets = SeenSecrets()
        self._written: dict[GroupVersionKind, set[ObjectKey | None]] = {}
        self._read: set[tuple[str, str, ObjectKey | None]] = set()
        self.may_have_read_anything = False
        """Whether the reconcile has sent a request whose kind is unknown."""

    def note_read(self, kind: tuple[str, str], key: ObjectKey | None = None) -> None:
        """Record that the reconcile has asked a cache or the server for an object; without a key, for a whole kind."""
        self._read.add((kind[0].rpartition("/")[0], kind[1], key if len(self._read) < _NOTED_KEYS else None))

    def has_read(self, group: str, kind: str, key: ObjectKey) -> bool:
        """Whether a read that was passed to `note_read` included this object, even if it did not exist."""
        return self.may_have_read_anything or (group, kind, key) in self._read or (group, kind, None) in self._read

    def invalidate(self, kind: GroupVersionKind, key: ObjectKey | None) -> None:
        """Stop answering for an object that the reconcile writes; without a name, for all objects of the kind."""
        if any(self._with_content(kind)):  # a task may write new objects for months
            self._written.setdefault(kind, set()).add(key if key and key.name else None)

    def get(self, kind: GroupVersionKind, key: ObjectKey, *, for_update: bool = False) -> Object | None:
        """Return the object, or None if it does not exist. `for_update` rules out what a transform has changed."""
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
                        check_key(self._client.resource(kind).info(), key)  # discovery is cached
                        return None
        raise CacheMiss

    def list(self, kind: GroupVersionKind, namespace: str | None, selector: Labels) -> Sequence[Object]:
        """Return all objects of the namespace that match."""
        self.note_read(kind)
        namespace = as_namespace(namespace)
        selector = LabelSelector.of(selector)
        if kind not in self._written:
            for cache in self._with_content(kind):
                if cache.is_absent():
                    return []
                if cache.has_all(namespace, selector):
                    objects = cache.informer.lister.list(namespace=namespace, selector=selector)
                    self.seen_secrets.add(kind, *objects)
                    return objects
        raise CacheMiss

    def cache(self, kind: GroupVersionKind) -> Cache:
        """Return the first cache of this kind. Raises LookupError if there is none."""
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
