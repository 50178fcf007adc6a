"""`FakeWatch`: an open watch of a `FakeListWatch`, including its faults."""

import threading
from collections import deque
from collections.abc import Callable
from typing import Any

from informers.errors import ExpiredError
from informers.key import ObjectKey
from informers.list_watch import WatchEvent, WatchStream
from informers.objects.object import Object
from informers.testing.version_log import Revision
from workqueue.clock import Clock

_SLOW = 1.0


class FakeWatch(WatchStream):
    """One open watch of a `FakeListWatch`.

    The `FakeListWatch` supplies events and faults through the methods from `push` to `end`. It must hold the lock of
    `condition` while it calls these methods.

    :param stalled: returns whether the test has paused the delivery of events with `FakeListWatch.stall`
    :param on_end: called when the watch has ended
    """

    def __init__(
        self,
        condition: threading.Condition,
        clock: Clock,
        *,
        deadline: float | None,
        bookmarks: bool,
        stalled: Callable[[], bool],
        on_end: Callable[[FakeWatch], None],
    ) -> None:
        self.unreadable = 0
        self.last_unreadable = ""
        self.unreadable_keys: set[ObjectKey] = set()
        self.twice = False
        self.half_open = False
        self.slow = False
        self._condition = condition
        self._clock = clock
        self._deadline = deadline
        self._bookmarks = bookmarks
        self._stalled = stalled
        self._on_end = on_end
        self._events: deque[WatchEvent] = deque()
        self._held: deque[Revision] | None = None
        self._not_before: float | None = None
        self._error: Exception | None = None
        self._ended = False
        self._closed = False

    # ---- called by the FakeListWatch

    def push(self, event: WatchEvent) -> None:
        """Queue an event."""
        if self._ended or (event.type == "BOOKMARK" and (not self._bookmarks or self._held is not None)):
            return
        self._events.extend([event] * (2 if self.twice else 1))

    def push_write(self, write: Revision) -> None:
        """Queue the event for a write."""
        obj = write.decode()
        if self._held is not None:
            self._held.append(write)
        elif obj is None:
            self.push_unreadable(f"{write.type} {write.key}", write.key)
        else:
            self.push(WatchEvent(write.type, obj))

    def push_unreadable(self, what: str, key: ObjectKey | None = None) -> None:
        """Count an event that cannot be decoded. `key` is the key of its object, or None if the key is unreadable."""
        self.unreadable += 1
        self.last_unreadable = what
        if key is not None:
            self.unreadable_keys.add(key)

    def hold(self) -> None:
        """Buffer the events of all further writes until `catch_up` is called, to simulate a server that lags behind."""
        self._held = deque()

    def catch_up(self) -> None:
        """Deliver the events buffered since `hold` was called, and end `Fault.SLOW` and `Fault.DUPLICATE`."""
        self.twice = self.slow = False
        held, self._held = self._held, None
        for write in held or ():
            self.push_write(write)

    def compacted(self) -> None:
        """End the watch with a 410 error if it has undelivered events. Called when the write history is discarded."""
        if self._events or self._held:
            self.expire()

    def expire(self) -> None:
        """End the watch immediately with a 410 error."""
        self.cut(ExpiredError("too old resource version"))

    def cut(self, error: Exception) -> None:
        """End the watch immediately with an error. Queued events are lost."""
        self._events.clear()
        self._ended, self._error = True, error

    def end(self, error: Exception | None) -> None:
        """End the watch after the queued events have been read. Further calls have no effect."""
        if not self._ended:
            self._ended = True
            self._error = error

    # ---- called by the code that reads the events

    def __next__(self) -> WatchEvent:
        with self._condition:
            while True:
                wait: float | None = None
                if not self.half_open:
                    if self._events and not self._stalled():
                        wait = self._pause()
                        if wait is None:
                            return self._events.popleft()
                    elif self._ended and (self._error is None or not self._stalled()):
                        raise self._take_error()
                    if self._deadline is not None:
                        left = self._deadline - self._clock.now()
                        if left <= 0:
                            raise self._take_error()
                        wait = left if wait is None else min(wait, left)
                elif self._closed:
                    raise self._take_error()
                self._clock.wait(self._condition, wait)

    def read_batch(self) -> list[WatchEvent]:
        """Wait for an event, and return all queued events. Return an empty list if the watch has ended.

        Raises the same errors as iterating over the watch.
        """
        with self._condition:
            first = next(self, None)
            if first is None:
                return []
            batch = [first]
            while self._events and not (self.slow or self.half_open or self._stalled()):
                batch.append(self._events.popleft())
            return batch

    def poll(self) -> list[WatchEvent] | None:
        """See `WatchStream.poll`. A watch that is read in this way does not time out."""
        with self._condition:
            if self.half_open and not self._closed:
                return []
            batch = []
            while self._events and not self._stalled() and self._pause() is None:
                batch.append(self._events.popleft())
            is_held_up = self._error is not None if self._stalled() else bool(self._events)
            if batch or is_held_up or not self._ended:
                return batch
            return self.read_batch() or None  # does not wait, because the watch has ended

    def _pause(self) -> float | None:
        """Return the number of seconds to delay the next event, or None if it can be delivered now."""
        if not self.slow:
            return None
        now = self._clock.now()
        if self._not_before is None:
            self._not_before = now + _SLOW
        if now < self._not_before:
            return self._not_before - now
        self._not_before = None
        return None

    def _take_error(self) -> BaseException:
        error, self._error = self._error, None
        self._on_end(self)
        return StopIteration() if error is None else error

    def close(self) -> None:
        """Close the watch. May be called from any thread."""
        with self._condition:
            self._events.clear()
            self._closed = self._ended = True
            self._error = None
            self._on_end(self)
            self._condition.notify_all()


def bookmark(version: int, *, initial_events_end: bool = False) -> WatchEvent:
    """Return a BOOKMARK event. With `initial_events_end`, the event marks the end of a watch's initial objects."""
    metadata: dict[str, Any] = {"name": "", "resourceVersion": str(version)}
    if initial_events_end:
        metadata["annotations"] = {"k8s.io/initial-events-end": "true"}
    return WatchEvent("BOOKMARK", Object.from_dict({"metadata": metadata}))
