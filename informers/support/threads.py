"""`call_on_thread`: calls a function on a new thread, and makes its outcome available as a future."""

import threading
from collections.abc import Callable
from concurrent.futures import Future


def call_on_thread[T](function: Callable[[], T], name: str) -> Future[T]:
    """Start `function` on a daemon thread, and return a future for its result or exception.

    At exit, Python waits for the threads of an executor and of `asyncio.to_thread`. It does not wait for this thread,
    so a function that hangs cannot keep the program alive. The future cannot be cancelled.
    """
    future: Future[T] = Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(function())
        except BaseException as error:  # noqa: BLE001 - the caller gets it from the future
            future.set_exception(error)

    threading.Thread(target=run, name=name, daemon=True).start()
    return future
