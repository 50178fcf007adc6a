"""`Table`: the objects of one resource and the events of their recent changes."""

from bisect import bisect_left, bisect_right, insort
from collections.abc import Iterator, Mapping
from operator import attrgetter

from informers import ObjectKey
from pysedna.testing.apiserver.store.types import Event, Hooks, ResourceType, Stored

_version = attrgetter("version")


class Table:
    """The objects of one resource, and the events of their recent changes.

    The objects are sorted by their path (`namespace/name` or `name`), like the keys in etcd.
    """

    def __init__(self, resource: ResourceType, hooks: Hooks) -> None:
        self.resource = resource
        self.hooks = hooks
        self.objects: dict[str, Stored] = {}
        self.events: list[Event] = []
        self.forgotten = 0
        """The version of the newest event that compaction has removed from `events`."""
        self._paths: list[str] = []

    def get(self, key: ObjectKey) -> Stored | None:
        return self.objects.get(str(key))

    def put(self, stored: Stored) -> None:
        path = str(stored.key)
        if path not in self.objects:
            insort(self._paths, path)
        self.objects[path] = stored

    def remove(self, key: ObjectKey) -> None:
        path = str(key)
        del self.objects[path]
        del self._paths[bisect_left(self._paths, path)]

    def events_after(self, version: int, limit: int | None = None) -> list[Event]:
        """Return the events after `version`, oldest first. If `limit` is given, return at most that many."""
        start = bisect_right(self.events, version, key=_version)
        return self.events[start:] if limit is None else self.events[start : start + limit]

    def overlay(self, version: int) -> dict[str, Stored | None]:
        """Return the state at `version` of every object that has changed since then.

        The result maps the path (`namespace/name`) of each such object to its state at `version`, or to None if the
        object did not exist at that version.
        """
        changed: dict[str, Stored | None] = {}
        for event in self.events_after(version):
            changed.setdefault(str(event.stored.key), event.previous)
        return changed

    def walk(self, start: str, namespace: str, overlay: Mapping[str, Stored | None]) -> Iterator[Stored]:
        """Yield the objects in the order of their paths (`namespace/name`), beginning at the path `start`.

        An empty `namespace` means all namespaces. `overlay` maps paths to earlier states of objects, which are yielded
        instead of the current states.
        """
        if overlay:
            paths = sorted({*self._paths, *overlay})
        else:
            paths = self._paths
        # All paths in the namespace "shop" sort between "shop/" and "shop0", because "0" follows "/" in ASCII.
        first = bisect_left(paths, max(start, f"{namespace}/") if namespace else start)
        last = bisect_left(paths, f"{namespace}0") if namespace else len(paths)
        for path in paths[first:last]:
            stored = overlay[path] if path in overlay else self.objects.get(path)
            if stored is not None:
                yield stored

    def forget(self, version: int) -> None:
        """Remove the events up to and including `version`."""
        count = bisect_right(self.events, version, key=_version)
        if count:
            self.forgotten = self.events[count - 1].version
            del self.events[:count]
