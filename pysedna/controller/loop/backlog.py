"""`Backlog`: holds back the keys of unchanged objects while a controller starts.

When a controller starts, each watch delivers one initial event for every cached object, which takes seconds for large
caches. If an object were reconciled as soon as its own event arrived, the initial event of each of its children would
cause one more reconcile. On the other hand, an object that was edited while the operator was down should not have to
wait for all initial events. So urgent keys (those with priority 0 or higher) are queued at once, and the other keys are
queued after the last initial event.
"""

from __future__ import annotations

import threading

from informers import ObjectKey
from workqueue import WorkQueue


class Backlog:
    """Collects the keys of initial events. A watch delivers one such event per object already cached. Thread-safe.

    All watches must be registered before any key is reconciled.
    """

    def __init__(self, queue: WorkQueue[ObjectKey]) -> None:
        self._queue = queue
        self._lock = threading.Lock()
        self._priorities: dict[ObjectKey, int] | None = {}  # the highest priority of each key; None after `release`

    def add(self, key: ObjectKey, priority: int) -> None:
        """Queue a key now if its priority is 0 or higher. Otherwise hold it back until `release` is called."""
        with self._lock:
            if self._priorities is not None:
                self._priorities[key] = max(priority, self._priorities.get(key, priority))
                if priority < 0:
                    return
        self._queue.add(key, priority=priority)

    def release(self) -> None:
        """Queue the keys that were held back.

        A key that the method `add` has already queued because of its high priority is not queued again. The reconcile
        of such a key reads from synced caches, so it sees every cached object, even an object whose initial event has
        not been delivered yet.
        """
        with self._lock:
            priorities, self._priorities = self._priorities or {}, None
        for key, priority in sorted(priorities.items(), key=lambda item: -item[1]):
            if priority < 0:
                self._queue.add(key, priority=priority)
