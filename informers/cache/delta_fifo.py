"""`DeltaFIFO`: the queue between reflectors and the cache, with the pending changes of each object.

Reflectors add changes (*deltas*) and one thread removes them. Both sides work in batches, and hold the queue's lock
while they do. The queue has one entry per object key, and each entry holds the deltas of its object in order. So the
queue never holds more keys than the cache and the server have together.

The method `replace` takes a complete list of objects, and atomically queues the deltas that make the cache match that
list. The method first queues a deletion (a *tombstone*) for each object that is missing from the list.
"""

import threading
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from enum import Enum
from itertools import chain
from typing import Protocol

import msgspec

from informers.errors import FIFOClosed, Timeout
from informers.key import ObjectKey
from informers.objects.models import ObjectLike, as_object
from informers.objects.object import Object
from informers.objects.resource_version import is_older
from informers.support.arguments import checked
from workqueue.arguments import not_coroutine
from workqueue.clock import Clock, MonotonicClock


class DeltaType(Enum):
    """The type of a change.

    REPLACED means that the object is part of a new list. SYNC means that a resync repeats the unchanged object.
    """

    ADDED = "Added"
    UPDATED = "Updated"
    DELETED = "Deleted"
    REPLACED = "Replaced"
    SYNC = "Sync"


_DELETED, _REPLACED = DeltaType.DELETED, DeltaType.REPLACED
_CHANGES = (DeltaType.ADDED, DeltaType.UPDATED)
_MOST_DELTAS = 1000  # when a key has more deltas than this, its intermediate changes are dropped


class Tombstone(msgspec.Struct, frozen=True, gc=False):
    """A deletion that the watch missed, like client-go's DeletedFinalStateUnknown.

    The deletion was inferred because the object is missing from a new list. `object` is the last known state, if any.
    """

    key: ObjectKey
    object: Object | None


class Delta(msgspec.Struct, frozen=True, gc=False):
    """One change to one object. `is_merged` is True if earlier changes of the object were dropped from the queue."""

    type: DeltaType
    object: Object | Tombstone
    is_merged: bool = False

    @property
    def key(self) -> ObjectKey:
        return self.object.key


type Deltas = tuple[Delta, ...]
type Transform = Callable[[Object], Object]
type _Entries = dict[ObjectKey, Delta | list[Delta]]


class KnownObjects(Protocol):
    """The part of the store that the queue reads."""

    def get(self, key: ObjectKey) -> Object | None: ...
    def keys(self) -> Iterable[ObjectKey]: ...
    def __contains__(self, key: ObjectKey) -> bool: ...


