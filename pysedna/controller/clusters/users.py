"""`Users`: remembers which objects use which member cluster, and queues the objects when their member has changed."""

import threading
from collections.abc import Callable
from typing import NamedTuple

from informers import ObjectKey
from pysedna.controller.loop.attempt import Attempt, Origin
from pysedna.controller.loop.backlog import InitialKeys
from pysedna.controller.loop.watching.watches import LOW_PRIORITY
from workqueue import WorkQueue

_LONGEST_DELAY = 5.0  # seconds


class _Delayed(NamedTuple):
    queue: WorkQueue[ObjectKey]
    delay: Callable[[], float]

    def add(self, key: ObjectKey, priority: int) -> None:
        if delay := self.delay():
            self.queue.add_after(key, delay, priority=priority)
        else:
            self.queue.add(key, priority=priority)  # `add_after` would count as a retry in the metrics


class Users:
    """The members that the last reconcile of each object has asked for. Thread-safe.

    An object may use all members. If it were reconciled after each one that connects, that would take more time than
    the connecting does. So while many members wait for their turn, the objects wait for a few seconds too.

    :param connecting: returns how many members wait for their turn
    """

    def __init__(self, connecting: Callable[[], int]) -> None:
        self._connecting = connecting
        self._lock = threading.Lock()
        self._asked: dict[Origin, set[ObjectKey]] = {}
        self._put_off: dict[ObjectKey, set[Origin]] = {}

    def add(self, member: ObjectKey, origin: Origin, attempt: Attempt) -> None:
        """Record that a reconcile asks for a member. Look at the member afterwards, so that no change is missed."""
        with self._lock:
            self._asked[origin] = attempt.asked_for
            attempt.asked_for.add(member)

    def queue(self, member: ObjectKey | None = None, priority: int = 0) -> None:
        """Queue the objects that use a member, or that use any member."""
        with self._lock:
            users = [origin for origin, asked in self._asked.items() if member is None or member in asked]
        for origin in users:
            _Delayed(origin.queue, self._delay).add(origin.key, priority)

    def initial_keys(self, queue: WorkQueue[ObjectKey]) -> InitialKeys:
        """Return what queues the keys for the objects that a member has when it connects."""
        return _Delayed(queue, self._delay)

    def _delay(self) -> float:
        return min(self._connecting() / 20, _LONGEST_DELAY)

    def put_off(self, member: ObjectKey, origin: Origin) -> None:
        """Record that a reconcile could not use a member, because the member holds enough workers already."""
        with self._lock:
            self._put_off.setdefault(member, set()).add(origin)

    def resume(self, is_busy: Callable[[ObjectKey, Origin], bool]) -> None:
        """Queue the objects that were put off, unless their member is still busy.

        Most of them may be put off again, so they go behind the other objects.
        """
        with self._lock:
            put_off, self._put_off = self._put_off, {}
        for member, origins in put_off.items():
            for origin in origins:
                if is_busy(member, origin):
                    self.put_off(member, origin)
                else:
                    origin.queue.add(origin.key, priority=LOW_PRIORITY)

    def forget_deleted(self, is_pending: Callable[[ObjectKey], bool]) -> None:
        """Forget the keys without an object, except for those whose reconcile waits for a member to connect."""
        with self._lock:
            self._asked = {
                origin: asked
                for origin, asked in self._asked.items()
                if origin.exists(origin.key) or any(map(is_pending, asked))
            }
