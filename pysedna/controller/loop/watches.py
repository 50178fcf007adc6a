"""Maps the events of informers to the keys that a controller queues, and to their priority. Pure functions.

Work that arrives in bulk gets a lower priority, so that a restart, a relist or a Secret that thousands of objects name
does not delay the object that has just changed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from typing import Any, cast

from informers import Event, EventType, FieldSelector, Kind, LabelSelector, Object, ObjectKey, Reason, kind_of
from informers.objects import Fields, Labels, Namespaces, as_key, as_namespaces
from informers.support import checked, expect
from pysedna.controller.loop.predicates import Predicate
from pysedna.controller.loop.references import NamedBy
from workqueue.arguments import not_coroutine

ALL_NAMESPACES = ""  # as metav1.NamespaceAll
LOW_PRIORITY = -100
_BULK_PRIORITY = -50  # after single changes, but before the objects that have probably not changed
_FEW_KEYS = 10  # an event that maps to more keys is bulk work
Map = Callable[[Object], Iterable[ObjectKey]]  # not KeyLike: a single string would be an iterable of those


@checked
@dataclass(frozen=True, kw_only=True)
class CacheOptions:
    """Which objects of a kind a controller caches, and how much of each, like controller-runtime's ``cache.ByObject``.

    `Watch` and `Owns` take the same keywords. Controllers that give the same options share a cache.

    :param labels: a selector such as ``"app=web"``, or as a spec has it; an object that stops matching leaves the cache
    :param fields: a selector such as ``"spec.nodeName=edge-1"``; the server supports only a few fields per kind
    :param namespaces: replaces those of the manager; `ALL_NAMESPACES` for all
    :param metadata_only: fetch and cache the objects without spec, data and status
    :param managed_fields: keep metadata.managedFields, even if the client drops them
    :param transform: applied to each object before it is cached; must be fast and keep the key
    :param optional: run while the server does not serve the kind, and reconcile everything again when it appears
    """

    labels: Labels = None
    fields: Fields = None
    namespaces: Namespaces = None
    metadata_only: bool = False
    managed_fields: bool = False
    transform: Callable[[Object], Object] | None = None
    optional: bool = False

    def __post_init__(self) -> None:
        object.__setattr__(self, "labels", str(LabelSelector.of(self.labels, "labels")) or None)
        FieldSelector.of(self.fields, "fields")
        as_namespaces(self.namespaces, "namespaces")

    @property
    def is_partial(self) -> bool:
        """Whether the cache has only a part of each object."""
        return self.metadata_only or self.transform is not None

    def keywords(self) -> dict[str, Any]:
        """Return these options as keyword arguments for `Watch` or `Owns`."""
        return {name: getattr(self, name) for name in CacheOptions.__dataclass_fields__}


@checked
@dataclass(frozen=True)
class Owns(CacheOptions):
    """A kind of children, with the keywords of `CacheOptions`. An entry for ``owns=``.

    >>> certificates = Owns(("cert-manager.io/v1", "Certificate"), optional=True)

    :param kind: the model class or (api_version, kind)
    :param predicates: filter events; all of them must pass
    :param update: with False, `Context.apply_children` creates such a child but never changes its content. Edits of
        the metadata of one from `Context.children` are still written
    :param replace: delete a child and create it again if its manifest changes an immutable field, as in a Job. A
        StatefulSet is replaced when it is at rest, and keeps its claims and the pods that it can adopt; a larger volume
        needs no replacement. A claim, a volume, a Namespace or a CRD is never replaced
    :param prune: whether a child is deleted when it is no longer desired. By default it is, unless it may hold data: a
        claim, a volume, a Namespace, a CRD, or a Secret with ``update=False``
    :param keep: whether a child is never deleted, not even with its owner. By default only a CRD is kept. The
        annotation ``pysedna.io/keep`` ("true" or "false") or ``helm.sh/resource-policy: keep`` decides for one child
    :param strict: with False, a child with an unknown field or a duplicate port or variable, which server-side apply
        refuses, is created all the same. Applying that manifest to an existing child still fails
    :param ready: takes the place of `readiness`. It gets a child, as a model if `kind` is a class, and returns a bool
        or a `Readiness`
    :raises ValueError: the options contradict each other
    """

    kind: Kind
    predicates: Sequence[Predicate] = ()
    update: bool = True
    _: KW_ONLY
    replace: bool = False
    prune: bool | None = None
    keep: bool | None = None
    strict: bool = True
    ready: Callable[[Any], object] | None = None

    def __post_init__(self) -> None:
        super().__post_init__()
        if self.replace and not self.update:
            raise ValueError("replace=True has no effect with update=False: such a child is never changed")
        if self.keep and (self.prune or self.replace):
            raise ValueError("keep=True cannot be combined with prune=True or replace=True, which delete the child")


@checked
@dataclass(frozen=True)
class Watch(CacheOptions):
    """A further kind whose events make a controller reconcile, like ``Watches`` of controller-runtime's builder.

    It takes the keywords of `CacheOptions`. To reconcile the object that a label of a Secret names:

    >>> from informers import ObjectKey
    >>> secrets = Watch(
    ...     ("v1", "Secret"),
    ...     lambda secret: [ObjectKey(secret.namespace, secret.labels["app"])] if "app" in secret.labels else [],
    ...     metadata_only=True,
    ... )

    :param kind: the model class or (api_version, kind)
    :param map: returns the keys to reconcile for an object; called for the old and the new state of an update. Or the
        result of `named_by`, or `every_object`
    :param predicates: filter events; all of them must pass
    :param observers: called with every event before the predicates are, to note what the cache will not show later
    """

    kind: Kind
    map: Map | NamedBy
    predicates: Sequence[Predicate] = ()
    observers: Sequence[Callable[[Event], None]] = ()


def own_key(obj: Object) -> tuple[ObjectKey]:
    """Map an object to its own key."""
    return (obj.key,)


def every_object(obj: Object) -> Iterable[ObjectKey]:
    """As the map of a `Watch`, reconcile all objects of the controller: ``Watch(Namespace, every_object)``.

    :param obj: the object that has changed
    :raises TypeError: it is called directly; only the manager knows the objects
    """
    raise TypeError("pass every_object itself to Watch, without calling it")


def to_all_keys(watch: Watch, keys: Callable[[], Iterable[ObjectKey]]) -> Watch:
    """Return a watch of `every_object` with its real mapping.

    It drops initial events, each of which would queue all keys. A controller does that once anyway, when it starts and
    when a cache syncs later.
    """
    predicates = [lambda event: event.reason is not Reason.INITIAL, *watch.predicates]
    return replace(watch, map=lambda obj: keys(), predicates=predicates)


def event_handler(watch: Watch, enqueue: Callable[[ObjectKey, Event, int], None]) -> Callable[[Event], None]:
    """Return an event handler that calls `enqueue` once per key to reconcile, with the event and the priority."""
    to_keys = cast(Map, watch.map)  # the manager has bound a `NamedBy`

    def on_event(event: Event) -> None:
        for observe in watch.observers:
            observe(event)
        for predicate in watch.predicates:
            if not not_coroutine(predicate(event), "predicates"):
                return
        if to_keys is own_key:  # the usual case: both states have the same key
            is_initial = event.reason is Reason.INITIAL
            enqueue(event.object.key, event, initial_priority(event.object) if is_initial else priority(event))
            return
        objects = [obj for obj in (event.old, event.new) if obj is not None]
        keys = dict.fromkeys(key for obj in objects for key in mapped_keys(to_keys, obj))
        level = priority(event) if len(keys) <= _FEW_KEYS else min(priority(event), _BULK_PRIORITY)
        for key in keys:
            enqueue(key, event, level)

    return on_event


def mapped_keys(to_keys: Map, obj: Object) -> Iterable[ObjectKey]:
    """Call the map of a `Watch`. Raises TypeError for a single key, whose parts would pass for several keys."""
    keys = not_coroutine(to_keys(obj), "map")
    is_list = isinstance(keys, Iterable) and not isinstance(keys, str | ObjectKey | Mapping)
    expect(is_list, "the result of map", "a list of keys, even for one key or none", keys)
    return map(as_key, keys)


def describe(watch: Watch, event: Event) -> str:
    """Describe `event` for the log: "v1 Pod ns/web-0 was updated (watch)"."""
    verb = {EventType.ADD: "added", EventType.UPDATE: "updated", EventType.DELETE: "deleted"}[event.type]
    return f"{' '.join(kind_of(watch.kind))} {event.object.key} was {verb} ({event.reason.value})"


def initial_priority(obj: Object) -> int:
    """Return the priority of an object that a controller finds when it starts: 0 if it has changed in the meantime.

    An edit shows as a generation that the status has not observed. An object without a status is either new or of a
    kind that has none, so it comes in between.
    """
    if obj.deletion_timestamp is not None:
        return 0
    if not obj.generation:
        return LOW_PRIORITY
    status = obj.get("status")
    if not status or not isinstance(status, Mapping):
        return _BULK_PRIORITY
    conditions = status.get("conditions")
    for report in (status, *(conditions if isinstance(conditions, Sequence) else ())):
        if isinstance(report, Mapping) and isinstance(observed := report.get("observedGeneration"), int):
            return 0 if observed < obj.generation else LOW_PRIORITY
    return LOW_PRIORITY


def priority(event: Event) -> int:
    """Return `LOW_PRIORITY` for an initial event or an update to the same version, otherwise 0."""
    if event.reason is Reason.INITIAL:
        return LOW_PRIORITY
    if event.old is not None and event.new is not None:
        same = event.old.uid == event.new.uid and event.old.resource_version == event.new.resource_version
        return LOW_PRIORITY if same else 0
    return 0
