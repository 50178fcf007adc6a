"""`Event`: a change of an object, as delivered to handlers."""

from enum import Enum

import msgspec

from informers.objects.object import Object


class EventType(Enum):
    """What happened to an object."""

    ADD = "add"
    UPDATE = "update"
    DELETE = "delete"


class Reason(Enum):
    """Why an event is delivered.

    - WATCH: the change was received on the watch.
    - INITIAL: the object is part of the informer's first list, or was already cached when the handler was added.
    - RELIST: the change was found by comparing a new list with the cache.
    - RESYNC: the object has not changed, and is delivered again by a periodic resync.
    - MERGED: the update combines several updates, because the informer or the handler could not keep up.
    """

    WATCH = "watch"
    INITIAL = "initial"
    RELIST = "relist"
    RESYNC = "resync"
    MERGED = "merged"


class Event(msgspec.Struct, frozen=True, gc=False):
    """One change to one object.

    An ADD has `new`, an UPDATE has `old` and `new`, and a DELETE has `old`. For a DELETE, `old` is the final state that
    the server sent, or the last known state if `final_state_unknown` is set.

    The attribute `held` of a DELETE is the object as it was cached just before the deletion. The cached object may
    differ from the final state that the server sent.
    """

    type: EventType
    old: Object | None
    new: Object | None
    reason: Reason
    final_state_unknown: bool = False
    held: Object | None = None

    @property
    def object(self) -> Object:
        """The object that the event is about: `new`, or `old` for a DELETE."""
        return self.old if self.new is None else self.new  # type: ignore[return-value]  # `old` or `new` is always set
