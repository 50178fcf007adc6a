"""`Backlog`: holds back the keys of unchanged objects while a controller starts.

At a start, each watch delivers one initial event for every cached object, which takes seconds for large caches. An
object that was edited while the operator was down should not wait for that. But if every key were reconciled at its
first event, the initial event of each child would cause one more reconcile. So only urgent keys are queued at once.
"""

from __future__ import annotations

import threading

from informers import ObjectKey
from workqueue import WorkQueue


class Backlog:
    """Takes the keys of initial events. All watches must be registered before any key is reconciled. Thread-safe."""

    def __init__(self, queue: WorkQueue[ObjectKey]) -> None:
        self._queue = queue
        self._lock = threading.Lock()
        self._priorities: dict[ObjectKey, int] | None = {}  # the highest for each key; None after `release`

    def add(self, key: ObjectKey, priority: int) -> None:
        """Queue a key now if it has the priority of a change, and otherwise when `release` is called."""
        with self._lock:
            if self._priorities is not None:
                self._priorities[key] = max(priority, self._priorities.get(key, priority))
                if priority < 0:
                    return
        self._queue.add(key, priority=priority)

    def release(self) -> None:
        """Queue the keys that were held back. An urgent key is left out, because its reconcile sees all caches."""
        with self._lock:
            priorities, self._priorities = self._priorities or {}, None
        for key, priority in sorted(priorities.items(), key=lambda item: -item[1]):
            if priority < 0:
                self._queue.add(key, priority=priority)
