"""Records Kubernetes events and writes them on a background thread.

`EventRecorder.event` puts the event into a bounded queue and never blocks. `EventBroadcaster` takes events from the
queue, and creates, updates or skips each of them as the `correlator` decides. If the queue is full, new events are
dropped, counted and logged. That is acceptable because events are hints for people, and no controller may rely on them.
"""

import logging
import queue
import random
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from typing import Self, get_args

from informers.errors import AlreadyExistsError, ForbiddenError, InformersError, NotFoundError
from informers.key import ObjectKey
from informers.objects.models import ObjectLike, as_mapping
from informers.objects.timestamps import rfc3339
from informers.record.correlator import MESSAGE_LIMIT, Correlator, EventRecord, EventType, Write, involved_object
from informers.redaction import redact
from informers.rest.client import Client
from informers.support.arguments import checked
from workqueue.arguments import not_coroutine
from workqueue.clock import validate_seconds
from workqueue.fork import after_fork

_log = logging.getLogger(__name__)
QUEUE_SIZE = 1000
TRIES = 12
RETRY_SECONDS = 10.0
RECENT = 200
FLUSH_SECONDS = 5.0
TYPES = get_args(EventType.__value__)


class EventRecorder:
    """Records events, like client-go's ``record.EventRecorder``. Thread-safe.

    Get a recorder from `EventBroadcaster.recorder`, or from the ``recorder`` method of a manager.

    :param component: the name of the program or controller that reports the events
    :param submit: called with each event; must not block
    """

    @checked
    def __init__(self, component: str, submit: Callable[[EventRecord], None]) -> None:
        self.component = component
        self._submit = submit

    @checked
    def event(self, obj: ObjectLike, type: EventType, reason: str, message: str, *, log: bool = True) -> None:
        """Record an event about an object. Never blocks.

        :param obj: an `informers.Object`, a model, or a dict with apiVersion, kind and metadata. ``kubectl describe``
            finds the event only if the metadata has the object's uid
        :param type: "Normal" or "Warning"
        :param reason: a machine-readable CamelCase word, such as "Created"
        :param message: a human-readable sentence. Credentials are removed from it (see `informers.redaction`).
        :param log: whether to also log the event. Rate-limited events are never logged. Pass False if the caller has
            already logged the event.
        :raises ValueError: `obj` has no kind or name, or `reason` is empty
        """
        if not reason:
            raise ValueError('reason: expected a word such as "Created", got ""')
        # A file name with undecodable bytes contains lone surrogates, which cannot be sent as JSON. Escape them.
        message = message.encode(errors="backslashreplace").decode()
        involved = involved_object(as_mapping(obj))
        self._submit(EventRecord(self.component, involved, type, reason, redact(message), log))


