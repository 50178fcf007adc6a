"""`Backlog`: holds back the keys of unchanged objects while a controller starts.

When a controller starts, each watch delivers an *initial event* (an add event) for every object that is already cached.
This takes seconds for large caches. The initial event of a child queues the key of the child's owner. If we queued each
key at once, an owner with ten children could be reconciled eleven times. So we collect the keys, and queue each key
once after the last initial event.

Keys with priority 0 or higher are urgent, and are queued at once. An example is the key of an object that was edited
while the operator was down.
"""

import threading
from typing import Protocol

from informers import ObjectKey
from workqueue import WorkQueue


class InitialKeys(Protocol):
    """Decides when the keys of initial events are queued."""

    def add(self, key: ObjectKey, priority: int) -> None:
        """Queue a key, now or later."""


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
        """Queue the low-priority keys that the method `add` has collected.

        A key that `add` has already queued as urgent is skipped, even if more events have arrived for the key. These
        events only announce objects that were already cached, so the urgent reconcile could see those objects.
        """
        with self._lock:
            priorities, self._priorities = self._priorities or {}, None
        for key, priority in sorted(priorities.items(), key=lambda item: -item[1]):
            if priority < 0:
                self._queue.add(key, priority=priority)
