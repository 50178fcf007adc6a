"""`HistoryChecker`: checks that an informer delivers a valid sequence of events, and that its cache matches the server.

A `HistoryChecker` is an event handler. It uses the earlier events of an object to decide which events may follow. For
example, an update must not come before the object's add event. An informer must follow these rules however the server
and the network behave. So the checker needs no list of expected events, and can be used in any test that injects
faults.
"""

import threading
import time
from collections.abc import Callable, Iterable, Mapping

from informers.cache.event import Event, EventType, Reason
from informers.cache.shared_informer import SharedInformer
from informers.key import ObjectKey
from informers.list_watch import ListWatch
from informers.objects.object import Object
from informers.objects.resource_version import is_numeric_version, is_older
from workqueue.clock import MonotonicClock

_POLL_INTERVAL = 0.05


class HistoryChecker:
    """A handler (``on_event=HistoryChecker()``) that detects impossible sequences of events. Thread-safe.

    For each uid, the checker expects an add event, then any number of updates, then a delete event. It also checks
    these rules:

    - The old object of an update must be the object that the previous event delivered.
    - An update must increase the resourceVersion. The exception is a resync, which delivers the same object again.
    - After the watch has reported that an object was deleted, no more events may follow for that object.
    - Only one object per key may exist at a time.

    If an object vanishes without a DELETED event on the watch, the informer sends a delete event that has
    `final_state_unknown` set. The checker appends the object of such an event to its list `unknown_deletes`. The object
    might not really have been deleted: for example, the API server might have stopped serving its kind for a while. So
    the checker allows a later add event for the same object.

    The handler never raises. It collects the violations in the list `wrong`.

    :param filtered: set this if the handler has a filter or the informer has a selector. The checker then allows
        objects to disappear and reappear.
    :param restored: set this if the server might be restored from an etcd backup. The checker then allows versions to
        decrease.
    """

    def __init__(self, *, filtered: bool = False, restored: bool = False) -> None:
        self.wrong: list[str] = []
        self.events = 0
        self.unknown_deletes: list[Object] = []
        self._filtered = filtered
        self._restored = restored
        self._condition = threading.Condition()
        self._shown: dict[ObjectKey, Object] = {}
        self._deleted: set[str] = set()

    def __call__(self, event: Event) -> None:
        """Check the next event."""
        with self._condition:
            self.events += 1
            why = self._check(event, self._shown.get(event.object.key))
            if why:
                shown = self._shown.get(event.object.key)
                self.wrong.append(
                    f"{why}: {_line(event)}; previously delivered: {'nothing' if shown is None else _at(shown)}"
                )
            if event.type is EventType.DELETE:
                self._shown.pop(event.object.key, None)
            else:
                self._shown[event.object.key] = event.object
            self._condition.notify_all()

    @property
    def shown(self) -> dict[ObjectKey, Object]:
        """A new dict of the objects that were delivered and have not been deleted."""
        with self._condition:
            return dict(self._shown)

    def check(self) -> None:
        """Raise AssertionError if the checker has found any violations."""
        with self._condition:
            assert not self.wrong, "\n".join(self.wrong)

    def wait_for(self, objects: Callable[[], Iterable[Object]], timeout: float = 10.0) -> None:
        """Wait until the delivered objects equal `objects()` by key, uid and version, then call `check`.

        :param objects: returns the expected objects; called repeatedly while the checker is locked
        :param timeout: seconds of real time
        :raises AssertionError: the objects still differ after the timeout. The message lists the differences. They are
            not added to the checker's list of violations, `wrong`.
        """
        clock = MonotonicClock()
        deadline = clock.now() + timeout
        with self._condition:
            while differences := _differences(self._shown, objects()):
                if clock.now() >= deadline:
                    late = f"the delivered objects differ from the expected ones: {'; '.join(differences)}"
                    raise AssertionError("\n".join([*self.wrong, late]))
                self._condition.wait(_POLL_INTERVAL)
        self.check()

    def _check(self, event: Event, before: Object | None) -> str:
        match event.type:
            case EventType.ADD:
                return self._check_add(event.object, before)
            case EventType.UPDATE:
                return self._check_update(event, before)
            case EventType.DELETE:
                return self._check_delete(event, before)

    def _check_add(self, obj: Object, before: Object | None) -> str:
        if before is not None:
            return "added twice" if before.uid == obj.uid else "added while another object with this key existed"
        if obj.uid and obj.uid in self._deleted:
            return "added after it was deleted"
        return ""

    def _check_update(self, event: Event, before: Object | None) -> str:
        old, new = event.old, event.new
        assert old is not None
        assert new is not None
        if before is None:
            return "updated without an add"
        if not _same(old, before):
            return "updated from another version than the last one delivered"
        if new.uid != before.uid:
            return "updated to an object with another uid"
        if event.reason is Reason.RESYNC:
            return "" if _same(new, before) else "changed by a resync"
        if _same(new, before) and new.resource_version:
            return "delivered twice"
        return (
            ""
            if self._restored or not is_older(new.resource_version, before.resource_version)
            else "updated to an older version"
        )

    def _check_delete(self, event: Event, before: Object | None) -> str:
        obj = event.object
        if before is None:
            return "deleted without an add"
        if obj.uid != before.uid:
            return "deleted with another uid than the last one delivered"
        if event.final_state_unknown:
            self.unknown_deletes.append(obj)
        elif not self._filtered:
            self._deleted.add(obj.uid)
        if not self._restored and is_older(obj.resource_version, before.resource_version):
            return "deleted with a final state older than the last one delivered"
        return ""


