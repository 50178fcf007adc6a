"""Moves the children of an object to the caches of its shard, by giving them the shard labels of their owner.

The shards do not talk to each other, and either may be down during a move, so both do it. The new shard fetches the
children before it reconciles the object. The old one sends on those that it still sees, such as a child that its last
reconcile created too late for the new one to find it.

Each patch names a version of the child that was read before the owner was read from the server. So a shard with a stale
cache cannot take a child back: it either sees that the owner has left, or gets a conflict.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress

from informers import Client, ConflictError, Event, NotFoundError, Object, ObjectKey, Reason, Timeout
from pysedna.controller.operator import manifests
from pysedna.controller.operator.children import relabel
from pysedna.controller.reconcile.caches import Cache, get_live, list_metadata
from pysedna.controller.reconcile.context import Context
from pysedna.controller.reconcile.controller import Controller
from pysedna.controller.reconcile.shard import Shard
from pysedna.controller.reconcile.watches import Owns

_CACHE_SECONDS = 1.0  # how long a worker waits for a cache to show a child
_BY_OWNER_KEY = "owner-key"  # the name of an index

_Child = tuple[Cache, Object]


class Handover:
    """The moves of one reconciler's objects into and out of `shard`. Thread-safe.

    The caches of `controller` are that of the owners, then one for each of `owns`. `client` has no deadline.
    """

    def __init__(self, shard: Shard, controller: Controller, owns: Sequence[Owns], client: Client) -> None:
        self._shard = shard
        self._controller = controller
        self._client = client
        self._owners = controller.caches[0]
        self._children = list(zip(owns, controller.caches[1:], strict=False))
        self._complete: set[str] = set()  # the uids of the cached owners whose children are all cached
        self._survey_lock = threading.Lock()
        self._surveyed = False
        for _, cache in self._children:
            cache.informer.add_index(_BY_OWNER_KEY, lambda child: [*map(str, manifests.owner_keys(child))])

    def observe_owner(self, event: Event) -> None:
        """Note that an owner has left the shard, or may have been away while the watch was down."""
        old, new = event.old, event.new
        if old is None:
            return
        if new is None or (event.reason is Reason.RELIST and old.resource_version != new.resource_version):
            self._complete.discard(old.uid)
        if new is None:
            self._controller.enqueue(old.key)  # even if a predicate drops the event

    def observe_child(self, event: Event) -> None:
        """Queue the owner of a cached child if it is not in the shard; the controller drops such keys."""
        for key in manifests.owner_keys(event.new) if event.new is not None else ():
            if self._owners.covers(key) and key not in self._owners.informer.lister:
                self._controller.enqueue(key)

    def fetch(self, owner: Object, context: Context) -> bool:
        """Bring the children of `owner` into the caches. Return False if that has to be tried again."""
        self._survey(context)
        # A child that is missed when its owner is finalized stays for good.
        if owner.uid in self._complete and owner.deletion_timestamp is None:
            return True
        children = [*self._list_children(owner, context.client)]
        try:
            if not all(self._shard.has(child) for _, child in children):
                live = get_live(context.client.resource(self._owners.kind), owner.key)
                if live is None or live.uid != owner.uid or not self._shard.has(live):
                    return False
                children = self._move(children, live, context.client)
            for cache, child in children:
                cache.informer.wait_for(child, _CACHE_SECONDS)
        except (ConflictError, Timeout):  # a conflict is normal: the old shard relabels them too
            return False
        self._mark_complete([owner])
        return True

    def send_on(self, key: ObjectKey, context: Context) -> bool:
        """Give the cached children of `key` to their owner's shard. Return False if that has to be tried again."""
        children = [(cache, child) for _, cache in self._children for child in cache.by_index(_BY_OWNER_KEY, str(key))]
        owner = get_live(context.client.resource(self._owners.kind), key) if children else None
        if owner is not None and not self._shard.has(owner):
            ours = [(cache, child) for cache, child in children if self._belongs(child, owner)]
            try:
                self._move(ours, owner, context.client)
            except ConflictError:
                return False
            context.log.info("no longer matches the selector %s, its children follow it", self._shard.selector)
        return True

    def _survey(self, context: Context) -> None:
        """Find the owners that need no `fetch`, with one list per kind instead of one per owner. Does so only once."""
        with self._survey_lock:
            if self._surveyed:
                return
            if all(cache.informer.has_synced() or cache.is_absent() for cache in self._controller.caches):
                owners = {owner.uid: owner for owner in self._owners.informer.lister.list()}
                for owns, cache in self._children:
                    # Not the client of the reconcile: the list might outlast the timeout of each one.
                    for child in self._list(self._client, owns, cache):
                        if context.stop.is_set():
                            context.check()
                        if child.key not in cache.informer.lister:
                            for uid in manifests.owner_uids(child):
                                owners.pop(uid, None)
                self._mark_complete(owners.values())
            self._surveyed = True

    def _mark_complete(self, owners: Iterable[Object]) -> None:
        for owner in owners:
            self._complete.add(owner.uid)
            cached = self._owners.informer.lister.get(owner.key)
            if cached is None or cached.resource_version != owner.resource_version:  # it may have been away meanwhile
                self._complete.discard(owner.uid)

    def _list_children(self, owner: Object, client: Client) -> Iterator[_Child]:
        # Only an owner with our finalizer can have children outside its namespace.
        anywhere = not owner.namespace or manifests.finalizer_of(self._controller.name) in owner.finalizers
        for owns, cache in self._children:
            label = f"{manifests.OWNER_UID}={owner.uid}"
            for child in self._list(client, owns, cache, label, None if anywhere else owner.namespace):
                if self._belongs(child, owner):
                    yield cache, child

    def _list(
        self, client: Client, owns: Owns, cache: Cache, label: str = "", namespace: str | None = None
    ) -> Iterator[Object]:
        """Yield the children that `cache` would have if there were no shards."""
        labels = [f"{manifests.CONTROLLER}={self._controller.name}", str(owns.labels or ""), label]
        return list_metadata(client, cache, ",".join(filter(None, labels)), namespace=namespace)

    def _belongs(self, child: Object, owner: Object) -> bool:
        return owner.uid in manifests.owner_uids(child) and not manifests.is_copy(child, self._controller.name)

    def _move(self, children: Iterable[_Child], owner: Object, client: Client) -> list[_Child]:
        """Give the children the shard labels of `owner`, and return those that still exist. Raises ConflictError."""
        moved = []
        for cache, child in children:
            with suppress(NotFoundError):
                labels = self._shard.label_patch(child, owner)
                moved.append((cache, relabel(client.resource(cache.kind), child, labels)))
        return moved
