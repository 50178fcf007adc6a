"""Sends the independent requests of a reconcile concurrently, so that they wait for the network at the same time.

The requests form one list of tasks. The thread of the reconcile takes tasks from that list until it is empty, and asks
the pool for helper threads that do the same. If all helpers are busy with other reconciles, the reconcile runs all its
tasks itself instead of waiting for a helper.

Helpers save time only while a request waits for the network. If the server answers within a few milliseconds and other
reconciles are sending requests too, the CPU is the bottleneck, and switching threads would only cost more CPU time. In
that case a reconcile asks for no helpers.
"""

import math
import threading
import time
from collections import deque
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from contextvars import copy_context

type Task = Callable[[], None]
type RunAll = Callable[[Sequence[Task]], None]
"""A function that runs tasks in any order. When it returns or raises, none of the tasks is still running."""

THREADS = 16
_FAST = 0.005  # seconds; if a request takes less than this, the server is considered fast
_FAST_FOR = 1.0  # after one request has taken less than `_FAST`, the server is considered fast for this many seconds


def one_by_one(tasks: Sequence[Task]) -> None:
    """Run the tasks one after another on the calling thread. This is a `RunAll`."""
    for task in tasks:
        task()


class RequestPool:
    """The threads that all reconciles of a manager share. They start on demand. Thread-safe."""

    def __init__(self, name: str, now: Callable[[], float] = time.monotonic) -> None:
        self._threads = ThreadPoolExecutor(THREADS, thread_name_prefix=f"{name}-request")
        self._now = now
        self._callers: set[int] = set()  # the IDs of the threads that are currently calling `run_all`
        self._fast_until = -math.inf

    def run_all(self, tasks: Sequence[Task]) -> None:
        """Run the tasks concurrently, and wait for them. If a task raises, the tasks not yet started are dropped."""
        if not tasks:
            return
        is_limited_by_cpu = bool(self._callers) and self._now() < self._fast_until
        remaining = deque(tasks)
        self._callers.add(threading.get_ident())
        helpers = self._ask_for_helpers(remaining, 0 if is_limited_by_cpu else min(len(tasks) - 1, THREADS))
        try:
            self._work_off(remaining)
        finally:
            if working := [helper for helper in helpers if not helper.cancel()]:
                wait(working)
            self._callers.discard(threading.get_ident())
        for helper in working:
            helper.result()  # raises the exception of a task that failed on this helper

    def _ask_for_helpers(self, remaining: deque[Task], count: int) -> list[Future[None]]:
        helpers = []
        with suppress(RuntimeError):  # the pool is closed
            for _ in range(count):
                # Copy the context variables, so that the helper thread sees the reconcile's tracing span.
                helpers.append(self._threads.submit(copy_context().run, self._work_off, remaining))
        return helpers

    def _work_off(self, remaining: deque[Task]) -> None:
        while True:
            try:
                task = remaining.popleft()
            except IndexError:
                return
            began = self._now()
            try:
                task()
            except BaseException:
                remaining.clear()
                raise
            if (ended := self._now()) - began < _FAST:
                self._fast_until = ended + _FAST_FOR

    def close(self, *, wait: bool) -> None:
        """End the threads. With `wait`, block until their requests have ended."""
        self._threads.shutdown(wait=wait)
