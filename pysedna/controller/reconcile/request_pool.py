"""Sends the independent requests of a reconcile side by side, so that they wait for the network together."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from contextlib import suppress
from contextvars import copy_context

Task = Callable[[], None]
RunAll = Callable[[Sequence[Task]], None]
"""Calls tasks in any order. When it returns or raises, none of them is running."""

THREADS = 16


def one_by_one(tasks: Sequence[Task]) -> None:
    """A `RunAll` that uses no other thread."""
    for task in tasks:
        task()


class RequestPool:
    """The threads that all reconciles of a manager share. They start on demand. Thread-safe."""

    def __init__(self, name: str) -> None:
        self._threads = ThreadPoolExecutor(THREADS, thread_name_prefix=f"{name}-request")

    def run_all(self, tasks: Sequence[Task]) -> None:
        """A `RunAll`. The caller runs the tasks that no thread has begun, so it never waits for other reconciles."""
        futures: list[Future[None]] = []
        with suppress(RuntimeError):  # the pool is closed
            for task in tasks[1:]:
                futures.append(self._threads.submit(copy_context().run, task))  # with the span of the reconcile
        try:
            one_by_one([*tasks[:1], *tasks[1 + len(futures) :]])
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
