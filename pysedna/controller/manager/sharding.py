"""`Sharding`: makes the controllers of a replica reconcile only the keys that the `ShardElector` has assigned to it.

A *bucket* is a shard of the keys: the hash of a key decides which bucket the key is in.

Gaining a bucket is like winning an election for the bucket's keys. The replica confirms that its caches are up to date,
and then queues the keys as it does at startup. Meanwhile it keeps reconciling its other keys.

To give up a bucket, the replica starts no more reconciles for the bucket's keys and waits for the running ones. It also
stops the tasks of those keys and forgets their objects. Only then may another replica take the bucket. A single lease
deadline covers all buckets of the replica, and is checked before each request.

The replica also publishes its `Ability` (how much of its work it can do) to the other replicas, so that it gets no
buckets while it is starting, broken or stopping.
"""

from __future__ import annotations

import logging
import threading
import time
from collections.abc import Callable, Iterable
from concurrent.futures import Future
from contextlib import suppress
from queue import Empty, SimpleQueue

from informers import ObjectKey
from leaderelection import Ability, Assignment, ShardElector, bucket_of
from leaderelection.shards import LEADER
from pysedna.controller.errors import ControllerError
from pysedna.controller.loop.controller import Controller
from pysedna.controller.loop.metrics import CollectorRegistry, register_buckets
from workqueue import Clock

_log = logging.getLogger(__name__)
_POLL = 0.1
_OFFER_SECONDS = 0.5  # how often the caches are checked, to tell the elector how much work this replica can do
_WARNING_SECONDS = 30.0


