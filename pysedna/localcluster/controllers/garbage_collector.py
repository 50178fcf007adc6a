"""The garbage collector: deletes objects whose owners are gone, for all kinds.

`ownership_rules` decides, `metadata_caches` holds the metadata of all objects. The caches only tell which objects to
look at. They may be behind, so each object and its owners are read from the server before anything is deleted.
"""

from __future__ import annotations

import logging
import threading
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from cachetools import LRUCache

from informers import Event, Object, ObjectKey, OwnerReference
from informers.errors import ConflictError, InformersError, InvalidError, KindNotFoundError, NotFoundError
from informers.kinds import CRD
from pysedna.controller import Manager
from pysedna.localcluster.controllers import ownership_rules as rules
from pysedna.localcluster.controllers.metadata_caches import Discovery, Kind, KindCaches
from workqueue import ShutDown, WorkQueue

if TYPE_CHECKING:
    from informers import Client

_log = logging.getLogger(__name__)
_WORKERS = 4
_UNCACHED_OWNER_PERIOD = 1.0


@dataclass(frozen=True, slots=True)
class Item:
    """An object to process, either as an owner (`as_owner`) or as a dependent."""

    kind: Kind
    key: ObjectKey
    uid: str
    as_owner: bool


def setup_garbage_collector(manager: Manager) -> None:
    """Add the garbage collector to a manager."""
    manager.add(GarbageCollector(manager.client))


