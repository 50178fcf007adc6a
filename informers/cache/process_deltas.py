"""`apply_deltas`: turns deltas into changes of the cache and events for handlers. No I/O.

If an object was deleted and re-created without the watch noticing, handlers get two events: a delete and an add. Deltas
that are older than the cached object are dropped. After a relist, unchanged objects cause no event.
"""

from collections.abc import Callable, Iterable

from informers.cache.delta_fifo import Delta, Deltas, DeltaType, Tombstone
from informers.cache.event import Event, EventType, Reason
from informers.key import ObjectKey
from informers.objects.object import Object
from informers.objects.resource_version import is_older


def apply_deltas(
    deltas: Iterable[Delta], cached: Object | None, *, is_initial: bool, events: list[Event]
) -> tuple[Object | None, int]:
    """Apply the deltas of one key to its cached object, and append the resulting events to `events`.

    Returns the object to cache (None if it was deleted), and the number of deltas that were dropped because they were
    not newer than the cached object ("time travel").

    `is_initial` is True while the informer's first list is being processed. An object from that list produces an event
    with `Reason.INITIAL`. A change that came from the watch never gets that reason, even if `is_initial` is True.
    """
    dropped, events_before = 0, len(events)
    for delta in deltas:
        kind, obj = delta.type, delta.object
        if kind is DeltaType.DELETED or isinstance(obj, Tombstone):
            if cached is not None and _deletes(obj, cached):
                events.append(_delete_event(obj, cached))
                cached = None
            elif cached is not None:
                dropped += 1
        elif kind is DeltaType.SYNC:
            if cached is not None:
                events.append(Event(EventType.UPDATE, cached, cached, Reason.RESYNC))
        elif cached is None:
            reason = Reason.RELIST if kind is DeltaType.REPLACED else Reason.WATCH
            if is_initial and reason is Reason.RELIST and len(events) == events_before:
                reason = Reason.INITIAL
            events.append(Event(EventType.ADD, None, obj, reason))
            cached = obj
        elif kind is DeltaType.REPLACED:
            if not _same_version(obj, cached):
                cached = _apply_change(obj, cached, Reason.RELIST, events)
        elif _is_changed(obj, cached):
            cached = _apply_change(obj, cached, Reason.MERGED if delta.is_merged else Reason.WATCH, events)
        else:
            dropped += 1
    return cached, dropped


def apply_batch(
    batch: Iterable[Deltas], get: Callable[[ObjectKey], Object | None], *, is_initial: bool, events: list[Event]
) -> tuple[list[tuple[ObjectKey, Object | None]], int]:
    """Run `apply_deltas` for many keys. Return the changes to the cache and the number of dropped deltas.

    `get` returns the cached object of a key.
    """
    changes: list[tuple[ObjectKey, Object | None]] = []
    dropped = 0
    for deltas in batch:
        key = deltas[0].object.key
        cached = get(key)
        held, lost = apply_deltas(deltas, cached, is_initial=is_initial, events=events)
        dropped += lost
        if held is not cached:
            changes.append((key, held))
    return changes, dropped


def _apply_change(obj: Object, cached: Object, reason: Reason, events: list[Event]) -> Object:
    if _same_uid(obj, cached):
        events.append(Event(EventType.UPDATE, cached, obj, reason))
    else:
        events.append(Event(EventType.DELETE, cached, None, reason, True, cached))
        events.append(Event(EventType.ADD, None, obj, reason))
    return obj


def _delete_event(obj: Object | Tombstone, cached: Object) -> Event:
    if isinstance(obj, Tombstone):
        return Event(EventType.DELETE, cached, None, Reason.RELIST, True, cached)
    if not _same_uid(obj, cached):
        return Event(EventType.DELETE, cached, None, Reason.WATCH, True, cached)
    return Event(EventType.DELETE, obj, None, Reason.WATCH, False, cached)


def _deletes(obj: Object | Tombstone, cached: Object) -> bool:
    # A deletion with the same version as the cached object is valid, because old API servers send a DELETED event with
    # the object's last resourceVersion instead of a new one.
    return isinstance(obj, Tombstone) or not is_older(obj.resource_version, cached.resource_version)


def _is_changed(obj: Object, cached: Object) -> bool:
    if is_older(obj.resource_version, cached.resource_version):
        return False
    return not _same_version(obj, cached)


def _same_uid(a: Object, b: Object) -> bool:
    return a.uid == b.uid or not a.uid or not b.uid


def _same_version(a: Object, b: Object) -> bool:
    return _same_uid(a, b) and a.resource_version == b.resource_version and bool(a.resource_version)
