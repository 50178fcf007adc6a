"""The caches of one controller: when it can start, and which reads they can answer.

A cache answers only what it knows. That it lacks an object proves nothing if it has not synced, has a selector, covers
other namespaces, or could not read some object. `CachedReader` asks the server then.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from informers import LabelSelector, NotFoundError, Object, ObjectKey, SharedInformer
from informers.cache.failure import FailureKind
from pysedna.controller.reconcile.watches import CacheOptions

if TYPE_CHECKING:
    from informers import Resource

Kind = tuple[str, str]


@dataclass(frozen=True, slots=True)
class Cache:
    """An informer, with the options that a controller declared for it."""

    kind: Kind
    options: CacheOptions
    informer: SharedInformer

    def is_absent(self) -> bool:
        """Whether the kind is optional, and the server does not serve it."""
        if not self.options.optional:
            return False
        return all(source.failure == FailureKind.NOT_FOUND.value for source in self.informer.status().sources)

    def is_ready(self) -> bool:
        """Whether the controller can start: the cache has synced, in one namespace at least, or there is no kind."""
        scopes = self.informer.namespaces or (None,)
        return any(self.informer.has_synced(namespace) for namespace in scopes) or self.is_absent()

    def holds_back(self, key: ObjectKey) -> bool:
        """Whether `key` has to wait for this cache: for its own namespace if that is cached, or else for all."""
        informer = self.informer
        return not (informer.has_synced() or informer.has_synced(key.namespace) or self.options.optional)

    def has_all(self, namespace: str | None, selector: LabelSelector | None = None) -> bool:
        """Whether the cache has every object of `namespace` that matches `selector`. None means any, for both."""
        informer, labels = self.informer, self.options.labels
        if self.options.fields or not informer.has_synced(namespace) or (namespace is None and informer.namespaces):
            return False
        if labels:
            required = set(LabelSelector.parse(str(labels)).requirements)
            if selector is None or not required.issubset(selector.requirements):
                return False
        return not informer.status().unreadable


class CachedReader:
    """The reads of one reconcile. Those of a cache raise `CacheMiss` if only the server knows the answer."""

    def __init__(self, caches: Sequence[Cache]) -> None:
        self._caches = caches
        self._written: dict[Kind, set[ObjectKey | None]] = {}

    def invalidate(self, kind: Kind, key: ObjectKey | None) -> None:
        """Stop answering for an object that the reconcile writes; without a name, for all objects of the kind."""
        self._written.setdefault(kind, set()).add(key if key and key.name else None)

    def get(self, kind: Kind, key: ObjectKey, *, for_update: bool = False) -> Object | None:
        """Return the object, or None if it does not exist. `for_update` rules out what a transform has changed."""
        if self._written.get(kind, set()).isdisjoint((key, None)):
            for cache in self._with_content(kind):
                informer = cache.informer
                if cache.is_absent():
                    return None
                if informer.has_synced(key.namespace) and not (for_update and informer.transform):
                    obj = informer.lister.get(key)
                    if obj is not None or cache.has_all(key.namespace):
                        return obj
        raise CacheMiss

    def list(self, kind: Kind, namespace: str | None, selector: LabelSelector | None) -> Sequence[Object]:
        """Return all objects of the namespace that match."""
        if kind not in self._written:
            for cache in self._with_content(kind):
                if cache.is_absent():
                    return []
                if cache.has_all(namespace, selector):
                    return cache.informer.lister.list(namespace=namespace, selector=selector)
        raise CacheMiss

    def informer(self, kind: Kind) -> SharedInformer:
        """Return the first informer of this kind. Raises LookupError if there is none."""
        for cache in self._caches:
            if cache.kind == kind:
                return cache.informer
        raise LookupError(f"the controller does not watch {' '.join(kind)}: add it to owns or watches")

    def _with_content(self, kind: Kind) -> Iterator[Cache]:
        return (cache for cache in self._caches if cache.kind == kind and not cache.options.metadata_only)


class CacheMiss(Exception):
    """No cache can answer a read."""


def get_live(resource: Resource, key: ObjectKey) -> Object | None:
    """Read an object from the server; None if it does not exist."""
    try:
        return resource.get(key)
    except NotFoundError:
        return None
