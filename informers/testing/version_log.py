"""`VersionLog`: the objects of a `FakeListWatch`, and the writes since its last compaction."""

from bisect import bisect_right
from typing import Any, Literal, NamedTuple

from informers.key import ObjectKey
from informers.objects.object import Object

type WriteType = Literal["ADDED", "MODIFIED", "DELETED"]


class Revision(NamedTuple):
    """The state of an object after one write. For a deletion, `data` is the last state of the object."""

    type: WriteType
    key: ObjectKey
    data: dict[str, Any]
    version: int

    def decode(self) -> Object | None:
        """Return the object as a client would decode it, or None if `FakeListWatch.poison` made it undecodable.

        An undecodable revision is stored with an empty resourceVersion.
        """
        return Object.from_dict(self.data) if self.data["metadata"].get("resourceVersion") else None


class VersionLog:
    """A log of writes that can reconstruct the objects at every version since the last compaction. Not thread-safe."""

    def __init__(self) -> None:
        self.current: dict[ObjectKey, Revision] = {}
        self._compacted: dict[ObjectKey, Revision] = {}
        self._writes: list[Revision] = []

    def append(self, write: Revision) -> None:
        """Add a write. Its version must be higher than the versions of all earlier writes."""
        self._writes.append(write)
        _apply(write, self.current)

    def compact(self) -> None:
        """Forget all versions but the current one."""
        self._compacted = dict(self.current)
        self._writes.clear()

    def writes_after(self, version: int) -> list[Revision]:
        """Return the writes after `version`, oldest first."""
        return self._writes[self._count_until(version) :]

    def objects_at(self, version: int) -> list[Revision]:
        """Return the objects at `version`, sorted like the keys in etcd."""
        objects = dict(self._compacted)
        for write in self._writes[: self._count_until(version)]:
            _apply(write, objects)
        return sorted(objects.values(), key=lambda revision: str(revision.key))

    def _count_until(self, version: int) -> int:
        return bisect_right(self._writes, version, key=lambda write: write.version)


def _apply(write: Revision, objects: dict[ObjectKey, Revision]) -> None:
    if write.type == "DELETED":
        del objects[write.key]
    else:
        objects[write.key] = write
