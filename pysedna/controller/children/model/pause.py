"""The pause annotation, which stops a reconciler from changing an object or one of its children."""

from informers import Event, Object, ObjectLike
from informers.objects import as_object, expect_field
from pysedna.controller.children.model.tracking import PAUSED


def is_paused(obj: ObjectLike) -> bool:
    """Return whether an object has the annotation ``pysedna.io/paused``, with any value but "false".

    `Manager.reconciler` and `Manager.task` check the annotation for you. A function that is passed to
    `Manager.controller` has to call `is_paused` itself.

    :param obj: an object from a lister or a client
    :raises TypeError: `obj` is a model whose class has no field for annotations
    """
    if not isinstance(obj, Object):
        expect_field(obj, "metadata.annotations")
        obj = as_object(obj)
    value = obj.annotations.get(PAUSED)
    return value is not None and str(value).lower() != "false"


def pause_changed(event: Event) -> bool:
    """Return whether an update event pauses or resumes its object.

    Such an update does not change the generation, so other predicates, like `generation_changed`, often drop the event.
    """
    return event.old is not None and event.new is not None and is_paused(event.old) != is_paused(event.new)
