"""Maps the events of informers to the keys that a controller queues, and to their priority. Pure functions.

Initial events and updates without a change get a low priority, so that a restart or a relist of thousands of objects
does not delay the object that has just changed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from informers import Event, EventType, Object, ObjectKey, Reason
from pysedna.controller.arguments import KIND, expect, is_kind
from pysedna.controller.reconcile.predicates import Predicate, check_predicates

LOW_PRIORITY = -100
Map = Callable[[Object], Iterable[ObjectKey]]


@dataclass(frozen=True, slots=True)
class Watch:
    """A further kind whose events make a controller reconcile, like ``Watches`` of controller-runtime's builder.

    To reconcile the object that a label of a Secret names:

    >>> from informers import ObjectKey
    >>> secrets = Watch(
    ...     ("v1", "Secret"),
    ...     lambda secret: [ObjectKey(secret.namespace, secret.labels["app"])] if "app" in secret.labels else [],
    ...     metadata_only=True,
    ... )

    :param kind: (api_version, kind)
    :param map: returns the keys to reconcile for an object; called for the old and the new state of an update
    :param predicates: filter events; all of them must pass
    :param metadata_only: fetch and cache the objects without spec, data and status
    :param cluster_scoped: the kind has no namespace, so the `namespaces` of the manager do not apply to it
    """

    kind: tuple[str, str]
    map: Map
    predicates: Sequence[Predicate] = ()
    metadata_only: bool = False
    cluster_scoped: bool = False

    def __post_init__(self) -> None:
        expect(is_kind(self.kind), "kind", KIND, self.kind)
        expect(callable(self.map), "map", "a function", self.map)
        check_predicates(self.predicates)


def own_key(obj: Object) -> tuple[ObjectKey]:
    """Map an object to its own key."""
    return (obj.key,)


def event_handler(watch: Watch, enqueue: Callable[[ObjectKey, Event], None]) -> Callable[[Event], None]:
    """Return an event handler that passes the keys to reconcile to `enqueue`, in order and without duplicates."""

    def on_event(event: Event) -> None:
        for predicate in watch.predicates:
            if not predicate(event):
                return
        if watch.map is own_key:  # the usual case: both states have the same key
            enqueue(event.object.key, event)
            return
        objects = [obj for obj in (event.old, event.new) if obj is not None]
        for key in dict.fromkeys(key for obj in objects for key in watch.map(obj)):
            enqueue(key, event)

    return on_event


def describe(watch: Watch, event: Event) -> str:
    """Describe `event` for the log: "v1 Pod ns/web-0 was updated (watch)"."""
    verb = {EventType.ADD: "added", EventType.UPDATE: "updated", EventType.DELETE: "deleted"}[event.type]
    return f"{' '.join(watch.kind)} {event.object.key} was {verb} ({event.reason.value})"


def priority(event: Event) -> int:
    """Return `LOW_PRIORITY` for an initial event or an update to the same version, otherwise 0."""
    if event.reason is Reason.INITIAL:
        return LOW_PRIORITY
    if event.old is not None and event.new is not None:
        same = event.old.uid == event.new.uid and event.old.resource_version == event.new.resource_version
        return LOW_PRIORITY if same else 0
    return 0