class Sharding:
    """Starts and stops the work on buckets (shards of keys) as the elector assigns them. It runs on every replica.

    :param assignments: the queue into which `elector` puts each new assignment
    :param controllers: returns the controllers of the manager
    :param has_healthy_caches: returns whether all required caches have synced and are free of errors
    :param confirm_caches: checks that each cache is up to date with the server, and blocks during the check. A cache
        that fails the check is marked as behind, which makes its readers wait
    :param take_lead: starts the runnables of the leader, unless they have already been started
    :param clock: measures how long controllers have been unable to work
    """

    name = "sharding"

    def __init__(
        self,
        assignments: SimpleQueue[Assignment],
        elector: ShardElector,
        controllers: Callable[[], Iterable[Controller]],
        *,
        has_healthy_caches: Callable[[], bool],
        confirm_caches: Callable[[], None],
        take_lead: Callable[[], None],
        registry: CollectorRegistry,
        clock: Clock,
    ) -> None:
        self._assignments, self._elector, self._controllers = assignments, elector, controllers
        self._confirm_caches, self._take_lead, self._clock = confirm_caches, take_lead, clock
        self._has_healthy_caches = has_healthy_caches
        # A bucket (a shard of keys) passes through the next four sets in order: newly assigned, waiting for the caches
        # to be checked, being reconciled, and being given up. The special bucket `LEADER` stands for the leadership.
        self._gained: set[int] = set()
        self._confirming: set[int] = set()
        self._buckets = frozenset[int]()
        self._draining: set[int] = set()
        self._confirmation: Future[None] | None = None
        self._has_gained_lead = False
        self._next_warning = self._last_best = 0.0
        self._lock = threading.Lock()  # guards `_ability`, `_last_able` and `_is_leaving`
        self._ability, self._last_able, self._is_leaving = Ability.NONE, 0.0, False
        register_buckets(registry, lambda: len(self._buckets))

    def has(self, key: ObjectKey) -> bool:
        """Return whether a reconcile of `key` may start on this replica. Thread-safe."""
        return bucket_of(str(key)) in self._buckets

    def offer(self) -> None:
        """Tell the elector how much of its work this replica can do, as an `Ability`. Thread-safe.

        When a cache fails, the replica can do less, and reporting that makes its keys move to other replicas. Many
        cache failures are brief, so waiting is cheaper than moving the keys. This method therefore reports a drop in
        ability only after the drop has lasted for one lease duration.
        """
        if self._has_healthy_caches():
            ability = Ability.FULL
        else:
            ability = Ability.PARTIAL if any(controller.is_ready() for controller in self._sharded()) else Ability.NONE
        with self._lock:
            now = self._clock.now()
            if ability >= self._ability or now - self._last_able >= self._elector.config.lease_duration:
                self._ability, self._last_able = ability, now
            self._elector.offer(Ability.NONE if self._is_leaving else self._ability)

    def leave(self) -> None:
        """Take no more buckets (shards of keys), and give up each bucket as soon as its work has ended. Thread-safe."""
        with self._lock:
            self._is_leaving = True
            self._elector.offer(Ability.NONE)

    def run(self, stop: threading.Event) -> None:
        """See `Runnable.run`. After `stop` is set, keep handing keys over to other replicas until no work is left."""
        next_offer = 0.0
        while True:
            with suppress(Empty):
                self._follow(self._assignments.get(timeout=_POLL))
            if stop.is_set():
                self.leave()
                self._buckets, self._draining = frozenset(), set(self._elector.buckets)
                if not self._drain():
                    return
                continue
            if time.monotonic() >= next_offer:
                next_offer = time.monotonic() + _OFFER_SECONDS
                self.offer()
                self._check_lead()
            self._activate()
            if self._draining:
                self._drain()

    def _follow(self, assignment: Assignment) -> None:
        if assignment.leads and not self._has_gained_lead:
            self._has_gained_lead = True
            self._gained.add(LEADER)
        self._gained = (self._gained | assignment.gained) - assignment.drain
        self._confirming -= assignment.drain
        self._buckets -= assignment.drain
        self._draining |= assignment.drain
        self._next_warning = time.monotonic() + _WARNING_SECONDS

    def _check_lead(self) -> None:
        """Raise if this replica should give up the leadership to a replica whose caches work better.

        That is the case once another replica has reported for a whole lease duration that it can do more of its work
        (see `Ability`). The exception ends this process, as the loss of the lease does in an election without sharding.
        The process has to end because the leader's runnables can be started only once. After stopping them, the
        process could never be the leader again.
        """
        now = self._clock.now()
        if not self._has_gained_lead or self._is_leaving or self._ability >= self._elector.highest_ability:
            self._last_best = now
        elif now - self._last_best >= self._elector.config.lease_duration:
            raise ControllerError(
                "giving up the lead to a replica whose caches work; /readyz has named the caches that fail here"
            )

    def _activate(self) -> None:
        """Start work on newly assigned buckets of keys, once the caches show the writes of the previous replica."""
        if self._confirmation is not None and self._confirmation.done():
            self._confirmation.result()
            confirmed, self._confirming, self._confirmation = frozenset(self._confirming), set(), None
            self._buckets |= confirmed - {LEADER}
            for controller in self._sharded():
                controller.take_over(confirmed - {LEADER})
            if LEADER in confirmed:
                self._take_lead()
        if self._confirmation is None and self._gained:
            self._confirming, self._gained = self._gained, set()
            self._confirmation = _on_new_thread(self._confirm_caches)

    def _drain(self) -> bool:
        """Release each bucket (shard of keys) that we are giving up, if its reconciles and tasks have ended.

        Return whether a reconcile or task is still running for a key that we are giving up.
        """
        busy = {str(key) for controller in self._sharded() for key in controller.hand_over()}
        drained = self._draining - {bucket_of(key) for key in busy}
        self._draining -= drained
        self._elector.drained(drained)
        if busy and self._draining and time.monotonic() >= self._next_warning:
            self._next_warning = time.monotonic() + _WARNING_SECONDS
            message = "cannot hand over %d buckets while a reconcile or task still runs for %s"
            _log.warning(message, len(self._draining), ", ".join(sorted(busy)))
        return bool(busy)

    def _sharded(self) -> list[Controller]:
        return [controller for controller in self._controllers() if controller.needs_leadership]


def _on_new_thread(function: Callable[[], None]) -> Future[None]:
    """Call `function` on a daemon thread, so that a request that hangs cannot keep the process from ending."""
    future: Future[None] = Future()

    def call() -> None:
        try:
            function()
        except BaseException as error:  # noqa: BLE001 - raised again by `Future.result`
            future.set_exception(error)
        else:
            future.set_result(None)

    threading.Thread(target=call, name="sharding-confirmation", daemon=True).start()
    return future
