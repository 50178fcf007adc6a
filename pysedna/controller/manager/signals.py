"""Turns SIGTERM and SIGINT into a request to stop.

A Python signal handler runs between two instructions of the main thread, which may hold any lock at that moment. So the
callback of `on_signals` must not acquire a lock. The manager's callback is `SimpleQueue.put`, which is reentrant and
therefore safe in a signal handler.

In a forked child process, the signal handlers from before `on_signals` are restored. Otherwise the child would ignore
SIGTERM, and `multiprocessing` could not end its workers. SIGTERM and SIGINT are blocked during the fork, because Python
discards a signal that arrives before the child has started to run.
"""

import os
import signal
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

SIGNALS = (signal.SIGTERM, signal.SIGINT)

# Module state, because signal handlers belong to the process.
_restorers: list[Callable[[], None]] = []  # for each active `on_signals` block, the function that restores the handlers
_masks: dict[int, set[int]] = {}  # the signal masks of the threads that are forking


@contextmanager
def on_signals(notify: Callable[[str], object]) -> Iterator[None]:
    """Call `notify` with the name of the first SIGTERM or SIGINT that arrives during the ``with`` block.

    The previous handlers are restored when the block ends. A second Ctrl-C interrupts a shutdown that takes too long. A
    second SIGTERM is ignored, because the `timeout` command always sends SIGTERM twice, and that must not cut the
    shutdown short.

    This function does nothing outside the main thread, where Python does not allow signal handlers. `notify` must be
    safe to call from a signal handler.
    """
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    previous = {number: signal.getsignal(number) for number in SIGNALS}

    def restore(number: signal.Signals) -> None:
        handler = previous[number]
        signal.signal(number, handler if handler is not None else signal.SIG_DFL)

    def handle(number: int, frame: object) -> None:
        signal.signal(signal.SIGTERM, lambda number, frame: None)
        restore(signal.SIGINT)
        notify(signal.Signals(number).name)

    def restore_all() -> None:
        for number in SIGNALS:
            restore(number)

    _restorers.append(restore_all)
    for number in SIGNALS:
        signal.signal(number, handle)
    try:
        yield
    finally:
        if restore_all in _restorers:  # in a forked child, the handlers have already been restored
            restore_all()
            _restorers.remove(restore_all)


def _block() -> None:
    if sys.platform != "win32" and _restorers:
        _masks[threading.get_ident()] = signal.pthread_sigmask(signal.SIG_BLOCK, SIGNALS)


def _unblock() -> None:
    if sys.platform != "win32" and (mask := _masks.pop(threading.get_ident(), None)) is not None:
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)


def _reset_in_child() -> None:
    while _restorers:
        _restorers.pop()()
    _unblock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset_in_child)