class DeltaFIFO:
    """A queue of `Deltas` with one entry per object, like client-go's ``cache.DeltaFIFO``. Thread-safe.

    At most about a thousand deltas per key are kept: beyond that, intermediate changes of an object are dropped. After
    `close`, queued entries can still be removed, and writes are still accepted.

    :param known: the store that the consumer of the queue updates. The queue ignores a deletion if the object is
        neither queued nor in this store. `replace` compares the listed objects with this store to find deleted objects.
    :param transform: applied once to every incoming object, but not to tombstones or SYNC deltas. If the transform
        raises, `add`, `update`, `delete` and `extend` propagate the exception and leave the queue unchanged. `replace`
        does not propagate the exception, and keeps the previous state of the affected object.
    :param on_poison: called with the object's key and the exception when the transform raises. If this callback is
        given, the change is skipped and the exception is not propagated.
    :param namespaces: the namespaces, if a separate reflector lists each of them. `replace` must then be called with
        the namespace that was listed, and `has_synced` is False until every namespace has been listed.
    :param clock: measures the timeout of `pop`
    """

    @checked
    def __init__(
        self,
        known: KnownObjects | None = None,
        *,
        transform: Transform | None = None,
        on_poison: Callable[[ObjectKey, BaseException], None] | None = None,
        namespaces: Iterable[str] = (),
        clock: Clock | None = None,
    ) -> None:
        self._known = known
        self._transform = transform
        self._on_poison = on_poison
        self._clock: Clock = clock or MonotonicClock()
        # The lock is re-entrant, because `pop` calls its `process` callback with the lock held, and the callback may
        # add to the queue.
        self._condition = threading.Condition(threading.RLock())
        # Most keys have only one delta, which is stored without a list to save work for the garbage collector.
        self._items: _Entries = {}
        # The keys, oldest first. The `_items` dict has the same order, but repeatedly removing the first key of a dict
        # takes quadratic time, so the order is kept in this deque.
        self._queue: deque[ObjectKey] = deque()
        self._unlisted: set[str] = set(namespaces) or {""}
        self._by_namespace = bool(namespaces)
        # The number of keys that must be popped before all objects of the first `replace` call have been processed.
        self._initial = 0
        # The number of keys that must be popped together, because they include the changes of a relist.
        self._relisted = 0
        self._processing = False
        self._interrupted = False
        self._closed = False
        self.overflows = 0
        """How often one object had over 1000 queued deltas. Each time, the queue tries to drop the outdated deltas."""

    # ---- writing

    def add(self, obj: ObjectLike) -> None:
        """Queue an added object.

        :param obj: the initial state of the object
        """
        self.extend([Delta(DeltaType.ADDED, as_object(obj))])

    def update(self, obj: ObjectLike) -> None:
        """Queue a changed object.

        :param obj: the new state of the object
        """
        self.extend([Delta(DeltaType.UPDATED, as_object(obj))])

    def delete(self, obj: ObjectLike | Tombstone) -> None:
        """Queue the deletion of an object.

        The call is ignored if the object is neither in the queue nor in the store that the queue's consumer updates.

        :param obj: the final state of the object, or a `Tombstone` if the final state is unknown
        """
        self.extend([Delta(DeltaType.DELETED, obj if isinstance(obj, Tombstone) else as_object(obj))])

    def extend(self, changes: Iterable[Delta]) -> None:
        """Queue several changes in one atomic step, in order.

        :param changes: deltas of any objects, oldest first
        """
        if self._transform is None:
            prepared = [*changes]
        else:
            prepared = [change for change in map(self._prepare, changes) if change is not None]
        if not prepared:
            return
        with self._condition:
            if not self._by_namespace and self._unlisted:
                # `has_synced` normally returns False until `replace` has been called. As in client-go, that rule no
                # longer applies once a change has been queued before the first `replace` call.
                self._unlisted.clear()
            self._append_all(prepared)
            self._condition.notify_all()

    def replace(
        self,
        objs: Iterable[ObjectLike],
        resource_version: str = "",
        *,
        namespace: str | None = None,
        keep: Iterable[ObjectKey] = (),
    ) -> None:
        """Queue the changes that make the store match `objs`.

        First, a deletion (a `Tombstone`) is queued for each known object that is missing from `objs`. Then a REPLACED
        delta is queued for each object in `objs`, in order.

        :param objs: the complete list; if a key occurs twice, the last object wins
        :param resource_version: ignored; accepted only because the `Sink` protocol requires it
        :param namespace: replace only the objects of this namespace
        :param keep: keys of objects that exist but could not be decoded; they are neither deleted nor changed
        """
        kept = set(keep)
        objects: Iterable[Object] = map(as_object, objs)
        if self._transform is not None:
            objects = self._transform_list(objects, kept)
        listed: _Entries = {obj.key: Delta(_REPLACED, obj) for obj in objects}
        with self._condition:
            tombstones = self._missing(listed, kept, namespace)
            self._append_all([Delta(_DELETED, tombstone) for tombstone in tombstones])
            if self._items:
                self._append_all(listed.values())  # type: ignore[arg-type]  # the values are single deltas, not lists
            else:  # the queue is empty, so use `listed` itself; copying a large list would double the memory
                self._items = listed
                self._queue.extend(listed)
            if covered := {source for source in self._unlisted if namespace in (None, source)}:
                self._unlisted -= covered
                initial = listed.keys() | {tombstone.key for tombstone in tombstones} if tombstones else listed.keys()
                behind = next((index for index, key in enumerate(reversed(self._queue)) if key in initial), None)
                if behind is not None:
                    self._initial = max(self._initial, len(self._queue) - behind)
            else:
                self._relisted = len(self._queue)
            self._condition.notify_all()

    def resync(self) -> None:
        """Queue a SYNC delta for every object that is in the consumer's store and has no pending changes."""
        if self._known is None:
            return
        with self._condition:
            for key in self._known.keys():  # noqa: SIM118 - a store, not a dict
                obj = self._known.get(key)
                if obj is not None and key not in self._items:
                    self._append(key, Delta(DeltaType.SYNC, obj))
            self._condition.notify_all()

    def close(self) -> None:
        """Close the queue. `pop` raises `FIFOClosed` as soon as the queue is empty."""
        with self._condition:
            self._closed = True
            self._condition.notify_all()

    def interrupt(self) -> None:
        """Make a waiting `pop` raise `Timeout` now.

        If no `pop` is waiting, the next `pop` that finds the queue empty raises `Timeout` instead of waiting.
        """
        with self._condition:
            self._interrupted = True
            self._condition.notify_all()

    # ---- reading

    def pop(self, process: Callable[[Deltas, bool], object], timeout: float | None = None) -> Deltas:
        """Wait for the oldest entry (the deltas of one object), process it with the queue's lock held, and return it.

        :param process: called as ``process(deltas, is_initial)``. `is_initial` is True until the objects of the first
            list (see `replace`) have all been processed. The function may add to the queue. If it raises, the exception
            is propagated and the deltas are lost.
        :param timeout: seconds to wait in total; None for no limit
        :raises FIFOClosed: the queue is closed and empty
        :raises Timeout: no entry arrived in time
        :raises RuntimeError: `pop` was called from inside `process`
        """
        result: list[Deltas] = []

        def process_first(batch: Sequence[Deltas], is_initial: bool) -> None:
            result.append(batch[0])
            not_coroutine(process(batch[0], is_initial), "process")

        with self._condition:
            self._wait(timeout)
            self._process(process_first, 1)
        return result[0]

    def pop_batch(
        self, process: Callable[[Sequence[Deltas], bool], object], limit: int = 1000, timeout: float | None = None
    ) -> int:
        """Like `pop`, but pass up to `limit` entries to one call of `process`. Return the number of entries.

        An entry holds the deltas of one object. The call waits only until one entry is available. A batch never mixes
        the objects of the first list (see `replace`) with the entries that follow that list.

        A relist is the exception to both limits. All its changes are in one batch, together with the entries before
        them, so that the consumer can apply the relist in one step, as client-go does since Kubernetes 1.36.

        :param process: called as ``process(entries, is_initial)``
        :param limit: the maximum number of entries
        :param timeout: seconds to wait in total; None for no limit
        """
        with self._condition:
            self._wait(timeout)
            # `is_initial` tells `process` that the batch consists of objects from the first `replace` call. So end the
            # batch at the last of those objects, and leave the later changes for the next batch.
            return self._process(process, max(self._relisted, min(limit, self._initial or limit)))

    def has_synced(self) -> bool:
        """Return whether all objects that the first `replace` call queued have been popped and processed."""
        with self._condition:
            return not self._unlisted and not self._initial

    def outcome(self, namespace: str | None = None) -> list[Object]:
        """Return the objects that the store will contain once all queued changes have been processed.

        :param namespace: return only the objects of this namespace
        """
        with self._condition:
            known = self._known
            objects = {} if known is None else {key: known.get(key) for key in known.keys()}  # noqa: SIM118 - a store
            for key, queued in self._items.items():
                last = queued[-1] if isinstance(queued, list) else queued
                objects[key] = last.object if last.type is not _DELETED and isinstance(last.object, Object) else None
        return [obj for key, obj in objects.items() if obj is not None and namespace in (None, key.namespace)]

    def __len__(self) -> int:
        with self._condition:
            return len(self._items)

    # ---- internal

    def _process(self, process: Callable[[Sequence[Deltas], bool], object], limit: int) -> int:
        is_initial, batch = not self.has_synced(), self._take(limit)
        self._relisted = max(0, self._relisted - len(batch))
        self._processing = True
        try:
            not_coroutine(process(batch, is_initial), "process")
        finally:
            self._processing = False
            self._initial = max(0, self._initial - len(batch))
        return len(batch)

    def _transform_list(self, objs: Iterable[Object], kept: set[ObjectKey]) -> list[Object]:
        listed = []
        for obj in objs:
            try:
                listed.append(self._transform_object(obj))
            except BaseException as error:  # the transform is user code; one bad item must not stop a list
                if self._on_poison is None and not isinstance(error, Exception):
                    raise
                kept.add(obj.key)
                if self._on_poison is not None:
                    self._on_poison(obj.key, error)
        return listed

    def _transform_object(self, obj: Object) -> Object:
        if self._transform is None:
            return obj
        result = self._transform(obj)
        if not isinstance(result, Object):
            raise TypeError(f"the transform must return an informers.Object, not {type(result).__name__}")
        if result.key != obj.key:
            raise ValueError(f"the transform changed the key from {obj.key} to {result.key}")
        return result

    def _prepare(self, change: Delta) -> Delta | None:
        if change.type is DeltaType.SYNC or isinstance(change.object, Tombstone):
            return change
        try:
            return Delta(change.type, self._transform_object(change.object))
        except BaseException as error:
            if self._on_poison is None:
                raise
            self._on_poison(change.object.key, error)
            return None

    def _append_all(self, changes: Iterable[Delta]) -> None:
        items, enqueue = self._items, self._queue.append
        for delta in changes:
            key = delta.object.key
            if key in items or delta.type is _DELETED:
                self._append(key, delta)
            else:
                items[key] = delta
                enqueue(key)

    def _append(self, key: ObjectKey, delta: Delta) -> None:
        queued = self._items.get(key)
        if queued is None:
            if delta.type is not _DELETED or (self._known is not None and key in self._known):
                self._items[key] = delta
                self._queue.append(key)
            return
        if not isinstance(queued, list):
            queued = self._items[key] = [queued]
        if delta.type is not _DELETED or queued[-1].type is not _DELETED:
            queued.append(delta)
        elif isinstance(queued[-1].object, Tombstone):
            # This deletion directly follows a queued tombstone, which is a deletion that was inferred from a list. Keep
            # only the new deletion, because the tombstone might lack the object's final state.
            queued[-1] = delta
        if len(queued) > _MOST_DELTAS:
            self.overflows += 1
            _shorten(queued)

    def _missing(self, listed: _Entries, kept: set[ObjectKey], namespace: str | None) -> list[Tombstone]:
        known = self._known.keys() if self._known is not None else ()
        found = []
        for key in dict.fromkeys(chain(self._items, known)):
            if key in listed or key in kept or (namespace is not None and key.namespace != namespace):
                continue
            found.append(Tombstone(key, self._last_state(key)))
        return found

    def _last_state(self, key: ObjectKey) -> Object | None:
        queued = self._items.get(key)
        if queued is not None:
            newest = (queued[-1] if isinstance(queued, list) else queued).object
            return newest.object if isinstance(newest, Tombstone) else newest
        return self._known.get(key) if self._known is not None else None

    def _wait(self, timeout: float | None) -> None:
        # `_processing` is True while `pop` runs its `process` callback. `pop` holds the lock during the callback, which
        # keeps other threads out. So if `_processing` is True here, the callback itself has called `pop`.
        if self._processing:
            raise RuntimeError("process must not pop from its own queue")
        deadline = None if timeout is None else self._clock.now() + timeout
        while not self._queue:
            if self._closed:
                raise FIFOClosed("the queue is closed")
            left = None if deadline is None else deadline - self._clock.now()
            if self._interrupted or (left is not None and left <= 0):
                self._interrupted = False
                raise Timeout("timed out waiting for the queue")
            self._clock.wait(self._condition, left)

    def _take(self, limit: int) -> list[Deltas]:
        items, queue = self._items, self._queue
        taken = [items.pop(queue.popleft()) for _ in range(min(limit, len(queue)))]
        if not items:
            items.clear()  # a dict that once held a large list of objects keeps its memory until `clear` is called
        return [(queued,) if isinstance(queued, Delta) else tuple(queued) for queued in taken]


def _shorten(deltas: list[Delta]) -> None:
    """Shorten an overlong list of deltas for one key by dropping the changes that the last delta supersedes.

    For example, [add, update, delete] of one object becomes [delete]. The list may begin with the deletion of an
    earlier object that had the same key, as in [delete, add, update, delete]. Shortening that list leaves two deletions
    in a row. The second deletion is redundant, so it is dropped too.
    """
    last = deltas[-1]
    if not isinstance(last.object, Object) or not last.object.uid or last.type not in (*_CHANGES, _DELETED):
        return
    before = len(deltas)
    while len(deltas) > 1 and _supersedes(last.object, deltas[-2]):
        del deltas[-2]
        deltas[-1] = Delta(last.type, last.object, is_merged=True)
    if last.type is _DELETED and 1 < len(deltas) < before and deltas[-2].type is _DELETED:
        del deltas[-1]


def _supersedes(obj: Object, delta: Delta) -> bool:
    before = delta.object
    return (
        delta.type in _CHANGES
        and isinstance(before, Object)
        and before.uid == obj.uid
        and not is_older(obj.resource_version, before.resource_version)
    )