def assert_cache_matches(informer: SharedInformer, source: ListWatch, timeout: float = 10.0) -> None:
    """Wait until an informer's cache equals a new list from its source, by key, uid and version.

    This function is meant for tests and for a one-off check of a running program, not for continuous monitoring.

    :param informer: a running informer
    :param source: the informer's source, or a `Resource.list_watch` with the same scope. The source is listed in pages
        at the latest version, and its objects must not change during the call.
    :param timeout: seconds of real time
    :raises AssertionError: the cache and the source still differ after the timeout; the message lists the differences
    """
    clock = MonotonicClock()
    deadline = clock.now() + timeout
    while True:
        listed = {obj.key: obj for obj in _all(source, max(1.0, deadline - clock.now()))}
        differences = _differences({obj.key: obj for obj in informer.lister.list()}, listed.values())
        if not differences:
            return
        if clock.now() >= deadline:
            raise AssertionError(f"the cache differs from the source: {'; '.join(differences)}")
        time.sleep(_POLL_INTERVAL)


def _all(source: ListWatch, timeout: float) -> Iterable[Object]:
    token: str | None = None
    while True:
        page = source.list(limit=500, continue_=token, timeout=timeout)
        yield from page.items
        token = page.continue_
        if not token:
            return


def _differences(held: Mapping[ObjectKey, Object], expected: Iterable[Object]) -> list[str]:
    """Describe up to ten differences between the actual objects (`held`) and the expected objects."""
    there = {obj.key: obj for obj in expected}
    found = [f"{_at(obj)} is missing" for key, obj in there.items() if key not in held]
    found += [f"{_at(obj)} is unexpected" for key, obj in held.items() if key not in there]
    found += [f"{_at(held[key])} should be {_at(obj)}" for key, obj in there.items() if not _agrees(held.get(key), obj)]
    return found if len(found) <= 10 else [*found[:10], f"and {len(found) - 10} more"]


def _agrees(held: Object | None, expected: Object) -> bool:
    return held is None or _same(held, expected)


def _same(obj: Object, other: Object) -> bool:
    return obj.key == other.key and obj.uid == other.uid and obj.resource_version == other.resource_version


def _at(obj: Object) -> str:
    version = obj.resource_version if is_numeric_version(obj.resource_version) else repr(obj.resource_version)
    return f"{obj.key} ({obj.uid}) at {version}"


def _line(event: Event) -> str:
    objects = " to ".join(_at(obj) for obj in (event.old, event.new) if obj is not None)
    return f"{event.type.value} {objects}, {event.reason.value}{', unknown' * event.final_state_unknown}"
