"""`FakeListWatch`: an in-memory source for list and watch, which can simulate the faults of a real API server.

Use `FakeListWatch` to test informers and code that is built on them. It keeps a history of all writes, until the test
calls `FakeListWatch.compact`. It supports paginated lists, watches that resume from a resourceVersion, and watches that
begin by sending the existing objects. A test can drop or stall watches, make requests fail, or simulate a `Fault`.

`FakeListWatch` uses no threads and no sockets. It measures the timeouts of watches with the clock that the test passes.
"""

import threading
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Any, Literal

from informers.errors import (
    ConnectionReset,
    ExpiredError,
    InvalidError,
    MalformedResponseError,
    NotFoundError,
    ServerTimeoutError,
)
from informers.key import ObjectKey, as_key
from informers.list_watch import ListWatch, ObjectList
from informers.objects.object import Object
from informers.support.arguments import checked
from informers.testing.fake_watch import FakeWatch, bookmark
from informers.testing.version_log import Revision, VersionLog, WriteType
from workqueue.clock import Clock, MonotonicClock

type Verb = Literal["list", "watch"]
type Items = Sequence[Revision]


@dataclass(slots=True)
class _Faults:
    compacted: int = 0
    stalled: bool = False
    lagging_at: int | None = None  # during Fault.REORDER, the newest resourceVersion that the simulated server has
    empty: int = 0
    errors: dict[str, deque[Exception]] = field(default_factory=lambda: {"list": deque(), "watch": deque()})


class Fault(Enum):
    """A fault between a reflector and its server."""

    GONE = "410"
    """All open watches and the next watch request fail with status 410 (the version is too old)."""
    CUT = "cut"
    """Open watches lose their connection. Events that were not delivered yet are lost."""
    HALF_OPEN = "half-open"
    """Open watches deliver nothing and do not end: the server is gone, but the connection was not closed."""
    SLOW = "slow"
    """Open watches deliver one event per second, as measured by the source's clock."""
    POISON = "poison event"
    """Open watches receive an event that cannot be decoded."""
    DUPLICATE = "duplicate"
    """Open watches deliver every event twice from now on."""
    REORDER = "reorder of connections"
    """New requests are answered by a lagging server, which does not see the writes made after this fault began.

    A list from the lagging server may be older than the resourceVersion that the client asked for. Only a list request
    without a resourceVersion returns the latest state. The lagging server rejects a watch that starts from a version
    newer than its data. Other new watches are accepted, but receive the events of the missed writes only after the test
    calls `FakeListWatch.recover`.
    """
    EMPTY = "empty 200"
    """The next request succeeds with an empty response: a watch that ends immediately, or a list without a body."""


