"""Runs asynchronous reconciles on one event loop per controller.

The event loop has its own thread; the controller's workers remain threads too. A worker passes the coroutine to the
loop and waits until it has ended, so a key is never reconciled twice at once, and the number of workers limits the
number of coroutines.
"""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Awaitable
from concurrent.futures import CancelledError, Future, ThreadPoolExecutor

from leaderelection import NotLeading
from pysedna.controller.errors import Cancelled
from pysedna.controller.reconcile.attempt import Attempt

_CHECK_SECONDS = 0.25  # how often to check whether a coroutine may go on
_CANCELLED_BY_OTHERS = "something other than the controller cancelled the reconcile"


class EventLoop:
    """An event loop on its own thread, which runs until `close`. `run` is thread-safe.

    `threads`: how many calls in `asyncio.to_thread`, such as requests of the client, can run at once.
    """

    def __init__(self, name: str, threads: int) -> None:
        started: Future[asyncio.AbstractEventLoop] = Future()
        pool = ThreadPoolExecutor(threads, thread_name_prefix=f"{name}-request")
        self._thread = threading.Thread(target=_serve, args=(started, pool), name=f"{name}-event-loop", daemon=True)
        self._thread.start()
        self._loop = started.result()

    def run(self, awaitable: Awaitable[object], attempt: Attempt) -> object:
        """Run `awaitable` on the loop and block until it has ended; returns its result or raises its exception.

        It is cancelled when `attempt.check` raises, and that exception is raised instead of CancelledError.
        """
        try:
            return asyncio.run_coroutine_threadsafe(_supervise(awaitable, attempt), self._loop).result()
        except _Exit as error:
            raise error.reason from None
        except CancelledError as error:  # the task was cancelled after its last `await`
            raise RuntimeError(_CANCELLED_BY_OTHERS) from error

    def close(self) -> None:
        """Cancel the remaining tasks, wait for them and for calls in `asyncio.to_thread`, and join the thread."""
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()


class _Exit(Exception):
    """Carries SystemExit or KeyboardInterrupt out of a task; raised directly, they would end the loop."""

    def __init__(self, reason: BaseException) -> None:
        self.reason = reason


def _serve(started: Future[asyncio.AbstractEventLoop], pool: ThreadPoolExecutor) -> None:
    with asyncio.Runner() as runner:
        loop = runner.get_loop()
        loop.set_default_executor(pool)
        started.set_result(loop)
        loop.run_forever()


async def _supervise(awaitable: Awaitable[object], attempt: Attempt) -> object:
    """Await `awaitable`, and cancel it once `attempt.check` raises. A second task would cost more turns of the loop."""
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
    except (SystemExit, KeyboardInterrupt) as error:
        raise _Exit(error) from None
    finally:
        timer.cancel()
