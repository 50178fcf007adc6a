"""A controller: watches kinds, queues the keys of changed objects, and reconciles them on its workers.

This is the shell around two pure parts: `watches` maps events to keys, `result.decide` maps a reconcile's outcome to
what happens next. A manager creates and runs controllers; the queue guarantees that two workers never reconcile the
same key at once.
"""

from __future__ import annotations

import inspect
import itertools
import logging
import math
import re
import threading
import traceback
import uuid
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from typing import TYPE_CHECKING, Protocol, runtime_checkable

from cachetools import FIFOCache, TTLCache

from informers import (
    Event,
    EventType,
    GroupVersionKind,
    InformersError,
    InformerStopped,
    KeyLike,
    ObjectKey,
    Reason,
    Registration,
    SharedInformer,
    Timeout,
    kind_of,
)
from informers.cache import on_unsynced_read
from informers.objects import as_key
from informers.record import EventRecorder
from informers.redaction import redact, redact_record
from informers.support import checked, configured_tracer, describe_exception
from leaderelection import NotLeading, bucket_of
from pysedna.controller.errors import Cancelled, TemporaryError, TerminalError
from pysedna.controller.loop.attempt import Attempt, Gate, ReconcileLog
from pysedna.controller.loop.caches import Cache
from pysedna.controller.loop.metrics import ControllerMetrics
from pysedna.controller.loop.own_writes import OwnWrites
from pysedna.controller.loop.request_pool import RunAll, one_by_one
from pysedna.controller.loop.result import Decision, Ending, Requeue, Result, decide
from pysedna.controller.loop.resync import Resync
from pysedna.controller.loop.runtime import Runtime
from pysedna.controller.loop.watches import LOW_PRIORITY, Watch, describe, event_handler, own_key
from workqueue import Clock, ShutDown, Statistics, WorkQueue
from workqueue.clock import validate_delay, validate_seconds, validate_time_limit

if TYPE_CHECKING:
    from informers import Client

_log = logging.getLogger(__name__)
_log.addFilter(redact_record)
_CACHE_SECONDS = 1.0  # how long a worker waits for a cache to show the last writes, and when it tries again
_SYNC_SECONDS = 10.0  # how long a reconcile waits for the first list of a cache that the controller does not watch
_ABANDONED = Decision(Ending.ABANDONED)
_TRACEBACKS = 1000  # how many logged tracebacks a controller remembers
_FAILURES = 10_000  # how many keys it remembers the last failure of
_REMINDER_SECONDS = 600.0  # until the same failure is logged again


Handler = Callable[[ObjectKey, Attempt], object]
"""Reconciles a key, and returns a `Result`, None, or an awaitable of either."""
KeyFilter = Callable[[ObjectKey], bool]


@runtime_checkable
class Stateful(Protocol):
    """A `Handler` that keeps something per key between its reconciles."""

    def drop(self, is_leaving: KeyFilter) -> list[ObjectKey]:
        """Drop what it keeps for the keys that move to another replica. Returns those whose work has not ended yet."""


@dataclass(frozen=True, slots=True)
class ControllerStatus:
    """A snapshot of a controller. `last_error` is the latest failure.

    `runs`, `failures` and `seconds`, the total duration of the reconciles, count from its creation.
    """

    name: str
    workers: int
    active: int
    runs: int
    failures: int
    seconds: float
    last_error: str
    queue: Statistics