class GarbageCollector:
    """Watches every kind and deletes objects whose owners are all gone. `run` may be called once."""

    name = "garbage-collector"

    def __init__(self, client: Client) -> None:
        self._client = client
        self._caches = KindCaches(client, self._observe)
        self._discovery = Discovery(self._caches)
        self._queue: WorkQueue[Item] = WorkQueue("garbage-collector")
        # Owners that the server does not have, by uid and the namespace of the lookup. A uid is never used again.
        self._absent: LRUCache[tuple[str, str], bool] = LRUCache(4096)
        self._absent_lock = threading.Lock()

    def run(self, stop: threading.Event) -> None:
        """Collect garbage until `stop` is set."""
        threads: list[threading.Thread] = []
        try:
            self._wait_for_sync(stop)
            targets = {"gc-discovery": self._discovery.run}
            targets |= {f"gc-worker-{number}": self._work for number in range(_WORKERS)}
            for name, target in targets.items():
                threads.append(threading.Thread(target=target, args=(stop,), name=name, daemon=True))
                threads[-1].start()
            stop.wait()
        finally:
            self._queue.shut_down()
            self._caches.stop(1.0)
            for thread in threads:
                thread.join(5.0)

    def _wait_for_sync(self, stop: threading.Event) -> None:
        # Owners and dependents are in different caches: until all have synced, most owners would seem to be gone.
        # The cache of a kind that is removed meanwhile never syncs, so discovery is repeated every second.
        while not stop.is_set():
            try:
                self._caches.refresh()
            except InformersError as error:
                _log.warning("the garbage collector cannot start yet: discovery failed, retrying in 1 s: %s", error)
                stop.wait(1.0)
                continue
            if self._synced_within_a_second(stop):
                return

    def _synced_within_a_second(self, stop: threading.Event) -> bool:
        for _ in range(100):
            if self._caches.has_synced():
                return True
            stop.wait(0.01)
        return False

    # Events of the caches

    def _observe(self, kind: Kind, event: Event) -> None:
        obj = event.object
        if kind == CRD:
            self._caches.observe_definition(event)
            self._discovery.request()
        if event.new is None:
            if not event.final_state_unknown:
                with self._absent_lock:
                    self._absent[obj.uid, obj.namespace] = True
            for other, dependent in self._caches.dependents(obj.uid):
                self._enqueue_dependent(other, dependent)
            self._enqueue_waiting_owners(obj)
            return
        if rules.needs_collector(obj):
            self._queue.add(Item(kind, obj.key, obj.uid, as_owner=True))
        if event.old is not None and event.old.owner_references != obj.owner_references:
            self._enqueue_waiting_owners(event.old)
        if self._may_be_garbage(obj):
            self._enqueue_dependent(kind, obj)

    def _enqueue_dependent(self, kind: Kind, obj: Object) -> None:
        self._queue.add(Item(kind, obj.key, obj.uid, as_owner=False))

    def _enqueue_waiting_owners(self, dependent: Object) -> None:
        """Enqueue the owners whose deletion may have waited for this dependent."""
        for reference in dependent.owner_references:
            found = self._caches.by_uid(reference.uid)
            if found is not None and rules.needs_collector(found[1]):
                kind, owner = found
                self._queue.add(Item(kind, owner.key, owner.uid, as_owner=True))

    def _may_be_garbage(self, obj: Object) -> bool:
        """Whether an owner is not in the caches or waits for its dependents."""
        owners = [self._cached_owner(obj, reference) for reference in obj.owner_references]
        return any(owner is None or rules.is_deleted_in_foreground(owner) for owner in owners)

    def _cached_owner(self, dependent: Object, reference: OwnerReference) -> Object | None:
        """The owner from the caches. An object in another namespace does not count: references cannot name it."""
        found = self._caches.by_uid(reference.uid)
        return found[1] if found is not None and found[1].namespace in ("", dependent.namespace) else None

    # Workers

    def _work(self, stop: threading.Event) -> None:
        while True:
            try:
                item = self._queue.get()
            except ShutDown:
                return
            try:
                if not stop.is_set():
                    self._process(item)
            finally:
                self._queue.done(item)

    def _process(self, item: Item) -> None:
        try:
            if item.as_owner:
                self._process_owner(item)
            else:
                self._process_dependent(item)
        except InformersError as error:
            if item.kind not in self._caches:  # the kind was deleted, or the cache of another version took over
                self._queue.forget(item)
                return
            level = logging.DEBUG if isinstance(error, ConflictError) else logging.WARNING
            _log.log(level, "garbage collection of %s %s failed, will be retried: %s", item.kind[1], item.key, error)
            self._queue.add_rate_limited(item)
        except Exception:  # noqa: BLE001 - a failure with one object must not stop the collector
            _log.exception("garbage collection of %s %s failed, will be retried", item.kind[1], item.key)
            self._queue.add_rate_limited(item)
        else:
            self._queue.forget(item)

    def _process_dependent(self, item: Item) -> None:
        cached = self._caches.by_uid(item.uid)
        if cached is not None and not self._may_be_garbage(cached[1]):
            return  # its owners have arrived in the caches since it was enqueued
        live = self._live(item)
        if live is None:
            return
        owners = {reference.uid: self._owner(live, reference) for reference in live.owner_references}
        if all(owner is rules.Owner.SOLID for owner in owners.values()):
            if any(self._deletion_may_be_missed(live, reference) for reference in live.owner_references):
                self._queue.add_after(item, _UNCACHED_OWNER_PERIOD)
            return
        dependents = [obj for _, obj in self._caches.dependents(live.uid)]
        verdict = rules.judge(live, owners, dependents)
        if isinstance(verdict, tuple):
            unblock, verdict = verdict
            self._rewrite_references(item.kind, live, unblocked=unblock.uids)
            live = self._live(item) or live
        if isinstance(verdict, rules.Release):
            self._rewrite_references(item.kind, live, dropped=verdict.uids)
        elif isinstance(verdict, rules.Delete):
            self._delete(item, live, verdict.propagation)

    def _process_owner(self, item: Item) -> None:
        live = self._live(item)
        if live is None:
            return
        dependents = self._caches.dependents(live.uid)
        step = rules.owner_step(live, [obj for _, obj in dependents])
        kinds = {obj.uid: kind for kind, obj in dependents}
        for dependent in step.examine:
            self._enqueue_dependent(kinds[dependent.uid], dependent)
        for dependent in step.release:
            kind = kinds[dependent.uid]
            latest = self._live(Item(kind, dependent.key, dependent.uid, as_owner=False))
            if latest is not None:
                self._rewrite_references(kind, latest, dropped=(live.uid,))
        if step.done:
            finalizers = [name for name in live.finalizers if name != step.done]
            metadata = {"resourceVersion": live.resource_version, "uid": live.uid, "finalizers": finalizers}
            self._client.resource(item.kind).patch(live.key, {"metadata": metadata})
        elif step.release:
            # The caches show a moment later whether there are further dependents.
            self._queue.add_after(item, 0.05)

    def _deletion_may_be_missed(self, dependent: Object, reference: OwnerReference) -> bool:
        """Whether the caches lack this existing owner. If it is deleted before they have it, no event tells so."""
        resolvable = dependent.namespace or not self._caches.is_namespaced((reference.api_version, reference.kind))
        return bool(resolvable) and self._cached_owner(dependent, reference) is None

    def _owner(self, dependent: Object, reference: OwnerReference) -> rules.Owner:
        """The state of an owner, from the caches if they have it, else from the server."""
        cached = self._cached_owner(dependent, reference)
        if cached is not None:
            return rules.Owner.WAITING if rules.is_deleted_in_foreground(cached) else rules.Owner.SOLID
        with self._absent_lock:
            if any((reference.uid, namespace) in self._absent for namespace in (dependent.namespace, "")):
                return rules.Owner.ABSENT
        kind = (reference.api_version, reference.kind)
        namespaced = self._caches.is_namespaced(kind)
        if namespaced is None and self._caches.is_deleted(kind):
            return rules.Owner.ABSENT
        if namespaced is None:
            raise KindNotFoundError(f"owner {reference.name}: the server does not serve {kind[1]} in {kind[0]}")
        if namespaced and not dependent.namespace:
            return rules.Owner.SOLID  # a cluster-scoped object cannot have a namespaced owner: leave it alone
        key = ObjectKey(dependent.namespace if namespaced else "", reference.name)
        try:
            live = self._client.resource(kind).get(key)
        except NotFoundError:
            live = None
        if live is None or live.uid != reference.uid:
            with self._absent_lock:
                self._absent[reference.uid, dependent.namespace] = True
            return rules.Owner.ABSENT
        return rules.Owner.WAITING if rules.is_deleted_in_foreground(live) else rules.Owner.SOLID

    def _live(self, item: Item) -> Object | None:
        try:
            live = self._client.resource(item.kind).get(item.key)
        except NotFoundError:
            return None
        return live if live.uid == item.uid else None

    def _delete(self, item: Item, live: Object, propagation: rules.Propagation) -> None:
        try:
            self._client.resource(item.kind).delete(
                item.key, uid=live.uid, resource_version=live.resource_version, propagation=propagation
            )
        except NotFoundError:
            _log.debug("%s %s was already deleted", item.kind[1], item.key)

    def _rewrite_references(
        self, kind: Kind, live: Object, *, dropped: tuple[str, ...] = (), unblocked: tuple[str, ...] = ()
    ) -> None:
        references: list[Mapping[str, Any]] = live.to_dict()["metadata"].get("ownerReferences") or []
        kept = [
            {**one, "blockOwnerDeletion": False} if one["uid"] in unblocked else one
            for one in references
            if one["uid"] not in dropped
        ]
        metadata = {"resourceVersion": live.resource_version, "uid": live.uid, "ownerReferences": kept}
        try:
            self._client.resource(kind).patch(live.key, {"metadata": metadata})
        except (NotFoundError, InvalidError) as error:
            _log.debug("updating the owner references of %s %s failed: %s", kind[1], live.key, error)
