"""`FakeRecorder`: an event recorder for tests, which keeps the events instead of sending them to an API server."""

import threading
from dataclasses import dataclass

from informers import ObjectKey
from informers.record import EventRecord
from pysedna.controller import EventRecorder


@dataclass(frozen=True, slots=True)
class RecordedEvent:
    """A recorded event. `str()` returns "Type Reason message"."""

    kind: str
    key: ObjectKey
    type: str
    reason: str
    message: str

    def __str__(self) -> str:
        return f"{self.type} {self.reason} {self.message}"


class FakeRecorder(EventRecorder):
    """An `EventRecorder` that keeps every event in memory. Thread-safe.

    It validates its arguments in the same way as the real recorder.

    The counterpart of client-go's ``record.FakeRecorder``.

    :param component: the name of the controller that reports the events
    """

    def __init__(self, component: str = "test") -> None:
        super().__init__(component, self._keep)
        self._lock = threading.Lock()
        self._events: list[RecordedEvent] = []

    @property
    def events(self) -> list[RecordedEvent]:
        """A copy of the events so far, in order."""
        with self._lock:
            return list(self._events)

    def take(self) -> list[RecordedEvent]:
        """Remove and return the events that were recorded since the last call."""
        with self._lock:
            taken, self._events = self._events, []
            return taken

    def _keep(self, event: EventRecord) -> None:
        involved = dict(event.involved)
        key = ObjectKey(involved.get("namespace", ""), involved["name"])
        with self._lock:
            self._events.append(RecordedEvent(involved["kind"], key, event.type, event.reason, event.message))
