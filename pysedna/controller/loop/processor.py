"""`Processor`: what a worker does with one key from the queue.

The processor checks that the reconcile may start, calls the handler, counts and logs the outcome, and queues the key
again if `result.decide` says so. It starts no threads, so tests can call it too, through `Driver`.
"""

import inspect
import logging
import math
import threading
import uuid
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace
from functools import partial

from cachetools import TTLCache

from informers import Client, InformerStopped, ObjectKey, SharedInformer, Timeout
from informers.cache import on_unsynced_read
from informers.objects import DecodedFields
from informers.record import EventRecorder
from informers.redaction import redact_record
from informers.support import configured_tracer
from leaderelection import NotLeading
from pysedna.controller.errors import Cancelled
from pysedna.controller.loop.attempt import Attempt, Gate, Origin, ReconcileLog
from pysedna.controller.loop.client.own_writes import OwnWrites
from pysedna.controller.loop.client.request_pool import RunAll
from pysedna.controller.loop.pace import Pace
from pysedna.controller.loop.reporting.failure_log import FailureLog
from pysedna.controller.loop.reporting.metrics import ControllerMetrics
from pysedna.controller.loop.reporting.watchdog import Watchdog
from pysedna.controller.loop.result import Decision, Ending, Requeue, Result, decide, ungrouped
from pysedna.controller.loop.resync import Resync
from pysedna.controller.loop.runtime import Runtime
from pysedna.controller.loop.watching.caches import Cache
from workqueue import Clock, Statistics, WorkQueue

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)
# How many seconds a worker waits for the caches to show the writes of a key's previous reconcile. If the caches are
# still behind after that wait, the key is queued again with a delay of `_CACHE_SECONDS`.
_CACHE_SECONDS = 1.0
_SYNC_SECONDS = 10.0  # how long a reconcile waits for a cache to sync, if its controller does not watch that cache
_ABANDONED = Decision(Ending.ABANDONED)
_UNTRACED = nullcontext(lambda outcome: None)

type Handler = Callable[[ObjectKey, Attempt], object]
"""Reconciles a key, and returns a `Result`, None, or an awaitable of either."""


@dataclass(frozen=True, slots=True)
class ControllerStatus:
    """A snapshot of a controller's state. `last_error` is the message of the latest failure.

    `runs`, `failures` and `seconds` (the total duration of the reconciles) are totals since the controller was created.
    """

    name: str
    workers: int
    active: int
    runs: int
    failures: int
    seconds: float
    last_error: str
    queue: Statistics


