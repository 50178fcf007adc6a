"""Sends the independent requests of a reconcile side by side, so that they wait for the network together."""

from __future__ import annotations

import math
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from contextvars import copy_context
from functools import partial

Task = Callable[[], None]
RunAll = Callable[[Sequence[Task]], None]
"""Calls tasks in any order. When it returns or raises, none of them is running."""

THREADS = 16
_NEAR = 0.005  # seconds; a server that answers this fast makes CPU time the limit, which other threads would add to
_NEAR_FOR = 1.0  # seconds for which one such answer counts


def one_by_one(tasks: Sequence[Task]) -> None:
    """A `RunAll` that uses no other thread."""
    for task in tasks:
        task()


class RequestPool:
    """The threads that all reconciles of a manager share. They start on demand. Thread-safe."""

    def __init__(self, name: str, now: Callable[[], float] = time.monotonic) -> None:
        self._threads = ThreadPoolExecutor(THREADS, thread_name_prefix=f"{name}-request")
        self._now = now
        self._callers: set[int] = set()
        self._near_until = -math.inf

    def run_all(self, tasks: Sequence[Task]) -> None:
        """A `RunAll`. The caller runs the tasks that no thread has begun, so it never waits for other reconciles.

        It runs all of them if the server is near, and other reconciles keep it busy anyway.
        """
        if not tasks:
            return
        is_saturated = bool(self._callers) and self._now() < self._near_until
        self._callers.add(threading.get_ident())
        try:
            if is_saturated:
                one_by_one([partial(self._timed, task) for task in tasks])
            else:
                self._side_by_side(tasks)
        finally:
            self._callers.discard(threading.get_ident())

    def _timed(self, task: Task) -> None:
        began = self._now()
        task()
        if (ended := self._now()) - began < _NEAR:
            self._near_until = ended + _NEAR_FOR

    def _side_by_side(self, tasks: Sequence[Task]) -> None:
        futures: list[Future[None]] = []
        with suppress(RuntimeError):  # the pool is closed
            for task in tasks[1:]:
                futures.append(self._threads.submit(copy_context().run, task))  # with the span of the reconcile
        try:
            one_by_one([partial(self._timed, tasks[0]), *tasks[1 + len(futures) :]])
            for task, future in zip(tasks[1:], futures, strict=False):
                if future.cancel():
                    task()
        finally:
            begun = [future for future in futures if not future.cancel()]
            if not all(future.done() for future in begun):
                wait(begun)
        for future in begun:
            future.result()

    def close(self, *, wait: bool) -> None:
        """End the threads. With `wait`, block until their requests have ended."""
        self._threads.shutdown(wait=wait)
