"""Records Kubernetes events and writes them on a background thread.

`EventRecorder.event` puts the event into a bounded queue and never blocks; `EventBroadcaster` writes what the
`correlator` decides. If the queue is full, events are dropped, counted and logged: events are hints for people,
and no controller may rely on them.
"""

from __future__ import annotations

import logging
import queue
import random
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, get_args

from informers.arguments import expect
from informers.errors import AlreadyExistsError, ForbiddenError, InformersError, NotFoundError
from informers.key import ObjectKey
from informers.objects.models import is_model, to_json
from informers.objects.timestamps import rfc3339
from informers.record.correlator import (
    MESSAGE_LIMIT,
    Correlator,
    EventRecord,
    EventType,
    Write,
    involved_object,
)
from informers.record.metrics import CollectorRegistry, events_by_result
from informers.redaction import redact
from workqueue.fork import after_fork

if TYPE_CHECKING:
    from informers.rest.client import Client

_log = logging.getLogger(__name__)
QUEUE_SIZE = 1000
TRIES = 12
RETRY_SECONDS = 10.0
RECENT = 200
TYPES = get_args(EventType)


class EventRecorder:
    """Records events, like client-go's ``record.EventRecorder``. Get one from `Manager.recorder`. Thread-safe.

    :param component: the source of the events
    :param submit: called with each event; must not block
    """

    def __init__(self, component: str, submit: Callable[[EventRecord], None]) -> None:
        self.component = component
        self._submit = submit

    def event(self, obj: object, type: EventType, reason: str, message: str, *, log: bool = True) -> None:
        """Record an event about an object. Never blocks.

        :param obj: an `informers.Object`, a model, or a dict with apiVersion, kind and metadata
        :param type: "Normal" or "Warning"
        :param reason: a CamelCase word for programs
        :param message: a sentence for people; credentials are removed from it (`informers.redaction`)
        :param log: whether to log it too, unless it is rate limited; False if the caller has done that
        :raises ValueError: `type` is another one, or `obj` has no kind or name
        """
        expect(isinstance(obj, Mapping) or is_model(obj), "obj", "an informers.Object, a model or a dict", obj)
        if type not in TYPES:
            raise ValueError(f"type must be {' or '.join(TYPES)}, not {type!r}")
        involved = involved_object(obj if isinstance(obj, Mapping) else to_json(obj))
        self._submit(EventRecord(self.component, involved, type, reason, redact(message), log))


class EventBroadcaster:
    """Writes the events that recorders submit, and queues up to `size` per type. Call `start` and `stop` only once.

    :param host: the node that the events name as their source, for a program that runs on each node
    :param registry: for the metric; None does not export it
    """

    def __init__(
        self, client: Client, *, host: str = "", registry: CollectorRegistry | None = None, size: int = QUEUE_SIZE
    ) -> None:
        self._events = client.resource("v1", "Event")
        self._results = events_by_result(registry)
        self._queue: queue.Queue[EventRecord | None] = queue.Queue()
        self._slots = {type: threading.Semaphore(size) for type in TYPES}  # Normal events cannot crowd out warnings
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

    def submit(self, event: EventRecord) -> None:
        """Queue an event. If the queue is full or the broadcaster is stopping, drop it, which is counted and logged."""
        message = event.message[:MESSAGE_LIMIT]
        self._recent.append((time.time(), replace(event, message=message) if message != event.message else event))
        if self._inherited:
            _log.warning("dropped the event %s: a forked child of the manager cannot record events", event.reason)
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
        """Return the last `RECENT` events with their Unix times, written or not, oldest first."""
        return list(self._recent)

    def start(self) -> None:
        """Start to write events, including those submitted before."""
        self._thread.start()

    def stop(self, timeout: float) -> bool:
        """Write the queued events for up to `timeout` seconds, then stop. False if some were not written."""
        self._flush_until = time.monotonic() + timeout
        self._stopping.set()
        self._queue.put(None)  # wakes the thread
        if self._thread.ident is not None:
            self._thread.join(timeout + 0.5)
        return self._queue.empty() and not self._thread.is_alive()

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
            except Exception:  # noqa: BLE001 - one bad event must not end all later ones
                _log.exception("could not record an event")
                self._results.labels("failed").inc()

    def _handle(self, event: EventRecord) -> None:
        stamp = rfc3339(time.time())
        write = self._correlator.correlate(event, now=time.monotonic(), stamp=stamp, suffix=f"{time.time_ns():x}")
        if write is None:
            self._results.labels("held_back").inc()
            return
        if event.log:
            _log_event(event, repeated=write.patch is not None)
        for attempt in range(TRIES):
            try:
                self._results.labels(self._write(write)).inc()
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
        # The first wait is randomized, so that many clients do not reconnect to a restarted server at the same moment.
        share = random.random() if attempt == 0 else 1.0
        return attempt + 1 >= TRIES or self._stopping.wait(RETRY_SECONDS * share)

    def _report(self, write: Write, error: InformersError) -> None:
        self._results.labels("failed").inc()
        # A namespace that is being deleted accepts no new events; this is expected.
        ending = isinstance(error, ForbiddenError) and error.has_cause("NamespaceTerminating")
        level = logging.DEBUG if ending else logging.WARNING
        _log.log(level, "could not write event %s/%s: %s", write.namespace, write.name, error)

    def _drop(self, event: EventRecord, why: str) -> None:
        self._results.labels("dropped").inc()
        # One warning is enough: thousands of new objects can fill the queue for minutes.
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