class Processor:
    """Reconciles one key per call, on the caller's thread. The parameters are described in `Controller`."""

    def __init__(
        self,
        name: str,
        handler: Handler,
        caches: Sequence[Cache],
        *,
        client: Client,
        queue: WorkQueue[ObjectKey],
        clock: Clock,
        gate: Gate,
        metrics: ControllerMetrics,
        runtime: Runtime,
        recorder: EventRecorder,
        workers: int,
        timeout: float | None,
        min_interval: float,
        resync: float,
        run_all: RunAll,
    ) -> None:
        self.runtime, self.run_all = runtime, run_all
        self.cache_timeout = _CACHE_SECONDS
        """Seconds to wait until the caches show the writes of the key's previous reconcile."""
        self.own_writes = OwnWrites(caches)
        self.resync = Resync(resync, clock.now)
        self.pace = Pace(queue, clock.now)
        self._name, self._handler, self._caches = name, handler, caches
        self._client, self._queue, self._clock, self._gate, self._recorder = client, queue, clock, gate, recorder
        self._workers, self._timeout, self._min_interval = workers, timeout, min_interval
        self._throttle = Throttle(min_interval, clock.now) if min_interval else None
        self.failures, self._watchdog = FailureLog(clock), Watchdog(clock.now, timeout)
        self._lock = threading.Lock()
        self._active = self._runs = 0
        self._seconds = 0.0
        # A reconcile ID is a random prefix plus a counter. A fully random ID would be slower, because reading random
        # bytes releases the GIL.
        self._id_prefix = str(uuid.uuid4())[:-12]
        self._count = metrics.register(name, workers, lambda: self._active)

    def process(self, key: ObjectKey, stop: threading.Event) -> Result | Exception | None:
        """Reconcile a key that the caller has taken from the queue. Return what the handler has returned or raised."""
        if not self._may_start(key):
            return None
        attempt = self._begin(key, stop)
        with self._traced(key, attempt) as record_outcome:
            if debug := _log.isEnabledFor(logging.DEBUG):
                attempt.log.debug("reconcile started")
            began, existed, decision = self._clock.now(), self._caches[0].has(key), _ABANDONED
            self._watchdog.begin(attempt)
            self.pace.begin(key)
            try:
                outcome = self.call(key, attempt)
                decision = decide(outcome)
            finally:
                attempt.close()
                self._watchdog.end(attempt)
                decision = self._end(attempt, decision, took := self._clock.now() - began)
                self.pace.end(key, took)
            if isinstance(outcome, Exception):
                self.failures.report(key, attempt, outcome, decision)
            else:
                self.failures.forget(key)
            if debug:
                attempt.log.debug("reconcile took %.3f s: %s", took, decision)
            self._requeue(key, decision, attempt.resync_within)
            if not existed and decision.requeue is Requeue.NO:
                self.forget_if_gone(key)
            record_outcome(outcome)
        try:
            return outcome
        finally:
            # The traceback of an error refers to this function's local variables. Break that reference cycle, which
            # would keep everything that the reconcile has used, such as the closed connection to a member cluster.
            del outcome

    def call(self, key: ObjectKey, attempt: Attempt) -> Result | Exception | None:
        """Call the handler, and return what it has returned or raised."""
        owner = self._caches[0].peek(key)
        token = on_unsynced_read.set(self._require_sync)
        try:
            with DecodedFields("" if owner is None else owner.uid):
                result: object = self._handler(key, attempt)
                if result is not None and inspect.isawaitable(result):
                    result = self._run_coroutine(result, attempt)
        except Exception as error:  # noqa: BLE001 - every failure of a reconcile is counted, logged and retried
            return ungrouped(error)
        finally:
            on_unsynced_read.reset(token)
        if result is None or isinstance(result, Result):
            return result
        return TypeError(f"reconcile must return a Result or None, not {type(result).__name__}")

    def new_attempt(self, key: ObjectKey, stop: threading.Event, reconcile_id: str) -> Attempt:
        """Return a new `Attempt`, with the client, the deadline and the logger for one reconcile of a key."""
        clusters = self.runtime.clusters
        return Attempt(
            self._client,
            stop=stop,
            clock=self._clock,
            gate=self._gate,
            deadline=None if self._timeout is None else self._clock.now() + self._timeout,
            priority=self._queue.priority(key),
            reconcile_id=reconcile_id,
            log=ReconcileLog(_log, self._name, key, reconcile_id),
            recorder=self._recorder,
            on_write=partial(self.own_writes.record, key),
            caches=self._caches,
            run_all=self.run_all,
            run_coroutine=self._run_coroutine,
            lifespans=self.runtime.values,
            ready_since=self._queue.ready_since(key),
            min_interval=self._min_interval,
            clusters=clusters,
            origin=None if clusters is None else Origin(self._queue, key, self._caches[0].has, self._workers),
        )

    def forget_if_gone(self, key: ObjectKey) -> None:
        """Cancel the resync of a key and forget its last failure, unless its object is in the cache."""
        with self._lock:
            if not self._caches[0].has(key):
                self.resync.forget(key)
                self.failures.forget(key)

    def report_hanging(self) -> None:
        """Log the reconciles that have been running for a long time, see `Watchdog`."""
        self._watchdog.report(self._workers)

    def _may_start(self, key: ObjectKey) -> bool:
        """Return whether `key` can be reconciled now. If it cannot, queue it again."""
        for cache in self._caches:
            if cache.holds_back(key):
                self._queue.add_after(key, _CACHE_SECONDS)
                return False
        try:
            self._gate()
            self.own_writes.wait(key, self.cache_timeout)
        except NotLeading, Cancelled, InformerStopped:
            self._queue.add_rate_limited(key)
            return False
        except Timeout:
            self._queue.add_after(key, _CACHE_SECONDS)
            return False
        if self._throttle is None:
            return True
        with self._lock:
            left = self._throttle.start(key)
        if left > 0:
            self._queue.add_after(key, left)
        return left <= 0

    def status(self) -> ControllerStatus:
        """See `Controller.status`."""
        with self._lock:
            return ControllerStatus(
                self._name,
                self._workers,
                self._active,
                self._runs,
                self.failures.count,
                self._seconds,
                self.failures.last_error,
                self._queue.statistics(),
            )

    def _begin(self, key: ObjectKey, stop: threading.Event) -> Attempt:
        with self._lock:
            self._active += 1
            number = self._runs + self._active
            self.resync.suspend(key)
        return self.new_attempt(key, stop, f"{self._id_prefix}{number:012x}")

    def _end(self, attempt: Attempt, decision: Decision, took: float) -> Decision:
        """Count a reconcile that took `took` seconds. Return `decision`, with `timed_out` set if it took too long."""
        if self._timeout is not None and took > self._timeout:
            decision = replace(decision, timed_out=True)
        self._count(decision, took)
        with self._lock:
            self._active -= 1
            self._runs += 1
            self._seconds += took
        if decision.timed_out:
            attempt.log.warning("reconcile took %.3f s, more than its timeout of %s s", took, self._timeout)
        return decision

    def _traced(
        self, key: ObjectKey, attempt: Attempt
    ) -> AbstractContextManager[Callable[[Result | Exception | None], None]]:
        if (tracer := configured_tracer()) is None:
            return _UNTRACED
        from pysedna.controller.loop.reporting.tracing import traced

        return traced(tracer, key, attempt, controller=self._name, kind=self._caches[0].kind[1])

    def _requeue(self, key: ObjectKey, decision: Decision, resync_within: float) -> None:
        if decision.forget:
            self._queue.forget(key)
        if decision.requeue is Requeue.RATE_LIMITED:
            self._queue.add_rate_limited(key)
        elif decision.requeue is Requeue.AFTER:
            self._queue.add_after(key, decision.delay, priority=decision.priority)
        if resync_within < math.inf or (decision.requeue is Requeue.NO and not decision.terminal):
            self.resync.schedule(key, resync_within)

    def _require_sync(self, informer: SharedInformer) -> None:
        """Wait for a cache to sync before a reconcile reads it. The cache may belong to another controller.

        Do not wait for an optional kind that the server does not serve.
        """
        if not any(cache.informer is informer and cache.is_absent() for cache in self._caches):
            informer.wait_for_sync(min(_SYNC_SECONDS, self._timeout or math.inf), fail_fast=True)

    def _run_coroutine(self, result: Awaitable[object], attempt: Attempt) -> object:
        loop = self.runtime.loop()
        self._watchdog.moves_to(attempt, loop.thread_id, result)
        try:
            return loop.run(result, attempt)
        finally:
            self._watchdog.moves_to(attempt, threading.get_ident())


class Throttle:
    """Enforces `interval` seconds between two reconciles of a key. Keys are forgotten once the interval has passed."""

    def __init__(self, interval: float, now: Callable[[], float]) -> None:
        self._starts: TTLCache[ObjectKey, float] = TTLCache(math.inf, interval, now)

    def start(self, key: ObjectKey) -> float:
        """Return the seconds until `key` may be reconciled. If it may start now, record the start and return 0."""
        with self._starts.timer as now:  # freezes the cache's clock, so the entry cannot expire within this block
            if key in self._starts:
                return float(self._starts[key] + self._starts.ttl - now)
            self._starts[key] = now
        return 0.0
