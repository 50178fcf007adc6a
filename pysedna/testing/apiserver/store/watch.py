"""`Watch`: each time it is polled, reads the new events of one resource from the store's history.

A watch buffers no events and remembers only the resource version that it has reached, so an inactive reader uses no
extra memory. If the events after that version have been compacted, `poll` raises `ExpiredError`, which corresponds to
the API server's ERROR event.
"""

from collections.abc import Callable
from typing import Literal, NamedTuple

from informers import Json
from pysedna.testing.apiserver.store.failures import too_old
from pysedna.testing.apiserver.store.history import Table
from pysedna.testing.apiserver.store.selection import Selection
from pysedna.testing.apiserver.store.types import Event, Stored

INITIAL_EVENTS_END = "k8s.io/initial-events-end"


class WatchItem(NamedTuple):
    """One event of a watch. `stored` is shared between all watches."""

    type: Literal["ADDED", "MODIFIED", "DELETED", "BOOKMARK"]
    stored: Stored


class Watch:
    """A watch of one resource. Created by `Store.watch`. Not thread-safe: its methods read the store."""

    def __init__(
        self,
        table: Table,
        selection: Selection,
        *,
        version: int,
        bounds: Callable[[], tuple[int, int]],
        initial: list[Stored],
        end_bookmark: bool,
    ) -> None:
        self._table = table
        self._selection = selection
        self._bounds = bounds
        self._initial = initial
        self._end_bookmark = end_bookmark
        self._begun = False
        self.version = version
        """The resource version that this watch has reached. The watch has returned all events up to this version."""

    def poll(self, limit: int | None = None) -> list[WatchItem]:
        """Return the new events since the last poll, oldest first. `limit` is an approximate maximum for their number.

        Raises `ExpiredError` if the events after `version` are no longer in the history.
        """
        if self._initial or self._end_bookmark:
            return self._poll_initial(limit)
        current, compacted = self._bounds()
        # A new watch expires if it starts at a resource version that is older than the last compaction of the store.
        # A watch that has already been polled expires only if it would miss an event, that is, if compaction has
        # removed an event of the watched resource before the watch read that event.
        if self.version < (self._table.forgotten if self._begun else compacted):
            raise too_old(self.version, compacted)
        self._begun = True
        events = self._table.events_after(self.version, limit)
        self.version = events[-1].version if limit is not None and len(events) == limit else max(current, self.version)
        return [item for item in map(self._filter, events) if item is not None]

    def _poll_initial(self, limit: int | None) -> list[WatchItem]:
        taken = self._initial if limit is None else self._initial[:limit]
        self._initial = self._initial[len(taken) :]
        items = [WatchItem("ADDED", stored) for stored in taken]
        if not self._initial and self._end_bookmark:
            self._end_bookmark = False
            items.append(self._bookmark({INITIAL_EVENTS_END: "true"}))
        return items

    def bookmark(self) -> WatchItem:
        """Return a BOOKMARK event with the current version of this watch."""
        return self._bookmark(None)

    def _bookmark(self, annotations: dict[str, str] | None) -> WatchItem:
        resource = self._table.resource
        metadata: Json = {"resourceVersion": str(self.version)}
        if annotations:
            metadata["annotations"] = annotations
        obj = {"kind": resource.kind, "apiVersion": resource.api_version, "metadata": metadata}
        return WatchItem("BOOKMARK", Stored(resource.key("", ""), obj, self.version))

    def _filter(self, event: Event) -> WatchItem | None:
        """Return the event as this watch sees it, or None if the watch does not select the object.

        An object that starts to match the selectors is reported as ADDED, and an object that stops matching as DELETED.
        """
        selection = self._selection
        if selection.namespace and event.stored.key.namespace != selection.namespace:
            return None
        if not selection.selective:
            return WatchItem(event.type, event.stored)
        before = event.previous is not None and selection.matches(event.previous)
        if event.type == "DELETED":
            return WatchItem("DELETED", event.stored) if before else None
        if selection.matches(event.stored):
            return WatchItem("MODIFIED" if before else "ADDED", event.stored)
        if before and event.previous is not None:
            return WatchItem("DELETED", last_state(event.previous, event.version))
        return None


def last_state(last: Stored, version: int) -> Stored:
    """Return the last state of an object, with the version of the event that removed it."""
    metadata = {**last.object["metadata"], "resourceVersion": str(version)}
    return Stored(last.key, {**last.object, "metadata": metadata}, version)
