"""Runs the asynchronous reconciles, tasks and lifespans of a manager on one event loop.

The event loop has its own thread, and the controllers' workers are still threads. A worker passes the coroutine to the
loop and waits until the coroutine has ended. So, as with synchronous reconciles, two reconciles of one key never
overlap, and no more reconciles run at once than there are workers.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, CancelledError, Future, ThreadPoolExecutor, wait
from contextlib import AbstractAsyncContextManager, contextmanager, suppress
from typing import Any, TypeVar

from leaderelection import NotLeading
from pysedna.controller.errors import Cancelled, ControllerError, TemporaryError
from pysedna.controller.loop.attempt import Attempt

T = TypeVar("T")

_CHECK_SECONDS = 0.25  # how often to check whether a coroutine has to be cancelled
_CANCELLED_BY_OTHERS = "something other than the controller cancelled the reconcile"


class EventLoop:
    """An event loop on its own thread, which runs until `close`. Thread-safe.

    :param threads: how many calls in `asyncio.to_thread`, such as requests of the client, can run at once
    """

    def __init__(self, name: str, threads: int) -> None:
        started: Future[asyncio.AbstractEventLoop] = Future()
        pool = ThreadPoolExecutor(threads, thread_name_prefix=f"{name}-request")
        self._thread = threading.Thread(target=_serve, args=(started, pool), name=f"{name}-event-loop", daemon=True)
        self._thread.start()
        self._loop = started.result()
        self.thread_id = self._thread.ident or 0
        self._tasks: set[asyncio.Task[BaseException | None]] = set()  # asyncio keeps only weak references to tasks

    def run(self, awaitable: Awaitable[object], attempt: Attempt) -> object:
        """Run `awaitable` on the loop, block until it has ended, and return its result or raise its exception.

        `attempt.check` is called periodically, and raises after a timeout, a shutdown or a lost lease. The awaitable is
        then cancelled, and this method raises the exception from `attempt.check` instead of CancelledError.
        """
        try:
            return asyncio.run_coroutine_threadsafe(_supervise(awaitable, attempt), self._loop).result()
        except _Exit as error:
            raise error.reason from None
        except CancelledError as error:  # the task was cancelled after its last `await`
            raise RuntimeError(_CANCELLED_BY_OTHERS) from error

    def start(
        self, function: Callable[[], Awaitable[object]], on_end: Callable[[BaseException | None], None]
    ) -> Callable[[], None]:
        """Start a task, and return a function that cancels it.

        When the task ends, `on_end` is called on the loop with the task's exception, or with None.
        """
        created: Future[asyncio.Task[BaseException | None]] = Future()

        async def work() -> BaseException | None:
            try:
                await function()
            except BaseException as error:  # noqa: BLE001 - SystemExit would end the loop
                return error
            return None

        def end(task: asyncio.Task[BaseException | None]) -> None:
            self._tasks.discard(task)
            on_end(asyncio.CancelledError() if task.cancelled() else task.result())

        def create() -> None:
            self._tasks.add(task := self._loop.create_task(work()))
            task.add_done_callback(end)
            created.set_result(task)

        self._loop.call_soon_threadsafe(create)
        return lambda: self._call(lambda: created.result().cancel())

    @contextmanager
    def entered(
        self,
        block: AbstractAsyncContextManager[T],
        stop: threading.Event,
        on_early_end: Callable[[BaseException], None],
    ) -> Iterator[T]:
        """Enter the async context manager `block` on the loop, yield its value, and exit it afterwards.

        One asyncio task does both the entering and the exiting, because a task group inside `block` requires that.

        :raises Cancelled: `stop` was set before `block` had been entered
        """
        value: Future[T] = Future()
        ended: Future[BaseException | None] = Future()
        leave = asyncio.Event()

        async def hold() -> None:
            async with block as result:
                value.set_result(result)
                await leave.wait()

        def end(error: BaseException | None) -> None:
            if value.done() and not leave.is_set():
                on_early_end(error or ControllerError("a lifespan has ended while the manager was running"))
            ended.set_result(error)

        cancel = self.start(hold, end)
        events: list[Future[Any]] = [value, ended]
        while not wait(events, _CHECK_SECONDS, FIRST_COMPLETED).done:
            if stop.is_set():
                self._call(leave.set)  # if `block` is entered despite the cancellation, make it exit at once
                cancel()
                ended.result()
                raise Cancelled("the manager is stopping")
        try:
            if value.done():
                yield value.result()
        finally:
            self._call(leave.set)
            if (error := ended.result()) is not None:
                raise error

    def _call(self, function: Callable[[], object]) -> None:
        with suppress(RuntimeError):  # raised if the loop is closed, in which case its tasks have already ended
            self._loop.call_soon_threadsafe(function)

    def close(self) -> None:
        """Cancel the remaining tasks, wait for them and for calls in `asyncio.to_thread`, and join the thread."""
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()


class _Exit(Exception):
    """Carries SystemExit or KeyboardInterrupt out of a task. If a task raised them directly, the loop would end."""

    def __init__(self, reason: BaseException) -> None:
        self.reason = reason


def _serve(started: Future[asyncio.AbstractEventLoop], pool: ThreadPoolExecutor) -> None:
    with asyncio.Runner() as runner:
        loop = runner.get_loop()
        loop.set_default_executor(pool)
        started.set_result(loop)
        loop.run_forever()


async def _supervise(awaitable: Awaitable[object], attempt: Attempt) -> object:
    """Await `awaitable`, and cancel it once `attempt.check` reports a timeout, a shutdown or a lost lease.

    A timer calls `attempt.check`, because a separate asyncio task for the checks would cost more event loop iterations.
    """
    task = asyncio.current_task()
    assert task is not None
    reason: Cancelled | NotLeading | None = None
    timer: asyncio.TimerHandle

    def check_later() -> asyncio.TimerHandle:
        left = attempt.remaining()
        return task.get_loop().call_later(_CHECK_SECONDS if left is None else min(left, _CHECK_SECONDS), check)

    def check() -> None:
        nonlocal reason, timer
        try:
            attempt.check()
        except (Cancelled, NotLeading) as error:
            reason = error
            task.cancel()
        else:
            timer = check_later()

    timer = check_later()
    try:
        return await awaitable
    except asyncio.CancelledError as error:
        raise reason or RuntimeError(_CANCELLED_BY_OTHERS) from error
    except ExceptionGroup as group:  # a TaskGroup wraps the errors of its tasks, even if all of them are expected
        if all(isinstance(error, TemporaryError) for error in group.exceptions):
            raise group.exceptions[0] from None
        raise
    except (SystemExit, KeyboardInterrupt) as error:
        raise _Exit(error) from None
    finally:
        timer.cancel()