class Controller:
    """Reconciles the objects of one kind. Created by `Manager.controller` and run by the manager.

    :param name: labels logs, metrics and threads
    :param reconciler: called for each key; kept as an attribute
    :param sources: each watch with its informer, starting with that of the controller's own kind
    :param client: the client behind `Context.client`
    :param queue: holds the keys; the controller shuts it down
    :param clock: measures deadlines and durations
    :param gate: raises `NotLeading` or `Cancelled` while no reconcile may start or continue
    :param metrics: shared by the controllers of a manager
    :param runtime: the manager's event loop and lifespans
    :param recorder: passed to each `Context`
    :param workers: how many keys are reconciled at once
    :param timeout: seconds that a reconcile may take; None means no limit
    :param min_interval: the least seconds between the starts of two reconciles of a key
    :param event_delay: returns the seconds that a key may wait after an event
    :param resync: seconds after which a key at rest is reconciled again; 0 for never
    :param selected_only: drop mapped keys that the selectors of its own cache exclude, which would look deleted
    :param run_all: sends the independent requests of a reconcile
    :param needs_leadership: whether the manager runs it only on the leader; kept as an attribute
    :param is_ours: whether a key belongs to this replica; others are dropped
    :raises ValueError: `workers` or `timeout` is not positive, or `min_interval` is negative or infinite
    """

    def __init__(
        self,
        name: str,
        reconciler: Handler,
        sources: Sequence[tuple[Watch, SharedInformer]],
        *,
        client: Client,
        queue: WorkQueue[ObjectKey],
        clock: Clock,
        gate: Gate,
        metrics: ControllerMetrics,
        runtime: Runtime,
        recorder: EventRecorder | None = None,
        workers: int = 1,
        timeout: float | None = None,
        min_interval: float = 0.0,
        event_delay: Callable[[ObjectKey, Event], float] | None = None,
        resync: float = 0.0,
        selected_only: bool = False,
        run_all: RunAll = one_by_one,
        needs_leadership: bool = True,
        is_ours: KeyFilter = lambda key: True,
    ) -> None:
        validate_delay(min_interval, "min_interval")
        if workers < 1:
            raise ValueError(f"workers must be at least 1, not {workers}")
        validate_time_limit(timeout, "timeout")
        self.name = name
        self.needs_leadership = needs_leadership
        self.queue = queue
        self.reconciler = reconciler
        self._sources = list(sources)
        self.caches = [Cache(kind_of(watch.kind), watch, informer) for watch, informer in sources]
        self.cache = self.caches[0]
        """The cache of its own kind."""
        self._client = client
        self._clock = clock
        self._gate = gate
        self._is_ours = is_ours
        self._running: set[ObjectKey] = set()
        self._gained: set[int] = set()  # the buckets whose keys have not been queued yet
        self._run_all = run_all
        self._workers = workers
        self._runtime = runtime
        self._cache_timeout = _CACHE_SECONDS
        self._timeout = timeout
        self._throttle = Throttle(min_interval, clock.now) if min_interval else None
        self._event_delay = event_delay
        self._selected_only = selected_only and bool(self.cache.options.labels or self.cache.options.fields)
        self._own_writes = OwnWrites(self.caches)
        self._resync = Resync(resync, clock.now)
        self._missing: set[tuple[GroupVersionKind, int]] = set()  # the optional kinds that are not served, see `tick`
        self._lock = threading.Lock()
        self._active = self._runs = self._failures = 0
        self._seconds = 0.0
        self._last_error = ""
        self._tracebacks = TracebackLog()
        self._logged: TTLCache[ObjectKey, str] = TTLCache(_FAILURES, _REMINDER_SECONDS, clock.now)
        self._fatal: BaseException | None = None
        # IDs count up from a random one. Reading random bytes each time would hand the interpreter to other threads.
        self._id_prefix = str(uuid.uuid4())[:-12]
        self._count = metrics.register(name, workers, lambda: self._active)
        self._recorder = recorder or EventRecorder(name, lambda event: None)

    @property
    def kind(self) -> tuple[str, str]:
        """API version and kind of the objects that it reconciles."""
        return self.cache.kind

    @checked
    def enqueue(self, key: KeyLike, *, after: float = 0.0, priority: int | None = None) -> None:
        """Queue a key, for example after an event outside the cluster. Thread-safe; never blocks.

        :param key: the object to reconcile. A sharded manager drops a key that belongs to another replica
        :param after: seconds to wait first
        :param priority: higher ones come first; changes have 0, unchanged objects `LOW_PRIORITY`
        """
        key = as_key(key)
        _log.debug("%s %s: queued by enqueue(), due in %g s", self.name, key, after)
        self.queue.add_after(key, validate_seconds(after, "after"), priority=priority)

    def status(self) -> ControllerStatus:
        """Return the controller's current status."""
        with self._lock:
            return ControllerStatus(
                self.name,
                self._workers,
                self._active,
                self._runs,
                self._failures,
                self._seconds,
                self._last_error,
                self.queue.statistics(),
            )

    def is_ready(self) -> bool:
        """Whether its caches have synced, apart from forbidden namespaces and optional kinds that are not served."""
        return self.cache.is_ready() and all(cache.is_ready() or cache.is_absent() for cache in self.caches)

    def run(self, stop: threading.Event) -> None:
        """Watch and reconcile until `stop` is set; returns when running reconciles have finished. Call it only once.

        The workers start when it `is_ready`, and the keys for the initial objects of its synced caches are queued.

        :param stop: passed on to each reconcile as `Context.stop`
        """
        registrations: list[Registration] = []
        workers: list[threading.Thread] = []
        try:
            if not poll_until(self.is_ready, stop):
                return
            tick(self)
            self._take_gained()  # the initial events queue their keys
            initial = []
            for watch, informer in self._sources:
                registrations.append(self._register(watch, informer))
                if informer.has_synced():
                    initial.append(registrations[-1])
            if not poll_until(lambda: all(registration.has_synced() for registration in initial), stop):
                return
            workers = [self._worker(number, stop) for number in range(self._workers)]
            while not stop.wait(0.25):
                if self._fatal is not None:
                    stop.set()  # a failure stops the manager anyway, and the other reconciles must end first
                    raise self._fatal
                tick(self)
                if self._gained and self.is_ready():
                    self._queue_buckets(self._take_gained(), stop)
        except InformerStopped:
            # A manager that has lost its lease stops the informers without waiting for a controller that is starting.
            if not stop.is_set():
                raise
        finally:
            for registration in registrations:
                registration.remove()
            self.queue.shut_down()
            for worker in workers:
                worker.join()

    def take_over(self, buckets: frozenset[int]) -> None:
        """Queue the keys of buckets that this replica has gained, once the caches are current. Called by the manager.

        :param buckets: see `leaderelection.bucket_of`
        """
        with self._lock:
            self._gained |= buckets

    def hand_over(self) -> set[ObjectKey]:
        """Forget the keys that this replica gives up, and return those that are still busy. Called by the manager."""
        with self._lock:
            busy = {key for key in self._running if not self._is_ours(key)}

        def is_leaving(key: ObjectKey) -> bool:
            return key not in busy and not self._is_ours(key)

        for key in filter(is_leaving, self._resync.keys()):
            self._resync.forget(key)
            self.queue.forget(key)
        return busy.union(self.reconciler.drop(is_leaving)) if isinstance(self.reconciler, Stateful) else busy

    def _take_gained(self) -> set[int]:
        with self._lock:
            gained, self._gained = self._gained, set()
        return gained

    def _queue_buckets(self, buckets: set[int], stop: threading.Event) -> None:
        """Replay the initial events of all watches, so that predicates and mappings select keys as at a start."""
        for watch, informer in self._sources:
            if informer.has_synced():  # otherwise its initial events are still to come
                handler = self._handler(replace(watch, observers=[]), lambda key: bucket_of(str(key)) in buckets)
                registration = informer.add_event_handler(on_event=handler)
                poll_until(registration.has_synced, stop)
                registration.remove()

    def _require_sync(self, informer: SharedInformer) -> None:
        """Keep a reconcile from reading a cache that has not synced, such as that of another controller."""
        if not any(cache.informer is informer and cache.is_absent() for cache in self.caches):
            informer.wait_for_sync(min(_SYNC_SECONDS, self._timeout or math.inf), fail_fast=True)

    def _register(self, watch: Watch, informer: SharedInformer) -> Registration:
        return informer.add_event_handler(on_event=self._handler(watch, self._is_ours), on_gap=self._requeue_all)

    def _requeue_all(self) -> None:
        """Queue all keys after events were lost. Nothing tells which keys they would have been mapped to."""
        self._resync_keys(self._resync.keys(), "events may have been lost")

    def _resync_keys(self, keys: Sequence[ObjectKey], reason: str) -> None:
        for key in keys:
            _log.debug("%s %s: queued because %s", self.name, key, reason)
            self.queue.add(key, priority=LOW_PRIORITY)

    def _forget_if_gone(self, key: ObjectKey) -> None:
        with self._lock:
            if not self.cache.has(key):
                self._resync.forget(key)
                self._logged.pop(key, None)

    def _handler(self, watch: Watch, is_wanted: KeyFilter) -> Callable[[Event], None]:
        if not (mapped := watch.map is not own_key):
            watch = replace(watch, observers=[*watch.observers, self._observe])

        def enqueue(key: ObjectKey, event: Event, priority: int) -> None:
            if not is_wanted(key):
                return
            # If the cache lacks the object only because it is behind, the object's own event will queue the key.
            if mapped and not (self.cache.has(key) if self._selected_only else self.cache.covers(key)):
                return
            if _log.isEnabledFor(logging.DEBUG):
                _log.debug("%s %s: queued because %s", self.name, key, describe(watch, event))
            if self._event_delay is not None and (delay := self._event_delay(key, event)) > 0:
                self.queue.add_after(key, delay, priority=priority)
            else:
                self.queue.add(key, priority=priority)

        return event_handler(watch, enqueue)

    def _observe(self, event: Event) -> None:
        if event.new is None:  # a predicate may drop the event, so that no reconcile follows
            self._forget_if_gone(event.object.key)

    def _worker(self, number: int, stop: threading.Event) -> threading.Thread:
        # A daemon: a reconcile that hangs is reported by the manager and must not keep the process from ending.
        thread = threading.Thread(target=self._work, args=(stop,), name=f"{self.name}-worker-{number}", daemon=True)
        thread.start()
        return thread

    def _work(self, stop: threading.Event) -> None:
        while True:
            try:
                key = self.queue.get()
            except ShutDown:
                return
            try:
                with self._lock:  # before the check, so that `hand_over` cannot miss a reconcile that is starting
                    self._running.add(key)
                if self._is_ours(key) and not stop.is_set():  # a queue that shuts down still hands out what was ready
                    self._process(key, stop)
            except BaseException as error:  # noqa: BLE001 - not an Exception: the controller ends, and says why
                self._fatal = error
                return
            finally:
                with self._lock:
                    self._running.remove(key)
                self.queue.done(key)

    def _process(self, key: ObjectKey, stop: threading.Event) -> Result | Exception | None:
        if not self._may_start(key):
            return None
        with self._lock:
            self._active += 1
            number = self._runs + self._active
            self._resync.suspend(key)
        attempt = self._attempt(key, stop, f"{self._id_prefix}{number:012x}")
        if (tracer := configured_tracer()) is None:
            return self._run_and_requeue(key, attempt)
        from pysedna.controller.loop.tracing import traced

        return traced(tracer, self._run_and_requeue, key, attempt, controller=self.name, kind=self.kind[1])

    def _run_and_requeue(self, key: ObjectKey, attempt: Attempt) -> Result | Exception | None:
        if debug := _log.isEnabledFor(logging.DEBUG):
            attempt.log.debug("reconcile started")
        began, existed = self._clock.now(), self.cache.has(key)
        decision = _ABANDONED
        try:
            outcome = self._call(key, attempt)
            decision = decide(outcome)
        finally:
            attempt.close()
            took = self._clock.now() - began
            if self._timeout is not None and took > self._timeout:
                decision = replace(decision, timed_out=True)
            self._count(decision, took)
            with self._lock:
                self._active -= 1
                self._runs += 1
                self._seconds += took
        if decision.timed_out:
            attempt.log.warning("reconcile took %.3f s, more than its timeout of %s s", took, self._timeout)
        if isinstance(outcome, Exception):
            self._report(key, attempt, outcome, decision)
        elif self._failures:
            with self._lock:
                self._logged.pop(key, None)
        if debug:
            attempt.log.debug("reconcile took %.3f s: %s", took, decision)
        self._requeue(key, decision, attempt.resync_within)
        if not existed and decision.requeue is Requeue.NO:
            self._forget_if_gone(key)
        return outcome

    def _may_start(self, key: ObjectKey) -> bool:
        """Whether `key` can be reconciled now. If not, it is queued again."""
        for cache in self.caches:
            if cache.holds_back(key):
                self.queue.add_after(key, _CACHE_SECONDS)
                return False
        try:
            self._gate()
            self._own_writes.wait(key, self._cache_timeout)
        except (NotLeading, Cancelled, InformerStopped):
            self.queue.add_rate_limited(key)
            return False
        except Timeout:
            self.queue.add_after(key, _CACHE_SECONDS)
            return False
        if self._throttle is None:
            return True
        with self._lock:
            left = self._throttle.start(key)
        if left > 0:
            self.queue.add_after(key, left)
        return left <= 0

    def _attempt(self, key: ObjectKey, stop: threading.Event, reconcile_id: str) -> Attempt:
        return Attempt(
            self._client,
            stop=stop,
            clock=self._clock,
            gate=self._gate,
            deadline=None if self._timeout is None else self._clock.now() + self._timeout,
            priority=self.queue.priority(key),
            reconcile_id=reconcile_id,
            log=ReconcileLog(_log, self.name, key, reconcile_id),
            recorder=self._recorder,
            on_write=partial(self._own_writes.record, key),
            caches=self.caches,
            run_all=self._run_all,
            run_coroutine=self._run_coroutine,
            lifespans=self._runtime.values,
        )

    def _call(self, key: ObjectKey, attempt: Attempt) -> Result | Exception | None:
        token = on_unsynced_read.set(self._require_sync)
        try:
            result: object = self.reconciler(key, attempt)
            if result is not None and inspect.isawaitable(result):
                result = self._run_coroutine(result, attempt)
        except Exception as error:  # noqa: BLE001 - any failure of a reconcile is an outcome: counted, logged, retried
            return error
        finally:
            on_unsynced_read.reset(token)
        if result is None or isinstance(result, Result):
            return result
        return TypeError(f"reconcile must return a Result or None, not {type(result).__name__}")

    def _run_coroutine(self, result: Awaitable[object], attempt: Attempt) -> object:
        return self._runtime.loop().run(result, attempt)

    def _report(self, key: ObjectKey, attempt: Attempt, error: Exception, decision: Decision) -> None:
        if decision.ending is Ending.ABANDONED:
            attempt.log.info("reconcile interrupted: %s", error)
            return
        secrets = attempt.seen_secrets.values()
        message = attempt.seen_secrets.redact(describe_exception(error))
        with self._lock:
            self._failures += 1
            self._last_error = message
            fingerprint = re.sub(r"\d+", "", message)  # without times, versions and counts
            if not (repeated := self._logged.get(key) == fingerprint):
                self._logged[key] = fingerprint
        if repeated:
            attempt.log.debug("reconcile failed again: %s", message)
            return
        expected = isinstance(error, InformersError | TemporaryError | TerminalError | Cancelled)
        reference = "" if expected else self._tracebacks.reference(error)
        what = "failed and will not be retried" if decision.terminal else "failed and will be retried"
        if reference is None and secrets:
            text = "".join(traceback.format_exception(error)).rstrip()
            if (safe := redact(text, secrets)) != text:
                reference = f"\n{safe}"  # handlers must not get the exception
        exc_info = error if reference is None else None
        attempt.log.error("reconcile %s: %s%s", what, message, reference or "", exc_info=exc_info)

    def _requeue(self, key: ObjectKey, decision: Decision, resync_within: float) -> None:
        if decision.forget:
            self.queue.forget(key)
        if decision.requeue is Requeue.RATE_LIMITED:
            self.queue.add_rate_limited(key)
        elif decision.requeue is Requeue.AFTER:
            self.queue.add_after(key, decision.delay, priority=decision.priority)
        if resync_within < math.inf or (decision.requeue is Requeue.NO and not decision.terminal):
            self._resync.schedule(key, resync_within)


