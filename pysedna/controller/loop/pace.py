"""`Pace`: keeps a storm of status events from occupying a worker.

While the pods of a job start, their statuses change all the time. Each change asks for a reconcile of the job, and
each reconcile takes longer the more pods there are. So an object rests after a reconcile, for nine times as long as the
reconcile took, but at most for a second. A change to the status of a related object waits for the end of that rest,
and all such changes are then handled together. The rest of a small object is too short to notice.

No other event waits: not a creation or a deletion, not an edit, and no change to the reconciled object itself.
"""

from __future__ import annotations

import threading
from collections.abc import Callable

import msgspec

from informers import Event, Object, ObjectKey

_REST_PER_SECOND, _LONGEST_REST = 9.0, 1.0
_decode_fields = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_CHANGES_WITH_STATUS = {"resourceVersion", "managedFields"}


class Pace:
    """Knows until when each key rests. Thread-safe."""

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self._lock = threading.Lock()
        self._last: dict[ObjectKey, tuple[float, float]] = {}  # when the last reconcile began, and its length with rest

    def begin(self, key: ObjectKey, now: float) -> None:
        """Note that a reconcile starts. Until it ends, assume that it takes as long as the previous one."""
        with self._lock:
            if last := self._last.get(key):
                self._last[key] = now, last[1]

    def end(self, key: ObjectKey, began: float, took: float) -> None:
        """Note that a reconcile has ended after `took` seconds."""
        with self._lock:
            if took > 0:  # on a fake clock, a reconcile takes no time, and the entry would never expire
                self._last[key] = began, took + min(_REST_PER_SECOND * took, _LONGEST_REST)

    def delay(self, key: ObjectKey, event: Event) -> float:
        """Return the seconds for which an event of a related object waits before it queues `key`."""
        if (last := self._last.get(key)) is None:
            return 0.0
        left = min(sum(last) - self._now(), _LONGEST_REST)
        return left if left > 0 and changes_only_status(event) else 0.0

    def prune(self) -> None:
        """Forget the keys whose rest has ended long ago. Called periodically."""
        before = self._now() - _LONGEST_REST
        with self._lock:
            self._last = {key: last for key, last in self._last.items() if sum(last) > before}


def changes_only_status(event: Event) -> bool:
    """Return whether an event is an update that changes the status of its object, and nothing else."""
    if event.old is None or event.new is None:
        return False
    (old_status, old), (new_status, new) = _split(event.old), _split(event.new)
    return old_status != new_status and old == new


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
