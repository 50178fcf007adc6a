"""`Pace`: keeps a storm of status events from occupying a worker.

While the pods of a job start, their statuses change all the time. Each change asks for a reconcile of the job, and
each reconcile takes longer the more pods there are. So an object rests after a reconcile, for nine times as long as the
reconcile took, but at most for a second. A change of a status waits for the end of that rest, and all such changes are
then handled together. This includes the object's own status, which its reconcile may write after each event. The rest
of a small object is too short to notice.

No other event waits: not a creation, not a deletion, and not an edit.
"""

import math
import threading
from collections.abc import Callable

import msgspec

from informers import Event, Object, ObjectKey
from workqueue import WorkQueue

_REST_PER_SECOND, _LONGEST_REST = 9.0, 1.0
_decode_fields = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_CHANGES_WITH_STATUS = {"resourceVersion", "managedFields"}


class Pace:
    """Delays the status events of a key until the rest after its last reconcile has ended. Thread-safe."""

    def __init__(self, queue: WorkQueue[ObjectKey], now: Callable[[], float]) -> None:
        self._queue, self._now = queue, now
        self._lock = threading.Lock()
        self._rests_until: dict[ObjectKey, float] = {}
        # The keys that are being reconciled, so that the length of their rest is not known yet. For each priority of
        # the events that have arrived meanwhile, the value says when the earliest of these events is due.
        self._running: dict[ObjectKey, dict[int, float]] = {}

    def begin(self, key: ObjectKey) -> None:
        """Note that a reconcile starts."""
        with self._lock:
            self._running[key] = {}

    def end(self, key: ObjectKey, took: float) -> None:
        """Start the rest after a reconcile that took `took` seconds."""
        now, rest = self._now(), min(_REST_PER_SECOND * took, _LONGEST_REST)
        with self._lock:
            waiting = self._running.pop(key)
            if rest > 0:  # on a fake clock, a reconcile takes no time, and the entry would never expire
                self._rests_until[key] = now + rest
        for priority, due in waiting.items():
            self._queue.add_after(key, max(rest, due - now), priority=priority)

    def postpones(self, key: ObjectKey, event: Event, delay: float, priority: int) -> bool:
        """If `event` has to wait for the rest of `key`, arrange for `key` to be queued afterwards, and return True.

        :param delay: the seconds for which the event waits in any case
        """
        now = self._now()
        if (key not in self._running and self._rests_until.get(key, now) <= now) or not changes_only_status(event):
            return False
        with self._lock:
            if (waiting := self._running.get(key)) is not None:
                waiting[priority] = min(waiting.get(priority, math.inf), now + delay)
            else:
                self._queue.add_after(key, max(delay, self._rests_until.get(key, now) - now), priority=priority)
        return True

    def prune(self) -> None:
        """Forget the keys whose rest has ended. Called periodically."""
        now = self._now()
        with self._lock:
            self._rests_until = {key: until for key, until in self._rests_until.items() if until > now}


def changes_only_status(event: Event) -> bool:
    """Return whether an event is an update that changes the status of its object, and nothing else.

    A cache may hold only the metadata. Then only an unchanged generation shows that the spec is the same.
    """
    if event.old is None or event.new is None:
        return False
    (old_status, old), (new_status, new) = _split(event.old), _split(event.new)
    return old == new and (old_status != new_status or event.new.generation > 0)


def _split(obj: Object) -> tuple[object, object]:
    """Return the status and the rest of an object, without decoding their values."""
    fields = _decode_fields(obj.raw)
    metadata = _decode_fields(fields.pop("metadata"))
    for name in ("apiVersion", "kind"):  # the items of a list lack these fields
        fields.pop(name, None)
    return fields.pop("status", None), (
        fields,
        {name: metadata[name] for name in metadata.keys() - _CHANGES_WITH_STATUS},
    )
