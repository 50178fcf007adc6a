"""`Sharding`: makes the controllers of one replica follow the buckets that its `ShardElector` assigns to it.

Gaining a bucket is like an election for its keys: the caches catch up, and the keys are queued as at a start. To give
one up, the replica starts no more reconciles in it, waits for those that run, stops its tasks and forgets its objects.
Only then may another replica take it. All buckets share one deadline, which is checked before each request.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterable
from contextlib import suppress
from queue import Empty, SimpleQueue

from informers import ObjectKey
from leaderelection import Assignment, bucket_of
from pysedna.controller.loop.controller import Controller
from pysedna.controller.loop.metrics import CollectorRegistry, register_buckets
from pysedna.controller.manager.election import Campaign

_log = logging.getLogger(__name__)
_POLL = 0.1
_WARNING_SECONDS = 30.0


class Sharding:
    """A runnable of every replica.

    :param assignments: filled by the elector of `campaign`
    :param controllers: returns the controllers of the manager
    :param catch_up: holds back all reconciles until the caches are as new as the server is now; does not block
    """

    name = "sharding"

    def __init__(
        self,
        assignments: SimpleQueue[Assignment],
        campaign: Campaign,
        controllers: Callable[[], Iterable[Controller]],
        *,
        catch_up: Callable[[], None],
        registry: CollectorRegistry,
    ) -> None:
        self._assignments, self._campaign = assignments, campaign
        self._controllers, self._catch_up = controllers, catch_up
        self._buckets = frozenset[int]()
        self._draining: set[int] = set()
        self._next_warning = 0.0
        register_buckets(registry, lambda: len(self._buckets))

    def has(self, key: ObjectKey) -> bool:
        """Whether a reconcile of `key` may start on this replica. Thread-safe."""
        return bucket_of(str(key)) in self._buckets

    def run(self, stop: threading.Event) -> None:
        """See `Runnable.run`."""
        while not stop.is_set():
            with suppress(Empty):
                self._follow(self._assignments.get(timeout=_POLL))
            if self._draining:
                self._drain()

    def _follow(self, assignment: Assignment) -> None:
        if assignment.leads:
            self._campaign.take_lead()
        if assignment.gained:
            self._catch_up()
        self._buckets = (self._buckets | assignment.gained) - assignment.drain
        self._draining |= assignment.drain
        self._next_warning = time.monotonic() + _WARNING_SECONDS
        for controller in self._sharded():
            controller.take_over(assignment.gained)

    def _drain(self) -> None:
        busy = {str(key) for controller in self._sharded() for key in controller.hand_over()}
        drained = self._draining - {bucket_of(key) for key in busy}
        self._draining -= drained
        self._campaign.drained(drained)
        if busy and time.monotonic() >= self._next_warning:
            self._next_warning = time.monotonic() + _WARNING_SECONDS
            message = "cannot hand over %d buckets while a reconcile or task still runs for %s"
            _log.warning(message, len(self._draining), ", ".join(sorted(busy)))

    def _sharded(self) -> list[Controller]:
        return [controller for controller in self._controllers() if controller.needs_leadership]
