"""Predicates: filter the events that make a controller reconcile.

A predicate takes an `informers.Event` and returns True to let it pass. The `*_changed` predicates filter only updates.
They always pass additions, deletions, and the update that sets the deletionTimestamp of an object with finalizers.
Combine predicates with `any_of`, `all_of` and `negate`.
"""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from informers import Event, Kind, LabelSelector, Object, ObjectKey, ObjectLike, kind_of
from informers.objects import Labels, as_object, expect_field, split_path
from informers.support import checked

type Predicate = Callable[[Event], bool]


def _changed(event: Event, read: Callable[[Object], Any]) -> bool:
    if event.old is None or event.new is None:
        return True
    started = event.new.deletion_timestamp != event.old.deletion_timestamp
    return started or bool(read(event.old) != read(event.new))


def _content(obj: Object) -> dict[str, Any]:
    return {field: obj[field] for field in obj if field not in ("metadata", "status")}


def generation_changed(event: Event) -> bool:
    """Drop updates that leave the spec unchanged, such as edits of status, labels, annotations, finalizers or owners.

    This is controller-runtime's ``GenerationChangedPredicate``. Services, ConfigMaps and some other kinds have no
    generation. Unlike the original, this predicate then compares everything except the metadata and the status.

    :param event: the event to filter. Additions, deletions and updates that set the deletionTimestamp always pass
    """
    return _changed(event, lambda obj: (obj.uid, obj.generation or _content(obj)))


@checked
def field_changed(path: str) -> Predicate:
    """Drop updates that do not change the field at `path`. A missing field counts as null.

    With the path "metadata.labels", "metadata.annotations" or "metadata.resourceVersion", this is controller-runtime's
    ``LabelChangedPredicate``, ``AnnotationChangedPredicate`` or ``ResourceVersionChangedPredicate``.

    :param path: field names joined by dots, such as "status.phase"
    :raises ValueError: `path` has an empty field name, or is written with brackets or slashes
    """
    names = split_path(path)

    def read(obj: Object) -> Any:
        value: Any = obj
        for name in names:
            value = value.get(name) if isinstance(value, Mapping) else None
        return value

    return lambda event: _changed(event, lambda obj: (obj.uid, read(obj)))


def label_selector(label_selector: Labels) -> Predicate:
    """Pass events of objects that match the selector. For an update, only the new state is checked.

    :param label_selector: text such as "app in (a,b),!x", or a mapping or model with matchLabels and matchExpressions
    :raises ValueError: the selector is invalid
    """
    parsed = LabelSelector.of(label_selector)
    return lambda event: parsed.matches(event.object.labels)


def owned_by(kind: Kind) -> Predicate:
    """Pass events of objects whose controller owner is of the given kind. For an update, both states are checked.

    :param kind: the model class or (api_version, kind) of the owner; the version is ignored
    """
    to_owners = owners(kind)
    return lambda event: any(to_owners(obj) for obj in (event.old, event.new) if obj is not None)


@checked
def any_of(*predicates: Predicate) -> Predicate:
    """Pass events that at least one of the predicates passes. Without predicates, no event passes.

    :param predicates: called in order, until one of them passes the event
    """
    return lambda event: any(predicate(event) for predicate in predicates)


@checked
def all_of(*predicates: Predicate) -> Predicate:
    """Pass events that all of the predicates pass. Without predicates, every event passes.

    :param predicates: called in order, until one of them drops the event
    """
    return lambda event: all(predicate(event) for predicate in predicates)


@checked
def negate(predicate: Predicate) -> Predicate:
    """Pass events that the predicate drops.

    :param predicate: the predicate to invert. Its result is inverted for all events, including additions and deletions
    """
    return lambda event: not predicate(event)


@checked
def owners(
    kind: Kind, *, cluster_scoped: bool = False, controller_only: bool = True
) -> Callable[[ObjectLike], Iterable[ObjectKey]]:
    """Return a mapping for `Watch` from an object to its owners, like controller-runtime's ``EnqueueRequestForOwner``.

    :param kind: the model class or (api_version, kind) of the owner; the version is ignored
    :param cluster_scoped: whether the owner's kind is cluster-scoped
    :param controller_only: ignore owners that are not the object's controller
    """
    owner_kind = kind_of(kind).group, kind_of(kind).kind

    def map_to_owners(obj: ObjectLike) -> list[ObjectKey]:
        expect_field(obj, "metadata.ownerReferences")
        obj = as_object(obj)
        namespace = "" if cluster_scoped else obj.namespace
        return [
            ObjectKey(namespace, reference.name)
            for reference in obj.owner_references
            if (reference.group, reference.kind) == owner_kind and (reference.controller or not controller_only)
        ]

    return map_to_owners
