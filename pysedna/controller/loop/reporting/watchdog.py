"""`Watchdog`: logs the reconciles that do not return.

Python cannot interrupt a thread, so a call that never returns occupies its worker forever. By default a controller has
one worker, and no other object is reconciled meanwhile. Such a reconcile raises no error, so only the watchdog tells
the user about it.
"""

import threading
from collections.abc import Callable
from dataclasses import dataclass

from pysedna.controller.loop.attempt import Attempt
from pysedna.controller.loop.reporting import stacks

_FIRST_SECONDS, _REMINDER_SECONDS = 60.0, 600.0


@dataclass(slots=True)
class _Running:
    began: float
    report_at: float
    thread: int
    awaitable: object = None


class Watchdog:
    """Knows the running reconciles of one controller. Thread-safe.

    A reconcile is reported after a minute, or after its `timeout` if that is longer, and then every ten minutes.
    """

    def __init__(self, now: Callable[[], float], timeout: float | None) -> None:
        self._now, self._patience = now, max(_FIRST_SECONDS, timeout or 0.0)
        self._running: dict[Attempt, _Running] = {}

    def begin(self, attempt: Attempt) -> None:
        """Note that a reconcile starts on the calling thread."""
        now = self._now()
        self._running[attempt] = _Running(now, now + self._patience, threading.get_ident())

    def moves_to(self, attempt: Attempt, thread: int, awaitable: object = None) -> None:
        """Note that a reconcile continues on another thread, as `awaitable` if that thread runs an event loop."""
        if (running := self._running.get(attempt)) is not None:  # a task is no reconcile, and may run forever
            running.thread, running.awaitable = thread, awaitable

    def end(self, attempt: Attempt) -> None:
        """Note that a reconcile has ended."""
        del self._running[attempt]

    def report(self, workers: int) -> None:
        """Log each reconcile that is due to be reported. Call this method periodically, always from one thread."""
        now, all_running = self._now(), self._running.copy()
        for attempt, running in all_running.items():
            if now >= running.report_at:
                running.report_at = now + _REMINDER_SECONDS
                attempt.log.warning(
                    "reconcile has not returned after %.0f s, and %d of %d workers are free for other objects. "
                    "If the reconcile waits for another system, give that call a timeout. Its stack is:\n%s",
                    now - running.began,
                    workers - len(all_running),
                    workers,
                    stacks.format_stack(running.thread, running.awaitable),
                )