class EventBroadcaster:
    """Writes the events of its recorders to the API server, like client-go's ``record.EventBroadcaster``. Thread-safe.

    Used as a context manager, the broadcaster starts its thread on entry. On exit, it spends up to five seconds writing
    the queued events. A broadcaster cannot be restarted. It needs permission to create and patch ``events`` in the core
    group.

    As in client-go, a repeated event increments the count of the existing event. Events that differ only in their
    message count as similar. After nine similar events within ten minutes, further similar events are combined into one
    event. A component may write a burst of 25 events per object and event type, and after that one event every five
    minutes. The broadcaster attempts each write up to 12 times. It logs failures, and never raises them. After a fork,
    a broadcaster that was started in the parent drops the events of the child process.

    >>> from pysedna.testing import FakeClient
    >>> client = FakeClient({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": "shop", "name": "a"}})
    >>> settings = client.resource("v1", "ConfigMap").get("shop/a")
    >>> with EventBroadcaster(client) as events:
    ...     events.recorder("reloader").event(settings, "Normal", "Reloaded", "Loaded the new settings")
    >>> [event["reason"] for event in client.stored("v1", "Event")]
    ['Reloaded']

    :param client: writes the events; the broadcaster does not close it
    :param host: the node name to put into ``source.host`` of the events; useful for a program that runs on each node
    :param on_result: called once per event with "created", "patched", "held_back" (rate limited), "dropped" or
        "failed". It must not block. Pass an `informers.metrics.PrometheusEventMetrics` to export the results.
    :param size: how many events of each type may wait to be written; further events are dropped
    :raises ValueError: `size` is less than 1
    """

    @checked
    def __init__(
        self,
        client: Client,
        *,
        host: str = "",
        on_result: Callable[[str], None] | None = None,
        size: int = QUEUE_SIZE,
    ) -> None:
        if size < 1:
            raise ValueError(f"size: expected at least 1, got {size}")
        self._events = client.resource("v1", "Event")
        self._on_result = on_result
        self._queue: queue.Queue[EventRecord | None] = queue.Queue()
        # The queue has a separate size limit for each event type, so that Normal events cannot crowd out warnings.
        self._slots = {type: threading.Semaphore(size) for type in TYPES}
        self._correlator = Correlator(host=host)
        self._stopping = threading.Event()
        self._dropping = False  # whether an event was dropped since the queue was last empty
        self._flush_until = 0.0
        self._recent: deque[tuple[float, EventRecord]] = deque(maxlen=RECENT)
        self._thread = threading.Thread(target=self._run, name="events", daemon=True)
        self._inherited = False
        after_fork(self, EventBroadcaster._after_fork)

    def _after_fork(self) -> None:
        self._inherited = self._thread.ident is not None

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    @checked
    def recorder(self, component: str) -> EventRecorder:
        """Return a recorder whose events this broadcaster writes. Events that are recorded before `start` are queued.

        :param component: the name of the program or controller that reports the events. ``kubectl describe`` shows the
            name in the column "From".
        """
        return EventRecorder(component, self._submit)

    def _submit(self, event: EventRecord) -> None:
        """Queue an event. If the queue is full or the broadcaster is stopping, drop the event and count and log it."""
        message = event.message[:MESSAGE_LIMIT]
        self._recent.append((time.time(), replace(event, message=message) if message != event.message else event))
        if self._inherited:
            _log.warning("dropped the event %s: a forked child process cannot record events", event.reason)
            return
        if self._stopping.is_set():
            self._drop(event, "the recorder is stopping")
            return
        if self._queue.empty():
            self._dropping = False
        if self._slots[event.type].acquire(blocking=False):
            self._queue.put(event)
        else:
            self._drop(event, "the queue is full")

    def recent(self) -> list[tuple[float, EventRecord]]:
        """Return the last 200 recorded events with their Unix times, oldest first, whether or not they were written."""
        return list(self._recent)

    def start(self) -> None:
        """Start writing events, including the events that were recorded before this call."""
        self._thread.start()

    @checked
    def stop(self, timeout: float = FLUSH_SECONDS) -> bool:
        """Write the queued events, without retrying failed writes, and stop. Return False if the timeout expired.

        :param timeout: seconds to spend on writing; the call returns at most half a second later
        """
        self._flush_until = time.monotonic() + validate_seconds(timeout)
        self._stopping.set()
        self._queue.put(None)  # wakes the thread
        if self._thread.ident is not None:
            self._thread.join(timeout + 0.5)
        unwritten = self._take_queued()
        for event in unwritten:
            self._drop(event, "the time to write it has run out")
        return not self._thread.is_alive() and not unwritten

    def _take_queued(self) -> list[EventRecord]:
        events = []
        with suppress(queue.Empty):
            while True:
                events.append(self._queue.get_nowait())
        # The thread that writes events may be blocked on the queue, and `stop` queues a None to wake it up. The loop
        # above may have removed that None before the thread saw it, so queue another None.
        self._queue.put(None)
        return [event for event in events if event is not None]

    def _run(self) -> None:
        while True:
            if self._stopping.is_set() and (self._queue.empty() or time.monotonic() >= self._flush_until):
                return
            event = self._queue.get()
            if event is None:
                continue
            self._slots[event.type].release()
            try:
                self._handle(event)
            except Exception:  # noqa: BLE001 - one bad event must not keep later events from being written
                _log.exception("could not record an event")
                self._count("failed")

    def _handle(self, event: EventRecord) -> None:
        stamp = rfc3339(time.time())
        write = self._correlator.correlate(event, now=time.monotonic(), stamp=stamp, suffix=f"{time.time_ns():x}")
        if write is None:
            self._count("held_back")
            return
        if event.log:
            _log_event(event, repeated=write.patch is not None)
        for attempt in range(TRIES):
            try:
                self._count(self._write(write))
                return
            except InformersError as error:
                if not getattr(error, "retriable", False) or self._give_up(attempt):
                    self._report(write, error)
                    return

    def _write(self, write: Write) -> str:
        timeout = None
        if self._stopping.is_set():
            timeout = max(0.1, min(RETRY_SECONDS, self._flush_until - time.monotonic()))
        if write.patch is not None:
            try:
                self._events.patch(ObjectKey(write.namespace, write.name), write.patch, timeout=timeout)
                return "patched"
            except NotFoundError:
                _log.debug("event %s has expired, creating it again", write.name)
        try:
            self._events.create(write.body, timeout=timeout)
        except AlreadyExistsError:
            _log.debug("event %s was already created by an earlier attempt", write.name)
        return "created"

    def _give_up(self, attempt: int) -> bool:
        # The wait before the first retry of a failed write is randomized, so that many clients do not reconnect to a
        # restarted server at the same moment.
        share = random.random() if attempt == 0 else 1.0
        return attempt + 1 >= TRIES or self._stopping.wait(RETRY_SECONDS * share)

    def _report(self, write: Write, error: InformersError) -> None:
        self._count("failed")
        # A namespace that is being deleted rejects new events. That failure is expected, so log it only at DEBUG level.
        ending = isinstance(error, ForbiddenError) and error.has_cause("NamespaceTerminating")
        level = logging.DEBUG if ending else logging.WARNING
        _log.log(level, "could not write event %s/%s: %s", write.namespace, write.name, error)

    def _count(self, result: str) -> None:
        try:
            if self._on_result is not None:
                not_coroutine(self._on_result(result), "on_result")
        except Exception:  # noqa: BLE001 - the user's function must not end the thread that writes the events
            _log.exception("on_result raised an exception")

    def _drop(self, event: EventRecord, why: str) -> None:
        self._count("dropped")
        # Warn only about the first dropped event, because thousands of new objects can keep the queue full for minutes.
        level = logging.DEBUG if self._dropping else logging.WARNING
        self._dropping = True
        name = dict(event.involved).get("name")
        _log.log(level, "dropped an event, %s: %s %s %s", why, name, event.reason, event.message)


def _log_event(event: EventRecord, *, repeated: bool) -> None:
    """Log an event, so that the log of a controller tells what happened to its objects."""
    involved = dict(event.involved)
    kind, key = involved["kind"], "/".join(filter(None, (involved.get("namespace"), involved["name"])))
    level = logging.DEBUG if repeated else logging.WARNING if event.type == "Warning" else logging.INFO
    extra = {"kind": kind, "key": key, "reason": event.reason}
    _log.log(level, "%s %s: %s: %s", kind, key, event.reason, event.message, extra=extra)