class FakeListWatch(ListWatch):
    """A source for a reflector, with objects in memory, like client-go's ``FakeControllerSource``. Thread-safe.

    Each write sets the resourceVersion, assigns a uid if the object has none, and returns the stored object. The
    resourceVersion increases by one with every write to any object.

    >>> source = FakeListWatch([{"metadata": {"name": "a"}}])
    >>> with source.watch(resource_version=source.resource_version) as watch:
    ...     deleted = source.delete("a")
    ...     next(watch).type
    'DELETED'

    :param objects: the initial content, as plain mappings or objects
    :param watch_list: if False, requests to stream a list through a watch (WatchList) are rejected, as by old servers
    :param description: the name of the source in log and error messages
    :param clock: measures the timeouts of watches
    """

    @checked
    def __init__(
        self,
        objects: Iterable[Mapping[str, Any]] = (),
        *,
        watch_list: bool = True,
        description: str = "fake source",
        clock: Clock | None = None,
    ) -> None:
        self.description = description
        self.watch_list = watch_list
        self._clock: Clock = clock or MonotonicClock()
        self._condition = threading.Condition()
        self._version = 0
        self._uids = 0
        self._log = VersionLog()
        self._snapshots: dict[str, tuple[int, Items]] = {}
        self._streams: list[FakeWatch] = []
        self._faults = _Faults()
        for obj in objects:
            self.add(obj)

    # ---- writing

    def add(self, obj: Mapping[str, Any]) -> Object:
        """Create an object.

        :param obj: a manifest; only ``metadata.name`` is required
        :raises ValueError: an object with this key already exists
        """
        return self._write("ADDED", obj)

    def modify(self, obj: Mapping[str, Any]) -> Object:
        """Replace an object, which keeps its uid.

        :param obj: the whole new state
        :raises NotFoundError: there is no such object
        """
        return self._write("MODIFIED", obj)

    def delete(self, key: ObjectKey | str) -> Object:
        """Delete an object and return its final state.

        If the method `poison` has made the object undecodable, only the object's metadata is returned.

        :param key: an `ObjectKey`, ``"namespace/name"`` or ``"name"``
        :raises NotFoundError: there is no such object
        """
        with self._condition:
            last = self._present(key)
            return self._record("DELETED", last.key, last.data)

    def poison(self, key: ObjectKey | str) -> None:
        """Give an object a new version that clients cannot decode.

        A list then reports only the object's key, in `ObjectList.unreadable`, and watches skip the event. The object
        stays undecodable until the next `modify` or `delete`.

        :param key: an `ObjectKey`, ``"namespace/name"`` or ``"name"``
        """
        with self._condition:
            last = self._present(key)
            metadata = {name: last.data["metadata"].get(name) for name in ("namespace", "name", "uid")}
            self._record("MODIFIED", last.key, {"metadata": metadata}, poisoned=True)

    # ---- faults

    def compact(self) -> None:
        """Discard the history of writes, as an etcd compaction does.

        A request that needs the discarded history fails with status 410. This affects the next page of a list that
        began earlier, and a watch from an older resourceVersion.
        """
        with self._condition:
            self._faults.compacted = self._version
            self._log.compact()
            self._snapshots.clear()
            for stream in self._streams:
                stream.compacted()
            self._condition.notify_all()

    def drop_watches(self, error: Exception | None = None) -> None:
        """End all open watches.

        :param error: the exception that the watches raise to their readers; None ends the watches normally
        """
        with self._condition:
            for stream in self._streams:
                stream.end(error)
            self._condition.notify_all()

    def stall(self) -> None:
        """Make all open and new watches deliver nothing until `resume`."""
        with self._condition:
            self._faults.stalled = True

    def resume(self) -> None:
        """Let the watches deliver events again after `stall`."""
        with self._condition:
            self._faults.stalled = False
            self._condition.notify_all()

    def fail_next(self, verb: Verb, error: Exception, times: int = 1) -> None:
        """Make the next requests fail.

        :param verb: "list" or "watch"
        :param error: the exception that the requests raise
        :param times: how many requests fail
        """
        with self._condition:
            self._faults.errors[verb].extend([error] * times)

    def inject(self, fault: Fault) -> None:
        """Simulate a fault.

        :param fault: the fault; `Fault` describes what each fault affects and how long it lasts
        """
        with self._condition:
            match fault:
                case Fault.GONE:
                    self._faults.errors["watch"].append(ExpiredError("too old resource version"))
                case Fault.EMPTY:
                    self._faults.empty += 1
                case Fault.REORDER:
                    self._faults.lagging_at = self._version
            for stream in self._streams:
                _hit(stream, fault)
            self._condition.notify_all()

    def recover(self) -> None:
        """End all active faults, and cancel the failures that were planned for future requests.

        A watch that `Fault.HALF_OPEN` has silenced remains open and silent. Lost events are not sent again.
        """
        with self._condition:
            self._faults.stalled, self._faults.lagging_at, self._faults.empty = False, None, 0
            for errors in self._faults.errors.values():
                errors.clear()
            for stream in self._streams:
                stream.catch_up()
            self._condition.notify_all()

    # ---- reading

    def objects(self) -> dict[ObjectKey, Object]:
        """Return the current objects, except the objects that `poison` has made undecodable."""
        with self._condition:
            found = ((stored.key, stored.decode()) for stored in self._log.current.values())
            return {key: obj for key, obj in found if obj is not None}

    @property
    def resource_version(self) -> str:
        """The version of the last write."""
        return str(self._version)

    # ---- the ListWatch protocol

    def list(
        self,
        *,
        resource_version: str | None = None,
        resource_version_match: str | None = None,
        limit: int | None = None,
        continue_: str | None = None,
        timeout: float | None = None,
    ) -> ObjectList:
        with self._condition:
            self._raise_planned_error("list")
            if self._faults.empty:
                self._faults.empty -= 1
                raise MalformedResponseError("the response is not a list: it is empty", verb="list")
            start = 0
            if continue_:
                start, items = self._page_of(continue_)
                version = continue_.partition("/")[0]
            else:
                at = self._answered_at(resource_version, list_=True)
                items, version = self._log.objects_at(at), str(at)
            page = items[start : start + limit] if limit else items[start:]
            left = len(items) - start - len(page)
            token = ""
            if left:
                token = f"{version}/{start + len(page)}"
                self._snapshots[token] = (start + len(page), items)
            objects = [stored.decode() for stored in page]
            return ObjectList(
                items=[obj for obj in objects if obj is not None],
                resource_version=version,
                continue_=token,
                remaining=left or None,
                unreadable=[stored.key for stored, obj in zip(page, objects, strict=True) if obj is None],
            )

    def watch(
        self,
        *,
        resource_version: str | None = None,
        timeout_seconds: float | None = None,
        allow_bookmarks: bool = True,
        send_initial_events: bool | None = None,
        resource_version_match: str | None = None,
        timeout: float | None = None,
    ) -> FakeWatch:
        with self._condition:
            self._raise_planned_error("watch")
            if send_initial_events and not self.watch_list:
                raise InvalidError("sendInitialEvents is forbidden for watch: the WatchList feature gate is off")
            at = self._answered_at(resource_version, list_=bool(send_initial_events))
            stream = FakeWatch(
                self._condition,
                self._clock,
                deadline=None if timeout_seconds is None else self._clock.now() + timeout_seconds,
                bookmarks=allow_bookmarks,
                stalled=self._is_stalled,
                on_end=self._forget_stream,
            )
            if self._faults.empty:
                self._faults.empty -= 1
                stream.end(None)
            self._fill(stream, resource_version or "", bool(send_initial_events), at)
            self._streams.append(stream)
            return stream

    # ---- internal; the caller holds the lock

    def _raise_planned_error(self, verb: Verb) -> None:
        if self._faults.errors[verb]:
            raise self._faults.errors[verb].popleft()

    def _answered_at(self, version: str | None, *, list_: bool) -> int:
        """Return the resourceVersion that the simulated server has reached when it answers a request for `version`.

        The result is normally the version of the latest write. During `Fault.REORDER`, the result is the older version
        at which the server stopped seeing writes. A request without a version always gets the latest version.
        """
        lagging = self._faults.lagging_at
        if lagging is None or not version or lagging < self._faults.compacted:
            lagging, list_ = self._version, False
        if version and int(version) > lagging and not list_:
            raise ServerTimeoutError(
                f"Too large resource version: {version}, current: {lagging}",
                details={"causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}]},
            )
        return lagging

    def _page_of(self, token: str) -> tuple[int, Items]:
        snapshot = self._snapshots.pop(token, None)
        if snapshot is None:
            raise ExpiredError("The provided continue parameter is too old")
        return snapshot

    def _fill(self, stream: FakeWatch, version: str, initial: bool, at: int) -> None:
        """Queue the first events of a new watch, as a server whose data is at version `at` would send them."""
        seen = at
        if initial or version in ("", "0"):
            for stored in self._log.objects_at(at):
                stream.push_write(stored._replace(type="ADDED"))
            if initial:
                stream.push(bookmark(at, initial_events_end=True))
        else:
            seen = int(version)
            if seen < self._faults.compacted:
                stream.expire()
        later = self._log.writes_after(seen)
        for write in later:
            if write.version <= at:
                stream.push_write(write)
        if at < self._version or at == self._faults.lagging_at:
            stream.hold()
            for write in later:
                if write.version > at:
                    stream.push_write(write)

    def _write(self, type_: WriteType, obj: Mapping[str, Any]) -> Object:
        data = obj.to_dict() if isinstance(obj, Object) else dict(obj)
        key = Object.from_dict(data).key
        with self._condition:
            last = self._log.current.get(key)
            if type_ == "MODIFIED":
                last = self._present(key)
                uid = last.data["metadata"]["uid"]
            elif last is not None:
                raise ValueError(f"{key} already exists")
            else:
                self._uids += 1
                uid = str(data.get("metadata", {}).get("uid") or f"uid-{self._uids}")
            return self._record(type_, key, {**data, "metadata": {**data["metadata"], "uid": uid}})

    def _present(self, key: ObjectKey | str) -> Revision:
        found = self._log.current.get(as_key(key))
        if found is None:
            raise NotFoundError(f"{key} not found", key=as_key(key))
        return found

    def _record(self, type_: WriteType, key: ObjectKey, data: Mapping[str, Any], *, poisoned: bool = False) -> Object:
        """Store a new version of an object, or its final state if it is deleted, and notify the open watches."""
        self._version += 1
        version = "" if poisoned else str(self._version)
        final = Object.from_dict({**data, "metadata": {**data["metadata"], "resourceVersion": version}})
        write = Revision(type_, key, final.to_dict(), self._version)
        self._log.append(write)
        for stream in self._streams:
            stream.push_write(write)
        self._condition.notify_all()
        return final

    def _forget_stream(self, stream: FakeWatch) -> None:
        if stream in self._streams:
            self._streams.remove(stream)

    def _is_stalled(self) -> bool:
        return self._faults.stalled


def _hit(stream: FakeWatch, fault: Fault) -> None:
    """Apply a fault to an open watch."""
    match fault:
        case Fault.GONE:
            stream.expire()
        case Fault.CUT:
            stream.cut(ConnectionReset("connection lost"))
        case Fault.HALF_OPEN:
            stream.half_open = True
        case Fault.SLOW:
            stream.slow = True
        case Fault.POISON:
            stream.push_unreadable("MODIFIED of something without a readable key")
        case Fault.DUPLICATE:
            stream.twice = True