def tick(controller: Controller) -> None:
    """Do the periodic work of a controller. `Controller.run` calls this four times per second."""
    # No event tells that a kind without objects was removed. It may even have come and gone since the last tick, and a
    # reconcile may have seen it. Then it has been listed once more, so remember each kind with its number of lists.
    absent = [cache for cache in controller.caches if cache.is_absent()]
    missing = {(cache.kind, sum(source.snapshots for source in cache.informer.status().sources)) for cache in absent}
    if missing - controller._missing:
        controller._requeue_all()
    controller._missing = missing
    controller._resync_keys(controller._resync.take_due(), "its resync is due")
    controller._own_writes.prune()


def run_once(controller: Controller, key: ObjectKey) -> Result | None:
    """Instead of running `controller`, reconcile one key on this thread, and return or raise the outcome. For tests."""
    controller._run_all = one_by_one
    for watch, informer in controller._sources:
        for observe, obj in itertools.product(watch.observers, informer.lister.list() if informer.has_synced() else ()):
            observe(Event(EventType.ADD, None, obj, Reason.INITIAL))
    controller.queue.add(key)  # the attempt asks it for the priority
    attempt = controller._attempt(key, threading.Event(), str(uuid.uuid4()))
    with controller._runtime.opened():
        try:
            outcome = controller._call(key, attempt)
        finally:
            attempt.close()
            controller.queue.shut_down()
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


