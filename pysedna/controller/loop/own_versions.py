"""`OwnVersions`: tells the events for a reconciler's own writes from the events for the writes of others.

Only the response to a write says which version is ours, and the event may arrive first. So the events of an object are
held back while a write of that object is under way.
"""

from __future__ import annotations

import threading
from collections import OrderedDict
from collections.abc import Callable

from informers import Object, ObjectKey

# Some events never come, because a new list skips them. Forgetting a write too early only causes another reconcile.
_AWAITED_EVENTS = 4096
ABSENT = ""
"""The version of an object that does not exist."""


class OwnVersions:
    """The writes of one kind whose events have not arrived yet. Thread-safe.

    :param release: called with the old and the new state of a held event that turns out to be for another write
    """

    def __init__(self, release: Callable[[Object], None]) -> None:
        self._release = release
        self._lock = threading.Lock()
        self._successors: OrderedDict[tuple[ObjectKey, str], str] = OrderedDict()  # what we wrote over each version
        self._held: dict[ObjectKey, list[tuple[Object | None, Object]]] = {}  # has a key while its write is under way

    def write(self, key: ObjectKey, version: str, send: Callable[[], Object]) -> Object:
        """Call `send`, which writes on the condition that `version` is the latest version, and return its result."""
        held: list[tuple[Object | None, Object]] = []
        with self._lock:
            is_first = self._held.setdefault(key, held) is held
        if not is_first:  # two owners want the same child, so treat this write like that of another client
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
        """Return whether an event needs no reconcile for now: it is for our own writes, or is held back."""
        with self._lock:
            if (held := self._held.get(new.key)) is not None:
                held.append((old, new))
                return True
            return self._take(old, new)

    def _take(self, old: Object | None, new: Object) -> bool:
        """Return whether our writes lead from `old` to `new`, and forget them. An event can stand for several."""
        version = self._successors.pop((new.key, ABSENT if old is None else old.resource_version), None)
        while version is not None and version != new.resource_version:
            version = self._successors.pop((new.key, version), None)
        return version is not None
