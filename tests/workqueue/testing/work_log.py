"""`WorkLog`: records the calls of concurrent workers, so that `check_log` can check that the queue kept its rules.

Each thread or task uses the queue through its own `Writer`, which records each call with the time before and after it.
The exact time at which a call took effect is unknown, so `check_log` rejects only what is impossible in any order: a
correct queue always passes, and with many calls an incorrect one hardly ever does.
"""

import threading
import time
from collections.abc import Callable, Hashable
from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from workqueue.rate_limiters import RateLimiter, UsageAware
from workqueue.shell import QueueShell

if TYPE_CHECKING:
    from workqueue.aio import AsyncWorkQueue
    from workqueue.queue import WorkQueue


class Kind(Enum):
    """The method that was called."""

    ADD = "add"
    RETRY = "add_after or add_rate_limited"
    GET = "get"
    DONE = "done"
    CANCEL = "cancel"
    SHUT_DOWN = "shut_down"
    DRAIN = "shut_down_with_drain"


class Event(NamedTuple):
    """A successful call. GET: it returned the item; CANCEL: it removed an entry; DRAIN: it returned True."""

    kind: Kind
    item: int
    """0 for SHUT_DOWN and DRAIN."""
    start: float
    """Seconds on the log's clock, just before the call."""
    end: float
    """Just after it."""
    delay: float = 0.0
    """Of RETRY: seconds."""


class WorkLog:
    """The events of all writers of one queue. The log is complete when the writers' threads and tasks have ended.

    :param now: the clock that the queue uses; by default the real one
    """

    def __init__(self, now: Callable[[], float] = time.monotonic) -> None:
        self.now = now
        self.delays = threading.local()
        self._notes: list[list[Event]] = []

    def new_buffer(self) -> list[Event]:
        """Return a new list for the events of one thread or task, which `events` includes."""
        notes: list[Event] = []
        self._notes.append(notes)
        return notes

    def events(self) -> list[Event]:
        """Return all events, ordered by start."""
        return sorted((event for notes in self._notes for event in notes), key=lambda event: event.start)

    def wrap_limiter(self, limiter: RateLimiter[int]) -> RateLimiter[int]:
        """Wrap `limiter` so that writers can record its delays. Required for `add_rate_limited`.

        :param limiter: computes the delays; give the queue the wrapper instead
        """
        return _RecordingRateLimiter(limiter, self.delays)

    def writer(self, queue: WorkQueue[int]) -> Writer:
        """Return a writer for one thread.

        :param queue: receives the calls that the writer records
        """
        return Writer(self, queue)

    def async_writer(self, queue: AsyncWorkQueue[int]) -> AsyncWriter:
        """Return a writer for one task, or for a thread that does not wait.

        :param queue: receives the calls that the writer records
        """
        return AsyncWriter(self, queue)


class _RecordingRateLimiter[T: Hashable]:
    def __init__(self, limiter: RateLimiter[T], delays: threading.local) -> None:
        self._limiter = limiter
        self._delays = delays

    def when(self, item: T, /) -> float:
        delay = self._delays.last = self._limiter.when(item)
        return delay

    def forget(self, item: T, /) -> None:
        self._limiter.forget(item)

    def num_requeues(self, item: T, /) -> int:
        return self._limiter.num_requeues(item)

    def watch_usage(self, in_use: Callable[[object], bool]) -> None:
        if isinstance(self._limiter, UsageAware):
            self._limiter.watch_usage(in_use)


class _Common:
    """The methods that do not wait. They call those of the queue and record it."""

    def __init__(self, log: WorkLog, queue: QueueShell[int]) -> None:
        self._queue = queue
        self._delays = log.delays
        self._now = log.now
        self._note = log.new_buffer().append

    def add(self, item: int, *, priority: int | None = None) -> None:
        """See `WorkQueue.add`."""
        start = self._now()
        self._queue.add(item, priority=priority)
        self._note(Event(Kind.ADD, item, start, self._now()))

    def add_after(self, item: int, delay: float, *, priority: int | None = None) -> None:
        """See `WorkQueue.add_after`."""
        start = self._now()
        self._queue.add_after(item, delay, priority=priority)
        self._note(Event(Kind.RETRY, item, start, self._now(), delay))

    def add_rate_limited(self, item: int, *, priority: int | None = None) -> None:
        """See `WorkQueue.add_rate_limited`. The queue's limiter must be wrapped by `WorkLog.noting`."""
        self._delays.last = 0.0
        start = self._now()
        self._queue.add_rate_limited(item, priority=priority)
        self._note(Event(Kind.RETRY, item, start, self._now(), self._delays.last))

    def forget(self, item: int) -> None:
        """See `WorkQueue.forget`."""
        self._queue.forget(item)

    def cancel(self, item: int) -> bool:
        """See `WorkQueue.cancel`."""
        start = self._now()
        found = self._queue.cancel(item)
        if found:
            self._note(Event(Kind.CANCEL, item, start, self._now()))
        return found

    def done(self, item: int) -> None:
        """See `WorkQueue.done`."""
        start = self._now()
        self._queue.done(item)
        self._note(Event(Kind.DONE, item, start, self._now()))

    def shut_down(self) -> None:
        """See `WorkQueue.shut_down`."""
        start = self._now()
        self._queue.shut_down()
        self._note(Event(Kind.SHUT_DOWN, 0, start, self._now()))

    def _record_drain(self, start: float, drained: bool) -> bool:
        self._note(Event(Kind.DRAIN if drained else Kind.SHUT_DOWN, 0, start, self._now()))
        return drained


class Writer(_Common):
    """Calls a `WorkQueue` from one thread and records each call."""

    def __init__(self, log: WorkLog, queue: WorkQueue[int]) -> None:
        super().__init__(log, queue)
        self._waits = queue

    def get(self, timeout: float | None = None) -> int:
        """See `WorkQueue.get`."""
        start = self._now()
        item = self._waits.get(timeout)
        self._note(Event(Kind.GET, item, start, self._now()))
        return item

    def shut_down_with_drain(self, timeout: float | None = None) -> bool:
        """See `WorkQueue.shut_down_with_drain`."""
        start = self._now()
        return self._record_drain(start, self._waits.shut_down_with_drain(timeout))


class AsyncWriter(_Common):
    """Calls an `AsyncWorkQueue` from one task or thread and records each call."""

    def __init__(self, log: WorkLog, queue: AsyncWorkQueue[int]) -> None:
        super().__init__(log, queue)
        self._waits = queue

    async def get(self, timeout: float | None = None) -> int:
        """See `AsyncWorkQueue.get`."""
        start = self._now()
        item = await self._waits.get(timeout)
        self._note(Event(Kind.GET, item, start, self._now()))
        return item

    async def shut_down_with_drain(self, timeout: float | None = None) -> bool:
        """See `AsyncWorkQueue.shut_down_with_drain`."""
        start = self._now()
        return self._record_drain(start, await self._waits.shut_down_with_drain(timeout))
