"""Runs blocking queue calls on threads, and detects when they have begun to wait."""

import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

from workqueue.testing.adapter import Call
from workqueue.testing.clock import FakeClock

LOOK = 0.001
"""Polling interval in real seconds."""


class WatchedClock(FakeClock):
    """A `FakeClock` that records which threads have begun to wait on it, with or without a timeout."""

    def __init__(self) -> None:
        super().__init__()
        self._watch = threading.Condition(threading.Lock())
        self._seen: set[int] = set()

    def wait(self, condition: threading.Condition, timeout: float | None) -> bool:
        """See `workqueue.Clock.wait`."""
        with self._watch:
            self._seen.add(threading.get_ident())
            self._watch.notify_all()
        return super().wait(condition, timeout)

    def wait_for_thread(self, thread: threading.Thread, timeout: float) -> None:
        """Block, in real time, until `thread` has begun to wait or has ended."""
        deadline = time.monotonic() + timeout
        with self._watch:
            while thread.ident not in self._seen and thread.is_alive():
                if not time.monotonic() < deadline:
                    raise TimeoutError(f"thread {thread.name} has neither waited nor ended within {timeout} seconds")
                self._watch.wait(LOOK)
            self._seen.discard(thread.ident or 0)


class ThreadCall[T]:
    """A `Call` that runs on its own thread, for a queue that uses `clock`.

    The constructor returns as soon as `fn` is waiting on the clock or has ended.

    The thread ends with the call. It is a daemon, so a call that never returns does not keep the process alive.
    """

    def __init__(self, clock: WatchedClock, fn: Callable[[], T], *, timeout: float = 10.0) -> None:
        self._fn = fn
        self._results: list[T] = []
        self._error: BaseException | None = None
        self._thread = threading.Thread(target=self._run, name="queue-machine-call", daemon=True)
        self._thread.start()
        clock.wait_for_thread(self._thread, timeout)

    def _run(self) -> None:
        try:
            self._results.append(self._fn())
        except BaseException as error:  # noqa: BLE001 - raised again by `result`
            self._error = error

    def finished(self, timeout: float) -> bool:
        """See `Call.finished`."""
        self._thread.join(timeout)
        return not self._thread.is_alive()

    def result(self) -> T:
        """See `Call.result`."""
        if self._error is not None:
            raise self._error
        return self._results[0]


def wait_until_finished(calls: Sequence[Call[Any]], count: int, timeout: float) -> list[Call[Any]]:
    """Wait up to `timeout` real seconds until `count` calls have finished, and return all finished calls."""
    deadline = time.monotonic() + timeout
    while True:
        finished = [call for call in calls if call.finished(0)]
        if len(finished) >= count or time.monotonic() >= deadline:
            return finished
        next(call for call in calls if call not in finished).finished(LOOK)