@contextmanager
def stepping(
    controller: Controller, run_all: RunAll = one_by_one
) -> Iterator[Callable[[ObjectKey], Result | Exception | None]]:
    """Let `controller` watch without workers. For simulations, which also call `SharedInformer.step` and `tick`.

    Yields a function that processes a key from its queue as a worker does, and returns the outcome of the reconcile.
    It does not wait for caches, and the requests of a coroutine are sent one at a time.
    """
    controller._cache_timeout, controller._runtime.threads, controller._run_all = 0.0, 1, run_all
    with ExitStack() as stack:
        stack.enter_context(controller._runtime.opened())
        for watch, informer in controller._sources:
            stack.callback(controller._register(watch, informer).remove)
        yield partial(controller._process, stop=threading.Event())


def poll_until(condition: Callable[[], bool], stop: threading.Event) -> bool:
    """Wait until `condition` holds, checking less and less often. Return False if `stop` is set first."""
    seconds = 0.005
    while not condition():
        if stop.wait(seconds):
            return False
        seconds = min(seconds * 1.1, 0.25)
    return True


class Throttle:
    """Keeps `interval` seconds between the reconciles of each key. Remembers only keys that have to wait."""

    def __init__(self, interval: float, now: Callable[[], float]) -> None:
        self._starts: TTLCache[ObjectKey, float] = TTLCache(math.inf, interval, now)

    def start(self, key: ObjectKey) -> float:
        """Return 0 and remember the reconcile if `key` may run now; else return the seconds until it may."""
        with self._starts.timer as now:  # the cache sees the same time throughout
            if key in self._starts:
                return float(self._starts[key] + self._starts.ttl - now)
            self._starts[key] = now
        return 0.0


class TracebackLog:
    """Remembers the tracebacks that a controller has logged. Thread-safe.

    Errors have the same traceback if their types and all lines of code are the same. Their messages may differ.
    """

    def __init__(self) -> None:
        self._logged: FIFOCache[tuple[str, ...], None] = FIFOCache(_TRACEBACKS)
        self._lock = threading.Lock()

    def reference(self, error: Exception) -> str | None:
        """Return None if the traceback of `error` must be logged now, else a reference to the one logged before.

        The reference is "" for an error without a traceback, which was returned instead of raised.
        """
        lines = _lines_of_code(error)
        if not lines:
            return ""
        traced = (type(error).__name__, *lines)
        with self._lock:
            if traced in self._logged:
                return f" ({lines[-1]}; traceback logged before)"
            self._logged[traced] = None
        return None


def _lines_of_code(error: Exception) -> list[str]:
    """Return each `File "x.py", line 1, in f` of the traceback, including those of causes and grouped exceptions."""
    parts = [part.lstrip(" |") for part in traceback.format_exception(error)]
    return [part.partition("\n")[0] for part in parts if part.startswith("File ")]
