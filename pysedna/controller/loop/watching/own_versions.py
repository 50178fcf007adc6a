"""`OwnVersions`: distinguishes the events caused by a reconciler's own writes from those caused by other clients.

Only the response to a write tells us which resourceVersion we created, and the watch event may arrive before the
response. So the events of an object are held back while a write of that object is in flight.
"""

import threading
from collections import OrderedDict
from collections.abc import Callable

from informers import Object, ObjectKey

# We remember each of our writes until its watch event arrives, but at most this many writes. We need a limit because
# some events never arrive: an informer that has to list its objects anew misses events. If we forget a write too early,
# we mistake its event for a change by another client, which costs one extra reconcile.
_AWAITED_EVENTS = 4096
ABSENT = ""
"""The resourceVersion that stands for an object that does not exist."""


class OwnVersions:
    """Tracks our own writes to objects of one kind, until the watch events for these writes arrive. Thread-safe.

    :param release: called for an event that arrived during one of our writes, once the response shows that another
        client caused the event. It is called with the object's old state (if there is one), and then with the new state
    """

    def __init__(self, release: Callable[[Object], None]) -> None:
        self._release = release
        self._lock = threading.Lock()
        # Maps (key, resourceVersion before our write) to the resourceVersion after our write.
        self._successors: OrderedDict[tuple[ObjectKey, str], str] = OrderedDict()
        # For each object that we are writing right now, the (old, new) pairs of the events that arrived meanwhile.
        self._held: dict[ObjectKey, list[tuple[Object | None, Object]]] = {}

    def write(self, key: ObjectKey, version: str, send: Callable[[], Object]) -> Object:
        """Call `send` and return its result. `send` must write only if the object's resourceVersion is `version`."""
        held: list[tuple[Object | None, Object]] = []
        with self._lock:
            is_first = self._held.setdefault(key, held) is held
        if not is_first:  # another reconcile is writing this object; treat our write like a write of another client
            return send()
        written = None
        try:
            written = send()
        finally:
            with self._lock:
                if written is not None and written.resource_version != version:
                    self._successors[key, version] = written.resource_version
                    if len(self._successors) > _AWAITED_EVENTS:
                        self._successors.popitem(last=False)
                others = [(old, new) for old, new in self._held.pop(key) if not self._take(old, new)]
            for old, new in others:
                if old is not None:
                    self._release(old)
                self._release(new)
        return written

    def absorb(self, old: Object | None, new: Object) -> bool:
        """Return whether the event that changed `old` into `new` needs no reconcile for now.

        An event needs no reconcile if our own writes caused it. An event that arrives while we are writing the object
        needs no reconcile yet: it is held back until the response to our write shows who caused the event.
        """
        with self._lock:
            if (held := self._held.get(new.key)) is not None:
                held.append((old, new))
                return True
            return self._take(old, new)

    def _take(self, old: Object | None, new: Object) -> bool:
        """Return whether our own writes turned `old` into `new`, and forget those writes.

        A single event can cover several consecutive writes.
        """
        version = self._successors.pop((new.key, ABSENT if old is None else old.resource_version), None)
        while version is not None and version != new.resource_version:
            version = self._successors.pop((new.key, version), None)
        return version is not None
