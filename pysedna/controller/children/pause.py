"""The annotation that keeps a reconciler away from an object or from one of its children. Pure."""

from __future__ import annotations

from informers import Event, Object, ObjectLike
from informers.objects import as_object, expect_field
from pysedna.controller.children.tracking import PAUSED


def is_paused(obj: ObjectLike) -> bool:
    """Return whether an object has the annotation ``pysedna.io/paused``, with any value but "false".

    `Manager.reconciler` and `Manager.task` check this. A function of `Manager.controller` has to call it.

    :param obj: as a lister or a client returns it
    :raises TypeError: `obj` is a model whose class has no field for annotations
    """
    if not isinstance(obj, Object):
        expect_field(obj, "metadata.annotations")
        obj = as_object(obj)
    value = obj.annotations.get(PAUSED)
    return value is not None and str(value).lower() != "false"


def pause_changed(event: Event) -> bool:
    """Whether an update pauses or releases its object. That changes no generation, so predicates often drop it."""
    return event.old is not None and event.new is not None and is_paused(event.old) != is_paused(event.new)
